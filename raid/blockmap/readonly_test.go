package blockmap

import (
	"errors"
	"fmt"
	"testing"

	"clade/raid"
	"clade/raid/rule"
)

// distrustsEntry points the entry at a depth of the path to block 512 at a wrong place.
func distrustsEntry(t testing.TB, depth int, wrong uint64) string {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	s.write(leafBlocks*perBlock, filled(2))
	gen := s.create("a")
	p, _ := s.m.walk(s.m.head.root, leafBlocks)
	above, _ := p[depth-1].place()
	(&block{data: s.owner.disk[above]}).setEntry(fullShape.index(depth-1, leafBlocks), at(gen, wrong))
	c := thin
	c.Guard = &rule.Guard{Earlier: []*rule.Violation{{}}}
	s.m = New(c)
	s.m.Read(&raid.IO{Token: 97, Offset: leafBlocks * raid.BlockBytes, Bytes: raid.BlockBytes}, gen)
	changes := s.ask(func(token uint64) { s.m.Snapshots.Changes(token, 0, gen, 0) })
	if s.done[97].Kind != raid.DoneUnreadable || errors.Is(changes.Err, ErrLost) != (depth < levelsMax) {
		return fmt.Sprintf("an entry at depth %d leads to block %d; ", depth, wrong)
	}
	return s.has(gen, 1)
}

func init() {
	stories["STOPPED_CHECKS"] = func(t testing.TB) (why string) {
		const table, free, outside = 5, gib / 2, 2 * gib
		for _, wrong := range []uint64{table, free, outside} {
			why += distrustsEntry(t, levelsMax-1, wrong) + distrustsEntry(t, levelsMax, wrong)
		}
		return why
	}
}

func TestAReadOnlyMapReadsHolesAsZeros(t *testing.T) {
	s := newVolumeWithA(t)
	s.m.cfg.Guard = &rule.Guard{Earlier: []*rule.Violation{{}}}
	s.restart()
	s.expectBlock(0, 1, 0)
}

func TestADamagedEntryMisleadsNeitherReadAheadNorPlacement(t *testing.T) {
	s := newVolumeWithA(t)
	s.plant(1+smallWriteBlocks, 2*gib)
	s.restart()
	s.mustWrite(1, filled(3))
	pieces, _ := s.m.Locate(nil, 0, 2*raid.BlockBytes, 8*raid.BlockBytes)
	expect(t, "pieces to read ahead", len(pieces), 0)
}
