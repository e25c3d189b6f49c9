// Package placement chooses disks for shards. It is the only allocator: new volumes, growth, thin
// provisioning, layout changes and added parity all use it. It is pure, and knows nothing of the
// cluster beyond the disks that it is given.
//
// The state machine calls this package from Apply, so its results are part of the replicated
// format: every release must compute the same result for the same arguments. A better rule needs a
// new argument, which callers pass from a new feature level on.
//
// Read placement.go first. limits.go spreads shards over machines and racks, and space.go is the
// heap that makes it fast.
package placement

import (
	"fmt"
	"slices"

	"clade/raid"
)

// Disk is a disk that may receive shards.
type Disk struct {
	ID      raid.DiskID
	Node    raid.NodeID
	Machine raid.NodeID // equal for all nodes of one machine
	Rack    raid.NodeID // equal for all nodes of one rack
	FreeMiB int64       // negative if the disk is overcommitted
}

// Domain is the kind of failure domain: no two shards of an extent may be in the same one.
type Domain string

// The kinds of failure domain.
const (
	ByRack    Domain = "rack"
	ByMachine Domain = "machine"
	ByNode    Domain = "node"
	ByDisk    Domain = "disk"
)

// of returns a number that identifies the failure domain of a disk.
func (d Domain) of(disk *Disk) uint64 {
	switch d {
	case ByDisk:
		return uint64(disk.ID)
	case ByRack:
		return uint64(disk.Rack)
	case ByMachine:
		return uint64(disk.Machine)
	}
	return uint64(disk.Node)
}

// Same reports whether two disks are in the same failure domain.
func (d Domain) Same(a, b *Disk) bool { return d.of(a) == d.of(b) }

// Count returns the number of failure domains that the disks are in.
func (d Domain) Count(disks []Disk) int { return len(newSpace(disks, d, 0).domains) }

// Request describes the extents to place.
type Request struct {
	Domain   Domain
	Width    int      // shards per extent
	ShardMiB []uint32 // for each extent, the size of its shards

	// UnitMiB is the size of the largest shard. Failure domains are ranked by how many such shards
	// fit in them, which finds a placement for equal extents whenever there is one. If UnitMiB is
	// 0, they are ranked by their emptiest disk.
	UnitMiB uint64

	// PerMachine lists limits on the shards of an extent on one machine. They are tried in turn. If
	// none can be met, the extents are placed without a limit.
	PerMachine []int

	// PerRack is the same for racks, and has priority over PerMachine.
	PerRack []int
}

// FewDomainsError says that the disks are in fewer failure domains than an extent has shards.
type FewDomainsError struct{ Domains int }

func (e *FewDomainsError) Error() string { return fmt.Sprintf("only %d failure domains", e.Domains) }

// FullError says that the disks filled up before all extents were placed.
type FullError struct {
	Disk     raid.DiskID // the first disk that had too little space
	ShardMiB uint64      // the total size per shard position that would have fitted
}

func (e *FullError) Error() string { return fmt.Sprintf("disk %d is full", e.Disk) }

// Extents chooses r.Width disks for each extent, sorted by id. It takes the emptiest disk of each
// of the emptiest failure domains, so that they fill evenly. The error is a *FewDomainsError or a
// *FullError.
func Extents(disks []Disk, r Request) ([][]raid.DiskID, error) {
	for _, a := range r.attempts(disks) {
		if space := newSpace(disks, a.domain, r.UnitMiB); space.mayHold(r, a.limits) {
			if extents, err := space.allocate(r, a.limits); err == nil {
				return extents, nil
			}
		}
	}
	return newSpace(disks, r.Domain, r.UnitMiB).allocate(r, limits{})
}

// Shard chooses a disk for one more shard of an extent whose other shards are on siblings. It takes
// the emptiest candidate in an unused failure domain; with spread, among the racks and then the
// machines that have the fewest siblings. It deducts mib from that candidate and returns it, or nil
// if there is none.
func Shard(candidates []Disk, d Domain, siblings []*Disk, mib int64, spread bool) *Disk {
	var best *Disk
	fewest := 0
	for i := range candidates {
		c, n := &candidates[i], 0
		if c.FreeMiB < mib || slices.ContainsFunc(siblings, func(s *Disk) bool { return d.Same(s, c) }) {
			continue
		}
		if spread {
			n = InRack(siblings, c.Rack)*raid.ShardsMax + OnMachine(siblings, c.Machine)
		}
		if best == nil || n < fewest || (n == fewest && c.FreeMiB > best.FreeMiB) {
			best, fewest = c, n
		}
	}
	if best != nil {
		best.FreeMiB -= mib
	}
	return best
}

// Capacity returns how many extents of width shards, each of shardMiB, fit on the disks.
func Capacity(disks []Disk, d Domain, width int, shardMiB uint64) uint64 {
	domains, total := newSpace(disks, d, shardMiB).domains, uint64(0)
	for _, x := range domains {
		total += x.fits
	}
	// A domain that is larger than its share holds a shard of every extent, and its excess is
	// unusable. Domains are sorted by size.
	for _, x := range domains {
		if width <= 1 || x.fits <= total/uint64(width) {
			return total / uint64(width)
		}
		total, width = total-x.fits, width-1
	}
	return 0
}
