//go:build mutation

package membership

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfHistories(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"HISTORY_DIGEST":   "TestForksDiverge",
		"HISTORY_MARKS":    "TestForksDiverge",
		"LEDGER_RETIRED":   "TestOnlySuccessorsAreVouchedFor",
		"LEDGER_SIGNED":    "TestOnlySuccessorsAreVouchedFor",
		"KEEP_SIDES":       "TestKeepingAHistory",
		"KEEP_FALLBACK":    "TestKeepingAHistory",
		"HISTORY_TAIL":     "TestNodesThatCommitAnOldEntryAreTheRestoredSide",
		"KEEP_SERVED":      "TestWhichHistoryAVolumeContinuesWith",
		"KEEP_REWOUND":     "TestWhichHistoryAVolumeContinuesWith",
		"KEEP_FORK_STATE":  "TestALaterFloorOfTheOriginalSideHidesNoWrites",
		"KEEP_SHARED":      "TestKeepingAHistory",
		"KEEP_DISGUISED":   "TestWhichHistoryAVolumeContinuesWith",
		"HISTORY_CATCH_UP": "TestALogDoesNotCatchUpWithAnotherHistory",
	})
}
