package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// Obstacles is a set of reasons why a disk might not receive shards.
type Obstacles uint16

// The obstacles.
const (
	DiskUnusable   Obstacles = 1 << iota // failed or detached
	DiskEvacuating                       // its shards migrate to other disks
	DiskOrphaned                         // it holds orphaned data
	DiskReserved                         // it is the replacement for a disk that is being evacuated
	NodeDown
	NodeDraining
	NodeRetiring
	NodeLeaving
	NodeNeedsRack
)

// The obstacles that each kind of placement respects. Apply uses them, so they never change.
const (
	// BlocksExtents lets new extents go to a node that is down: the proposer narrows the choice.
	BlocksExtents = DiskUnusable | DiskEvacuating | NodeDraining | NodeRetiring | NodeNeedsRack
	// BlocksMigration is for migrated shards, a new layout and added parity.
	BlocksMigration = BlocksExtents | DiskOrphaned | NodeDown | NodeLeaving
	// BlocksSpare is for a disk that replaces a lost one.
	BlocksSpare = BlocksMigration | DiskReserved
)

// Blocked reports whether one of the given obstacles applies to a disk.
func (s *State) Blocked(d *Disk, by Obstacles) bool {
	n := s.Node(d.Node)
	replaces := func(o Disk) bool { return o.Evacuating && o.Replacement == d.ID }
	return n == nil ||
		(by&DiskUnusable != 0 && d.State != DiskOK) ||
		(by&DiskEvacuating != 0 && d.Evacuating) ||
		(by&DiskOrphaned != 0 && d.OrphanedMiB > 0) ||
		(by&NodeDown != 0 && !n.Held) ||
		(by&NodeDraining != 0 && n.Draining) ||
		(by&NodeRetiring != 0 && n.Retires) ||
		(by&NodeLeaving != 0 && n.Leaving) ||
		(by&NodeNeedsRack != 0 && n.NeedsRack) ||
		(by&DiskReserved != 0 && slices.ContainsFunc(s.Disks, replaces))
}

// Eligible returns the disks to which none of the given obstacles applies.
func (s *State) Eligible(by Obstacles) (out raid.DiskSet) {
	for i := range s.Disks {
		if d := &s.Disks[i]; !s.Blocked(d, by) {
			out = append(out, d.ID)
		}
	}
	return out
}

// Working returns the disks that can be used, as far as the state knows.
func (s *State) Working() raid.DiskSet { return s.Eligible(DiskUnusable | NodeDown) }

// Space is the location and free space of disks, sorted by id.
type Space []placement.Disk

// Space returns the location and free space of all disks. The result belongs to the caller.
func (s *State) Space() Space {
	used := s.UsedByDisk()
	out := make(Space, len(s.Disks))
	for i := range s.Disks {
		d := &s.Disks[i]
		out[i] = placement.Disk{ID: d.ID, Node: d.Node, Machine: DomainMachine.of(s, d.Node),
			Rack: DomainRack.of(s, d.Node), FreeMiB: int64(d.CapacityMiB) - int64(used[d.ID]+d.OrphanedMiB)}
	}
	return out
}

// Disk returns the entry of a disk. An unknown disk gets a detached entry without free space.
func (s Space) Disk(id raid.DiskID) *placement.Disk {
	i, ok := slices.BinarySearchFunc(s, id, func(d placement.Disk, id raid.DiskID) int { return cmp.Compare(d.ID, id) })
	if !ok {
		return &placement.Disk{}
	}
	return &s[i]
}

// Only returns a copy with only the given disks.
func (s Space) Only(disks raid.DiskSet) Space {
	return slices.DeleteFunc(slices.Clone(s), func(d placement.Disk) bool { return !disks.Has(d.ID) })
}

// UsableMiB returns how much more data the disks can store with a layout and a failure domain.
func (s Space) UsableMiB(l raid.Layout, d FailureDomain) uint64 {
	return uint64(l.K) * placement.Capacity(s, d.Kind(), l.Width(), 1)
}

// machineLimits returns the limits on the shards of an extent per machine that a placement tries
// in turn. A volume whose failure domain is the node or the disk has no guarantee about machines,
// but survives the failure of one if its shards are spread well. legacy is what the caller tries
// below capMachineSpread.
func (s *State) machineLimits(d FailureDomain, width int, legacy []int) (limits []int) {
	if !s.Has(capMachineSpread) {
		return legacy
	}
	for n := 1; !d.SpansMachines() && n < width; n++ {
		limits = append(limits, n)
	}
	return limits
}

// allocation describes new extents: those of a new volume, of a growth, or of a pool's next part.
type allocation struct {
	bytes     uint64
	layout    raid.Layout
	extentMiB uint64 // logical; 0: DefaultExtentMiB
	largeMiB  uint64 // if not 0, extents have this size as far as they fit: see enlarge
	domain    FailureDomain
	disks     Space // the candidates
	legacy    []int // see machineLimits
}

// extents returns the number of extents, and the size of their shards. The last may be smaller.
func (a allocation) extents() (n, shardMiB uint64) {
	k := uint64(a.layout.K)
	shardMiB = (cmp.Or(a.extentMiB, DefaultExtentMiB) + k - 1) / k
	return (a.bytes + shardMiB*k<<20 - 1) / (shardMiB * k << 20), shardMiB
}

// fits reports whether place would succeed if the last extent were as large as the others. Placing
// a large volume just to find out would take too long.
func (a allocation) fits(s *State) bool {
	if !s.Has(capFitPlacement) { // place may fail although there is enough space
		_, err := a.place(s)
		return err == nil
	}
	n, _ := a.extents()
	return (n <= MaxExtents || a.largeMiB > 0) && n <= a.capacity()
}

// possible is like fits, but exact unless the volume is so large that its last extent hardly
// counts.
func (a allocation) possible(s *State) bool {
	if n, _ := a.extents(); n > fitExtentsMax {
		return a.fits(s)
	}
	_, err := a.place(s)
	return err == nil
}

// place chooses the disks. Positions rotate from extent to extent, which spreads data and parity.
func (a allocation) place(s *State) ([]raid.Extent, error) {
	if a.largeMiB > 0 {
		return a.placeLarge(s)
	}
	k, width := uint64(a.layout.K), a.layout.Width()
	n, shardMiB := a.extents()
	if n > MaxExtents {
		return nil, fmt.Errorf("%d extents, at most %d; use larger extents: %w", n, MaxExtents, ErrInvalid)
	}
	r := placement.Request{Domain: a.domain.Kind(), Width: width, ShardMiB: make([]uint32, n),
		PerMachine: s.machineLimits(a.domain, width, a.legacy), PerRack: Racks(s.Nodes).rackLimits(a.domain, width)}
	if s.Has(capFitPlacement) {
		r.UnitMiB = shardMiB
	}
	for i := range n {
		r.ShardMiB[i] = uint32(min(shardMiB, (a.bytes+k<<20-1)/(k<<20)-i*shardMiB))
	}
	placed, err := placement.Extents(a.disks, r)
	if err != nil {
		return nil, a.explain(s, err)
	}
	extents := make([]raid.Extent, n)
	for i, disks := range placed {
		extents[i] = raid.Extent{Regions: r.ShardMiB[i], Shards: make([]raid.Placement, width)}
		for j, d := range disks {
			extents[i].Shards[(j+i)%width].Disk = d
		}
	}
	return extents, nil
}

// ErrTooFewDomains is the kind of ErrNoSpace that no deletion can remedy: a layout needs more
// failure domains than can take data. Its text is that of ErrNoSpace, because Apply returns it.
var ErrTooFewDomains = fmt.Errorf("%w", ErrNoSpace)

// explain turns an error of the allocator into one for operators.
func (a allocation) explain(s *State, err error) error {
	if full, ok := errors.AsType[*placement.FullError](err); ok {
		return &noSpaceError{full.ShardMiB * uint64(a.layout.K), *a.disks.Disk(full.Disk)}
	}
	advice := ""
	if a.domain == DomainMachine && placement.ByNode.Count(a.disks) >= a.layout.Width() {
		advice = "; with the failure domain node, one machine may have several shards " +
			"(clade volume create --domain node, clade volume domain)"
	} else if a.domain == DomainRack {
		advice = "; with the failure domain machine, shards share racks, as few as possible " +
			"(clade volume create --domain machine, clade volume domain)"
	}
	return fmt.Errorf("layout %d+%d needs disks on %d different %ss, there are %d: %w%s", a.layout.K, a.layout.M,
		a.layout.Width(), a.domain.Noun(s), a.domain.Kind().Count(a.disks), ErrTooFewDomains, advice)
}

// noSpaceError says how much would fit.
type noSpaceError struct {
	fitsMiB uint64
	limit   placement.Disk // the disk that would fill up first, as it is now
}

func (e *noSpaceError) Error() string {
	return fmt.Sprintf("%v: with this layout there is space for %d MiB more (disk %d has %d MiB left)",
		ErrNoSpace, e.fitsMiB, e.limit.ID, max(e.limit.FreeMiB, 0))
}

func (*noSpaceError) Unwrap() error { return ErrNoSpace }
