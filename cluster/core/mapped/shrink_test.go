package mapped

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// Between two attempts, hosts may have written to the parts that the first one found empty.
func TestALateResultDoesNotEndTheNextShrink(t *testing.T) {
	cancelled := membership.Shrink{Parts: 1, Stage: membership.ShrinkLeaving, Index: 10}
	current := cancelled
	current.Index++
	v := &Volume{Map: &Map{}}
	v.Map.shrink.current = current
	for _, began := range []membership.Shrink{cancelled, current} {
		v.vacated(began, blockmap.Result{Empty: true})
		if empty := v.Map.shrink.empty; empty != (began == current) {
			t.Errorf("after a step of %+v, empty is %t", began, empty)
		}
	}
}

// newPinned returns a volume whose attempt to shrink has failed, because block 999 is unreadable.
func newPinned(t *testing.T) *served {
	v := newSpilled(t)
	v.lose(5)
	v.skip(spareMs * ms)
	v.run(second)
	return v
}

func TestAnUnreadableBlockPinsItsPart(t *testing.T) {
	v := newPinned(t)
	expect(t, "stage", v.Conf.ShrinkStage(), membership.ShrinkNone)
	expect(t, "report", v.Space.Sweep.Shrink,
		wire.ShrinkReport{Bytes: 2 << 20, Obstacle: blockmap.ErrUnreadable.Error()})
	expect(t, "offer to other volumes", v.Space.Offer.Step, 0)
	expect(t, "holdings", len(v.Space.Holds), 0)
	v.unreadable = nil
	v.expectBlock(999, 5)
}

func TestWhenAFailedShrinkIsTriedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*served)
		shrinks   bool
	}{
		"not soon":                 {func(v *served) { v.skip(spareMs * ms) }, false},
		"later":                    {func(v *served) { v.skip(2 * spareMs * ms) }, true},
		"the block is overwritten": {func(v *served) { v.write(999, 1, 6) }, true},
		"the clock is set back": {func(v *served) {
			v.rig.node.Known.Clock.NowMs -= dayMs
			v.skip(0)
			v.skip(spareMs * ms)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			v := newPinned(t)
			v.unreadable = nil
			c.meanwhile(v)
			v.run(2 * second)
			expect(t, "shrinks", v.Conf.ShrinkStage() != membership.ShrinkNone, c.shrinks)
		})
	}
}

func TestAShrinkIsProposedOnceASecondAndReportsItsProgress(t *testing.T) {
	v := newSpilled(t)
	v.raftDown = true
	v.skip(spareMs * ms)
	expect(t, "proposals", len(proposals[*membership.ShrinkPool](v.rig)), 1)
	expect(t, "before it applies", v.Space.Sweep.Shrink, wire.ShrinkReport{Bytes: 2 << 20})
	v.raftDown, v.handingOff = false, true
	v.run(2*second + 2*lookNs)
	expect(t, "while it waits", v.Space.Sweep.Shrink, wire.ShrinkReport{Bytes: 2 << 20, Moving: true, Seconds: 2})
	v.raftDown, v.handingOff = true, false
	v.run(second)
	expect(t, "vacated", v.Space.Sweep.Shrink, wire.ShrinkReport{Bytes: 2 << 20, Moving: true, Percent: 100})
	v.raftDown, v.backupsLag, v.copies = false, true, 0
	v.run(2 * second)
	expect(t, "metadata backups are asked for", v.copies > 0, true)
}

func TestAPoolThatIsAboutToGrowDoesNotShrink(t *testing.T) {
	v := newSpilled(t)
	v.commit(&membership.GrowPool{Vol: v.ID, Ver: v.Conf.Data.Ver, MiB: 1, Works: raid.DiskSet{1}})
	v.skip(spareMs * ms)
	expect(t, "proposals", len(proposals[*membership.ShrinkPool](v.rig)), 0)
	expect(t, "offer to other volumes", v.Space.Offer.Step, 0)
}

func TestVolumesMoveBlocksInTurn(t *testing.T) {
	r := newRig(t)
	first, next := r.create(true).spill(), r.create(true).spill()
	first.diskStuck = true
	r.skip(spareMs * ms)
	expect(t, "the second while the first has its turn", next.Conf.ShrinkStage(), membership.ShrinkLeaving)
	expect(t, "the first has a timer", first.Map.NextNs() != blockmap.NeverNs, true)
	first.Stop()
	r.skip(0)
	expect(t, "the second afterwards", next.Conf.ShrinkStage() > membership.ShrinkLeaving, true)
	next.expectBlock(999, 5)
}

func TestAShrinkWaitsForADeletionButNotForever(t *testing.T) {
	v := newSpilled(t)
	v.snapshot("a")
	v.throttle()
	v.startDeletion(1)
	v.runBusy(2 * turnNs)
	for _, c := range []struct {
		afterMs int64
		want    membership.ShrinkStage
	}{{spareMs, membership.ShrinkNone}, {deletionWaitMs, membership.ShrinkLeaving}} {
		v.rig.node.Known.Clock.NowMs += c.afterMs
		v.runBusy(5 * turnNs)
		expect(t, "stage", v.Conf.ShrinkStage(), c.want)
	}
}

func TestAVolumeThatBecomesDegradedStopsShrinking(t *testing.T) {
	v := newSpilled(t)
	v.handingOff = true
	v.skip(spareMs * ms)
	v.handingOff, v.raftDown, v.proposed = false, true, nil
	v.Conf.Growth = &membership.Growth{} // like a missing disk, this forbids a shrink
	v.run(2 * second)
	expect(t, "moved blocks", *v.rig.node.MovedBlocks, 0)
	expect(t, "the proposed stage", proposals[*membership.ShrinkPool](v.rig)[0].Stage, membership.ShrinkNone)
}

func TestWhichResultsCountAgainstAShrink(t *testing.T) {
	for name, c := range map[string]struct {
		blockmap.Result
		passes int
	}{
		"a step":             {blockmap.Result{More: true}, 0},
		"the parts are free": {blockmap.Result{Empty: true}, 0},
		"a suspension":       {blockmap.Result{Err: blockmap.ErrBusy}, 0},
		"the end of a pass":  {blockmap.Result{}, 1},
		"an obstacle":        {blockmap.Result{Err: blockmap.ErrLost}, 1},
	} {
		v := &Volume{Map: &Map{}}
		v.vacated(membership.Shrink{}, c.Result)
		expect(t, name, v.Map.shrink.passes, c.passes)
	}
}

func TestAFailedShrinkRestsUntilItIsCancelled(t *testing.T) {
	v := newSpilled(t)
	v.lose(5)
	v.handingOff = true
	v.skip(spareMs * ms)
	v.handingOff, v.raftDown = false, true
	v.run(second)
	jobs := v.Map.last
	v.run(second)
	expect(t, "further steps", v.Map.last-jobs, 0)
	expect(t, "report", v.Space.Sweep.Shrink, wire.ShrinkReport{Bytes: 2 << 20, Moving: true})
	v.raftDown = false
	v.run(2 * second)
	v.proposed = nil
	v.skip(spareMs * ms)
	expect(t, "proposals while the part is pinned", len(v.proposed), 0)
}

func TestTheNextOwnerReportsAShrinkThatOnlyLacksItsBackups(t *testing.T) {
	v := newSpilled(t)
	v.backupsLag = true
	v.skip(spareMs * ms)
	v.restart()
	v.run(lookNs)
	expect(t, "report", v.Space.Sweep.Shrink, wire.ShrinkReport{Bytes: 2 << 20, Moving: true, Percent: 100})
}

func TestAMoveThatAnEarlierOwnerHasBegunIsFinished(t *testing.T) {
	for name, c := range map[string]struct {
		unreadable []byte
		stuck      string
	}{"undisturbed": {nil, ""}, "its map is lost": {[]byte{}, blockmap.ErrLost.Error()}} {
		v := newSpilled(t)
		for _, name := range "abcdef" { // each has a leaf that names block 999
			v.snapshot(string(name))
			v.write(998, 1, 7)
		}
		sweep := &v.Map.Blocks.Snapshots.Sweep
		sweep.Stress()
		sweep.AllowRecords(true)
		v.handingOff = true
		for !sweep.Status().Recorded {
			v.job(func(_ *blockmap.Keeper, token uint64) { v.Map.Blocks.Confine(1); sweep.Vacate(token); v.Pump() })
		}
		v.restart()
		v.handingOff, v.unreadable = false, c.unreadable
		v.skip(0)
		v.skip(measureDelayNs)
		expect(t, name+": unfinished", v.Map.Blocks.Snapshots.Sweep.Status().Recorded, c.stuck != "")
		expect(t, name+": the obstacle", v.Space.Sweep.Stuck, c.stuck)
	}
}

func TestALongSweepYieldsItsTurn(t *testing.T) {
	for name, c := range map[string]struct {
		stepNs int64
		yields bool
	}{"after a short step": {sweepTurnNs / 2, false}, "after a long one": {sweepTurnNs * 3 / 2, true}} {
		r := newRig(t)
		first, next, last := r.create(true).spill(), r.create(true).spill(), r.create(true).spill()
		first.diskStuck, next.diskStuck = true, true
		r.nowNs += spareMs * ms
		r.run(c.stepNs)
		last.Stop()
		first.diskStuck = false
		r.run(5 * turnNs)
		expect(t, name, first.Conf.ShrinkStage() == membership.ShrinkLeaving, c.yields)
	}
}

func TestTheNextVolumeGetsAWholeTurn(t *testing.T) {
	r := newRig(t)
	first, next, last := r.create(true).spill(), r.create(true).spill(), r.create(true).spill()
	first.diskStuck, next.diskStuck, last.diskStuck = true, true, true
	r.nowNs += spareMs * ms
	r.run(sweepTurnNs * 3 / 2)
	first.Stop()
	r.run(turnNs)
	next.diskStuck = false
	r.run(5 * turnNs)
	expect(t, "it has moved its blocks", next.Conf.ShrinkStage() != membership.ShrinkLeaving, true)
}
