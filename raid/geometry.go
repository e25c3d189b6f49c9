package raid

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// ShardsMax bounds k+m.
const ShardsMax = 32

// ParseLayout reads the shard counts of a layout such as "2+1". It reports false if the text has
// another form. Validate checks the counts.
func ParseLayout(text string) (l Layout, ok bool) {
	data, parity, _ := strings.Cut(text, "+")
	k, errK := strconv.ParseUint(strings.TrimSpace(data), 10, 16)
	m, errM := strconv.ParseUint(strings.TrimSpace(parity), 10, 16)
	return Layout{K: int(k), M: int(m)}, errK == nil && errM == nil
}

// Shards returns the shard counts as ParseLayout reads them.
func (l Layout) Shards() string { return fmt.Sprintf("%d+%d", l.K, l.M) }

// Validate returns why l is not a valid layout, or nil.
func (l Layout) Validate() error {
	switch {
	case l.K < 1 || l.M < 0 || l.Width() > ShardsMax:
		return fmt.Errorf("layout %d+%d: need 1 or more data shards and at most %d shards in all", l.K, l.M, ShardsMax)
	case l.UnitBytes < BlockBytes || l.UnitBytes > RegionBytes || bits.OnesCount(uint(l.UnitBytes)) != 1:
		return fmt.Errorf("stripe unit %d: need a power of two from %d to %d bytes", l.UnitBytes, BlockBytes, RegionBytes)
	}
	return nil
}

// RowKey names a row: the k+m blocks with one block number in an extent's shards.
type RowKey struct {
	Extent uint32
	Block  uint32
}

// RegionKey names the region in which a row lies, over all shards of the extent.
type RegionKey struct {
	Extent uint32
	Region uint32
}

// Region returns the region that contains the row.
func (k RowKey) Region() RegionKey { return RegionKey{k.Extent, k.Block / BlocksPerRegion} }

// Row returns the row with index i within the region.
func (k RegionKey) Row(i uint32) RowKey { return RowKey{k.Extent, k.Region*BlocksPerRegion + i} }

// Span is the part of a request that lies in one block of one row.
type Span struct {
	Key   RowKey
	Role  int // data role, 0..k-1
	Off   int // byte offset in the block
	Bytes int // bytes
	At    int // byte offset in the request's data
}

// Geometry converts between a volume's addresses and its shards. No other file does. It is immutable.
type Geometry struct {
	Layout  Layout
	Starts  []uint64 // first byte of each extent, and the end of the last
	Firsts  []uint64 // likewise the number of its first region, over all extents
	Extents []Extent
	Dests   []DestShard // destination shards that receive batches unchanged
	rotated int         // number of positions whose roles rotate
}

// NewGeometry returns the geometry of v. It keeps v.Extents, which is immutable.
func NewGeometry(v *Volume) *Geometry {
	n := len(v.Extents) + 1
	sums := make([]uint64, 2*n)
	g := &Geometry{Layout: v.Layout, Extents: v.Extents, Starts: sums[:n], Firsts: sums[n:],
		rotated: v.Layout.Width() - v.Unrotated}
	for i, x := range v.Extents {
		g.Starts[i+1] = g.Starts[i] + x.MiB(v.Layout)*RegionBytes
		g.Firsts[i+1] = g.Firsts[i] + uint64(x.Regions)
	}
	if !v.Swapped && !v.Recodes() {
		g.Dests = v.Dests
	}
	return g
}

// ExtentAt returns the index of the extent that holds byte off.
func (g *Geometry) ExtentAt(off uint64) int {
	lo, hi := 0, len(g.Extents)
	for hi-lo > 1 {
		mid := (lo + hi) / 2
		if g.Starts[mid] <= off {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo
}

// Regions returns the number of regions of the volume, over all extents.
func (g *Geometry) Regions() uint64 { return g.Firsts[len(g.Extents)] }

// RegionAt returns the n-th region of the volume, over all extents.
func (g *Geometry) RegionAt(n uint64) RegionKey {
	behind, _ := slices.BinarySearch(g.Firsts, n+1)
	return RegionKey{uint32(behind - 1), uint32(n - g.Firsts[behind-1])}
}

// Spans appends the parts of [off, off+n) to dst, in order of address, each within one block.
func (g *Geometry) Spans(dst []Span, off uint64, n int) []Span {
	unit, k := uint64(g.Layout.UnitBytes), uint64(g.Layout.K)
	for at := 0; at < n; {
		x := g.ExtentAt(off)
		in := off - g.Starts[x]
		u := in / unit
		shardOff := u/k*unit + in%unit
		s := Span{
			Key:  RowKey{uint32(x), uint32(shardOff / BlockBytes)},
			Role: int(u % k),
			Off:  int(shardOff % BlockBytes),
			At:   at,
		}
		s.Bytes = min(BlockBytes-s.Off, n-at)
		dst = append(dst, s)
		at += s.Bytes
		off += uint64(s.Bytes)
	}
	return dst
}

// SpansOf appends the parts of a request to dst, in the order of its data.
func (g *Geometry) SpansOf(dst []Span, io *IO) []Span {
	if len(io.Pieces) == 0 {
		return g.Spans(dst, io.Offset, io.Bytes)
	}
	at := 0
	for _, p := range io.Pieces {
		from := len(dst)
		dst = g.Spans(dst, p.Offset, p.Bytes)
		for i := range dst[from:] {
			dst[from+i].At += at
		}
		at += p.Bytes
	}
	return dst
}

// Address returns the first byte of the volume that the block of a data role in a row holds: the
// inverse of spans.
func (g *Geometry) Address(key RowKey, role int) uint64 {
	unit, k := uint64(g.Layout.UnitBytes), uint64(g.Layout.K)
	shardOff := uint64(key.Block) * BlockBytes
	return g.Starts[key.Extent] + (shardOff/unit*k+uint64(role))*unit + shardOff%unit
}

// Holds reports whether the block of a data role in row no of an extent has
// an address at all: see Extent.Unused.
func (g *Geometry) Holds(ext, no uint32, role int) bool {
	return g.Address(RowKey{ext, no}, role) < g.Starts[ext+1]
}

// Position returns where in Extent.Shards a role's block lies in region r: parity rotates by
// region.
func (g *Geometry) Position(region uint32, role int) int {
	if role >= g.rotated {
		return role
	}
	return int((uint32(role) + region) % uint32(g.rotated))
}

// roleOf is the inverse of position.
func (g *Geometry) roleOf(region uint32, pos int) int {
	if pos >= g.rotated {
		return pos
	}
	w := uint32(g.rotated)
	return int((uint32(pos) + w - region%w) % w)
}

// Placement returns where the block of a role in a row lies.
func (g *Geometry) Placement(key RowKey, role int) Placement {
	return g.Extents[key.Extent].Shards[g.Position(key.Block/BlocksPerRegion, role)]
}

// RoleOn returns the role that disk d plays in a region of an extent, or -1.
func (g *Geometry) RoleOn(d DiskID, ext, region uint32) int {
	for pos, p := range g.Extents[ext].Shards {
		if p.Disk == d {
			return g.roleOf(region, pos)
		}
	}
	return -1
}

// Held returns what disk d has of a region of an extent, in its shard or destination shard: which
// role, and the generation; role -1: nothing.
func (g *Geometry) Held(d DiskID, k RegionKey) (role int, gen uint64) {
	for pos, p := range g.Extents[k.Extent].Shards {
		if p.Disk == d {
			return g.roleOf(k.Region, pos), p.Gen
		}
	}
	for _, t := range g.Dests {
		if t.Disk == d && t.Extent == k.Extent {
			return g.roleOf(k.Region, t.Position), t.Gen
		}
	}
	return -1, 0
}

// RowText tells an operator of a row that cannot be read.
func (g *Geometry) RowText(k RowKey) string {
	return fmt.Sprintf("extent %d block %d (volume offset %d) has fewer than %d good blocks", k.Extent, k.Block,
		g.Address(k, 0), g.Layout.K)
}

// RowSpread returns the distance between a row's first and last data block. An initiator with a
// smaller window sends the last only when the first is answered: at an MTU of 1500 the 64 frames of
// Linux are 64 KiB, one stripe unit.
func (g *Geometry) RowSpread() uint64 { return uint64(g.Layout.K-1) * uint64(g.Layout.UnitBytes) }
