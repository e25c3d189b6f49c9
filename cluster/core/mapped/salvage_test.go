package mapped

import (
	"encoding/binary"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid/blockmap"
	"clade/raid/blockmap/transfer"
)

// salvage counts a salvage, and starts the next owner.
func (v *served) salvage() {
	v.State.Volume(v.ID).Data.Salvages++
	v.restart()
}

func TestASalvagedSnapshotIsNoBase(t *testing.T) {
	v := newVolume(t)
	v.write(0, 1, 1)
	old := v.take("old", 0)
	v.salvage()
	first, second := v.take("first", 0), v.take("second", 0)
	changes := func(base, s blockmap.Snapshot) error {
		h := streamOf(s)
		h.Base = base.ID
		_, err := v.tryStep(wire.TransferRequest{Step: wire.StepChanges, Stream: h})
		return err
	}
	expectError(t, changes(old, first), "send a full stream")
	expect(t, "the code", refusal.CodeOf(errSalvagedBase), refusal.NotFound)
	expectError(t, changes(first, second), "")
	expectError(t, changes(blockmap.Snapshot{}, old), "")

	h := transfer.Header{ID: [16]byte{9}, Base: old.ID, Name: "next", Size: volumeBytes}
	_, err := v.tryStep(wire.TransferRequest{Step: wire.StepBegin, Stream: h})
	expectError(t, err, "was salvaged")

	listed := v.must(request{Op: wire.SnapshotList}).Snapshots
	expect(t, "the old one is sent under another id", listed[0].SalvagedID != "", true)
	expect(t, "the id for a new one", listed[1].SalvagedID, "")
}

func TestASalvageRestartsAReceive(t *testing.T) {
	v := newVolume(t)
	q := v.beginReceive()
	q.Step, q.Stream.From = wire.StepNote, 4096
	v.step(q)
	v.salvage()
	_, err := v.tryStep(q)
	expectError(t, err, "aborted")
	expect(t, "resumes at", v.must(request{Op: wire.SnapshotList}).Receiving.AtBytes, 0)
}

func TestASalvageEndsTheSetOfABackup(t *testing.T) {
	v := newVolume(t)
	v.write(0, 1, 1)
	v.takeBackup()
	read := wire.TransferRequest{Step: wire.StepRead, Stream: streamOf(v.stored()[0]), Spans: []wire.Span{{Bytes: 512}}}
	v.step(read)
	v.run(second)
	expect(t, "lost without a salvage", len(proposals[*membership.SetLose](v.rig)), 0)
	v.salvage()
	v.run(second)
	expect(t, "lost", len(proposals[*membership.SetLose](v.rig)) > 0, true)
	_, err := v.tryStep(read)
	expectError(t, err, "deleted")
}

// salvageOrigin counts the salvage of an ancestor in a clone whose owner keeps running.
func (v *served) salvageOrigin() {
	was := *v.Conf
	v.Conf.Origin = new(*was.Origin)
	v.Conf.Origin.Salvages++
	v.FollowFamily(&was)
}

// A backup may have read inherited blocks that the parent then lost with its drives' caches.
func TestTheSalvageOfAParentRevokesTheSnapshotsOfItsClone(t *testing.T) {
	for _, failover := range []bool{false, true} {
		clone := newVolumeWithA(t).clone("a")
		changes := func(base, s blockmap.Snapshot) error {
			h := streamOf(s)
			h.Base = base.ID
			_, err := clone.tryStep(wire.TransferRequest{Step: wire.StepChanges, Stream: h})
			return err
		}
		older, old := clone.take("older", 0), clone.take("old", 0)
		expectError(t, changes(older, old), "")
		if clone.salvageOrigin(); failover { // before any change has stored the revocation
			clone.restart()
		}
		expectError(t, changes(older, old), "send a full stream")
		first := clone.take("first", 0)
		clone.restart()
		second := clone.take("second", 0)
		expectError(t, changes(old, first), "send a full stream")
		expectError(t, changes(first, second), "")
		clone.expectBlock(0, 1)
	}
}

func TestTheSalvageOfAParentEndsTheBackupOfItsClone(t *testing.T) {
	clone := newVolumeWithA(t).clone("a")
	clone.takeBackup()
	read := wire.TransferRequest{Step: wire.StepRead, Stream: streamOf(clone.stored()[0]),
		Spans: []wire.Span{{Bytes: 512}}}
	clone.step(read)
	clone.raftDown = true
	clone.salvageOrigin()
	_, err := clone.tryStep(read)
	expectError(t, err, "deleted")
	clone.run(2 * lookNs)
	expect(t, "lost", len(proposals[*membership.SetLose](clone.rig)) > 0, true)
}

// Without its copies, the clone and its snapshots would change to what the parent has now.
func TestACancelledFlattenKeepsItsCopiesAfterTheSalvageOfTheParent(t *testing.T) {
	for _, salvaged := range []bool{false, true} {
		_, clone := newHalfFlattened(t)
		clone.Map.Flatten.Follow(FlattenConditions{}, clone.log)
		cancel := request{Op: wire.SnapshotFlatten, Cancel: true}
		clone.must(cancel)
		if salvaged {
			clone.salvageOrigin()
		}
		clone.Map.Flatten.Follow(FlattenConditions{AncestorsHealthy: true}, clone.log)
		clone.run(2 * second)
		expect(t, "the copies are kept", clone.Map.Flatten.copied() > 0, salvaged)

		clone.must(request{Op: wire.SnapshotFlatten})
		_, err := clone.ask(cancel)
		expect(t, "another cancellation is refused", err != nil, salvaged)
	}
}

func TestLostSnapshotsAreReportedUntilAnOperatorScrubs(t *testing.T) {
	v := newVolume(t)
	v.write(0, 1, 1)
	v.unreadable = binary.LittleEndian.AppendUint64(nil, uint64(v.take("old", 0).Gen)) // its block of the table
	v.salvage()
	v.take("new", 0)
	v.Owner.Scrub(v.nowNs) // as after every salvage
	v.run(3 * second)
	v.restart()
	v.run(second)
	expect(t, "snapshots", v.SpaceReport().Snapshots, 1)
	expect(t, "reported", v.SpaceReport().LostSnapshots, true)
	v.Scrub()
	v.run(second)
	expect(t, "reported after the scrub", v.SpaceReport().LostSnapshots, false)
}
