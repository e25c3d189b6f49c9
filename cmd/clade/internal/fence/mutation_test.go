//go:build mutation

package fence

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"FENCE_BY_ID":      "TestAgent",
		"FENCE_OLD_RECORD": "TestARecordOfAnOlderReleaseSurvivesASwappedName",
		"FENCE_STRANGER":   "TestAgent",
		"RESET_FENCED":     "TestAgent",
		"RESET_MOUNTED":    "TestAgent",
		"SPARE_IDLE":       "TestAgent",
		"SPARE_RETIRED":    "TestAgent",
	})
}
