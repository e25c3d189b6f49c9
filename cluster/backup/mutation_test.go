//go:build mutation

package backup

import (
	"testing"

	"clade/integration/need"
	"clade/integration/rules"
)

// TestMutations runs the test of each rule with the rule switched off: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"BACKUP_DURABLE":         "TestModel",
		"BACKUP_COMMIT_FIRST":    "TestModel",
		"BACKUP_LOWER_RUNS":      "TestModel",
		"BACKUP_UNREADABLE":      "TestNothingIsDeletedWhileAManifestIsUnreadable",
		"BACKUP_ZEROS":           "TestModel",
		"BACKUP_ADOPT_SAME":      "TestModel",
		"BACKUP_FULL":            "TestModel",
		"BACKUP_MANIFESTS_FIRST": "TestAnInterruptedDeletionLeavesWholeBackups",
		"BACKUP_BUDGET":          "TestCompactionIsBounded",
		"BACKUP_DIVERGED":        "TestARewoundClusterMustStartANewSeries",
		"BACKUP_REPAIR":          "TestDamageIsFoundAndRepaired",
		"BACKUP_GAPS":            "TestDamageIsFoundAndRepaired",
		"BACKUP_NAME":            "TestSwappedObjectsAreRejected",
		"BACKUP_MOUNTED":         "TestAnUnmountedDirectoryStaysEmpty",
		"BACKUP_ADOPT_ABOVE":     "TestALateSweepDeletesNothingAdopted",
		"BACKUP_RETRY":           "TestLongJobsWaitOutAnOutageAtAnyRequest",
		"BACKUP_MISSING":         "TestAnEndlessOutageIsNoDamage",
		"BACKUP_CHECKPOINT":      "TestAResumedRestoreStillReportsGaps",
		"BACKUP_FUTURE":          "TestAWrongClockDoesNotChooseStaleData",
		"BACKUP_STALE":           "TestSalvage",
		"BACKUP_NO_FALLBACK":     "TestAnUnreadableManifestIsNotSkipped",
		"BACKUP_FINAL":           "TestAVolumeThatLeavesAGroupKeepsABackup",
		"BACKUP_GRACE":           "TestRetention",
		"BACKUP_PINNED":          "TestRetention",
		"BACKUP_ID":              "TestNoBackupGoesIntoAnotherRepository",
		"BACKUP_SAVED_KEY":       "TestASavedKeyCreatesNoRepositoryUnasked",
		"BACKUP_EXTEND":          "TestLocksFollowRetention",
		"BACKUP_FOREIGN":         "TestAProxyMayAnswerAnyRequest",
		"BACKUP_CONFIRM_WRITE":   "TestAProxyMayAnswerAnyRequest",
		"BACKUP_CONFIRM_READ":    "TestAProxyMayAnswerAnyRequest",
		"BACKUP_CONFIRM_LOCK":    "TestAProxyMayAnswerAnyRequest",
		"BACKUP_CONFIRM_DELETE":  "TestAProxyMayAnswerAnyRequest",
	}, "-test.failfast")
}

func TestMutationsOnS3(t *testing.T) {
	need.Namespaces(t)
	need.Program(t, "weed", "seaweedfs (conda-forge)")
	rules.Noticed(t, map[string]string{"BACKUP_OLDEST": "TestS3"})
}
