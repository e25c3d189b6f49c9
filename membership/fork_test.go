package membership

import (
	"errors"
	"math"
	"slices"
	"testing"

	"clade/raid"
)

func floorOf(vol raid.VolumeID, epoch raid.Epoch, steps uint64) *RaiseFloors {
	return &RaiseFloors{Floors: []VolumeFloor{{Vol: vol, Floor: raid.Floor{Epoch: epoch, Steps: steps, Seq: 9}}}}
}

// continueOn begins the next epoch of volume 1 on some disks, after batch end.
func (m *machine) continueOn(end raid.Seq, disks ...raid.DiskID) {
	epoch := m.s.Volume(1).Data.Epoch
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 1, Epoch: epoch}))
	if m.s.Volume(1).Data.Epoch == epoch {
		m.must(1, &Takeover{Vol: 1, Epoch: epoch, Next: epoch + 1, Node: 1, Term: 1})
	}
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdActivate, Vol: 1, Epoch: epoch + 1,
		Ver: m.s.Volume(1).Data.Ver, F: disks, C0: end, End: end}))
}

func TestOnlyThePresentOwnerRaisesAFloor(t *testing.T) {
	m := servedAt(t, int(capCommitFloors))
	m.must(1, floorOf(1, 1, 4))
	m.must(1, floorOf(1, 1, 5))
	m.must(1, floorOf(1, 1, 3))
	m.must(2, floorOf(1, 1, 6))
	m.must(1, floorOf(1, 2, 7))
	m.must(1, floorOf(2, 1, 8))
	m.s.Volume(1).Data.Active = false
	m.must(1, floorOf(1, 1, 8))
	m.continueOn(9, 1, 2)
	m.must(1, floorOf(1, 1, 9))
	s, err := Restore(m.s.Snapshot())
	if err != nil || !slices.Equal(s.Recoveries.Floors, floorOf(1, 1, 5).Floors) {
		t.Fatalf("the floors are %+v: %v", m.s.Recoveries.Floors, err)
	}
	if got := s.Volume(1).Data.Member(3).Watermark; got != (raid.Watermark{Epoch: 1, Steps: 5}) {
		t.Errorf("the absent disk has the watermark %+v", got)
	}
	if len(s.Recoveries.Floors.without(0)) != 1 {
		t.Error("deleting another volume removes the floor")
	}
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 1, Epoch: 2}))
	m.must(1, &Delete{Vol: 1, Epoch: 2, Ver: m.s.Volume(1).Data.Ver})
	if len(m.s.Recoveries.Floors) > 0 {
		t.Error("a deleted volume keeps its floor")
	}
}

func TestOnlyThePresentTakeoverRaisesAFloorOfTheLastEpoch(t *testing.T) {
	m := servedAt(t, int(capCommitFloors))
	v := m.s.Volume(1).Data
	v.Active, v.Epoch = false, 3
	for i, c := range []struct{ floor, takeover raid.Epoch }{{1, 3}, {1, 0}, {1, 2}, {2, 3}} {
		raise := floorOf(1, c.floor, uint64(5+i))
		raise.Takeover = c.takeover
		m.must(1, raise)
	}
	if got := m.s.Floor(1); got.Epoch != 1 || got.Steps != 5 {
		t.Errorf("the floor is %+v", got)
	}
}

func TestTheLargestFloorsFitACommand(t *testing.T) {
	const most = math.MaxInt64
	largest := []VolumeFloor{{Vol: most, Floor: raid.Floor{Epoch: most, Steps: most, Seq: most, AtMs: most}}}
	if _, err := Encode(Header{}, &RaiseFloors{Floors: slices.Repeat(largest, FloorsPerCommand)}); err != nil {
		t.Error(err)
	}
}

// The history was cut at level 14, and the newer disk returns two epochs after the upgrade.
func TestAForkIsRecordedUntilAnOperatorDecides(t *testing.T) {
	m := servedAt(t, int(capCommitFloors)-1)
	m.continueOn(5, 1, 2)
	m.continueOn(20, 1, 2)
	fork := &RecordFork{Vol: 1, Fork: raid.Fork{Disk: 3, Epoch: 1, Commit: 6}}
	if r := m.apply(3, fork); !errors.Is(r.Err, ErrNotRelease) || !fork.Pending(m.s) {
		t.Fatalf("before the upgrade: %v", r.Err)
	}
	m.rejects(&KeepSide{Vol: 1}, ErrNotRelease)
	m.rejects(floorOf(1, 3, 1), ErrNotRelease)
	m.s.FeatureLevel++
	m.continueOn(30, 1, 2)
	if m.apply(3, &RecordFork{Vol: 1, Fork: raid.Fork{Disk: 3, Epoch: 1, Commit: 5}}).OK() {
		t.Fatal("a disk without newer writes stops the volume")
	}
	m.must(3, fork)
	v := m.s.Volume(1).Data
	for c, want := range map[Body]error{
		&KeepSide{Vol: 1, LastActive: 3, Fork: fork.Fork}:                             raid.ErrEpoch,
		&KeepSide{Vol: 1, LastActive: 4, Rewind: raid.DiskSet{1, 2}}:                  raid.ErrEpoch,
		&KeepSide{Vol: 1, LastActive: 4, Fork: fork.Fork, Rewind: raid.DiskSet{3}}:    raid.ErrTooFew,
		&KeepSide{Vol: 1, LastActive: 4, Fork: fork.Fork, Rewind: raid.DiskSet{3, 9}}: raid.ErrSet,
		&Force{Vol: 1, Epoch: v.Epoch, Ver: v.Ver, Gone: raid.DiskSet{1}}:             raid.ErrForked,
		fork:                                 ErrInvalid,
		&RecordFork{Vol: 2, Fork: fork.Fork}: ErrInvalid,
		&KeepSide{Vol: 2}:                    ErrNotFound,
	} {
		if r := m.apply(1, c); !errors.Is(r.Err, want) {
			t.Errorf("%+v: %v, want %v", c, r.Err, want)
		}
	}
	if !m.s.Volume(1).Frozen() {
		t.Error("the shards of the newer disk may be rebuilt elsewhere")
	}
	m.s.Volume(1).Handoff = resting
	m.rejects(&KeepSide{Vol: 1, LastActive: 4, Fork: fork.Fork}, ErrInUse)
	m.s.Volume(1).Handoff = 0
	m.must(1, &KeepSide{Vol: 1, LastActive: 4, Fork: fork.Fork})
	if m.apply(3, fork).OK() {
		t.Error("a delayed proposal stops the volume again")
	}
	r := m.apply(1, &KeepSide{Vol: 1, LastActive: 4, Rewind: raid.DiskSet{1, 2}})
	if !errors.Is(r.Err, raid.ErrActive) {
		t.Errorf("rewinding a volume that is served: %v", r.Err)
	}
}

func TestADiskThatAnOperatorHasDiscardedStopsNothing(t *testing.T) {
	for _, level := range []int{int(capCommitFloors) - 1, int(capCommitFloors)} {
		m := servedAt(t, level)
		m.must(1, &Force{Vol: 1, Epoch: 1, Ver: m.s.Volume(1).Data.Ver, Gone: raid.DiskSet{2, 3}})
		m.continueOn(5, 1)
		if m.s.Volume(1).Data.Loses(raid.Fork{Disk: 3, Epoch: 1, Commit: 6}) {
			t.Errorf("at level %d, the disk is still protected", level)
		}
	}
}

func TestAReleaseRecordsTheFinalFloor(t *testing.T) {
	m, floor := servedAt(t, int(capCommitFloors)-1), raid.Floor{Epoch: 1, Steps: 2}
	release := volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 1, Epoch: 1, Floor: floor})
	for _, c := range []*VolumeCommand{release, volCmd(raid.VolumeCommand{RewindTo: raid.DiskSet{1}})} {
		if FitsLevel(c, m.s.FeatureLevel) == nil {
			t.Errorf("%+v is proposed to older nodes", c)
		}
	}
	m.s.FeatureLevel++
	if m.must(1, release); m.s.Floor(1) != floor {
		t.Errorf("the floor is %+v", m.s.Floor(1))
	}
}

// The old data of a flattened clone still refers to its parent.
func TestOnlyARewindPinsTheParentAgain(t *testing.T) {
	for _, rewind := range []raid.DiskSet{nil, {1, 2}} {
		m := servedAt(t, int(capCommitFloors))
		v := m.s.Volume(1)
		v.Origin, v.Data.Fork.Disk = &Origin{Parent: 1, State: Independent}, 3
		m.must(1, &KeepSide{Vol: 1, LastActive: 1, Fork: v.Data.Fork, Rewind: rewind})
		if o := m.s.Volume(1).Origin; o.Pins() != (rewind != nil) {
			t.Errorf("after a rewind to %v: %+v", rewind, o)
		}
	}
}

// The state at the fork shows what either side has changed, so one restored log with it suffices.
func TestACompactedLogDoesNotHideTheStateAtTheFork(t *testing.T) {
	c := newForkedCluster(t)
	c.volumes[2].LastSeq++ // only the kept side has written
	d := FindDivergence(c.found(1))
	backup := c.restored.committedState()
	c.logs[2] = logOf(t, backup.State, 2, 0)
	sources, f := c.found(1)
	sources = slices.Insert(sources, 0, Source{Copy: backup, Disk: f.Disks[0].UUID}) // it has no log at all
	chosen, err := KeepHistory(sources, f, d)
	if err != nil {
		t.Fatal(err)
	}
	if db := chosen.Outcomes[0]; db.Loss != LossNone {
		t.Errorf("it loses %q", db.Loss)
	}
}

func TestAnotherMachinesDiskDoesNotChooseTheHistory(t *testing.T) {
	c := newForkedCluster(t)
	sources, f := c.found(0)
	sources = append(sources, Source{Copy: c.restored.committedState(), Machine: 1, Disk: f.Disks[1].UUID})
	d := FindDivergence(sources, f)
	if chosen, err := KeepHistory(sources, f, d); err != nil || chosen.Restored {
		t.Errorf("%+v, %v", chosen, err)
	}
}
