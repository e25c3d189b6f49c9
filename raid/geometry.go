package raid

import (
	"fmt"
	"math/bits"
	"slices"
)

// ShardsMax bounds k+m.
const ShardsMax = 32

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

// rowKey names a row: the k+m blocks with one block number in an extent's shards.
type rowKey struct {
	ext uint32
	no  uint32
}

// regionKey names the region in which a row lies, over all shards of the extent.
type regionKey struct {
	ext    uint32
	region uint32
}

func (k rowKey) region() regionKey { return regionKey{k.ext, k.no / BlocksPerRegion} }

// span is the part of a request that lies in one block of one row.
type span struct {
	key  rowKey
	role int // data role, 0..k-1
	off  int // byte offset in the block
	n    int // bytes
	at   int // byte offset in the request's data
}

// Geometry converts between a volume's addresses and its shards. No other file does. It is immutable.
type Geometry struct {
	layout  Layout
	starts  []uint64 // first byte of each extent, and the end of the last
	firsts  []uint64 // likewise the number of its first region, over all extents
	extents []Extent
	twins   []Twin // those that batches go to as they are
	rotated int    // so many positions take turns with their roles
}

// NewGeometry returns the geometry of v. It keeps v.Extents, which is immutable.
func NewGeometry(v *Volume) *Geometry {
	n := len(v.Extents) + 1
	sums := make([]uint64, 2*n)
	g := &Geometry{layout: v.Layout, extents: v.Extents, starts: sums[:n], firsts: sums[n:], rotated: v.Layout.Width() - v.Unrotated}
	for i, x := range v.Extents {
		g.starts[i+1] = g.starts[i] + x.MiB(v.Layout)*RegionBytes
		g.firsts[i+1] = g.firsts[i] + uint64(x.Regions)
	}
	if !v.Swapped && !v.Recodes() {
		g.twins = v.Twins
	}
	return g
}

// extentAt returns the index of the extent that holds byte off.
func (g *Geometry) extentAt(off uint64) int {
	lo, hi := 0, len(g.extents)
	for hi-lo > 1 {
		mid := (lo + hi) / 2
		if g.starts[mid] <= off {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo
}

// regions returns the number of regions of the volume, over all extents.
func (g *Geometry) regions() uint64 { return g.firsts[len(g.extents)] }

// regionAt returns the n-th region of the volume, over all extents.
func (g *Geometry) regionAt(n uint64) regionKey {
	behind, _ := slices.BinarySearch(g.firsts, n+1)
	return regionKey{uint32(behind - 1), uint32(n - g.firsts[behind-1])}
}

// spans appends the parts of [off, off+n) to dst, in order of address, each within one block.
func (g *Geometry) spans(dst []span, off uint64, n int) []span {
	unit, k := uint64(g.layout.UnitBytes), uint64(g.layout.K)
	for at := 0; at < n; {
		x := g.extentAt(off)
		in := off - g.starts[x]
		u := in / unit
		shardOff := u/k*unit + in%unit
		s := span{
			key:  rowKey{uint32(x), uint32(shardOff / BlockBytes)},
			role: int(u % k),
			off:  int(shardOff % BlockBytes),
			at:   at,
		}
		s.n = min(BlockBytes-s.off, n-at)
		dst = append(dst, s)
		at += s.n
		off += uint64(s.n)
	}
	return dst
}

// spansOf appends the parts of a request to dst, in the order of its data.
func (g *Geometry) spansOf(dst []span, io *IO) []span {
	if len(io.Pieces) == 0 {
		return g.spans(dst, io.Offset, io.Bytes)
	}
	at := 0
	for _, p := range io.Pieces {
		from := len(dst)
		dst = g.spans(dst, p.Offset, p.Bytes)
		for i := range dst[from:] {
			dst[from+i].at += at
		}
		at += p.Bytes
	}
	return dst
}

// address returns the first byte of the volume that the block of a data role in a row holds: the inverse of spans.
func (g *Geometry) address(key rowKey, role int) uint64 {
	unit, k := uint64(g.layout.UnitBytes), uint64(g.layout.K)
	shardOff := uint64(key.no) * BlockBytes
	return g.starts[key.ext] + (shardOff/unit*k+uint64(role))*unit + shardOff%unit
}

// Address returns the first byte of the volume that data role `role` holds in block no of an extent's shards.
func (g *Geometry) Address(ext, no uint32, role int) uint64 { return g.address(rowKey{ext, no}, role) }

// Holds reports whether that block has an address at all: see Extent.Unused.
func (g *Geometry) Holds(ext, no uint32, role int) bool {
	return g.Address(ext, no, role) < g.starts[ext+1]
}

// position returns where in Extent.Shards a role's block lies in region r: parity rotates by region.
func (g *Geometry) position(region uint32, role int) int {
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

// placement returns where the block of a role in a row lies.
func (g *Geometry) placement(key rowKey, role int) Placement {
	return g.extents[key.ext].Shards[g.position(key.no/BlocksPerRegion, role)]
}

// RoleOn returns the role that disk d plays in a region of an extent, or -1.
func (g *Geometry) RoleOn(d DiskID, ext, region uint32) int {
	for pos, p := range g.extents[ext].Shards {
		if p.Disk == d {
			return g.roleOf(region, pos)
		}
	}
	return -1
}

// held returns what disk d has of a region of an extent, in its shard or twin: which role, and the generation; role -1: nothing.
func (g *Geometry) held(d DiskID, k regionKey) (role int, gen uint64) {
	for pos, p := range g.extents[k.ext].Shards {
		if p.Disk == d {
			return g.roleOf(k.region, pos), p.Gen
		}
	}
	for _, t := range g.twins {
		if t.Disk == d && t.Extent == k.ext {
			return g.roleOf(k.region, t.Position), t.Gen
		}
	}
	return -1, 0
}

// rowText tells an operator of a row that cannot be read.
func (g *Geometry) rowText(k rowKey) string {
	return fmt.Sprintf("extent %d block %d (volume offset %d) has fewer than %d good blocks", k.ext, k.no, g.address(k, 0), g.layout.K)
}

// ExtentRegions returns the number of 1 MiB regions of each shard of extents for a volume of sizeBytes when an extent holds
// at most extentBytes: all extents are alike but the last, which is as short as whole regions allow.
func ExtentRegions(l Layout, sizeBytes, extentBytes uint64) []uint32 {
	per := uint64(l.K) * RegionBytes
	full := max(extentBytes/per, 1)
	total := (sizeBytes + per - 1) / per
	var out []uint32
	for total > 0 {
		n := min(full, total)
		out = append(out, uint32(n))
		total -= n
	}
	return out
}

// BlockPlacement returns where the block of a role in a row lies: roles below k carry data.
func (g *Geometry) BlockPlacement(extent, block uint32, role int) Placement {
	return g.placement(rowKey{extent, block}, role)
}
