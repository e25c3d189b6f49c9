//go:build mutation

package core

import (
	"testing"

	"clade/integration/rules"
)

func TestSweepMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"SLOW_PART":           "TestAPartIsReplacedIfRefusedButNotIfSlow",
		"SHRINK_BORROWED":     "TestDefragmentingReturnsWhatItHasBorrowed",
		"SHRINK_DELETING":     "TestSpaceReturnsWhileManySnapshotsExpire",
		"RECLAIM_SLOW_SHRINK": "TestWritesWaitAMinuteForAShrinkingVolume",
	})
}
