package blockmap

import (
	"testing"

	"clade/raid"
)

// A later overwrite of the same data then covers whole regions, which disks write only once.
func TestAStreamFillsWholeRegions(t *testing.T) {
	const regions, region = 12, 4 * raid.BlocksPerRegion
	s, data := newStraight(t, thin), map[uint64]int{}
	for l := range uint64(regions * region) {
		s.write(l*perBlock, filled(1))
		p, _ := s.m.walk(s.m.head.root, l)
		place, _ := p[s.m.shape.levels].place()
		data[place/region]++
	}
	whole := 0
	for _, blocks := range data {
		if blocks == region {
			whole++
		}
	}
	if whole < regions-1 {
		t.Errorf("blocks of data in each region: %v", data)
	}
}

func TestDataGetsTheMapAreaOfAFullPool(t *testing.T) {
	cfg := thin
	cfg.Parts = []uint64{3 * 4 * raid.BlocksPerRegion}
	s, l := newStraight(t, cfg), uint64(0)
	for s.write(l*perBlock, filled(1)) == raid.DoneWrite {
		l++
	}
	if free := s.m.Space().Free; free > 1 { // the last write may have needed a leaf, too
		t.Errorf("writes wait while %d blocks are free", free)
	}
}
