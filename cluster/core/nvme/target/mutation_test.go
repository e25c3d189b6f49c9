//go:build mutation

package target_test

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"N1_OWNER":      "TestOnlyTheOwnerIsAccessible",
		"N1_LATE":       "TestAWriteThatHasWaitedNeedsANewProof",
		"N1_PROOF":      "TestTheProofOfADeadHostReleasesNothing",
		"N2_TURNS":      "TestPathsTakeTurnsWithoutErrors",
		"N2_GRANT":      "TestGhostWriteOnAnAbandonedConnection",
		"N3_CHALLENGE":  "TestALateProofGivesNoGrant",
		"N3_ANY_AER":    "TestAProofMustFollowItsNotice",
		"N3_ONCE":       "TestAReopenedQueueEndsThePreviousOne",
		"N4_EPOCH":      "TestGhostWriteAfterOwnershipReturns",
		"N4_LEASE":      "TestWhatEndsAGrant",
		"N4_KEEP_ALIVE": "TestAShortKeepAliveTimeoutEndsTheGrant",
		"N4_CLOSE":      "TestWhatEndsAGrant",
		"N4_JUMP":       "TestWhatEndsAGrant",
		"N4_PAUSE":      "TestWhatEndsAGrant",
		"N4_SILENCE":    "TestADeadHostsWriteExpiresWhateverItsKeepAlive",
		"N4_CHALLENGE":  "TestAPauseEndsAChallenge",
		"N5_COMPLETE":   "TestAnOverdueWriteIsWithdrawn",
		"N5_REVOKE":     "TestADiscardEndsWithItsGrant",
		"N5_OVERLAP":    "TestNoWriteOvertakesADiscard",
		"N6_DEADLINE":   "TestAnOverdueWriteIsWithdrawn",
		"N5_RESUME":     "TestTheLongestDiscardResumesUnlessItsRangeMayHaveChanged",
		"N6_FULL":       "TestOnlyOneWriteProbesAFullPool",
		"N6_DELAY":      "TestOnlyPathErrorsAreDelayed",
		"N8":            "TestAnEndedNameNeverReturns",
		"N9_BARRIER":    "TestALaggingNodeRefusesNobody",
		"N9_SHARED":     "TestALaggingNodeReportsNoOldSize",
		"N9_REPEAT":     "TestTheOwnerRepeatsTheSize",
		"N10_ENDED":     "TestAFencedHostFailsOnEveryPath",
		"N10_MASK":      "TestWhatEndsAGrant",
		"N11_QUEUE":     "TestAStrangerCannotTakeTheIOQueue",
		"N11_FLOOD":     "TestAFloodLocksNobodyOut",
		"N13_MACHINE":   "TestASecondMachineIsRefusedOnEveryNode",
		"N13_PEERS":     "TestASecondMachineIsRefusedOnEveryNode",
		"N13_STALL":     "TestAStalledWinnerKeepsItsPlace",
		"N13_YIELD":     "TestTheOwnerDecidesBetweenSimultaneousLogins",
		"N14_LOGIN":     "TestARevocationEndsALogin",
		"N14_REVOKE":    "TestARevocationEndsOnlyTheConnectionsWithOldKeys",
		"N12":           "TestShutdownFollowsTheCloseOfTheIOQueue",
	})
	rules.Noticed(t, map[string]string{"N2_GRANT": "TestGhostWriteAfterOwnershipReturns"})
	t.Setenv("CLADE_SEED", "") // few histories notice N4_PAUSE, so fresh seeds might miss it
	rules.Noticed(t, map[string]string{"N2_GRANT": "TestRandomHistories", "N4_EPOCH": "TestRandomHistories",
		"N4_PAUSE": "TestRandomHistories"}, "-seeds", "100")
}
