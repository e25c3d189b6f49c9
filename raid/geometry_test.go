package raid

import "testing"

func TestWhichLayoutsAreAccepted(t *testing.T) {
	for name, c := range map[string]struct {
		text          string
		unitBytes     int
		parses, valid bool
	}{
		"the smallest":      {"1+0", BlockBytes, true, true},
		"the largest":       {"28 + 4", RegionBytes, true, true},
		"no data count":     {"+1", BlockBytes, false, false},
		"a negative parity": {"2+-1", 0, false, false},
		"no data shard":     {"0+2", BlockBytes, true, false},
		"too many shards":   {"29+4", BlockBytes, true, false},
		"a unit too small":  {"2+1", BlockBytes / 2, true, false},
		"a unit too large":  {"2+1", 2 * RegionBytes, true, false},
		"an uneven unit":    {"2+1", 3 * BlockBytes, true, false},
	} {
		l, parses := ParseLayout(c.text)
		l.UnitBytes = c.unitBytes
		expect(t, name+": parses", parses, c.parses)
		expect(t, name+": valid", l.Validate() == nil, c.valid)
	}
	expect(t, "a negative parity from the API", Layout{2, -1, BlockBytes}.Validate() == nil, false)
}

// An extent holds 12 MiB, and a stripe unit four blocks.
func TestWhereTheBytesOfARequestAreStored(t *testing.T) {
	g := NewGeometry(twoPlusOne())
	for name, c := range map[string]struct {
		io   IO
		want []Span
	}{
		"across two extents": {IO{Offset: 12<<20 - 512, Bytes: 1024}, []Span{
			{Key: RowKey{0, 6*BlocksPerRegion - 1}, Role: 1, Off: BlockBytes - 512, Bytes: 512},
			{Key: RowKey{1, 0}, Bytes: 512, At: 512}}},
		"in pieces": {IO{Pieces: []Piece{{5 * BlockBytes, 512}, {9 * BlockBytes, 512}}, Bytes: 1024}, []Span{
			{Key: RowKey{0, 1}, Role: 1, Bytes: 512},
			{Key: RowKey{0, 5}, Bytes: 512, At: 512}}},
	} {
		expect(t, name, g.SpansOf(nil, &c.io), c.want)
	}
}

// A block map allocates the blocks of the first stripe in the order 0, 4, 1, 5, 2, 6, 3, 7.
func TestWhereAWriteIsInItsStream(t *testing.T) {
	const b = BlockBytes
	g := NewGeometry(twoPlusOne())
	for name, c := range map[string]struct {
		io         IO
		block      uint64
		sequential bool
	}{
		"without a block map":   {IO{Offset: b, Bytes: b}, 1, true},
		"an allocated block":    {IO{Offset: b, Bytes: b, Allocated: true}, 2, true},
		"an allocated row":      {IO{Pieces: []Piece{{b, b}, {5 * b, b}}, Bytes: 2 * b}, 2, true},
		"scattered blocks":      {IO{Pieces: []Piece{{b, b}, {7 * b, b}}, Bytes: 2 * b}, 2, false},
		"allocated as a mirror": {IO{Offset: b, Bytes: 2 * b, Allocated: true}, 1, true},
	} {
		offset, sequential := g.StreamOffset(&c.io)
		expect(t, name, offset, c.block*b)
		expect(t, name+": sequential", sequential, c.sequential)
	}
}
