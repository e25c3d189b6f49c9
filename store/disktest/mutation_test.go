//go:build mutation

package disktest

import (
	"fmt"
	"testing"

	"clade/raid/rule"
)

// catcher is a testing.TB that remembers a failure instead of reporting it.
type catcher struct {
	testing.TB
	why string
}

type caught struct{}

func (c *catcher) Fatalf(f string, a ...any) { c.why = fmt.Sprintf(f, a...); panic(caught{}) }
func (c *catcher) Errorf(f string, a ...any) { c.Fatalf(f, a...) }
func (c *catcher) Fatal(a ...any)            { c.Fatalf("%s", fmt.Sprint(a...)) }

// notices runs f with the present mutation and reports how it fails, empty if it does not.
func notices(t *testing.T, f func(t testing.TB)) (why string) {
	c := &catcher{TB: t}
	defer func() {
		if p := recover(); p != nil {
			if why = c.why; why == "" {
				why = fmt.Sprint(p)
			}
		}
	}()
	f(c)
	return ""
}

func histories(t testing.TB) {
	for seed := range uint64(200) { // some mistakes show in one of fifty
		h, _ := newHistory(seed)
		if err := run(h, 900); err != nil {
			t.Fatalf("history %d: %v", seed, err)
		}
	}
}

// TestMutations switches the disk's rules off one by one: the tests must notice each.
func TestMutations(t *testing.T) {
	for _, c := range []struct {
		name string
		test func(t testing.TB)
	}{
		{"NO_FENCE", func(t testing.TB) { fence(t, false) }},
		{"FENCE_VOLATILE", func(t testing.TB) { fence(t, true) }},
		{"NO_TRUNC", histories},
		{"TRUNC_BY_SEQ", lateReturner},
		{"FILL_NO_BASE", lastFillCommits},
		{"REPAIR_DROPS", repairKeeps},
		{"REPAIR_DROPS", histories},
		{"APPLY_EARLY", histories},
		{"SUPERSEDED_EARLY", histories},
		{"APPLY_PASSED", histories},
		{"REFILL_VOLATILE", histories},
		{"READ_PASSED", readWhileApplied},
		{"READ_UNCOMMITTED", histories},
		{"C11", histories},
		{"C15c", holeBeforeLast},
		{"RECENT_PAGES", lostCacheStories["RECENT_PAGES"]},
		{"RECENT_BLOCKS", lostCacheStories["RECENT_BLOCKS"]},
		{"BAD_AGAIN", lostCacheStories["BAD_AGAIN"]},
		{"BAD_KEPT", lostCacheStories["BAD_KEPT"]},
		{"LONG_LOST", lostCacheStories["LONG_LOST"]},
		{"LOST_CHECKPOINTS", lostCacheStories["LOST_CHECKPOINTS"]},
		{"LOST_APPENDIX", lostCacheStories["LOST_APPENDIX"]},
		{"LONG_MISMATCH", lostCacheStories["LONG_MISMATCH"]},
		{"C16a", histories},
		{"C22", formerStream},
		{"VERIFY_UNSTARTED", verifyNeedsAStart},
		{"C25", applyWaits},
		{"C26", fenceFell},
		{"C27", shardMissing},
		{"T8", givenAway},
		{"T12", newToTheVolume},
		{"C33a", overwrittenWhileRead},
		{"C33b", tornGroup},
		{"GROUP_COVERS", groupsCover},
		{"L12", pinnedRecords},
		{"WIPE_TORN", largeShard},
		{"TRUST_ONE_PAGE", lostPage},
		{"BLANK_ROTS", blankRots},
		{"BLANK_CUT", fillOfACheckpoint},
		{"BLANK_SINCE", deletedMeanwhile},
		{"CONVERT_ONCE", halfConverted},
		{"BLANK_LATE", histories},
		{"BLANK_ONCE", histories},
		{"BUFFER_KEPT", keepsItsBuffer},
		{"BUFFER_KEPT", histories},
		{"BUFFER_BOUND", boundsItsBuffers},
		{"LONG_AGAIN", longTwice},
		{"LONG_CROWDED", twoStreams},
		{"LONG_FULLEST", slowStream},
		{"APPLY_ROTATES", writebackRotates},
		{"LONG_DEAD", repairedLong},
		{"LONG_EARLY", uncommittedLong},
		{"LONG_FILL", repairWhileMoving},
		{"LONG_FORGOTTEN", shardAfterOpening},
		{"LONG_RESTING", shardAfterMove},
		{"LONG_REUSED", rottenAfterMove},
		{"LONG_TORN", tornLong},
		{"LONG_TWICE", twiceInAGroup},
		{"LONG_UNCHECKED", rottenLong},
		{"LONG_UNNAMED", checkpointsWhileMoving},
		{"LONG_UNPROVEN", func(t testing.TB) { resyncAfterLong(t, false) }},
		{"LONG_VOUCHED", func(t testing.TB) { resyncAfterLong(t, true) }},
		{"LONG_VOID", voidLong},
		{"REPLAY_BUDGET", recoversQuickly},
		{"PARKED_ALL", recoversQuickly},
		{"PARKED_CREDIT", slowsOwnersDown},
		{"PACING", cappedDiskSlowsOwnersDown},
		{"PACED_EARNS", hostsContinueWhileAnExcessDrains},
		{"PACED_PAGES", cappedDiskSlowsOwnersDown},
		{"PACED_EXCESS", cappedDiskRecoversQuickly},
		{"PACED_REPLAY", cappedDiskRecoversQuickly},
		{"PACED_CHECKPOINT", cappedDiskRecoversQuickly},
		{"PACED_REMEASURE", newCapIsNoticedSoon},
		{"PACED_QUOTA", cappedDiskKeepsGroupsShort},
		{"PACED_STREAMS", cappedDiskStreams},
		{"PACED_PINNED", uncommittedRecordsDoNotBlock},
		{"PACED_PAUSES", streamIsWrittenOnceDespitePauses},
		{"PACED_FULLEST", cappedDiskStreams},
		{"PACED_HUNG", hungWriteBackEndsKeepAlives},
		{"READ_DEPTH", volumesTakeTurnsReading},
		{"READ_TURNS", volumesTakeTurnsReading},
		{"READ_BASE", distantDeviceGetsADeepQueue},
		{"PAGE_STALE", evictedWhileRead},
		{"VOID", voidEpoch},
		{"EMPTIED", emptiedDisk},
		{"BLIND", deafDisk},
		{"BLIND_FAILS", unreadableDiskFails},
	} {
		t.Run(c.name, func(t *testing.T) {
			rule.SwitchOff(c.name)
			defer rule.SwitchOff("")
			why := notices(t, c.test)
			if why == "" {
				t.Fatal("not noticed")
			}
			t.Log(why)
		})
	}
}
