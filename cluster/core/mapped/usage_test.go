package mapped

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap"
)

// settleBlank completes the requests of a map whose volume reads as zeros.
func settleBlank(m *blockmap.Map) {
	outcomes := map[blockmap.Kind]raid.DoneKind{
		blockmap.Read: raid.DoneRead, blockmap.Write: raid.DoneWrite, blockmap.Barrier: raid.DoneBarrier}
	for fx := m.Take(0, true); len(fx.Requests) > 0; fx = m.Take(0, true) {
		for _, r := range fx.Requests {
			zeros := [][]byte{make([]byte, r.IO.Bytes)}
			m.Ended(&raid.Completion{Token: r.IO.Token, Kind: outcomes[r.Kind], Data: zeros})
		}
	}
}

func TestOnlyItsNeighboursRestartTheCountOfASnapshot(t *testing.T) {
	m := blockmap.New(blockmap.Config{Parts: []uint64{1 << 14}, K: 2, UnitBlocks: 16})
	k := &m.Snapshots
	var cache usageCache
	seen := map[*blockmap.Tally]bool{}
	expectRestarts := func(after, want string) {
		t.Helper()
		settleBlank(m)
		have, _ := k.Have()
		got := ""
		for i, tally := range cache.talliesFor(k, &have, 0)[:len(have.Snapshots)] {
			if !seen[tally] {
				got += have.Snapshots[i].Name
			}
			seen[tally] = true
		}
		if got != want {
			t.Errorf("after %s, the counts of %q restart, want %q", after, got, want)
		}
	}
	for _, name := range "abcde" {
		k.Create(1, blockmap.Snapshot{Name: string(name)})
	}
	expectRestarts("a takeover", "abcde")
	expectRestarts("no change", "")
	k.Create(1, blockmap.Snapshot{Name: "f"})
	expectRestarts("a snapshot", "ef")
	k.Delete(1, 3)
	expectRestarts("the deletion of c", "bdf")
	k.Step(true)
	expectRestarts("the end of that deletion", "bdf")
	k.Rollback(1, 1, blockmap.Snapshot{Name: "g", ID: [16]byte{1}})
	expectRestarts("a rollback to a", "afg")
}

func TestWhichCountsOfAListAreUpToDate(t *testing.T) {
	v := newVolume(t)
	freed := func() *uint64 {
		list := v.must(request{Op: wire.SnapshotList, Usage: true}).Snapshots
		return list[0].FreesBytes
	}
	v.write(0, 1, 1)
	v.snapshot("a")
	expect(t, "while it equals the volume", *freed(), 0)
	v.write(0, 1, 2)
	expect(t, "after an overwrite", *freed() > 0, true)

	v.snapshot("b")
	v.throttle()
	v.startDeletion(2)
	q := wire.AdminRequest{ID: v.nextID(), Snapshot: &request{Op: wire.SnapshotList, Usage: true}}
	v.Snapshot(q)
	v.runBusy(usagePatienceNs / 2)
	expect(t, "answered while its successor is being deleted", v.answers[q.ID].Snapshots != nil, false)
	v.runBusy(usagePatienceNs)
	expect(t, "the count in the end", v.answers[q.ID].Snapshots.Snapshots[0].FreesBytes, nil)
}
