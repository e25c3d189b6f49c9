//go:build mutation

package membership

import (
	"testing"

	"clade/integration/rules"
	"clade/raid"
	"clade/raid/rule"
)

// TestMutationsOfTables runs the test of a rule once more with the rule switched off: it must fail.
func TestMutationsOfTables(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"C3":           "TestABootOrphansWhatTheNodeOwned",
		"C20":          "TestSetIfEmptyHasOneWinner",
		"C20_QUOTA":    "TestANoisyHostFillsItsOwnQuotaOnly",
		"C27_GROW":     "TestAVolumeGrowsWithItsNextEpoch",
		"GROW_UNSURE":  "TestAnUnsureVolumeDoesNotGrow",
		"GROW_MISSING": "TestAVolumeDoesNotGrowOntoMissingDisks",
		"WON_FOR_EVER": "TestSetIfEmptyHasOneWinner",

		"SALVAGE_FLATTENED": "TestASalvageLeavesAFlattenedCloneIndependent",

		"MOUNT_ONCE":    "TestAMountedValueIsInstalledOnlyOnce",
		"MOUNT_USED":    "TestAMountedValueIsInstalledOnlyOnce",
		"MOUNT_HISTORY": "TestASecretThatAnEarlierReleaseReplacedIsNotMounted",

		"DELETE_PROTECTED": "TestAProtectedVolumeIsNeverDeleted",
		"DELETE_MODE":      "TestOnlyAPurgeRemovesAVolumeFromTheTrash",

		"REPLICATION_LATE": "TestALateEditDoesNotRestoreAPeer",
		"RECOVER_PEERS":    "TestRecoverySuspendsPeers",

		"BACKUP_FORGETS":  "TestALogCatchesUpWithItsDisks",
		"RECOVER_OLD_LOG": "TestChooseFindsTheNewestMetadata",
		"RECOVER_DELETES": "TestChooseFindsTheNewestMetadata",
		"RECOVER_FORMER":  "TestChooseFindsTheNewestMetadata",
		"RECOVER_DRILL":   "TestChooseFindsTheNewestMetadata",
		"RECOVER_ALONE":   "TestFatesReportEachVolumesLoss",
		"RECOVER_LABELS":  "TestDisksOfALostRecoveryAreAccepted",
		"RECOVER_LIVING":  "TestWhichLogsFormAQuorum",
		"REFOUND_NODES":   "TestARecoveryKeepsWhatInitiatorsSee",
		"REFOUND_VOLUMES": "TestARecoveryReusesNoVolumeID",
		"REFOUND_GROWTH":  "TestGrowthKnownOnlyToMissingDisksIsKept",
		"REFOUND_PLANNED": "TestARecoveryAdoptsAPlannedGrowthThatWasUsed",
		"REFOUND_MADE":    "TestAPlannedGrowthWaitsForMissingDisks",
		"STRAY_GROWTH":    "TestAPlannedGrowthWaitsForMissingDisks",
		"RECOVER_GROWN":   "TestGrowthOntoMissingDisksIsReportedAsLost",

		"SWAP_EARLY":    "TestNoCutoverBeforeAllIsCopied",
		"SWAP_TAKEOVER": "TestACutoverNeedsAHandoff",
		"SWAP_STAYS":    "TestACutoverIsRevertedIfTheNewOwnerDies",
		"MOVED_SINCE":   "TestARecoveryFindsMigratedShards",
		"SWAP_ORPHANED": "TestACutoverIsRevertedIfTheNewOwnerDies",
		"FORCE_TWINS":   "TestForceUsesCompleteDestinationShards",
		"TWIN_APART":    "TestWhichMigrationsAreAllowed",
		"TWIN_USES":     "TestADestinationDiskIsInUse",
		"TWINS_SERVED":  "TestDestinationsThatMayHaveServedAreKept",

		"SHOW_LATE":      "TestLateDuplicatesOfExportCommandsHaveNoEffect",
		"V14":            "TestARecoveryFindsThePoolOrServesNothing",
		"REFOUND_SHRUNK": "TestARecoveryFindsThePoolOrServesNothing",
		"POOL_OLD_DATA":  "TestAMappedVolumeIsNotForcedWithOldData",

		"G4":         "TestASetCommitsOnlyInTheEpochsOfItsCuts",
		"G7":         "TestAVolumeIsInOneSetAtATime",
		"G9":         "TestARecoveryTellsDeletedSetsFromForgottenOnes",
		"G11_PINNED": "TestAGroupIsClonedWholeOrNotAtAll",
		"G12_LATE":   "TestAGroupStaysClosedUntilAllAreRolledBack",
		"G14":        "TestAGroupIsClonedWholeOrNotAtAll",

		"B3_BEGIN":         "TestOnlyTheLatestRunCommits",
		"B3_COMMIT":        "TestOnlyTheLatestRunCommits",
		"B8_RESTART":       "TestADivergedSeriesIsLeftAlone",
		"B14":              "TestWhenBackupsAreDueAndOverdue",
		"B19":              "TestRunsTakeTurns",
		"B22_SET":          "TestASeriesKeepsOnlyTheSetsThatItNeeds",
		"BACKUP_AWAITED":   "TestASeriesKeepsOnlyTheSetsThatItNeeds",
		"BACKUP_FRESH":     "TestASeriesKeepsOnlyTheSetsThatItNeeds",
		"BACKUP_RECOVERED": "TestRecoverySuspendsBackups",

		"BACKUP_DORMANT":      "TestARestoredVolumeGetsItsScheduleBack",
		"BACKUP_IDLE":         "TestIdleSeriesAreVerifiedUntilTheyArePruned",
		"BACKUP_LANES":        "TestAShortBackupPassesLongOnes",
		"BACKUP_RECLAIM":      "TestAFullRepositoryIsReclaimed",
		"BACKUP_VERIFY_ERROR": "TestOnlyAVerificationClearsAFailedOne",

		"PARENT_DELETE": "TestAParentOutlivesItsClones",
		"PARENT_LATE":   "TestALateCloneDoesNothing",
		"PARENT_DEPTH":  "TestTheDepthOfClonesIsLimited",

		"TOKEN_TWICE": "TestATokenLetsOneNodeIn",

		"SHELF_RANDOM":  "TestAutomaticShelfNumbersAreHighAndDiffer",
		"SHELF_PREFIX":  "TestShelvesDoNotShareMACs",
		"SHELF_RETIRED": "TestAShelfTakesVolumesFromReadyToRetired",
	})
}

// A guard that is switched off lets a command through that the tables say is void.
func TestGuardMutationsAreCaught(t *testing.T) {
	defer rule.SwitchOff("")
	for name, cmd := range map[string]Body{
		"BOOT_NO_PROOF":  &NodeBoot{Node: 1, Term: 1, Info: testInfo(1)},
		"TAKEOVER_LIVE":  &Takeover{Vol: 1, Epoch: 1, Next: 2, Node: 2, Term: 1},
		"DELETE_LIVE":    &Delete{Vol: 1, Epoch: 1, Ver: 2},
		"STALE_NO_CAS":   volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: 1, Epoch: 1, Ver: 1, Disk: 2}),
		"INSYNC_NO_CAS":  volCmd(raid.VolumeCommand{Kind: raid.CmdInSync, Vol: 1, Epoch: 1, Ver: 3, Disk: 2}),
		"nothing at all": &Delete{Vol: 1, Epoch: 1, Ver: 2},
	} {
		m := served(t)
		if name == "INSYNC_NO_CAS" { // Stale, InSync in flight, Stale again: the late InSync must be void (C7)
			m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: 1, Epoch: 1, Ver: 2, Disk: 2}))
			m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: 1, Epoch: 1, Ver: 3, Disk: 2}))
		}
		rule.SwitchOff(name)
		if r := m.apply(1, cmd); r.OK() != (name != "nothing at all") {
			t.Errorf("%s: %v", name, r.Err)
		}
	}
}
