//go:build mutation

package core

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations runs the scenarios once more, each with the rule switched off that it is there for: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"SHELF_DEAF":     "TestAShelfThatOthersUseIsNotClaimed",
		"SHELF_UNSOUGHT": "TestEveryNodeSeeksAShelf",
		"SHELF_UNCOPIED": "TestAShelfWaitsForBackups",
		"SHELF_CONFLICT": "TestAConflictStopsCreationOnItsShelf",
		"SHELF_MATCH":    "TestEqualMinorsOnTwoShelves",
		"SILENT_OPEN":    "TestAVolumeWithoutHostsIsSilent",

		"READ_ANY_OWNER":  "TestAStoppedOwnerAnswersNothingAfterItsLease",
		"C30_HEARSAY":     "TestAProofOfDeathComesFromItsOwnGuardian",
		"C31":             "TestAFrameFromBeforeTheTakeoverIsNotExecuted",
		"C31_LATE":        "TestAWriteThatIsRolledForwardIsAnsweredByTheSuccessor",
		"L2":              "TestALinkThatIsDownToTheLeaderIsGoneRound",
		"ANNOUNCE_TAG":    "TestNoUnaskedFrameIsAnAnswer",
		"HEEDLESS":        "TestAForbiddenWriteIsNotDone",
		"UNCOPIED":        "TestADecisionIsToldWhenDisksKnowIt",
		"UNPLACED":        "TestANewPartIsUsedWhenDisksKnowWhereItLies",
		"SHOWN_EARLY":     "TestADecisionIsToldWhenDisksKnowIt",
		"ASKED":           "TestAGuestOverNBDHasItsVolumeOpen",
		"PASS_LATE":       "TestAFrameThatIsPassedOnLateIsNotExecuted",
		"STRAYS":          "TestPlan9WritesNothingToTheWrongPlace",
		"REFUSE_UNASKED":  "TestAFormerReservationRefusesNobody",
		"BEYOND_UNASKED":  "TestAFormerSizeRefusesNobody",
		"HOLD_PROPOSED":   "TestASnapshotThatIsBeingShownIsNotDeleted",
		"SHOWN_MASK":      "TestAShownSnapshotHasTheMaskOfItsVolume",
		"PIECE_DROPPED":   "TestAPieceWithoutRoomIsNotTakenForWritten",
		"POOL_UNCOPIED":   "TestAPartComesAndGoesWhenCopiesKnowIt",
		"SHRINK_UNCOPIED": "TestAPartComesAndGoesWhenCopiesKnowIt",
		"LATE":            "TestADiskThatMissesAPartKeepsWhatItHas",
		"MAP_BARRIER":     "TestAReservationWaitsForWritesInTheMap",
		"MAP_KEEPS":       "TestWhatWaitsInTheMapEndsWithTheLease",
		"ROLLBACK_OPEN":   "TestNoHostSeesTheVolumeDuringARollback",
		"ROLLBACK_CACHES": "TestAHostThatMissedARollbackStaysOut",
		"RELIEF":          "TestAScheduleKeepsItsNumberAndGivesWay",
		"OWN_DROPS":       "TestOwnDropsAreNoLossOnTheSAN",
		"OWN_HOST":        "TestADeafNodeIsNotSavedByItsOwnHost",

		"REPORT_GAP":   "TestAMissedChangeMakesReportsUnknown",
		"REPORT_WHOLE": "TestOlderPeersGetAllReports",
		"CACHE_USERS":  "TestTheCacheGoesToTheVolumeInUse",
		"WAKE_INPUT":   "TestIdleVolumesSleepAndWake",
		"WAKE_TIMER":   "TestIdleVolumesSleepAndWake",
		"WAKE_CLOCK":   "TestARequestToASleepingCloneIsNew",
		"IDLE_STEP":    "TestIdleVolumesSleepAndWake",

		"RECLAIM_OTHERS": "TestOtherVolumesScheduledSnapshotsGiveWay",
		"RECLAIM_GAIN":   "TestNoHistoryIsDeletedForNothing",
		"GROWTH_YIELDS":  "TestAnIdleVolumeReleasesItsMargin",
		"RECLAIM_ORDER":  "TestAnUnfinishedCopyGivesWayFirst",
		"RECLAIM_POINTS": "TestPointsGiveWayLast",
		"REPLICA_HOSTS":  "TestASwitchoverMovesTheHosts",
		"COPY_HEADROOM":  "TestACopyLeavesHeadroom",
		"COPY_OPTIONAL":  "TestACopyDeletesNoSnapshot",
		"DELETE_PAUSE":   "TestADeletionLeavesTimeForHosts",
		"DELETE_PACE":    "TestADeletionRunsWithoutPauses",

		"G1":           "TestNoHoldEndsBeforeAllHaveBegun",
		"G3":           "TestALateReleaseFailsTheAttempt",
		"HOLD_TIMER":   "TestAHoldEndsWithoutTheLeader",
		"G5":           "TestAVolumeIsCutOnceAndSealedBeforeTheCommit",
		"G6":           "TestAVolumeIsCutOnceAndSealedBeforeTheCommit",
		"G6_HIDDEN":    "TestAFailedSetLeavesNothingBehind",
		"G7_ABANDONED": "TestAHoldEndsWithoutTheLeader",
		"G8":           "TestNoHostPausesForAMemberThatIsNotReady",
		"SET_ONCE":     "TestASetIsTakenOnceThroughAnElection",
		"G11":          "TestScheduledSetsGiveWayAsAWhole",
		"G12":          "TestAGroupIsRolledBackAsAWhole",
		"G13":          "TestAGroupIsRolledBackAsAWhole",
		"G13_UNDO":     "TestARollbackWaitsForMetadataBackups",
		"G13_UNCOPIED": "TestARollbackWaitsForMetadataBackups",

		"PARENT_PIN":      "TestAParentAndItsSnapshotAreNotDeleted",
		"PARENT_STAYS":    "TestAParentAndItsSnapshotAreNotDeleted",
		"PARENT_ONCE":     "TestACloneIsMadeOnceThroughAFailover",
		"HOLD_EXPIRES":    "TestAHoldLastsWhileItsCommandCanApply",
		"FETCH_EPOCH":     "TestAnEarlierOwnerDoesNotAnswerAFetch",
		"FETCH_BOUND":     "TestAClonesFetchesAreBounded",
		"FETCH_ZEROS":     "TestAnOriginThatIsGoneFailsReads",
		"FETCH_FENCE":     "TestASilentParentNeitherReadsAsZerosNorDelaysFencing",
		"FETCH_RESEND":    "TestAFetchFollowsTheParentsOwner",
		"FLATTENED_EARLY": "TestAnOriginIsReleasedOnlyAfterTheLastCommit",
		"CANCEL_HEALTHY":  "TestACancellationWaitsForHealthyAncestors",
		"FLATTEN_FITS":    "TestAFlattenThatCannotFitIsRefused",
		"FLATTEN_RESERVE": "TestAFlattenDeletesNoSnapshot",
		"FLATTEN_YIELDS":  "TestAFlattenGivesWayToHosts",

		"DETACHED":        "TestADetachedHostCannotLetItselfIn",
		"DETACH_INFLIGHT": "TestDetachWaitsForAWriteInFlight",
		"DETACH_UNASKED":  "TestDetachWaitsForAWriteInFlight",
		"DETACH_STRICT":   "TestDetachWithoutAnOwner",
		"DETACH_UNCOPIED": "TestDetachReturnsWhenDisksKnowIt",
		"LIMIT_REPEATS":   "TestAVolumeGetsItsLimit",
		"LIMIT_FENCE":     "TestAFenceEndsWritesThatWaitForTheLimit",
		"LIMIT_ROLLBACK":  "TestARollbackEndsWritesThatWaitForTheLimit",
		"LIMIT_OVERTAKES": "TestNothingOvertakesARequestThatWaits",
	})
}
