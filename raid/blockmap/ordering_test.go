package blockmap

import (
	"testing"

	"clade/raid"
)

// A write to block 1 waits for the end of a hold, and the given requests follow it.
func TestARequestInBetweenDoesNotChangeWhoWaitsForAWrite(t *testing.T) {
	read := func(l uint64) func(*straight) { return func(s *straight) { s.beginsRead(0, l) } }
	barrier := func(s *straight) { s.token++; s.m.Barrier(s.token) }
	for name, c := range map[string]struct {
		between, last func(*straight)
		passes        bool
	}{
		"a barrier behind a read":                   {read(1), barrier, false},
		"a second read of its block":                {read(1), read(1), false},
		"a read of another block, behind a barrier": {barrier, read(0), true},
	} {
		clone := newCloned(t, 4, nil)
		clone.run((*Keeper).List)
		_ = clone.m.Snapshots.Sets.Cut(0, 98, Snapshot{Name: "hold"})
		clone.begins(1, 3)
		c.between(clone.straight)
		c.last(clone.straight)
		clone.settle()
		expect(t, name, clone.done[clone.token].Kind != 0, c.passes)
	}
}

func TestReadsOfACloneFetchTogetherWhileAWriteWaitsElsewhere(t *testing.T) {
	c := newCloned(t, 4, nil)
	c.run((*Keeper).List)
	_ = c.m.Snapshots.Sets.Cut(0, 98, Snapshot{Name: "hold"})
	c.begins(3, 3)
	c.beginsRead(0, 0)
	c.m.Read(&raid.IO{Bytes: 2 * raid.BlockBytes}, 0)
	expect(t, "fetches", len(c.fetched()), 2)
}

// Every change writes the head, so a read of the head would wait for all of them.
func TestAReadOfAHoleWaitsOnlyForChangesOfItsOwnLeaf(t *testing.T) {
	s := newVolumeWithA(t)
	s.mustWrite(leafBlocks, filled(1))
	s.owner.hold = 1 // nothing commits
	s.begins(leafBlocks+1, 1)
	s.expectBlock(0, 1, 0)
}

func TestAStreamIsPutOffOnlyUntilItFillsHalfACommit(t *testing.T) {
	s := streamed(t, thin)
	expect(t, "put off without writes", s.m.Combining(), false)
	for l := range uint64(fullShape.commitBlocks / 2) {
		s.begins(64+l, 2)
	}
	expect(t, "put off afterwards", s.m.Combining(), false)
}
