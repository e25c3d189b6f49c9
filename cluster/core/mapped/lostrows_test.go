package mapped

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

func TestAScrubRepairsOnlyLostBlocksThatAreFree(t *testing.T) {
	for name, c := range map[string]struct {
		trim         bool
		lost, scrubs uint64
	}{"free": {true, 0, 2}, "in use": {false, 1, 1}} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			v.write(0, 1, 5)
			v.lose(5)
			if c.trim {
				v.write(0, 1, 0)
			}
			v.Owner.RecordLostRows(true)
			v.Owner.Scrub(v.nowNs)
			v.run(3 * second)
			scrub := v.Owner.Status().Scrub
			expect(t, "lost rows", scrub.Lost, c.lost)
			expect(t, "scrubs", scrub.Asked, c.scrubs)
			expect(t, "the repair has ended", v.Map.upkeep.repair.idle(), true)
			expect(t, "unreadable", v.read(0).Kind == raid.DoneUnreadable, !c.trim)
		})
	}
}

// A copy that took lost blocks for zeros would pass for complete.
func TestASendFailsAtLostBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		step wire.TransferStep
		lose func(*served)
	}{
		"data":    {wire.StepRead, func(v *served) { v.lose(1) }},
		"its map": {wire.StepChanges, func(v *served) { v.restart(); v.unreadable = []byte{} }},
	} {
		v := newVolumeWithA(t)
		c.lose(v)
		_, err := v.tryStep(wire.TransferRequest{Step: c.step, Stream: streamOf(v.stored()[0]), Spans: firstBlock})
		expect(t, name, refusal.CodeOf(err), refusal.Damaged)
	}
}

func TestAVolumeWithoutItsMapTakesNoDecisions(t *testing.T) {
	v := newVolumeWithA(t)
	exportA(v)
	v.loseMap()
	v.Map.Cramped(true)
	v.skip(spareMs * ms)
	expect(t, "exports", len(v.Conf.Exports), 1)
	expect(t, "wanted", v.PoolWant(), PoolWant{})
	expect(t, "nearly full", v.Map.NearlyFull(), false)
	expect(t, "idle", v.Map.IdleUntilNs(0, second), 0)
	_, err := v.ask(request{Op: wire.SnapshotList})
	expectError(t, err, "cannot be read")
	expect(t, "a list counts as a damaged transfer", refusal.CodeOf(err) == refusal.Damaged, false)
}

func TestAVolumeWithoutItsMapCountsAsLost(t *testing.T) {
	v := newVolumeWithA(t)
	v.loseMap()
	v.run(second)
	expect(t, "lost while disks may return", v.SpaceReport().LostBytes, 0)
	v.Conf.Data.LostRows = 1
	expect(t, "lost", v.SpaceReport().LostBytes, volumeBytes)
	v.unreadable = nil
	v.run(second)
	expect(t, "lost when the map is readable again", v.SpaceReport().LostBytes, 0)
}

func TestADamagedVolumeThatIsFullMayGrowWithoutBounds(t *testing.T) {
	v := newVolume(t)
	v.Conf.Data.LostRows = 1
	expect(t, "with free space", v.PoolWant(), PoolWant{})
	v.fill(0, 1)
	v.write(0, 2*fullBlocks, 0) // as far as the map knows, these blocks may be in a lost bitmap
	expect(t, "full", v.PoolWant(), PoolWant{MostMiB: membership.UnboundedMiB, Urgent: true})
}

func TestTheSpaceOfASnapshotWithALostMapStaysUnknown(t *testing.T) {
	v := newVolumeWithA(t)
	v.restart()
	v.unreadable = []byte{}
	list := v.must(request{Op: wire.SnapshotList, Usage: true, Total: true})
	expect(t, "freed by a", list.Snapshots[0].FreesBytes, nil)
	expect(t, "measures", v.Map.Measure(), true)
	v.run(second)
	expect(t, "still measures", v.Map.Measure(), false)
}

// The scrub that follows a repair must not cause another one.
func TestADiskThatLosesEveryWriteIsNotScrubbedForever(t *testing.T) {
	v := newVolume(t)
	v.write(0, 1, 5)
	v.write(0, 1, 0)
	v.lose(5)
	v.Owner.RecordLostRows(true)
	v.Owner.Scrub(v.nowNs)
	for !v.Map.upkeep.repair.list.Zeroed {
		v.rig.turn()
	}
	expect(t, "idle during the repair", v.Map.IdleUntilNs(0, second), 0)
	v.unreadable = make([]byte, raid.BlockBytes)
	v.run(3 * second)
	expect(t, "scrubs", v.Owner.Status().Scrub.Asked, 2)
	v.Owner.Scrub(v.nowNs)
	v.run(3 * second)
	expect(t, "scrubs after another request", v.Owner.Status().Scrub.Asked, 4)
}
