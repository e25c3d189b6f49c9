package owner_test

import (
	"testing"

	. "clade/raid"
)

func init() { stories = append(stories, story{"WRITE_ORDERED", aSnapshotWaitsForEarlierWrites}) }

// A write waits for the old blocks of its row, and a snapshot's write, which needs none, follows.
// If the snapshot committed first, a rewind could keep it with other contents than its copies have.
func aSnapshotWaitsForEarlierWrites(t testing.TB) {
	tr, w := writtenTrace(t)
	w = w.restart()
	w.mute = func(r *DiskReply) bool { return r.Kind == RepRead }
	const earlier, snapshot = 1 << 20, 1<<20 + 1
	w.o.Write(tr.now, &IO{Token: earlier, Bytes: SectorBytes, Data: make([]byte, SectorBytes)})
	w.o.Write(tr.now, &IO{Token: snapshot, Offset: 8 * BlockBytes, Bytes: 2 * BlockBytes,
		Data: make([]byte, 2*BlockBytes), Ordered: true})
	tr.pass(20 * ms)
	if w.done[earlier].Kind != 0 {
		t.Fatal("the earlier write does not wait")
	}
	for _, d := range tr.disks {
		if d.Handle(&ReqFence{Envelope: Envelope{Epoch: tr.v.Epoch}}).Report.EndSeq > 1 {
			t.Fatal("the snapshot has overtaken the earlier write")
		}
	}
	w.mute = nil
	tr.until("both have committed", func() bool { return w.done[snapshot].Kind == DoneWrite })
}
