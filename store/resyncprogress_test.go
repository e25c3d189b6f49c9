package store

import (
	"testing"

	"clade/raid"
)

// Everybody waits while a checkpoint puts together what resyncs have filled: on a large disk that is a part of it.
func TestHeldRunsAreBounded(t *testing.T) {
	v := newVolume(1)
	v.logged, v.held.first = 9, 7
	for x := range uint32(300) {
		v.shards = append(v.shards, shard{ShardRef: raid.ShardRef{Extent: x, Gen: 1, Regions: 1024}})
		list := v.held.of(&v.shards[x])
		for i := range list {
			list[i] = []raid.Seq{0, 5, 7, 8}[i%4] // the last two are whole up to 9
		}
	}
	runs := (&volumes{all: []*volume{v}}).heldRuns()
	if len(runs) != heldRunsMax {
		t.Fatalf("%d runs", len(runs))
	}
	id := shardID{0, 1}
	if runs[0] != (heldRun{1, id, 1, 1, 5, false}) || runs[1] != (heldRun{1, id, 2, 2, 9, false}) {
		t.Fatalf("%+v", runs[:2])
	}
}

// A version that did not know of it has not written down where streams end. What its journal has may have come on several, between which the disk has
// missed something: none of it counts, as nobody can tell.
func TestOnlyAJournalWithStreamsTellsWhatIsHeld(t *testing.T) {
	id := regionID{shardID{0, 1}, 0}
	for _, streams := range [][]heldStream{nil, {{vol: 1, from: 3}}} {
		v := newVolume(1)
		v.shards = []shard{{ShardRef: raid.ShardRef{Gen: 1, Regions: 1}}}
		d := &Disk{vols: volumes{all: []*volume{v}}}
		d.streamless = d.vols.keepHeld(heldState{blocks: []heldBlocks{{vol: 1, region: id, seq: 3, has: [32]byte{1}}}, streams: streams})
		write := func(n raid.Seq, no uint32) *entry {
			return &entry{kind: entryRecord, vol: 1, rec: &raid.Record{Epoch: 1, Seq: n, Blocks: []raid.Block{{Gen: 1, No: no}}}}
		}
		for _, e := range []*entry{
			write(5, 1),
			{kind: entryStart, vol: 1, epoch: 1, hist: []raid.HistRange{{From: 0, To: 0, End: 5}}, seq: 5},
			write(7, 2),
			write(9, 3), // on another stream
		} {
			if err := d.redo(e, 1); err != nil {
				t.Fatal(err)
			}
		}
		v.held.streamEnds(v, 9)
		want := given{old: [32]byte{1}, upto: 3}
		if streams != nil {
			want = given{old: [32]byte{1<<2 | 1<<3}, upto: 9}
		}
		if got := *v.held.given[id]; got != want {
			t.Errorf("streams %v: %+v, want %+v", streams, got, want)
		}
	}
}

// The disk was last started in epoch 2.
func TestWhatAVoidEpochSaysAboutADisk(t *testing.T) {
	ownIsVoid := []raid.HistRange{{From: 1, To: 1, End: 3}, {From: 2, To: 3}}
	laterIsVoid := []raid.HistRange{{From: 1, To: 2, End: 5}, {From: 3, To: 3}}
	for name, c := range map[string]struct {
		history          []raid.HistRange
		epoch            raid.Epoch
		commit           raid.Seq
		givenUp, strayed bool
	}{
		"its own epoch is void":     {ownIsVoid, 4, 5, true, true},
		"but it holds nothing":      {ownIsVoid, 4, 0, false, false},
		"but no later epoch starts": {ownIsVoid, 2, 5, true, false},
		"it has missed the epoch":   {laterIsVoid, 4, 5, false, false},
	} {
		v := &volume{start: 2, commit: c.commit}
		givenUp := v.givenUp(&entry{epoch: c.epoch, seq: 9, hist: c.history})
		strayed := v.strayed(&raid.ReqStart{Envelope: raid.Envelope{Epoch: c.epoch}, Hist: c.history})
		if givenUp != c.givenUp || strayed != c.strayed {
			t.Errorf("%s: its commits were discarded: %t, it has strayed: %t", name, givenUp, strayed)
		}
	}
}
