//go:build mutation

package front

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations: the other rules that can be switched off here are those of the scenarios in package cluster.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"P14_BACKUPS": "TestBackupsCountOnlyInTwoRacks",

		"LIMIT_POSITION":  "TestARetryKeepsItsPosition",
		"LIMIT_OVERLAP":   "TestARetryOvertakesNoOverlappingWriteOfAnotherHost",
		"WINDOW":          "TestTheWindowEndsWithTheOverload",
		"RETRY_ADOPTS":    "TestARetryTakesOverItsAdmittedWrite",
		"RETRY_ORDER":     "TestARetryTakesOverItsAdmittedWrite",
		"WINDOW_LATE":     "TestACommandIsNotAdmittedShortlyBeforeItsDeadline",
		"WINDOW_STUCK":    "TestStuckRequestsDoNotKeepTheWindowClosed",
		"FAIL_UNASKED":    "TestAStrictVolumeConfirmsItsErrors",
		"BORROWED_DOUBT":  "TestAResultThatWaitsForTheLeaseIsCopied",
		"N5_LIMITER":      "TestAWithdrawnWriteNeverRuns",
		"YIELD_TAKEOVERS": "TestIdleVolumesYieldToTakeovers",
		"PASS_UNSURE":     "TestAPassedWriteGivesWayToOneThatCameHere",
		"PASS_CLOSED":     "TestAfterPassingAWriteTheOldOwnerExecutesNoOther",
		"PASS_CANCELLED":  "TestAfterPassingAWriteTheOldOwnerExecutesNoOther",
		"PASS_OLD":        "TestAFrameFromBeforeTheTakeoverIsNotPassedOn",
		"PASS_RETURNED":   "TestAVolumeThatReturnsDoesNotBothPassAndExecuteAWrite",
		"PASS_UNREAD":     "TestACopyInTheKernelDoesNotUndoAForwardedWrite",
		"PASS_OPENING":    "TestACopyThatOpensTheIntakeDoesNotUndoAForwardedWrite",
		"WRITE_ORDER":     "TestAWriteThatIsDeliveredLateDoesNotUndoANewerOne",
		"OCCUPANT_UNSURE": "TestOnlyANodeThatKnowsNamesTheOccupant",
	})
}
