//go:build mutation

package diskpolicy

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"ERASE_ON_REFUSAL":   "TestOnlyALeavingNodeTakesARefusalForItsRemoval",
		"LATE_DISK":          "TestALateRecoveryDoesNotDisplaceTheReplacementDisk",
		"HISTORY_DISK_NEWER": "TestADiskOfAnotherHistoryIsNotOpened",
		"YIELD_DISK":         "TestADiskWithLostBookkeepingIsOpened",
		"HISTORY_DISK":       "TestADiskOfAnotherHistoryIsNotOpened",
	})
}
