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

		"YIELD":          "TestLostFloorsHaltNothingInAnyBootOrder",
		"YIELD_DEAF":     "TestANodeIgnoresAPeerThatHasYetToYield",
		"YIELD_TAIL":     "TestEntriesOfAForgottenTermAreDropped",
		"YIELD_FLOORS":   "TestFloorsThatProveALossAreNotDropped",
		"YIELD_ACTIVATE": "TestALostActivationHalts",
		"YIELD_DECIDED":  "TestTwoHistoriesHaltAllNodes",
		"FLOOR_OVERDUE":  "TestFloorsThatProveALossAreNotDropped",
		"COMMIT_ORDER":   "TestAFollowerAcknowledgesNothingWhileItsLogHangs",
		"KEEP_ABSENT":    "TestADiskThatMissedTheChoiceOfAHistoryKeepsItsData",
		"FLOOR_COMMIT":   "TestAFloorCostsEachNodeOneWrite",
	})
}
