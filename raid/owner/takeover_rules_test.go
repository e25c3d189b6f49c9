package owner

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"clade/raid"
)

// takeoverCase is a new owner of a 2+1 volume in epoch 3. Epoch 1 has ended at batch 3. Unless a
// test changes that, all three disks report that they have written batch 5 of epoch 2 in place.
type takeoverCase struct {
	fencing
	v        *raid.Volume
	disk     map[raid.DiskID]*raid.Report // no entry: it is silent; nil: it has lost the volume
	dead     raid.DiskSet
	waitedNs int64
}

func (c *takeoverCase) reset() {
	*c = takeoverCase{disk: map[raid.DiskID]*raid.Report{}, waitedNs: second}
	c.v, _, _ = threeDisks(1)
	c.v.Epoch, c.v.LastActive = 3, 2
	c.v.Hist = []raid.HistRange{{From: 1, To: 1, End: 3}}
	for _, d := range c.v.Disks() {
		c.v.Member(d).Since = 2
		c.disk[d] = &raid.Report{Start: 2, Commit: 5, Applied: 5}
	}
	c.list(2, 0, 1, 2, 3)
}

// list starts an epoch on some disks, with an in-sync list that names them.
func (c *takeoverCase) list(epoch raid.Epoch, steps uint64, in ...raid.DiskID) {
	for _, d := range in {
		c.disk[d].Start = epoch
		c.disk[d].InSyncList = &raid.InSyncList{Epoch: epoch, No: uint64(4-len(in))<<32 | steps, In: in}
	}
}

// batch adds a batch that was meant for all disks to the journals of some.
func (c *takeoverCase) batch(epoch raid.Epoch, seq raid.Seq, on ...raid.DiskID) {
	for _, d := range on {
		c.disk[d].Records = append(c.disk[d].Records, raid.RecordID{Epoch: epoch, Seq: seq, Parts: c.v.Disks()})
	}
}

// committed is batch, on disks that also know of its commit.
func (c *takeoverCase) committed(seq raid.Seq, on ...raid.DiskID) {
	c.batch(2, seq, on...)
	for _, d := range on {
		c.disk[d].Commit = seq
	}
}

func (c *takeoverCase) silence(disks ...raid.DiskID) {
	for _, d := range disks {
		delete(c.disk, d)
	}
}

func (c *takeoverCase) stale(d raid.DiskID, asOf raid.Seq) {
	*c.v.Member(d) = raid.Member{Disk: d, Since: 2, Stale: asOf}
}

func (c *takeoverCase) mirror() { c.v.Layout.K, c.v.Layout.M = 1, 2 }

// cutOver makes disk 3 the destination of a migration from disk 4, which ends with this takeover.
func (c *takeoverCase) cutOver() {
	c.v.Swapped = true
	c.v.Dests = []raid.DestShard{{Position: 2, Placement: raid.Placement{Disk: 4}}}
	c.v.Members = append(c.v.Members, raid.Member{Disk: 4, InSync: true})
}

func (c *takeoverCase) decision() (*raid.VolumeCommand, string) {
	for _, d := range slices.Sorted(maps.Keys(c.disk)) {
		c.take(&raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackGone, Disk: d}) // the node has yet to learn of it
		c.take(&raid.DiskReply{Kind: raid.RepReport, Report: c.disk[d], Disk: d})
		c.take(&raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackRefused, Disk: d})
	}
	switch command, release := c.decide(c.v, c.waitedNs, second, c.dead.Has); {
	case release != "":
		return nil, "release"
	case command == nil && len(c.behind) > 0:
		return nil, fmt.Sprintf("%d behind", c.behind)
	case command == nil:
		return nil, "wait"
	case command.Kind == raid.CmdUnsure:
		return command, "distrust Raft"
	default:
		return command, fmt.Sprintf("keep %d, wipe %d, %d to %d", command.F, command.Z, command.C0, command.End)
	}
}

type takeoverRow struct {
	name, want string
	prepare    func()
}

func (c *takeoverCase) check(t *testing.T, unsure bool, rows []takeoverRow) {
	t.Helper()
	for _, row := range rows {
		c.reset()
		c.v.Unsure = unsure
		row.prepare()
		if _, got := c.decision(); got != row.want {
			t.Errorf("%s: %s (%s), want %s", row.name, got, c.why, row.want)
		}
	}
}

const (
	keepsAll   = "keep [1 2 3], wipe [], 5 to 5"
	leavesOut3 = "keep [1 2], wipe [], 5 to 5"
	wipes3     = "keep [1 2], wipe [3], 5 to 5"
)

func TestForWhichDisksATakeoverWaits(t *testing.T) {
	var c takeoverCase
	late3 := func() { c.silence(3); c.waitedNs = 0 }
	c.check(t, false, []takeoverRow{
		{"a silent disk", "wait", late3},
		{"on a living node", "wait", func() { late3(); c.alive, c.aliveKnown = c.v.Disks(), true }},
		{"on a silent node", leavesOut3, func() { late3(); c.aliveKnown = true }},
		{"on a dead node", leavesOut3, func() { late3(); c.dead = raid.DiskSet{3} }},
		{"without the volume", leavesOut3, func() { late3(); c.disk[3] = nil }},
		{"too few disks", "wait", func() { c.silence(2, 3) }},
		{"too few for long", "release", func() { c.silence(2, 3); c.waitedNs = releaseAfterNs }},
		{"on slow disks", "wait", func() { c.silence(2, 3); c.waitedNs, c.slackNs = releaseAfterNs, 2*releaseAfterNs }},
		{"a needless lost disk", leavesOut3, func() { late3(); c.aliveKnown, c.v.GoneForGood = true, raid.DiskSet{3} }},
		{"after a force", "keep [1], wipe [], 5 to 5", func() { late3(); c.stale(2, 4); c.stale(3, 4) }},
		{"a lost disk that may return", "wait", func() {
			late3()
			c.silence(2)
			c.dead, c.v.GoneForGood = raid.DiskSet{2, 3}, raid.DiskSet{2, 3}
		}},
		{"an evacuated disk", keepsAll, func() { c.cutOver(); c.waitedNs = 0 }},
		{"a late destination", "wait", func() { c.cutOver(); late3(); c.dead = raid.DiskSet{3} }},
		{"a silent destination", "release", func() { c.cutOver(); late3(); c.waitedNs = destinationWaitNs }},
		{"on a hard disk", "wait", func() { c.cutOver(); c.silence(3); c.hardDisks = raid.DiskSet{3} }},
		{"a destination without the volume", "wait", func() { c.cutOver(); late3(); c.disk[3] = nil }},
		{"a damaged destination", "release", func() { c.cutOver(); c.disk[3].Damaged = true }},
	})
}

func TestWhereATakeoverEndsTheHistory(t *testing.T) {
	var c takeoverCase
	const keeps6 = "keep [1 2 3], wipe [], 5 to 6"
	void6 := func() { c.v.Hist = append(c.v.Hist, raid.HistRange{From: 2, To: 2, End: 5}) }
	c.check(t, false, []takeoverRow{
		{"a complete batch", keeps6, func() { c.batch(2, 6, 1, 2, 3) }},
		{"an incomplete batch", keepsAll, func() { c.batch(2, 6, 1, 2) }},
		{"behind a gap", keepsAll, func() { c.batch(2, 7, 1, 2, 3) }},
		{"another batch with its seq", keepsAll, func() { c.batch(2, 6, 1, 2, 3); c.disk[3].Records[0].BID++ }},
		{"one of an older epoch", keepsAll, func() { c.batch(2, 6, 1, 2); c.batch(1, 6, 3) }},
		{"a batch that a Start has kept", keeps6, func() { c.batch(1, 6, 1, 2, 3) }},
		{"beside older leftovers", keeps6, func() { c.batch(1, 6, 1); c.batch(2, 6, 1, 2, 3); c.batch(1, 6, 3) }},
		{"a void batch", keepsAll, func() { void6(); c.batch(2, 6, 1, 2, 3) }},
		{"beside a void batch", keeps6, func() { void6(); c.batch(2, 6, 1); c.batch(1, 6, 1, 2, 3) }},
		{"in sparse journals", "keep [1 2 3], wipe [], 5 to 8", func() {
			for _, seq := range []raid.Seq{2, 6, 7, 8} {
				c.batch(2, seq, 1, 2, 3)
			}
		}},
		{"void on one disk", keepsAll, func() { c.batch(1, 6, 1, 2, 3); c.disk[3].Start = 1 }},
		{"before a newer epoch's", keeps6, func() { c.batch(1, 6, 1, 2, 3); c.batch(2, 7, 1) }},
		{"a gap and a leftover", keeps6, func() { c.batch(2, 4, 3); c.batch(2, 6, 1, 2, 3); c.batch(1, 6, 3) }},
		{"before a disk joined", keeps6, func() { c.batch(2, 6, 1, 2); c.v.Member(3).Came = 3 }},
		{"only on a damaged disk", wipes3, func() {
			c.batch(2, 6, 3)
			c.disk[3].Records[0].Parts, c.disk[3].Damaged = raid.DiskSet{3}, true
		}},
		{"a damaged disk lacks it", "keep [1 2], wipe [3], 5 to 6", func() {
			c.batch(2, 6, 1, 2)
			c.disk[3].Damaged = true
		}},
		{"a damaged disk's commit point", "keep [1 2], wipe [3], 5 to 6", func() {
			c.batch(2, 6, 1, 2)
			c.disk[3].Commit, c.disk[3].Damaged = 6, true
		}},
		{"the same when forced", "keep [1 2 3], wipe [], 6 to 6", func() {
			c.disk[3].Commit, c.disk[3].Damaged, c.v.Forced = 6, true, true
		}},
		{"a rebooted disk", keepsAll, func() { c.disk[3].BootNow[0]++ }},
		{"that lacks a batch", "keep [1 2], wipe [], 5 to 6", func() { c.batch(2, 6, 1, 2); c.disk[3].BootNow[0]++ }},
		{"within a recorded end", keeps6, func() { void6(); c.v.Hist[1].End++; c.batch(2, 6, 1, 2, 3) }},
		{"unsorted", "keep [1 2 3], wipe [], 5 to 7", func() { c.batch(2, 7, 1, 2, 3); c.batch(2, 6, 1, 2, 3) }},
		{"two rebooted disks", keepsAll, func() { c.batch(2, 6, 1); c.disk[2].BootNow[0]++; c.disk[3].BootNow[0]++ }},
	})
}

func TestWhereATakeoverEndsAfterTooManyLosses(t *testing.T) {
	var c takeoverCase
	lose := func() { c.v.GoneForGood = raid.DiskSet{2, 3}; c.disk[2] = nil; c.disk[3].Damaged = true }
	void := func(d raid.DiskID) { c.disk[d].Start = 1 } // its batches of epoch 1 above 3 then do not count
	c.check(t, false, []takeoverRow{
		{"behind gaps", "keep [1], wipe [3], 5 to 9", func() { lose(); c.batch(2, 7, 3); c.batch(2, 9, 1) }},
		{"without a gap", "keep [1], wipe [3], 5 to 6", func() { lose(); c.batch(2, 6, 1); c.batch(1, 9, 1); void(1) }},
		{"up to a void batch", "keep [1], wipe [3], 5 to 7", func() {
			lose()
			c.batch(2, 7, 1)
			c.batch(1, 9, 1)
			void(1)
		}},
		{"up to an incomplete batch", "keep [1 2], wipe [], 5 to 5", func() {
			c.v.Layout.K, c.v.Layout.M, c.v.GoneForGood, c.disk[3] = 3, 0, raid.DiskSet{3}, nil
			c.batch(2, 7, 2)
			c.batch(2, 9, 1, 2)
		}},
		{"a damaged disk's seq", "keep [1], wipe [3], 8 to 8", func() { lose(); c.disk[3].Commit = 8 }},
		{"a stale disk's seq", "keep [1], wipe [3], 8 to 8", func() { lose(); c.stale(2, 8); c.v.Member(1).Stale = 9 }},
		{"an epoch's end", "keep [1], wipe [3], 8 to 8", func() { lose(); c.v.Hist[0].End = 8 }},
	})
}

func TestWhichDisksATakeoverDistrusts(t *testing.T) {
	var c takeoverCase
	const has6, lacks6 = "keep [1 2 3], wipe [], 6 to 6", "keep [1 2], wipe [3], 6 to 6"
	c.check(t, false, []takeoverRow{
		{"lacks a committed batch", lacks6, func() { c.committed(6, 1, 2) }},
		{"has another batch", lacks6, func() { c.committed(6, 1, 2, 3); c.disk[3].Records[0].BID++; c.inPlace(1, 2) }},
		{"has an older batch", lacks6, func() { c.committed(6, 1, 2); c.batch(1, 6, 3); c.inPlace(1, 2) }},
		{"has it in place", has6, func() { c.committed(6, 1, 2); c.inPlace(3) }},
		{"got it by a resync", has6, func() { c.committed(6, 1, 2); c.disk[3].Base = 6 }},
		{"joined later", has6, func() { c.committed(6, 1, 2); c.v.Member(3).Came = 3 }},
		{"lacks a void batch", has6, func() { c.disk[2].Commit, c.disk[1].Start = 6, 1; c.batch(1, 6, 1) }},
		{"two lack it", "[2 3] behind", func() { c.committed(6, 1) }},
		{"one of them is stale", "[2] behind", func() { c.committed(6, 1); c.stale(3, 5) }},
		{"one has lost the volume", "[2] behind", func() { c.committed(6, 1); c.disk[3] = nil }},
		{"one is damaged", "[2] behind", func() { c.committed(6, 1); c.disk[3].Damaged = true }},
		{"one is blank", "[2] behind", func() { c.committed(6, 1); c.disk[3] = &raid.Report{Damaged: true} }},
		{"has not started yet", keepsAll, func() { c.list(1, 0, 3) }},
		{"has lost its Start", wipes3, func() { c.list(2, 1, 1, 2, 3); c.list(1, 0, 3) }},
		{"was added since", keepsAll, func() { c.list(2, 1, 1, 2); c.list(1, 0, 3); c.v.Member(3).Since = 0 }},
		{"missed a forgotten epoch", wipes3, c.forgottenEpoch},
		{"whose list is lost", wipes3, func() { c.disk[1].Start, c.disk[2].Start = 9, 9 }},
		{"a forgotten epoch", "distrust Raft", func() { c.list(9, 0, 1, 2, 3) }},
		{"only a stale disk knows it", leavesOut3, func() { c.list(9, 0, 3); c.stale(3, 5) }},
		{"a forgotten removal", "distrust Raft", func() { c.list(2, 0, 1, 2) }},
		{"the same when forced", keepsAll, func() { c.list(2, 0, 1, 2); c.v.Forced = true }},
		{"a known removal", leavesOut3, func() { c.list(2, 0, 1, 2); c.stale(3, 5) }},
		{"an older epoch's list", keepsAll, func() { c.list(2, 0, 1, 2); c.v.LastActive = 3 }},
	})
}

// forgottenEpoch lets disks 1 and 2 start an epoch that Raft does not know, without in-sync lists.
func (c *takeoverCase) forgottenEpoch() {
	c.disk[1].Start, c.disk[2].Start = 9, 9
	for _, report := range c.disk {
		report.InSyncList = nil
	}
}

func (c *takeoverCase) inPlace(disks ...raid.DiskID) {
	for _, d := range disks {
		c.disk[d].Applied = 6
	}
}

func TestWhichDisksARecoveredVolumeTrusts(t *testing.T) {
	var c takeoverCase
	without3 := func() { c.list(2, 0, 1, 2) }
	migrated := raid.Places{Extents: 1, Moved: 9}
	c.check(t, true, []takeoverRow{
		{"a disk that was dropped", wipes3, without3},
		{"as Raft knows", leavesOut3, func() { without3(); c.stale(3, 4); c.v.Member(3).Since = 0 }},
		{"as Raft knew earlier", wipes3, func() { without3(); c.v.Member(3).Stale = 4 }},
		{"and is empty", wipes3, func() { without3(); c.stale(3, 0) }},
		{"and is damaged", wipes3, func() { without3(); c.stale(3, 4); c.disk[3].Damaged = true }},
		{"a disk that was added", keepsAll, func() { without3(); c.v.Member(3).Since = 0 }},
		{"in a later epoch", keepsAll, func() { without3(); c.v.Member(3).Since = 3 }},
		{"and dropped again", wipes3, func() { c.list(9, 0, 1, 2); c.v.Member(3).Since = 0 }},
		{"a disk that was resynced", keepsAll, func() { c.stale(3, 4); c.stale(2, 4) }},
		{"a disk that has not started", keepsAll, func() { c.list(9, 0, 1, 2, 3); c.list(2, 0, 3) }},
		{"a disk without the volume", leavesOut3, func() { c.disk[3] = nil }},
		{"a late stale disk", "wait", func() { c.stale(3, 4); c.silence(3); c.waitedNs = 0 }},
		{"an accepted loss", wipes3, func() { c.silence(3); c.v.Forced = true }},
		{"and a damaged disk", wipes3, func() { c.disk[3].Damaged, c.v.Forced = true, true }},
		{"a second recovery", wipes3, func() { c.list(1<<21, 0, 1, 2, 3); c.silence(3) }},
		{"a mirror that may be newer", "wait", func() { c.mirror(); c.silence(3) }},
		{"that is damaged", "wait", func() { c.mirror(); c.disk[3].Damaged = true }},
		{"that was dropped", wipes3, func() { c.mirror(); without3(); c.silence(3) }},
		{"but a newer list is lost", "wait", func() { c.mirror(); without3(); c.silence(3); c.disk[1].Start = 9 }},
		{"a missed epoch without lists", wipes3, c.forgottenEpoch},
		{"no usable list", leavesOut3, func() { c.stale(3, 4); c.disk[1].Start, c.disk[2].Start = 9, 9 }},
		{"data that has migrated", "wait", func() { c.list(9, 0, 1, 2, 3); c.disk[1].InSyncList.Places = migrated }},
		{"as Raft knows", keepsAll, func() { c.disk[1].InSyncList.Places = migrated }},
		{"only a dropped disk is left", "wait", c.onlyOldData},
		{"which is stale", "wait", func() { c.onlyOldData(); c.stale(3, 4) }},
		{"which may hold anything", "wait", func() { c.onlyOldData(); c.v.OldData = true }},
		{"and is accepted", "keep [], wipe [], 5 to 5", func() { c.onlyOldData(); c.stale(3, 4); c.v.OldData = true }},
	})
}

// onlyOldData loses disks 1 and 2 permanently, after they have dropped disk 3.
func (c *takeoverCase) onlyOldData() {
	c.v.GoneForGood = raid.DiskSet{1, 2}
	c.disk[3].InSyncList.In = c.v.GoneForGood
	c.silence(1, 2)
}

func TestWhatATakeoverExpectsOfAnAbsentDisk(t *testing.T) {
	var c takeoverCase
	for name, row := range map[string]struct {
		prepare func()
		want    raid.Watermark
	}{
		"took part":    {func() {}, raid.Watermark{Seq: 6}},
		"took no part": {prepare: func() { c.disk[1].Records[0].Parts = raid.DiskSet{1} }},
		"joined later": {prepare: func() { c.v.Member(3).Came = 3 }},
		"a void batch": {prepare: func() { c.disk[1].Start, c.disk[1].Records[0].Epoch = 1, 1 }},
		"recovered":    {prepare: func() { c.v.Unsure = true }},
		"forced":       {prepare: func() { c.v.Forced = true }},
		"listed":       {func() { c.list(2, 4, 1, 2, 3) }, raid.Watermark{Seq: 6, Epoch: 2, Steps: 3}},
		"not listed":   {func() { c.list(2, 4, 1, 2); c.v.Member(3).Since = 0 }, raid.Watermark{Seq: 6}},
		"no list":      {func() { c.disk[1].InSyncList, c.disk[2].InSyncList = nil, nil }, raid.Watermark{Seq: 6}},
	} {
		c.reset()
		c.committed(6, 1)
		c.inPlace(2)
		c.batch(2, 7, 1, 2)
		row.prepare()
		c.silence(3)
		command, _ := c.decision()
		if got := c.watermarks(c.v, command)[3]; got != row.want {
			t.Errorf("%s: %+v, want %+v", name, got, row.want)
		}
		if command.Rewind = true; c.watermarks(c.v, command) != nil {
			t.Errorf("%s: a rewind expects discarded writes", name)
		}
	}
}

func TestATakeoverReliesOnlyOnTheBatchesThatItKeeps(t *testing.T) {
	var c takeoverCase
	c.reset()
	c.stale(3, 3)
	c.disk[3] = &raid.Report{Start: 1, Applied: 3}
	c.batch(1, 2, 3)
	c.batch(1, 4, 3) // void
	c.batch(2, 6, 1, 2)
	c.batch(2, 7, 1) // incomplete
	command, _ := c.decision()
	if kept := c.keptRecords(c.v, command.F, command.End); len(kept) != 1 || kept[0].Seq != 6 {
		t.Errorf("it answers the batches %+v", kept)
	}
	if ends := c.chainEnds(c.v); !maps.Equal(ends, map[raid.DiskID]raid.Seq{1: 6, 2: 6, 3: 3}) {
		t.Errorf("it expects the journals to end at %v", ends)
	}
	if epochs := begun(c.reports, command.F); !slices.Equal(epochs, []raid.Epoch{2}) {
		t.Errorf("it claims all writes of the epochs %v", epochs)
	}
}

func TestAReportOfAReplacedDiskIsIgnored(t *testing.T) {
	for id, counts := range map[uint64]bool{0: true, 7: false, 8: true} { // 0: the reply names no request
		var f fencing
		f.restart(7)
		f.take(&raid.DiskReply{Kind: raid.RepReport, Report: &raid.Report{}, Disk: 1, ID: id})
		if f.lacks(1) == counts {
			t.Errorf("the reply to request %d counts: %v", id, !counts)
		}
	}
}

// candidate returns an owner that is connected to the disks that are not silent.
func (c *takeoverCase) candidate() *Owner {
	o := New(Config{}, c.v, second)
	o.SetFloor(c.floor)
	o.KeepInSyncLists(second)
	o.NodeAlive(second, nil)
	for d := range c.disk {
		o.Connected(second, d, true)
	}
	return o
}

// answer lets time pass, and lets some disks report. It returns the disks that were then fenced.
func (c *takeoverCase) answer(o *Owner, ns int64, disks ...raid.DiskID) (fenced raid.DiskSet, fx *Effects) {
	for _, d := range disks {
		o.Reply(o.now, &raid.DiskReply{Kind: raid.RepReport, Vol: c.v.ID, Epoch: c.v.Epoch, Disk: d, Report: c.disk[d]})
	}
	o.Tick(o.now + ns)
	fx = o.Turn()
	for _, r := range fx.Requests {
		if _, ok := r.(*raid.ReqFence); ok {
			fenced = fenced.With(r.Env().Disk)
		}
	}
	return fenced, fx
}

func TestWhenACandidateAsksAgain(t *testing.T) {
	var c takeoverCase
	c.reset()
	c.images(1, 2)
	c.silence(3)
	o := c.candidate()
	expect := func(ns int64, reporting, want raid.DiskSet) {
		t.Helper()
		if fenced, _ := c.answer(o, ns, reporting...); !slices.Equal(fenced, want) {
			t.Fatalf("it asks %v, want %v", fenced, want)
		}
	}
	expect(0, nil, raid.DiskSet{1, 2})
	expect(retryNs-1, raid.DiskSet{1}, nil)
	o.Reply(o.now, &raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackGone, Vol: c.v.ID, Epoch: c.v.Epoch, Disk: 2})
	expect(1, nil, raid.DiskSet{2})
	o.NodeDead(o.now, raid.DiskSet{3})
	expect(1, raid.DiskSet{2}, nil) // only an operator can help, who may undo the restore
	expect(second-1, nil, nil)
	expect(1, nil, raid.DiskSet{1, 2})
}

func TestOnlyItsOwnActivateMakesAnOwnerActive(t *testing.T) {
	var c takeoverCase
	for _, x := range []struct {
		proposed, forced bool
		end              raid.Seq
	}{{true, false, 5}, {true, true, 5}, {true, false, 6}, {false, false, 5}} {
		c.reset()
		c.stale(3, 4)
		c.v.Forced = x.forced
		o := c.candidate()
		command := raid.VolumeCommand{Kind: raid.CmdActivate, Epoch: 3, F: raid.DiskSet{1, 2}}
		if x.proposed {
			_, fx := c.answer(o, 0, 1, 2, 3)
			if command = fx.Proposals[0]; !slices.Equal(command.Begun, []raid.Epoch{2}) {
				t.Errorf("it proposes %+v", command)
			}
		}
		command.End = x.end
		v, _ := c.v.Apply(command)
		o.SetVolume(o.now, v)
		var trusted raid.DiskSet // although they may be damaged
		for _, r := range o.Turn().Requests {
			if start, ok := r.(*raid.ReqStart); ok && start.Forced {
				trusted = trusted.With(start.Disk)
			}
		}
		if (o.State() == raid.OwnerActive) != (x.proposed && x.end == 5) || o.guard.Violation() != nil ||
			slices.Equal(trusted, command.F) != x.forced {
			t.Errorf("%+v: %v, forces the Start of %v", x, o.State(), trusted)
		}
	}
}

// A second decision could replace the choice that Raft is about to apply.
func TestACandidateWaitsForItsProposal(t *testing.T) {
	var c takeoverCase
	c.reset()
	o := c.candidate()
	for _, want := range []int{1, 0} {
		if _, fx := c.answer(o, ms, 1, 2, 3); len(fx.Proposals) != want {
			t.Errorf("%d proposals, want %d", len(fx.Proposals), want)
		}
	}
}

func TestKeptWritesAreAnsweredOnceAllDisksHaveStarted(t *testing.T) {
	var c takeoverCase
	c.reset()
	c.batch(2, 6, 1, 2, 3)
	c.disk[1].Records[0].Reqs = make([]raid.ReqHeader, 1)
	o := c.candidate()
	_, fx := c.answer(o, 0, 1, 2, 3)
	v, err := c.v.Apply(fx.Proposals[0])
	if err != nil {
		t.Fatal(err)
	}
	o.SetVolume(o.now, v)
	for i, want := range []int{0, 0, 1} {
		o.disks[i].chain.known = true
		if got := len(o.Turn().Forward); got != want {
			t.Errorf("%d disks have started: %d answers", i+1, got)
		}
	}
}

func TestWithOnlyOldDataEveryStartedDiskNamesItsEpoch(t *testing.T) {
	reports := []diskReport{{gone: true}, {rep: &raid.Report{}}, {rep: &raid.Report{Start: 4}}}
	if got := begun(reports, nil); !slices.Equal(got, []raid.Epoch{4}) {
		t.Errorf("epochs %v", got)
	}
}

// The Start goes out with the activation, and only a disk that was left out misses the kept batch.
func TestAnActivationStartsTheKeptDisksAndTracksTheOthers(t *testing.T) {
	var c takeoverCase
	for _, tracks := range []bool{false, true} {
		c.reset()
		c.silence(3)
		o := c.candidate()
		if tracks {
			o.cfg.Contents.Written = func(*raid.ReqHeader) (uint64, int) { return 0, raid.BlockBytes }
		}
		_, fx := c.answer(o, 0, 1, 2)
		v, err := c.v.Apply(fx.Proposals[0])
		if err != nil {
			t.Fatal(err)
		}
		v.Member(1).Stale = 5 // an in-sync disk's S means nothing
		o.fx.Requests = nil
		o.SetVolume(o.now, v)
		var started raid.DiskSet
		for _, r := range o.fx.Requests {
			if start, ok := r.(*raid.ReqStart); ok {
				started = started.With(start.Disk)
			}
		}
		tracked := o.disks.where(func(x *disk) bool { return x.away.missed != nil })
		if !slices.Equal(started, raid.DiskSet{1, 2}) || tracked.Has(1) || tracked.Has(3) != tracks {
			t.Errorf("it starts %v, and tracks what %v miss", started, tracked)
		}
	}
}
