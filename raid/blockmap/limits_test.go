package blockmap

import (
	"bytes"
	"errors"
	"testing"

	"clade/raid"
)

// TestTheLastGeneration advances the counter, instead of taking 16 million snapshots.
func TestTheLastGeneration(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	first := s.create("first")
	s.m.head.gen = generationMax - 1
	s.write(0, filled(2))
	last := s.create("last")
	s.write(0, filled(3))

	s.m = New(thin) // a new owner reads the map from disk
	refused := s.ask(func(token uint64) { s.m.Snapshots.Create(token, Snapshot{Name: "more", ID: [16]byte{0xff}}) })
	if !errors.Is(refused.Err, ErrRetired) {
		t.Errorf("a further snapshot: %v", refused.Err)
	}
	s.write(0, filled(4))
	for gen, want := range map[uint32]byte{first: 1, last: 2, 0: 4} {
		if got := s.read(gen, 0, raid.BlockBytes); !bytes.Equal(got, filled(want)) {
			t.Errorf("generation %d has %d, want %d", gen, got[0], want)
		}
	}
}
