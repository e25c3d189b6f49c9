package owner

import (
	"slices"
	"strings"
	"testing"

	"clade/raid"
)

// images records a floor at batch 5, and takes some disks back to batch 4.
func (c *takeoverCase) images(disks ...raid.DiskID) {
	c.floor = raid.Floor{Epoch: 2, Steps: 1, Seq: 5}
	c.list(2, 1, 1, 2, 3)
	for _, d := range disks {
		c.disk[d].Commit, c.disk[d].InSyncList.No = 4, 1
	}
}

func TestWhatATakeoverDoesWithImages(t *testing.T) {
	var c takeoverCase
	long := func(images ...raid.DiskID) { c.images(images...); c.waitedNs = releaseAfterNs }
	knows8 := func() { c.stale(3, 4); c.disk[3].Commit = 8 }
	damaged := func(end raid.Seq, disks ...raid.DiskID) {
		for _, d := range disks {
			c.disk[d].Damaged, c.disk[d].EndSeq = true, end
		}
	}
	c.check(t, false, []takeoverRow{
		{"one image", wipes3, func() { c.images(3) }},
		{"its list is no evidence", wipes3, func() { c.images(3); c.list(2, 0, 3) }},
		{"two images", "[2 3] behind", func() { long(2, 3) }},
		{"and a blank disk", "[2] behind", func() { long(2); c.disk[3] = &raid.Report{Damaged: true} }},
		{"and a lost volume", "[2] behind", func() { long(2); c.disk[3] = nil }},
		{"another node may reach more", "release", func() { long(2); c.silence(3) }},
		{"but not a dead one", "[2] behind", func() { long(2); c.silence(3); c.dead = raid.DiskSet{3} }},
		{"during a cutover", "release", func() { long(1, 2); c.cutOver(); c.dead = raid.DiskSet{4} }},

		{"a stale disk knows more", "[1 2] behind", knows8},
		{"of another epoch", leavesOut3, func() { knows8(); c.disk[3].Start = 1 }},
		{"of a forgotten one", leavesOut3, func() { knows8(); c.v.Member(3).Since = 1 }},
		{"and awaits its wipe", leavesOut3, func() { knows8(); damaged(8, 3); c.disk[3].InSyncList.In = nil }},
		{"an accepted loss", leavesOut3, func() { knows8(); c.v.Forced = true }},
		{"after a recovery", leavesOut3, func() { knows8(); c.list(2, 0, 1, 2); c.v.Unsure = true }},

		{"damaged images", "[2 3] behind", func() { damaged(3, 2, 3); c.disk[1].EndSeq = 3 }},
		{"damaged disks", "wait", func() { damaged(5, 2, 3) }},
		{"for long", "release", func() { damaged(5, 2, 3); c.waitedNs = releaseAfterNs }},
		{"two outdated lists", "[2 3] behind", func() { c.disk[1].InSyncList.No += 2 }},
		{"empty disks", "wait", func() { damaged(0, 2, 3) }},
		{"one that is not needed", "[2] behind", func() { damaged(3, 3); c.committed(6, 1) }},
		{"of a recovered volume", "wait", func() { damaged(3, 2, 3); c.v.Unsure = true }},
	})
}

// A floor that is too high stops a volume whose disks are current, so only sure evidence raises it.
func TestWhatRevealsAFloor(t *testing.T) {
	var c takeoverCase
	for name, prevent := range map[string]func(){
		"":                            func() {},
		"Raft may be outdated":        func() { c.v.Unsure = true },
		"the floor shows the images":  func() { c.floor = raid.Floor{Epoch: 2, Steps: 1, Seq: 5} },
		"disk 1 is damaged":           func() { c.disk[1].Damaged = true },
		"it is stale":                 func() { c.stale(1, 5) },
		"it has lost the volume":      func() { c.disk[1] = nil },
		"it has no list":              func() { c.disk[1].InSyncList = nil },
		"its list has another epoch":  func() { c.disk[1].InSyncList.Epoch++ },
		"its list leaves a disk out":  func() { c.disk[1].InSyncList.In = raid.DiskSet{1, 2} },
		"one step may be in progress": func() { c.disk[1].InSyncList.No -= 2 },
	} {
		c.reset()
		c.list(2, 3, 1, 2, 3)
		for _, image := range []*raid.Report{c.disk[2], c.disk[3]} {
			image.Commit = 4
			image.InSyncList.No -= 3
		}
		prevent()
		c.decision()
		c.behind = raid.DiskSet{2, 3} // in every case, so that only revealFloor judges disk 1
		c.revealFloor(c.v)
		var want raid.Floor
		if name == "" {
			want = raid.Floor{Epoch: 2, Steps: 2, Seq: 5}
		}
		if c.revealed != want {
			t.Errorf("%q: %+v, want %+v", name, c.revealed, want)
		}
	}
}

// fork stops a mirror: epoch 2 has ended at batch 5 without disk 1, which has committed batch 6.
func (c *takeoverCase) fork() {
	c.mirror()
	c.v.Epoch, c.v.LastActive, c.v.ProtectedFrom = 4, 3, 1
	c.v.Hist = append(c.v.Hist, raid.HistRange{From: 2, To: 2, End: 5})
	c.v.Fork = raid.Fork{Disk: 1, Epoch: 2, Commit: 6}
	c.stale(1, 5)
	c.committed(6, 1)
	c.list(3, 0, 2, 3)
}

func TestAForkResolvesItselfOnlyIfNoWriteIsLost(t *testing.T) {
	var c takeoverCase
	for name, prevent := range map[string]func(){
		"":                            func() {},
		"the restored side committed": func() { c.disk[3].Commit = 6 },
		"or may have":                 func() { c.disk[3].EndSeq = 6 },
		"a disk has lost the volume":  func() { c.disk[3] = nil },
		"the original is damaged":     func() { c.disk[1].Damaged = true },
		"it has lost a batch since":   func() { c.v.Fork.Commit++ },
		"a damaged one had more":      func() { c.disk[3] = &raid.Report{Start: 2, Commit: 7, Damaged: true} },
	} {
		c.reset()
		c.fork()
		prevent()
		if command, got := c.decision(); command != nil || (got == "release") != (name == "") {
			t.Errorf("%q: %s", name, got)
		}
		if slices.Equal(c.requestsRewind, raid.DiskSet{1}) != (name == "") {
			t.Errorf("%q: requests a rewind to %v", name, c.requestsRewind)
		}
	}
}

func TestWhenATakeoverRewinds(t *testing.T) {
	var c takeoverCase
	original := func() { c.fork(); c.v.RewindTo = raid.DiskSet{1} }
	old := func() { c.stale(1, 5); c.stale(2, 5); c.silence(3); c.v.RewindTo = raid.DiskSet{1, 2} }
	const rewinds = "keep [1 2], wipe [], 5 to 5"
	c.check(t, false, []takeoverRow{
		{"to the original side", "keep [1], wipe [], 6 to 6", original},
		{"which has nothing new", "release", func() { original(); c.disk[1].Commit, c.disk[1].Records = 5, nil }},
		{"to a disk of an earlier epoch", "release", func() { original(); c.list(1, 0, 1); c.v.Hist[0].End = 6 }},
		{"a fork during a cutover", "release", func() { c.fork(); c.v.Swapped = true }},
		{"to stale disks", rewinds, old},
		{"a late one", rewinds, func() { old(); c.waitedNs = releaseAfterNs }},
		{"the lost disk may return", "wait", func() { old(); c.waitedNs = 0 }},
		{"a silent disk", "wait", func() { old(); c.silence(2) }},
		{"for long", "release", func() { old(); c.silence(2); c.waitedNs = releaseAfterNs }},
		{"beside a disk without the volume", rewinds, func() { old(); c.disk[3] = nil }},
		{"one without a list", "release", func() { old(); c.disk[2].InSyncList = nil }},
		{"with an older list", "release", func() { old(); c.disk[2].InSyncList.Epoch-- }},
		{"of an unknown epoch", "release", func() { old(); c.list(3, 0, 1, 2) }},
		{"with discarded writes", "release", func() { old(); c.list(1, 0, 1, 2) }},
		{"an image", "release", func() { old(); c.v.Member(2).Watermark.Seq = 5 }},
		{"before a migration", "release", func() { old(); c.v.Moved = 9 }},
		{"both have lost batches", "release", func() { old(); c.stale(1, 6); c.stale(2, 6) }},
		{"one has a further batch", "release", func() { old(); c.list(2, 0, 2); c.disk[2].EndSeq = 6 }},
		{"one has missed a batch", "release", func() { old(); c.list(2, 0, 2); c.stale(1, 4) }},
		{"one after the other", rewinds, func() { old(); c.list(2, 0, 2) }},
		{"to the newest", "keep [1], wipe [], 6 to 6", func() { old(); c.mirror(); c.committed(6, 1) }},
		{"and the most", rewinds, func() { old(); c.mirror(); c.list(2, 0, 1) }},
	})
}

func TestWhichRepliesProveAFork(t *testing.T) {
	var c takeoverCase
	var r raid.DiskReply
	refusal := func() { r = raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackNewer, Disk: 1, Fence: 2, Commit: 6} }
	for name, x := range map[string]struct {
		change func()
		proves bool
	}{
		"a report":         {func() {}, true},
		"an empty one":     {func() { r.Report = nil }, false},
		"before a wipe":    {func() { r.Report.Damaged, r.Report.InSyncList.In = true, nil }, false},
		"a refusal":        {refusal, true},
		"a late refusal":   {func() { refusal(); c.v.ProtectedFrom = 3 }, false},
		"it is known":      {func() { c.v.Fork.Disk = 1 }, false},
		"a report of none": {func() { r.Report.Commit = 5 }, false},
	} {
		c.reset()
		c.fork()
		want := c.v.Fork
		c.v.Fork, r = raid.Fork{}, raid.DiskReply{Kind: raid.RepReport, Disk: 1, Report: c.disk[1]}
		x.change()
		if fork, ok := forkShownBy(c.v, &r); ok != x.proves || (ok && fork != want) {
			t.Errorf("%s: %+v, %v", name, fork, ok)
		}
		o := Owner{v: c.v, release: release{fork: want}}
		if _, pending := o.UnrecordedFork(); pending == (c.v.Forked() || c.v.ProtectedFrom == 3) {
			t.Errorf("%s: the fork has yet to be recorded: %v", name, pending)
		}
	}
}

func TestWhenAReleaseWaitsForTheFinalFloor(t *testing.T) {
	for name, prevent := range map[string]func(*Owner){
		"":             func(*Owner) {},
		"a handoff":    func(o *Owner) { o.release.finalFloorMs = 0 },
		"no new write": func(o *Owner) { o.commit = 8 },
		"suspended":    func(o *Owner) { o.suspendedNs = 1 },
		"for long":     func(o *Owner) { o.now += finalFloorWaitNs },
	} {
		o, _ := rejoining()
		o.RecordFinalFloor(77)
		if o.finalFloor() != (raid.Floor{}) {
			t.Fatal("a floor without a step is recorded")
		}
		o.release.sinceNs, o.lists.floor = o.now, raid.Floor{Epoch: 1, Steps: 1, Seq: 8}
		prevent(o)
		if o.awaitsFinalFloor() != (name == "") || (o.finalFloor() == raid.Floor{}) != (name == "a handoff") {
			t.Errorf("%q: waits: %v, records %+v", name, o.awaitsFinalFloor(), o.finalFloor())
		}
	}
}

func TestASuspendedOwnerNamesTheInSyncDisksThatWentBack(t *testing.T) {
	o, stale := rejoining()
	o.disks[0].chain.wentBack, stale.chain.wentBack = true, true
	serving := o.Behind()
	if o.suspendedNs = 1; serving != nil || !slices.Equal(o.Behind(), raid.DiskSet{1}) {
		t.Errorf("%v while it serves, and then %v", serving, o.Behind())
	}
}

func TestARewindKeepsTheMostWritesAndThenTheMostDisks(t *testing.T) {
	ascending := []*choice{{end: 5, f: raid.DiskSet{1}}, {end: 5, f: raid.DiskSet{1, 2}}, {end: 6, f: raid.DiskSet{3}}}
	for i, a := range ascending {
		for j, b := range ascending {
			if a.newerThan(b) != (i > j) {
				t.Errorf("%+v is preferred to %+v: %v", a, b, i <= j)
			}
		}
	}
}

func TestWhichDisksARewindCombines(t *testing.T) {
	var c takeoverCase
	for name, x := range map[string]struct {
		prepare func()
		to      raid.DiskSet
		why     string
	}{
		"in-sync disks":           {func() { c.committed(6, 1); c.batch(2, 6, 2) }, raid.DiskSet{1, 2}, ""},
		"a disk that left idle":   {func() { c.stale(1, 5); c.list(2, 0, 2) }, raid.DiskSet{1, 2}, ""},
		"a disk that was emptied": {func() { c.stale(1, 5); c.stale(2, 0) }, nil, "too few"},
		"both have lost a batch":  {func() { c.stale(1, 6) }, nil, "different writes"},
		"a disk of an earlier epoch": {why: "different writes", prepare: func() {
			c.stale(1, 3)
			c.disk[1] = &raid.Report{Commit: 3, Applied: 3}
			c.list(1, 0, 1)
		}},
	} {
		c.reset()
		c.silence(3)
		x.prepare()
		if to, why := PlanRewind(c.v, c.disk); !slices.Equal(to, x.to) || !strings.Contains(why, x.why) {
			t.Errorf("%s: %v, %q", name, to, why)
		}
	}
}

func TestADiskWithoutTheVolumeCountsForNeitherSideOfAFork(t *testing.T) {
	var c takeoverCase
	c.reset()
	c.fork()
	reports := append(sortedReports(c.disk), diskReport{disk: 4, gone: true})
	if got := compareSides(c.v, reports); got != (raid.Sides{Original: 1}) {
		t.Errorf("%+v", got)
	}
}
