package mapped

import (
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
