//go:build mutation

package plan

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations runs the test of a rule once more with the rule switched off: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"HEAL_ALL":        "TestTheClusterRebuildsWithoutASpare",
		"SPREAD_CHOSEN":   "TestChosenDisksStay",
		"PARITY_IN_SYNC":  "TestAVolumeGetsMoreParity",
		"PARITY_UNTOLD":   "TestARecoveryFindsAddedParity",
		"T19":             "TestAVolumeGrowsDuringALayoutChange",
		"POOL_FIRST":      "TestALayoutChangeYieldsToAPool",
		"REBUILD_SPACE":   "TestALayoutChangeYieldsToAnotherVolumesRebuild",
		"HEAL_FIRST":      "TestARebuildPreemptsALayoutChange",
		"DROP_LAST":       "TestDestinationsThatMayHoldTheLastCopyAreKept",
		"P16":             "TestShardsArePlacedOnDifferentMachines",
		"P17":             "TestVotesOutliveAnyMachine",
		"ALL_WEAK":        "TestNothingMovesIfAllNodesAreWeak",
		"WEAK_FORGOTTEN":  "TestAWeakOwnerHandsOffItsVolumes",
		"WAVE_IN_USE":     "TestADrainMovesWavesWithVolumesInUseFirst",
		"TAKEOVER_WINDOW": "TestAMassTakeoverProceedsInWindows",
		"STALL_GRACE":     "TestALargeClusterWaitsForANodeThatStalls",
		"STALL_NOT_SAN":   "TestAStallIsNotBlamedOnTheSAN",
		"HEAD_START":      "TestVolumesInUseGetAHeadStart",
		"REPEAT_BACKLOG":  "TestTakeoversInTheLogAreNotRepeated",
		"RESYNC_STAYS":    "TestBalancingWaitsAnHourForAStaleDisk",
		"FORCE_STAYS":     "TestAForcedVolumeIsNotHandedOffForBalance",
		"IN_USE_FIRST":    "TestVolumesInUseAreTakenOverFirst",
		"WAVE_PENDING":    "TestRebalancingDoesNotOvershoot",

		"SAN_ONLY_AOE":   "TestSANFaultsMoveOnlyAoEVolumes",
		"PATHS_HANDOFF":  "TestHandoffsWaitForPaths",
		"PATHS_UNKNOWN":  "TestUnknownPathsMoveNothing",
		"PATHS_TAKEOVER": "TestTakeoversByTransport",
		"PATHS_FOLLOW":   "TestAVolumeFollowsItsHost",
		"PATHS_PATIENCE": "TestAVolumeFollowsItsHost",

		"P10":         "TestTheRackIsTheDefaultDomain",
		"P11":         "TestEveryPlacementSpreadsOverRacks",
		"P11_MOVES":   "TestMigrationsCrowdNoRack",
		"P11_RELABEL": "TestNamingRacksMovesNoData",
		"P11_RESTORE": "TestShardsReturnToARackThatWasDrained",
		"P11_SPARE":   "TestASpareCrowdsNoRack",
		"P12":         "TestTheDefaultLayout",
		"P13":         "TestVotesOutliveAnyRack",
		"P14":         "TestALostRackIsNotRebuiltAutomatically",
		"P14_RECOVER": "TestRecoveryKeepsRacks",

		"LAYOUT_CANCELLED": "TestARecoveryForgetsACancelledLayout",

		"P1":           "TestAClassIsDetectedOnce",
		"P2":           "TestTheClassOfANewVolume",
		"P3":           "TestACloneInheritsItsClass",
		"P4":           "TestPlacementProperties",
		"P4_REBALANCE": "TestRebalancingStaysInItsClass",
		"P5":           "TestALostShardIsRebuiltInAnotherClassAndReturns",
		"P5_RETURN":    "TestALostShardIsRebuiltInAnotherClassAndReturns",
		"P7":           "TestRelabellingMovesNoData",
		"P7_REBALANCE": "TestRelabellingMovesNoData",
		"P9":           "TestAReplacementTakesTheClass",
		"P9_OWN":       "TestAReplacementOfAnotherKindKeepsItsClassAndLendsSpace",
		"RACK_UNKNOWN": "TestANewMachineGetsNoShardsUntilItHasARack",
		"P9_SPARE":     "TestASpareOfTheClassIsPreferred",
	})
}
