package mapped

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/owner"
)

// throttle makes hosts count as active, so that background work has to wait for a moment.
func (v *served) throttle() { v.runBusy(10 * turnNs) }

// runBusy is run with a host that reads in each turn, while other volumes use up the share of all
// background work.
func (v *served) runBusy(forNs int64) {
	for end := v.nowNs + forNs; v.nowNs < end; v.rig.turn() {
		for _, job := range []owner.Job{owner.TransferJob, owner.ReclaimJob, owner.DefragmentJob} {
			v.rig.node.Scheduler.BeginStep(v.nowNs+turnNs, job, 1<<30)
		}
		v.Read(&raid.IO{Token: v.nextID(), Offset: volumeBytes - raid.BlockBytes, Bytes: raid.BlockBytes})
	}
}

// crowd fills half of the owner's queue with a host's write that its disk does not execute.
func (v *served) crowd() {
	v.diskStuck = true
	data := make([]byte, v.queueBytes/2)
	v.Owner.Write(v.nowNs, &raid.IO{Token: v.nextID(), Offset: 2 << 20, Bytes: len(data), Data: data})
}

func (v *served) startDeletion(gens ...uint32) {
	for _, gen := range gens {
		v.Map.Ask(func(k *blockmap.Keeper, token uint64) { k.Delete(token, gen) }, func(blockmap.Result) {})
	}
}

func TestADeletionYieldsToHostsUnlessTheyWaitForItsSpace(t *testing.T) {
	for name, c := range map[string]struct {
		before, then func(*served)
		yields       bool
	}{
		"there is space":     {nothing, nothing, true},
		"the volume is full": {func(v *served) { v.fill(1, 3) }, nothing, false},
		"another volume is":  {nothing, func(v *served) { v.GiveWay(0, Need{}, v.log) }, false},
	} {
		v := newVolumeWithA(t)
		c.before(v)
		v.throttle()
		v.startDeletion(1)
		c.then(v)
		v.runBusy(10 * turnNs)
		expect(t, name, v.Map.Blocks.Snapshots.Deleting(), c.yields)
	}
}

func TestOtherBackgroundWorkYieldsToHosts(t *testing.T) {
	t.Run("a flatten", func(t *testing.T) {
		clone := newVolumeWithA(t).clone("a")
		clone.growPool(volumeMiB)
		clone.throttle()
		clone.commit(&membership.Flatten{Vol: clone.ID})
		clone.runBusy(lookNs)
		expect(t, "state", clone.Conf.Origin.State, membership.Flattening)
		clone.skip(10 * second)
		expect(t, "state without hosts", clone.Conf.Origin.State, membership.Independent)
	})
	t.Run("a shrink", func(t *testing.T) {
		v := newSpilled(t)
		v.throttle()
		v.rig.node.Known.Clock.NowMs += spareMs
		v.runBusy(second)
		expect(t, "stage", v.Conf.ShrinkStage(), membership.ShrinkLeaving)
		expect(t, "its timer runs", v.Map.NextNs() != blockmap.NeverNs, true)
	})
	t.Run("defragmenting, although another volume waits for space", func(t *testing.T) {
		v := newVolume(t).fragment()
		v.growPool(16)
		v.throttle()
		v.must(request{Op: wire.SnapshotDefragment})
		v.GiveWay(0, Need{}, v.log)
		v.runBusy(lookNs)
		expect(t, "moved blocks", *v.rig.node.MovedBlocks, 0)
		expect(t, "idle", v.Map.IdleUntilNs(0, second), 0)
	})
	t.Run("but not the first read of the snapshots", func(t *testing.T) {
		v := newVolumeWithA(t)
		v.opening = true
		v.restart()
		v.throttle()
		v.opening = false
		v.runBusy(5 * turnNs)
		v.expectSnapshots("a")
	})
}

func TestDeletionsFollowEachOtherWithinATurnExceptInAHandoff(t *testing.T) {
	for _, handoff := range []bool{false, true} {
		v := newVolumeWithA(t)
		v.hold("b", 0, 1)
		v.hold("c", 0, 1)
		v.handingOff = handoff
		v.startDeletion(1, 2, 3)
		v.run(2 * turnNs)
		expect(t, "still deleting", v.Map.Blocks.Snapshots.Deleting(), handoff)
	}
}

func TestNoBackgroundWorkJoinsACrowdedQueue(t *testing.T) {
	clone := newVolumeWithA(t).clone("a")
	clone.snapshot("b")
	clone.queueBytes = 128 << 10
	clone.growPool(volumeMiB)
	clone.crowd()
	clone.commit(&membership.Flatten{Vol: clone.ID})
	clone.Snapshot(wire.AdminRequest{ID: 1, Snapshot: &request{Op: wire.SnapshotTransfer,
		Transfer: &wire.TransferRequest{Step: wire.StepRead, Stream: streamOf(clone.stored()[0]), Spans: firstBlock}}})
	expect(t, "reads of a transfer", len(clone.Map.ios), 0)
	clone.run(turnNs)
	expect(t, "steps of a flatten", clone.Map.Flatten.jobs, 0)
}

func TestAnOwnerThatReleasesItsVolumeBeginsNothing(t *testing.T) {
	v := newMember(t)
	v.snapshot("a")
	set := v.beginSet("b", membership.SetManual)
	v.diskStuck = true
	v.await(v.startWrite(0, 1, 2)) // the release waits for it
	v.Owner.Release(v.nowNs)
	v.Snapshot(wire.AdminRequest{ID: 1, Snapshot: &request{Op: wire.SnapshotList}})
	expect(t, "calls", len(v.Map.calls), 0)
	expect(t, "a member's preparation", v.Map.Member.prepare(v.State.Groups.Begun(set)), blockmap.ErrBusy)
	v.Map.Fetches.Take(2, wire.Fetch{Snapshot: v.stored()[0].ID})
	v.run(turnNs)
	expect(t, "answers to a clone", len(v.fetches), 0)
	expect(t, "the map may change", v.Map.admits, false)
}
