//go:build mutation

package core

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfHistories(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"HISTORY_COMPARE":  "TestTwoHistoriesHaltAllNodes",
		"HISTORY_SPREAD":   "TestTwoHistoriesHaltAllNodes",
		"HISTORY_DURABLE":  "TestTwoHistoriesHaltAllNodes",
		"HISTORY_DEAF":     "TestTwoHistoriesHaltAllNodes",
		"HISTORY_LATER":    "TestAForkAfterTheHandshakeIsNoticed",
		"HISTORY_ELECTION": "TestRestoredNodesElectTheCurrentOne",
		"AWAIT_VOTERS":     "TestRestoredNodesWaitForARunningVoter",
		"HISTORY_SNAPSHOT": "TestARelayedSnapshotOfAnotherHistoryIsRejected",
		"HISTORY_REMOVED":  "TestARemovedNodeHaltsNoMember",
		"KEEP_DISCARDS":    "TestADiskDeletesADiscardedHistoryFirst",
		"HISTORY_REVERTED": "TestNodesRevertedToBeforeTheUpgradeAreNoticed",
	})
}
