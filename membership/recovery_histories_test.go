package membership

import (
	"errors"
	"slices"
	"testing"

	"clade/raid"
)

// forkedCluster has the 2+1 volume db, whose last shared batch is 10. Machine i has disk i+1.
type forkedCluster struct {
	original, restored *Log
	logs               []*Log // by machine; nil: it is missing
	volumes            []FoundVolume
}

// newForkedCluster restores the last two machines. Each history then creates its own volume 2.
func newForkedCluster(t *testing.T) *forkedCluster {
	t.Helper()
	s := recoverState(t, 1, "db")
	db := s.Volumes[0].Data
	db.Epoch, db.LastActive = 1, 1
	c := &forkedCluster{}
	for i := range db.Members {
		db.Members[i].Since = 1
		list := &raid.InSyncList{Epoch: 1, In: db.Disks()}
		c.volumes = append(c.volumes, FoundVolume{ID: 1, Fence: 1, Shards: 1, LastSeq: 10, InSyncList: list})
	}
	s.Recoveries.Floors = Floors{{Vol: 1, Floor: raid.Floor{Epoch: 1, Steps: 1, Seq: 10}}}
	create := func(name string) Body {
		return &Create{Slot: 2, Name: name, SizeBytes: 1 << 20, Layout: raid.Layout{K: 1, M: 2, UnitBytes: 4096},
			Identity: Identity{Serial: name}}
	}
	c.original = logOf(t, s, 1, 1, create("a"))
	c.restored = logOf(t, s, 2, 2, &Barrier{}, create("b"))
	c.restored.Entries[0].Data = nil // an election
	c.logs = []*Log{c.original, c.restored, c.restored}
	return c
}

// found returns what a recovery finds that starts on the given machine.
func (c *forkedCluster) found(first int) (sources []Source, f *Recovery) {
	f = &Recovery{Cluster: UUID{2}}
	for n := range c.logs {
		if i := (first + n) % len(c.logs); c.logs[i] != nil {
			at := len(f.Nodes)
			sources = append(sources, Source{Log: c.logs[i], Machine: at})
			f.Nodes = append(f.Nodes, RecoveryNode{Name: "n" + string(rune('1'+i))})
			f.Disks = append(f.Disks, FoundDisk{UUID: UUID{0xD, byte(i + 1)}, Node: at, Volumes: c.volumes[i : i+1]})
		}
	}
	return sources, f
}

func TestKeepingAHistory(t *testing.T) {
	written := func(i int) func(*forkedCluster) { return func(c *forkedCluster) { c.volumes[i].LastSeq++ } }
	for name, x := range map[string]struct {
		change func(*forkedCluster)
		keep   int
		loss   Loss
		erased raid.DiskSet
	}{
		"only the kept side has written":  {written(2), 1, LossNone, raid.DiskSet{1}},
		"the other side has written":      {written(0), 1, LossOtherWrites, raid.DiskSet{1}},
		"one shard cannot keep its write": {written(0), 0, LossOwnWrites, raid.DiskSet{1}},
		"one shard without a write":       {written(1), 0, LossReplaced, raid.DiskSet{1}},
		"a missing disk is not trusted": {
			func(c *forkedCluster) { c.logs[2] = nil }, 0, LossData, raid.DiskSet{2, 3}},
		"a damaged disk": {
			func(c *forkedCluster) { c.volumes[2].Damaged = true }, 1, LossData, raid.DiskSet{1}},
		"an image that a takeover has marked as damaged": {
			func(c *forkedCluster) { c.volumes[2].Damaged, c.volumes[2].InSyncList.Epoch = true, 0 }, 0, LossNone, nil},
		"a disk below the floor": {
			func(c *forkedCluster) { c.volumes[2].LastSeq-- }, 0, LossNone, nil},
		"an image of an unfinished resync": {
			func(c *forkedCluster) { c.volumes[2].InSyncList.In = raid.DiskSet{1, 2} }, 0, LossNone, nil},
		"a disk without the epoch": {
			func(c *forkedCluster) { c.volumes[2].Fence = 0 }, 1, LossNone, nil},
		"a disk with a later epoch": {
			func(c *forkedCluster) { c.volumes[2].InSyncList.Epoch++ }, 0, LossNone, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newForkedCluster(t)
			x.change(c)
			sources, f := c.found(x.keep)
			chosen, err := KeepHistory(sources, f, FindDivergence(sources, f))
			if err != nil {
				t.Fatal(err)
			}
			if db := chosen.Outcomes[0]; db.Loss != x.loss || !slices.Equal(db.Erased, x.erased) {
				t.Fatalf("loses %q, and erases %v", db.Loss, db.Erased)
			}
			own, foreign := chosen.Outcomes[1], chosen.Outcomes[2]
			if own.Loss != LossNone || foreign.Loss != LossOtherVolume || foreign.Volume.Name != "ba"[x.keep:][:1] {
				t.Errorf("%+v, %+v", own, foreign)
			}
			s, err := Restore(mustRecover(t, chosen.Copy.State, f).Snapshot())
			if err != nil {
				t.Fatal(err)
			}
			db := s.Volume(1)
			if db.Lost() != (len(x.erased) > 1) {
				t.Errorf("lost: %t", db.Lost())
			}
			for _, d := range db.Data.Disks() {
				erased := x.erased.Has(d)
				if s.Discarded(d, 1, 1) != erased || db.Whole().Has(d) == erased || s.Discarded(d, 1, db.Data.Epoch) {
					t.Errorf("disk %d: %+v, %+v", d, db.Data.Member(d), s.Recoveries.Discards)
				}
			}
		})
	}
}

func TestEitherPreviewShowsWhatBothHistoriesHaveWritten(t *testing.T) {
	for _, knowsFork := range []bool{true, false} {
		r := newReunion(t)
		if !knowsFork {
			r.atFork = nil
		}
		// The images end at batch 12. The original side went on to 15, and the restored one to 576.
		r.kept.own, r.other.own = raid.DiskSet{1}, raid.DiskSet{2, 3}
		r.kept.found[1][1].LastSeq = 15
		r.kept.state.Recoveries.History.Last.WallMs = 500
		theirs := r.other.state.Volume(1).Data
		theirs.Epoch, theirs.LastActive, theirs.Hist = 2, 2, []raid.HistRange{{From: 1, To: 1, End: 12}}
		r.other.found[2][1].LastSeq, r.other.found[3][1].LastSeq = 576, 576
		r.other.state.Recoveries.Floors = Floors{{1, raid.Floor{Epoch: 2, Steps: 9, Seq: 576, AtMs: 900}}}

		_, outcomes := r.decide()
		r.compare(outcomes)
		db := outcomes[0]
		original, restored := SideWrites{3, true, 500, true}, SideWrites{564, true, 900, false}
		if db.Kept != original || db.Other != restored || db.OtherLoss != LossOtherWrites {
			t.Errorf("kept: %+v, other: %+v, which would lose %q", db.Kept, db.Other, db.OtherLoss)
		}
		r.kept, r.other, r.keepsRestored = r.other, r.kept, true
		if kept, other := r.compareWrites(db.Volume); kept != restored || other != original {
			t.Errorf("from the other side: kept: %+v, other: %+v", kept, other)
		}
	}
}

func TestADivergenceNamesTheNodesOfEachSide(t *testing.T) {
	d := FindDivergence(newForkedCluster(t).found(0))
	expect(t, "original", d.Original.Nodes, []string{"n1"})
	expect(t, "restored", d.Restored.Nodes, []string{"n2", "n3"})
}

func TestOnlyFoundDisksAreErased(t *testing.T) {
	c := newForkedCluster(t)
	c.logs[2] = nil
	sources, f := c.found(0)
	chosen, err := KeepHistory(sources, f, FindDivergence(sources, f))
	if err != nil {
		t.Fatal(err)
	}
	s, err := Restore(mustRecover(t, chosen.Copy.State, f).Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	old, rebuilt := &raid.Holding{Vol: 1, Start: 1}, &raid.Holding{Vol: 1, Start: s.Volume(1).Data.Epoch + 1}
	if s.Orphaned(2, old) || !s.Orphaned(3, old) || s.Orphaned(3, rebuilt) {
		t.Errorf("%+v", s.Recoveries.Discards)
	}
}

func TestUncommittedEntriesAreNoHistory(t *testing.T) {
	c := newForkedCluster(t)
	d := FindDivergence(c.found(0))
	c.original.Commit--
	sources, f := c.found(0)
	if FindDivergence(sources, f) != nil {
		t.Fatal("a false alarm")
	}
	sources[1].Divergence = d
	if _, err := KeepHistory(sources, f, FindDivergence(sources, f)); !errors.Is(err, ErrNoSide) {
		t.Fatal(err)
	}
}

func TestALogDoesNotCatchUpWithAnotherHistory(t *testing.T) {
	c := newForkedCluster(t)
	backup := c.restored.committedState()
	backup.Voters = []uint64{1}
	if snapshot, _ := c.original.CatchUp(backup, 1); snapshot != nil {
		t.Fatal("the backup replaces the log")
	}
}

func TestAnOutdatedDiskOfTheKeptSideIsErased(t *testing.T) {
	c := newForkedCluster(t)
	sources, f := c.found(1)
	f.Disks[1].Volumes = []FoundVolume{{ID: 2, Damaged: true}}
	chosen, err := KeepHistory(sources, f, FindDivergence(sources, f))
	if err != nil || !slices.Equal(chosen.Outcomes[1].Erased, raid.DiskSet{1, 3}) {
		t.Fatalf("%+v, %v", chosen, err)
	}
}

// Machine n1 was reinstalled, and has joined the restored nodes with its current disk.
func TestAMachineKeepsTheHistoryOfItsDisk(t *testing.T) {
	c := newForkedCluster(t)
	c.logs[0] = c.restored
	sources, f := c.found(0)
	sources = append(sources, Source{Copy: c.original.committedState(), Disk: UUID{0xD, 1}})
	d := FindDivergence(sources, f)
	if !slices.Equal(d.Restored.Nodes, []string{"n1", "n2", "n3"}) || len(d.Original.Nodes) > 0 {
		t.Errorf("%v went back, unlike %v", d.Restored.Nodes, d.Original.Nodes)
	}
	chosen, err := KeepHistory(sources, f, d)
	if err != nil || chosen.Restored || chosen.Copy.State.Volume(2).Name != "a" {
		t.Errorf("%+v, %v", chosen, err)
	}
}

// The restored nodes have kept their memory, so their first command has no mark. At that index, the
// original side has recorded batch 20. The restored side has written up to its own batch 15.
func TestALaterFloorOfTheOriginalSideHidesNoWrites(t *testing.T) {
	c := newForkedCluster(t)
	s := c.original.stateAt(c.original.Commit - 1).State
	db := s.Volume(1).Data
	db.Owner, db.Active, db.Layout.K, db.Layout.M = 1, true, 1, 2
	raise := &RaiseFloors{Floors: []VolumeFloor{{Vol: 1, Floor: raid.Floor{Epoch: 1, Steps: 2, Seq: 20}}}}
	c.original = logOf(t, s, 1, 3, raise, &Barrier{}, &Barrier{})
	c.restored = logOf(t, s, 1, 2, &Barrier{}, &NodeRevoke{})
	c.logs = []*Log{c.original, c.restored, c.restored}
	c.volumes[0].LastSeq, c.volumes[1].LastSeq, c.volumes[2].LastSeq = 20, 15, 15
	sources, f := c.found(0)
	chosen, err := KeepHistory(sources, f, FindDivergence(sources, f))
	if err != nil || chosen.Outcomes[0].Loss != LossOtherWrites {
		t.Errorf("%+v, %v", chosen, err)
	}
}
