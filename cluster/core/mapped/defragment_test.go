package mapped

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid/blockmap"
)

// fragment leaves every twelfth block of the first leaf. The gaps are too wide for one disk read.
func (v *served) fragment() *served {
	v.write(0, 512, 1)
	for block := 1; block < 512; block += 12 {
		v.write(block, 11, 0)
	}
	v.skip(0)
	v.skip(measureDelayNs)
	return v
}

func (v *served) defragmenting() wire.DefragmentReport { return v.Space.Sweep.Defragment }

func TestFragmentationIsMeasuredOnceWritesHaveHadTimeToSettle(t *testing.T) {
	v := newVolume(t)
	v.write(0, 10, 1)
	v.skip(0)
	v.skip(measureDelayNs / 2)
	expect(t, "early", v.defragmenting(), wire.DefragmentReport{})
	v.skip(measureDelayNs / 2)
	expect(t, "later", v.defragmenting(), wire.DefragmentReport{Measured: true})
	expect(t, "after trims", v.fragment().defragmenting(), wire.DefragmentReport{Measured: true, Percent: 100})
}

func TestDefragmentingBorrowsSpaceAndReturnsIt(t *testing.T) {
	v := newVolume(t).fragment()
	expect(t, "wanted at first", v.PoolWant(), PoolWant{})
	expect(t, "number of the run", v.must(request{Op: wire.SnapshotDefragment}).Defragment, 1)
	v.run(second)
	expect(t, "while it waits", v.defragmenting(),
		wire.DefragmentReport{Measured: true, Percent: 100, Running: true, Requested: true, Requests: 1})
	want := v.PoolWant()
	expect(t, "wanted", want, PoolWant{MostMiB: workspaceLeastBytes >> 20, Optional: true})

	v.handingOff = true // no step runs meanwhile
	v.growPool(want.MostMiB)
	v.skip(0)
	expect(t, "space to return during the run", v.Space.Sweep.Shrink.Bytes, 0)
	v.handingOff = false
	v.run(second)
	expect(t, "afterwards", v.defragmenting(), wire.DefragmentReport{Measured: true, Requests: 1})
	expect(t, "wanted afterwards", v.PoolWant(), PoolWant{})
	expect(t, "space to return", v.Space.Sweep.Shrink.Bytes, want.MostMiB<<20)
	v.expectBlock(12, 1)
	v.expectBlock(13, 0)
}

func TestHowDefragmentingEndsWithoutItsWork(t *testing.T) {
	for name, c := range map[string]struct {
		before, then func(*served)
		want         string
	}{
		"the pool never grows": {nothing, func(v *served) { v.skip(growthWaitNs) }, wire.DefragmentOutOfSpace},
		"the disk is too full": {func(v *served) { v.setDiskMiB(4) }, nothing, wire.DefragmentOutOfSpace},
		"cancelled": {nothing, func(v *served) { v.must(request{Op: wire.SnapshotDefragment, Cancel: true}) },
			wire.DefragmentCancelled},
		"cancelled after a loss": {nothing, func(v *served) {
			v.Conf.Data.LostRows = 1
			v.must(request{Op: wire.SnapshotDefragment, Cancel: true})
		}, wire.DefragmentCancelled},
		"unreadable data": {func(v *served) { v.growPool(16); v.lose(1) }, nothing, wire.DefragmentIncomplete},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t).fragment()
			c.before(v)
			v.must(request{Op: wire.SnapshotDefragment})
			v.run(second)
			c.then(v)
			v.skip(sweepRetryNs)
			expect(t, "report", v.defragmenting(),
				wire.DefragmentReport{Measured: true, Percent: 100, Requests: 1, Outcome: c.want})
			expect(t, "wanted", v.PoolWant().MostMiB, 0)
		})
	}
}

func TestDefragmentingSeesFreedSpace(t *testing.T) {
	v := newVolume(t).fragment()
	capacity := v.State.Disk(1).CapacityMiB
	v.setDiskMiB(4)
	v.must(request{Op: wire.SnapshotDefragment})
	v.run(second)
	expect(t, "on a full disk", v.defragmenting().Outcome, wire.DefragmentOutOfSpace)
	v.setDiskMiB(capacity)
	v.must(request{Op: wire.SnapshotDefragment})
	v.run(second)
	expect(t, "wanted afterwards", v.PoolWant(), PoolWant{MostMiB: workspaceLeastBytes >> 20, Optional: true})
}

func TestWhenAVolumeIsDefragmentedAutomatically(t *testing.T) {
	for name, c := range map[string]struct {
		state   func(*served)
		percent int
	}{
		"on hard disks":    {nothing, 0},
		"on SSDs":          {func(v *served) { v.State.Disk(1).Class = membership.ClassSSD }, 100},
		"with lost blocks": {func(v *served) { v.Conf.Data.LostRows = 1 }, 100},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			v.State.Disk(1).Class = membership.ClassHDD
			v.growPool(16)
			c.state(v)
			v.run(lookNs)
			expect(t, "fragmented", v.fragment().defragmenting().Percent, c.percent)
		})
	}
}

func TestARequestToDefragmentThatStartsNothing(t *testing.T) {
	v := newVolumeWithA(t)
	_, err := v.dryRun(request{Op: wire.SnapshotDefragment})
	expectError(t, err, "")
	v.Conf.Data.LostRows = 1
	_, err = v.ask(request{Op: wire.SnapshotDefragment})
	expectError(t, err, "lost blocks")
	v.run(second)
	expect(t, "requests", v.defragmenting().Requests, 0)
}

// Returning the space would only have it borrowed again.
func TestWhichVolumesKeepTheSpaceForDefragmenting(t *testing.T) {
	hardDisk := func(v *served) { v.State.Disk(1).Class = membership.ClassHDD }
	snapshot := func(v *served) { v.snapshot("a") }
	for name, c := range map[string]struct {
		states []func(*served)
		keeps  bool
	}{
		"one that ages":     {[]func(*served){hardDisk, snapshot}, true},
		"without snapshots": {[]func(*served){hardDisk}, false},
		"on SSDs":           {[]func(*served){snapshot}, false},
		"on a full disk":    {[]func(*served){hardDisk, snapshot, func(v *served) { v.setDiskMiB(20) }}, false},
	} {
		v := newVolume(t).fragment()
		v.must(request{Op: wire.SnapshotDefragment})
		v.run(lookNs)
		v.growPool(16)
		for _, state := range c.states {
			state(v)
		}
		v.skip(measureDelayNs)
		expect(t, name, v.Space.Sweep.Shrink.Bytes == 0, c.keeps)
	}
}

func TestWhatARunThatWaitsReports(t *testing.T) {
	for name, c := range map[string]struct {
		state    func(*served)
		obstacle string
		wantMiB  uint64
	}{
		"for space, like hosts": {func(v *served) { v.write(512, 512, 1); v.snapshot("a") }, "",
			membership.UnboundedMiB},
	} {
		v := newVolume(t).fragment()
		c.state(v)
		v.must(request{Op: wire.SnapshotDefragment})
		v.run(second)
		expect(t, name+": running", v.defragmenting().Running, true)
		expect(t, name+": obstacle", v.defragmenting().Obstacle, c.obstacle)
		expect(t, name+": wanted", v.PoolWant().MostMiB, c.wantMiB)
	}
}

func TestAStepThatLacksSpaceIsNotRepeatedInEachTurn(t *testing.T) {
	v := newVolume(t).fragment()
	v.must(request{Op: wire.SnapshotDefragment})
	v.run(lookNs)
	jobs := v.Map.last
	v.run(second)
	expect(t, "further steps", v.Map.last-jobs, 0)
	expect(t, "it keeps other volumes waiting", v.hasSweepTurn(), false)
	expect(t, "an unfinished move", v.Space.Sweep.Stuck, "")
}

func TestAnAutomaticRunPausesAfterTheLastOne(t *testing.T) {
	v := newVolume(t)
	v.State.Disk(1).Class = membership.ClassHDD
	v.growPool(16)
	v.rig.node.Known.Clock.NowMs = 0 // without the time, the pool does not shrink meanwhile
	v.run(lookNs)
	v.fragment()
	expect(t, "fragmented again soon", v.fragment().defragmenting().Percent, 100)
	v.skip(defragmentRestNs)
	expect(t, "later", v.defragmenting().Percent, 0)
}

func TestWhichFailedStepsAreAnObstacleToDefragmenting(t *testing.T) {
	for err, obstacle := range map[error]bool{blockmap.ErrUnwritable: true, blockmap.ErrBusy: false,
		blockmap.ErrFull: false} {
		v := newVolume(t).fragment()
		v.must(request{Op: wire.SnapshotDefragment})
		v.run(second)
		v.defragmented(blockmap.Result{Err: err})
		expect(t, err.Error(), v.defragmentReport().Obstacle != "", obstacle)
	}
}
