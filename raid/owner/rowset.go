package owner

import (
	"slices"
	"sort"

	"clade/raid"
)

// rowSet is a compact set of rows. A run of consecutive rows takes four bytes; where runs are
// dense, each row takes one bit. The zero value is empty.
type rowSet struct {
	sections map[raid.RowKey]*rowSection // by first row
	bytes    int                         // approximate memory use
}

const (
	sectionRows    = 1 << 16
	sectionRegions = sectionRows / raid.BlocksPerRegion
	sectionBytes   = 64 // an empty section with its map entry
	rowRunBytes    = 4
	bitmapBytes    = sectionRows / 8
)

// rowSection holds the members among sectionRows consecutive rows, either as runs or as a bitmap.
type rowSection struct {
	runs   []rowRun // ascending, not adjacent
	bitmap *[sectionRegions]blockSet
}

type rowRun struct{ first, last uint16 }

func (s *rowSet) empty() bool { return len(s.sections) == 0 }

func (s *rowSet) add(key raid.RowKey) { s.addRun(key, 1) }

// addRun adds n rows from key on, which must be in one region.
func (s *rowSet) addRun(key raid.RowKey, n uint32) {
	row := key.Block % sectionRows
	key.Block -= row
	section := s.section(key)
	s.bytes -= section.bytes()
	section.add(rowRun{uint16(row), uint16(row + n - 1)})
	s.bytes += section.bytes()
}

// section returns the section that begins at a row, and creates it if necessary.
func (s *rowSet) section(start raid.RowKey) *rowSection {
	section := s.sections[start]
	if section == nil {
		if s.sections == nil {
			s.sections = map[raid.RowKey]*rowSection{}
		}
		section = &rowSection{}
		s.sections[start] = section
		s.bytes += sectionBytes
	}
	return section
}

// addAll adds the rows of another set.
func (s *rowSet) addAll(other *rowSet) {
	for start, from := range other.sections {
		section := s.section(start)
		s.bytes -= section.bytes()
		for _, r := range from.runs {
			section.add(r)
		}
		if from.bitmap != nil {
			section.addBitmap(new(*from.bitmap))
		}
		s.bytes += section.bytes()
	}
}

// region returns the members within a region.
func (s *rowSet) region(k raid.RegionKey) blockSet {
	section := s.sections[raid.RowKey{Extent: k.Extent, Block: k.Region / sectionRegions * sectionRows}]
	if section == nil {
		return blockSet{}
	}
	return section.region(k.Region % sectionRegions)
}

// regionsByExtent returns the numbers of the regions that have members, in any order.
func (s *rowSet) regionsByExtent() map[uint32][]uint32 {
	out := map[uint32][]uint32{}
	for start, section := range s.sections {
		out[start.Extent] = section.appendRegions(out[start.Extent], start.Region().Region)
	}
	return out
}

func (c *rowSection) bytes() int {
	if c.bitmap != nil {
		return bitmapBytes
	}
	return cap(c.runs) * rowRunBytes
}

// search returns the index of the first run that does not end before row.
func (c *rowSection) search(row uint16) int {
	return sort.Search(len(c.runs), func(i int) bool { return c.runs[i].last >= row })
}

func (c *rowSection) add(r rowRun) {
	if c.bitmap != nil {
		for row := uint32(r.first); row <= uint32(r.last); row++ {
			c.bitmap[row/raid.BlocksPerRegion].add(row)
		}
		return
	}
	from := c.search(max(r.first, 1) - 1)
	to := from
	for ; to < len(c.runs) && int(c.runs[to].first) <= int(r.last)+1; to++ {
		r = rowRun{min(r.first, c.runs[to].first), max(r.last, c.runs[to].last)}
	}
	c.runs = slices.Replace(c.runs, from, to, r)
	if c.bytes() > bitmapBytes {
		c.addBitmap(new([sectionRegions]blockSet))
	}
}

// addBitmap adds the rows of a bitmap, which becomes the section's own.
func (c *rowSection) addBitmap(bitmap *[sectionRegions]blockSet) {
	for region := range bitmap {
		for i, members := range c.region(uint32(region)) {
			bitmap[region][i] |= members
		}
	}
	*c = rowSection{bitmap: bitmap}
}

func (c *rowSection) region(region uint32) (set blockSet) {
	if c.bitmap != nil {
		return c.bitmap[region]
	}
	first := region * raid.BlocksPerRegion
	last := first + raid.BlocksPerRegion - 1
	for i := c.search(uint16(first)); i < len(c.runs) && uint32(c.runs[i].first) <= last; i++ {
		for row := max(first, uint32(c.runs[i].first)); row <= min(last, uint32(c.runs[i].last)); row++ {
			set.add(row)
		}
	}
	return set
}

// appendRegions appends the regions that have members; base is the section's first region.
func (c *rowSection) appendRegions(regions []uint32, base uint32) []uint32 {
	for region := uint32(0); c.bitmap != nil && region < sectionRegions; region++ {
		if c.bitmap[region] != (blockSet{}) {
			regions = append(regions, base+region)
		}
	}
	var next uint16
	for _, r := range c.runs {
		for next = max(next, r.first/raid.BlocksPerRegion); next <= r.last/raid.BlocksPerRegion; next++ {
			regions = append(regions, base+uint32(next))
		}
	}
	return regions
}
