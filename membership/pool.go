package membership

import (
	"fmt"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// A volume that is thin, or has had a snapshot, has a block map (package raid/blockmap). The map
// and the blocks that it allocates are stored in additional extents after the volume's original
// ones: the pool. The owner enlarges the pool in parts. Each part is a Growth, so it begins a new
// epoch.

// Pool says which blocks of a mapped volume are its pool. The volume's Data.Size then covers all
// extents. Feature level 9.
type Pool struct {
	SizeBytes uint64           `json:"size_bytes"`          // the size that hosts see
	Home      uint64           `json:"home"`                // blocks before the pool; 0: the volume is thin
	Parts     []uint64         `json:"parts"`               // the block at which each part ends
	Rollbacks uint32           `json:"rollbacks,omitempty"` // see Rollback
	Deferred  []DeferredShards `json:"late,omitempty"`
	Shrink    *Shrink          `json:"shrink,omitempty"` // nil: the pool is not shrinking
	CopyOf    UUID             `json:"copy_of,omitzero"` // see Create
	CopyFrom  raid.VolumeID    `json:"copy_from,omitempty"`
}

// MappedBytesMax is the size of the largest volume that can be thin, or have snapshots.
const MappedBytesMax = 256 << 40

// Sizes of parts, in MiB.
const (
	thinFirstMiB = 64       // the first part of a thin volume, at most
	partUsualMiB = 256      // the first part of other volumes, plus the map; pools double up to here
	partMaxMiB   = 64 << 10 // the largest part
	partLeastMiB = 16       // a part may be this large even if little space is left
)

const blocksPerMiB = 1 << 20 / raid.BlockBytes

// SizeBytes returns the size that hosts see.
func (v *Volume) SizeBytes() uint64 {
	if v.Pool != nil {
		return v.Pool.SizeBytes
	}
	return v.Data.Size
}

// Thin reports whether the volume allocates space only for written blocks.
func (v *Volume) Thin() bool { return v.Pool != nil && v.Pool.Home == 0 }

// Rollbacks returns how often the volume was rolled back or rewound.
func (v *Volume) Rollbacks() uint32 {
	if v.Pool == nil {
		return v.Data.Rewinds
	}
	return v.Data.Rewinds + v.Pool.Rollbacks
}

// Enlarges reports whether a growth is in progress that changes the size that hosts see, and not
// only the pool.
func (v *Volume) Enlarges() bool { return v.Growth != nil && v.Growth.SizeBytes != v.SizeBytes() }

// MiB returns the size of the pool.
func (p *Pool) MiB() uint64 { return (p.Parts[len(p.Parts)-1] - p.Home) / blocksPerMiB }

// lastMiB returns the size of the newest part.
func (p *Pool) lastMiB() uint64 {
	if n := len(p.Parts); n > 1 {
		return (p.Parts[n-1] - p.Parts[n-2]) / blocksPerMiB
	}
	return p.MiB()
}

// StepMiB returns the size of the next part if the disks have plenty of free space.
func (p *Pool) StepMiB() uint64 {
	return min(max(p.MiB()/2, min(p.MiB(), partUsualMiB)), partMaxMiB)
}

// Low reports whether a pool with freeBytes left should grow. The growth should complete before
// hosts have used them.
func (p *Pool) Low(freeBytes uint64) bool {
	return freeBytes < min(p.StepMiB(), max(p.lastMiB(), p.MiB()/10))<<20/2
}

// mapMiB returns the maximum size of the map for a volume of the given size, including its head and
// snapshot table.
func mapMiB(bytes uint64) uint64 { return bytes>>20/500 + 2 }

// UnreservedMiB returns how much the pool must grow before the whole volume can be written, once it
// has no snapshots.
func (v *Volume) UnreservedMiB() uint64 {
	return v.fullyWrittenMiB() - min(v.fullyWrittenMiB(), extentsMiB(v.Data.Layout, v.Data.Extents))
}

// fullyWrittenMiB returns the space that the fully written volume takes, including its map.
func (v *Volume) fullyWrittenMiB() uint64 {
	return (v.SizeBytes()+1<<20-1)>>20 + mapMiB(v.SizeBytes())
}

func extentsMiB(l raid.Layout, extents []raid.Extent) (mib uint64) {
	for i := range extents {
		mib += extents[i].MiB(l)
	}
	return mib
}

// pooled turns the extents of a new thin volume into its pool.
func (c *Create) pooled(v *Volume) {
	if c.Thin {
		v.Data.Size = extentsMiB(c.Layout, v.Data.Extents) << 20
		v.Pool = &Pool{SizeBytes: c.SizeBytes, Parts: []uint64{v.Data.Size / raid.BlockBytes},
			CopyOf: c.CopyOf, CopyFrom: c.CopyFrom}
	}
}

// addPoolPart makes the extents of g, which were just added to d, a part of the pool.
func (v *Volume) addPoolPart(d *raid.Volume, g *Growth, late raid.DiskSet) {
	d.Size = extentsMiB(d.Layout, d.Extents) << 20
	p := Pool{Home: d.Size/raid.BlockBytes - extentsMiB(d.Layout, g.Extents)*blocksPerMiB}
	if v.Pool != nil {
		p = *v.Pool
	}
	p.SizeBytes = g.SizeBytes
	if len(g.Extents) > 0 {
		p.Parts, d.Pooled = append(slices.Clip(p.Parts), d.Size/raid.BlockBytes), uint32(g.Gen)
	}
	p.Deferred = stillDeferred(append(slices.Clip(p.Deferred), DeferredShards{g.Gen, late}), d)
	v.Pool = &p
}

// fits reports whether the pool is consistent with the volume's extents.
func (p *Pool) fits(d *raid.Volume) bool {
	from := p.Home
	for _, end := range p.Parts {
		if end <= from || end-from < blocksPerMiB {
			return false
		}
		from = end
	}
	if s := p.Shrink; s != nil && (s.Parts < 1 || s.Parts >= len(p.Parts)) {
		return false
	}
	return len(p.Parts) > 0 && from == extentsMiB(d.Layout, d.Extents)*blocksPerMiB && p.SizeBytes <= MappedBytesMax
}

// GrowPool plans the first or next part of a volume's pool. The owner proposes it. A part that does
// not fit is made smaller.
type GrowPool struct {
	Vol raid.VolumeID `json:"vol"`
	// Ver is the volume's version, so that a duplicate has no effect. The part replaces any Growth
	// of that version.
	Ver   uint64       `json:"ver"`
	MiB   uint64       `json:"mib"`
	Works raid.DiskSet `json:"works"` // the disks that the owner can use
}

// CommandType returns the tag on the wire.
func (*GrowPool) CommandType() string { return "grow_pool" }

func (*GrowPool) needs() Capability { return capSnapshots }

// poolEndMaxMiB is where a pool stops growing. A block map with seals can address 2 PiB, and the
// volume itself may still grow by 256 TiB.
const poolEndMaxMiB = 3 << 29

// NextPoolPart returns the command that adds the next part, of at most mostMiB, or why there is no
// space for one. A part takes at most a quarter of the free space, to leave some for other volumes.
func (v *Volume) NextPoolPart(s *State, works raid.DiskSet, mostMiB uint64) (*GrowPool, error) {
	c := &GrowPool{Vol: v.ID(), Ver: v.Data.Ver, Works: works,
		MiB: min(v.SizeBytes()>>20/2, partUsualMiB) + mapMiB(v.SizeBytes())}
	if v.Pool != nil {
		c.MiB = v.Pool.StepMiB()
	}
	endMiB := v.Data.Size >> 20
	if endMiB >= poolEndMaxMiB {
		return c, fmt.Errorf("%w: a volume and its snapshots can allocate at most 1.5 PiB", ErrNoSpace)
	}
	space := s.Space()
	bound := *v
	bound.Choice.Class.Named = true // the quarter is that of its class, while the class has space
	freeMiB := bound.PoolHeadroomIn(s, space, works)
	if freeMiB == 0 {
		freeMiB = v.PoolHeadroomIn(s, space, works)
	}
	c.MiB = min(c.MiB, mostMiB, poolEndMaxMiB-endMiB, max(freeMiB/4, partLeastMiB))
	_, err := c.place(s, v)
	// placeCrowded judges only the largest part that fits, but a smaller one may be less crowded.
	for err != nil && freeMiB > 0 && c.MiB > 1 && v.reachedDomain(s) != v.Domain {
		c.MiB /= 2
		_, err = c.place(s, v)
	}
	return c, err
}

func (c *GrowPool) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(capSnapshots):
		return void("grow_pool: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case c.Ver != v.Data.Ver:
		return void("volume %q is at version %d, not %d: %w", v.Name, v.Data.Ver, c.Ver, raid.ErrVersion)
	case v.ShrinkStage() >= ShrinkEmpty:
		return void("volume %q is releasing unused space: %w", v.Name, ErrInUse)
	case v.inLayoutCutover():
		return void("volume %q is changing to its new layout: %w", v.Name, ErrInUse)
	}
	extents, err := c.place(s, v)
	if err != nil {
		return Result{Volume: c.Vol, Err: err}
	}
	s.putVolume(v.growing(s, v.SizeBytes(), extents, true))
	return Result{Volume: c.Vol}
}

// place allocates a part. The first part holds at least the map of the whole volume, so a
// thick-provisioned volume never runs out of space once its snapshots are deleted.
func (c *GrowPool) place(s *State, v *Volume) ([]raid.Extent, error) {
	least := uint64(1)
	if v.Pool == nil {
		least = mapMiB(v.SizeBytes())
	}
	if v.SizeBytes() > MappedBytesMax {
		return nil, fmt.Errorf("volume %q is larger than %d TiB, so it cannot have snapshots: %w",
			v.Name, MappedBytesMax>>40, ErrInvalid)
	}
	a := allocation{layout: v.Data.Layout, domain: v.Domain, legacy: v.legacyLimits(s)}
	a.enlarge(s, v.Data.Size)
	for _, a.disks = range v.poolChoices(s, s.Space(), raid.NewDiskSet(c.Works...)) {
		for mib := max(min(c.MiB, partMaxMiB), least); len(a.disks) > 0; mib = max(mib/2, least) {
			a.bytes = mib << 20
			extents, err := a.place(s)
			w := Volume{Data: v.Data, GivenUp: v.GivenUp}
			w.Growth = &Growth{Extents: extents, Disks: disksOf(extents)}
			if err == nil && len(extents)+len(v.Data.Extents) <= MaxExtents && w.GrowsOn(s.Working()) {
				return extents, nil
			}
			if mib == least {
				break
			}
		}
	}
	if extents := c.placeCrowded(s, v); extents != nil {
		return extents, nil
	}
	return nil, fmt.Errorf(
		"volume %q needs %d MiB more for its snapshots, on the disks of %d %ss: %w; add disks, or delete a volume",
		v.Name, least, v.Data.Layout.Width(), v.Domain, ErrNoSpace)
}

// placeCrowded allocates a part in the reached failure domain, or returns nil. The volume must
// tolerate the loss of as many machines and racks as before.
func (c *GrowPool) placeCrowded(s *State, v *Volume) []raid.Extent {
	w := *v
	w.Domain, w.Separating = v.reachedDomain(s), false
	if w.Domain == v.Domain {
		return nil
	}
	extents, err := c.place(s, &w)
	w.Growth = &Growth{Extents: extents}
	worse := func(d FailureDomain) bool { return w.Concentration(s, d).Shards > v.Concentration(s, d).Shards }
	if err != nil || worse(DomainMachine) || worse(v.Domain) {
		return nil
	}
	return extents
}

// reachedDomain returns the failure domain with which a pool grows as a last resort. While shards
// still share a machine or rack, a new part may do so too and migrate later. Otherwise writes would
// stop whenever that migration lacks space.
func (v *Volume) reachedDomain(s *State) FailureDomain {
	switch {
	case !v.Separating || !v.Domain.SpansMachines() || !s.Has(capGrowSeparating):
		return v.Domain
	case v.Concentration(s, DomainMachine).Shards > 1:
		return DomainNode
	case v.Concentration(s, v.Domain).Shards > 1:
		return DomainMachine
	}
	return v.Domain
}

// poolChoices returns the sets of disks that may get a part, the best first. A part stays on the
// disks that an operator has chosen, and snapshots stay on the disks of their volume, while those
// have space. The last choice includes the volume's own disks even if they are down, failed or
// draining: with as many nodes as shards there are no others, and writes would stop. For the same
// reason it includes those outside the volume's class. All choices within the class come first.
func (v *Volume) poolChoices(s *State, space Space, works raid.DiskSet) []Space {
	if v.Growth != nil { // the part replaces it
		space = slices.Clone(space)
		for d, mib := range totalsOf(v.Growth.known, v.Growth.Extents).used {
			space.Disk(d).FreeMiB += int64(mib)
		}
	}
	own := v.Data.Disks()
	eligible := s.Eligible(BlocksExtents)
	works = works.And(s.Working())
	choices := []raid.DiskSet{works}
	if len(v.Choice.Disks) > 0 {
		choices = slices.Insert(choices, 0, works.And(v.Choice.Disks))
	} else if !v.Thin() {
		choices = slices.Insert(choices, 0, works.And(own))
	}
	if rest := v.awayFromParity(s, choices[0]); rest != nil {
		choices = slices.Insert(choices, 0, rest)
	}
	for i := range choices {
		choices[i] = choices[i].And(eligible)
	}
	ownNodes := nodesWith(s.Disks, own)
	works = slices.DeleteFunc(slices.Clone(works), func(id raid.DiskID) bool {
		d := s.Disk(id)
		return !eligible.Has(id) && (d.Evacuating || !slices.Contains(ownNodes, d.Node))
	})
	own = own.And(s.Eligible(0))
	if s.Has(capGrowOnMissing) && len(own) < len(v.Data.Members) {
		space = slices.Clone(space)
		own = own.Union(v.missingDisks(s, space))
	}
	var out []Space
	for _, disks := range v.Choice.inClassFirst(s, append(choices, works.Union(own)), own) {
		out = append(out, space.Only(disks))
	}
	return out
}

// missingDisks returns those of the volume's disks that belong to no node, as after a recovery
// without their machine, and that may get a part. Their failure domains are unknown, so they count
// as one. But the disks of one extent were in different domains: if an extent has several missing
// disks, only these are returned, and each gets a domain of its own in space.
func (v *Volume) missingDisks(s *State, space Space) raid.DiskSet {
	missing := v.Data.Disks().Minus(s.Eligible(0))
	var apart raid.DiskSet
	for i := 0; i < len(v.Data.Extents) && len(apart) < len(missing); i++ {
		if disks := disksOf(v.Data.Extents[i : i+1]).And(missing); len(disks) > len(apart) {
			apart = disks
		}
	}
	if len(apart) < 2 {
		return missing
	}
	for _, id := range apart {
		d := space.Disk(id)
		unused := s.NextNode + raid.NodeID(id)
		d.Node = unused
		if v.Domain.SpansMachines() {
			d.Machine = unused
		}
		if v.Domain == DomainRack {
			d.Rack = unused
		}
	}
	return apart
}

// PoolHeadroomMiB returns by how much the working disks and the volume's own could still enlarge
// its pool, at most: placement prefers fault tolerance to a perfect fit.
func (v *Volume) PoolHeadroomMiB(s *State, works raid.DiskSet) uint64 {
	return v.PoolHeadroomIn(s, s.Space(), works)
}

// PoolHeadroomIn is PoolHeadroomMiB for callers that ask about many volumes: they compute s.Space,
// which visits every volume, only once.
func (v *Volume) PoolHeadroomIn(s *State, space Space, works raid.DiskSet) uint64 {
	all := v.poolChoices(s, space, works)
	disks, l := all[len(all)-1], v.Data.Layout
	if v.reachedDomain(s) == v.Domain {
		return disks.UsableMiB(l, v.Domain)
	}
	perMachine, perRack := v.Concentration(s, DomainMachine).Shards, l.Width() // as in placeCrowded
	if v.Domain == DomainRack {
		perRack = v.Concentration(s, DomainRack).Shards
	}
	return uint64(l.K) * placement.CrowdedCapacity(disks, l.Width(), perMachine, perRack)
}

// moreBytes returns the size of the new extents that a volume needs to grow to size. A thin volume
// needs none yet.
func (v *Volume) moreBytes(size uint64) uint64 {
	has := extentsMiB(v.Data.Layout, v.Data.Extents) << 20
	switch {
	case v.Pool == nil:
		return size - min(size, has)
	case v.Thin():
		return 0
	}
	more := size - v.Pool.SizeBytes
	return more + mapMiB(more)<<20
}

// Rollback announces that a volume is about to be rolled back to a snapshot. Hosts that have it
// open get no replies until they have closed it, because their caches would overwrite the restored
// data. The owner proposes it.
type Rollback struct {
	Vol   raid.VolumeID `json:"vol"`
	Epoch raid.Epoch    `json:"epoch"`
	Count uint32        `json:"count"` // the number of earlier rollbacks

	// Demotes says that the volume becomes a replica, which clears its NVMe reservation.
	Demotes bool `json:"demotes,omitempty"`
}

// CommandType returns the tag on the wire.
func (*Rollback) CommandType() string { return "rollback" }

func (c *Rollback) needs() Capability {
	if c.Demotes {
		return capReservations
	}
	return capSnapshots
}

func (c *Rollback) apply(s *State, _ Header) Result {
	v, err := s.volumeAt(c.Vol, c.Epoch)
	switch {
	case err != nil:
		return Result{Err: err}
	case v.Pool == nil || v.Rollbacks() != c.Count:
		return void("volume %q has had %d rollbacks, not %d: %w", v.Name, v.Rollbacks(), c.Count, raid.ErrVersion)
	}
	w := *v
	w.Pool = v.Pool.rolledBack()
	if c.Demotes && s.Has(capReservations) {
		s.clearReservation(&w.Access)
	}
	s.putVolume(&w)
	s.Groups.noteFenced(c.Vol)
	return Result{Volume: c.Vol}
}

// rolledBack returns the pool with one more rollback.
func (p *Pool) rolledBack() *Pool {
	next := *p
	next.Rollbacks++
	return &next
}

// MiB returns the size of the new extents.
func (g *Growth) MiB(l raid.Layout) uint64 { return extentsMiB(l, g.Extents) }
