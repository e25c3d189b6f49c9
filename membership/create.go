package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/aoe"
	"clade/raid"
)

// Sizes of volumes.
const (
	DefaultExtentMiB = 1024
	MaxExtentMiB     = 1 << 20
	maxVolumeBytes   = 1 << 57 // 2^48 sectors
	defaultBufCount  = 64
)

// windowBytes is how much an initiator should be able to keep in flight on each SAN path. Linux keeps at most defaultBufCount frames in flight to
// each MAC (aoe_maxout), which is too little for disks and network, so a volume has several MACs. windowBytes and defaultMACsMax are part of feature
// level capMACs: all replicas must compute the same.
const (
	windowBytes    = 2 << 20
	defaultMACsMax = 8
)

// Create makes a volume. Its id is the next one, never used before. Apply places the shards by State alone, so every replica computes the same. The
// proposer may narrow the choice to Disks.
type Create struct {
	Slot      Slot          `json:"slot"`
	Name      string        `json:"name"`
	SizeBytes uint64        `json:"size_bytes"` // multiple of 4 KiB
	Layout    raid.Layout   `json:"layout"`
	ExtentMiB uint32        `json:"extent_mib"` // logical; 0: by size; rounded up to k whole regions
	Domain    FailureDomain `json:"domain"`     // "": see domain
	Disks     raid.DiskSet  `json:"disks"`      // empty: all
	Strict    bool          `json:"strict"`
	Identity  Identity      `json:"identity"`   // empty fields get defaults
	CreatedMs int64         `json:"created_ms"` // Unix time; for people

	Thin   bool `json:"thin,omitempty"`   // it takes room only for what is written; feature level 9
	Nobody bool `json:"nobody,omitempty"` // no host may use it until one is attached; feature level 9

	// CopyOf is the snapshot that will be copied into a thin volume. The volume is closed to hosts
	// from its creation until a copy completes. Feature level 10; see SetCopyOf.
	CopyOf UUID `json:"copy_of,omitzero"`
	// CopyFrom is the volume that holds that snapshot, if the cluster makes the copy itself. It
	// lets another node resume the copy.
	CopyFrom raid.VolumeID `json:"copy_from,omitempty"`

	// The following fields need feature level 11.
	Hosts []string `json:"hosts,omitempty"` // attach these hosts, and admit no others
	NVMe  bool     `json:"nvme,omitempty"`  // attach Hosts over NVMe/TCP; feature level 12
	Open  bool     `json:"open,omitempty"`  // admit all hosts, whatever State.Defaults.Closed says
	// Chosen has the disks that an operator has named: see Choice. Disks cannot tell, because the
	// proposer narrows it.
	Chosen raid.DiskSet `json:"chosen,omitempty"`
	Labels Labels       `json:"labels,omitempty"`
	Class  VolumeClass  `json:"class,omitzero"` // empty: that of the disks that the volume gets
	// DefaultRack says that Domain is DomainRack only because that is the default.
	DefaultRack bool `json:"default_rack,omitempty"`

	NotStrict bool `json:"not_strict,omitempty"` // ignore State.Defaults.Strict; feature level 13
}

// SetCopyOf sets CopyOf if the feature level allows it. At a lower level, the volume is closed to
// hosts only once the copy has begun.
func (c *Create) SetCopyOf(snapshot UUID, featureLevel int) {
	if capDiscardCopy.At(featureLevel) {
		c.CopyOf = snapshot
	}
}

// SetCopyFrom is SetCopyOf for a snapshot of a volume in this cluster.
func (c *Create) SetCopyFrom(source raid.VolumeID, snapshot UUID, featureLevel int) {
	if c.SetCopyOf(snapshot, featureLevel); c.CopyOf != (UUID{}) {
		c.CopyFrom = source
	}
}

// CommandType returns the tag on the wire.
func (*Create) CommandType() string { return "create" }

func (c *Create) needs() Capability {
	switch {
	case c.Identity.Physical4K:
		return capPhysical4K
	case c.NotStrict:
		return capStrict
	case c.NVMe:
		return capNVMe
	case c.Slot.needs() == capShelves:
		return capShelves
	case c.Class != VolumeClass{}:
		return capClasses
	case len(c.Hosts) > 0, c.Open, len(c.Chosen) > 0, len(c.Labels) > 0:
		return capCreateOptions
	case c.Domain == DomainRack, c.DefaultRack:
		return capRacks
	case c.CopyOf != UUID{}, c.CopyFrom != 0:
		return capDiscardCopy
	case c.Thin:
		return capSnapshots
	case c.Nobody:
		return capHosts
	case c.Domain == DomainMachine:
		return capMachines
	case c.Identity.MACs > 0: // even 1 needs the field, which older binaries do not know
		return capMACs
	}
	return capBase
}

func (c *Create) apply(s *State, h Header) Result {
	if err := c.validate(s); err != nil {
		return Result{Err: err}
	}
	id := s.NextVolume
	a := c.allocation(s)
	extents, err := a.place(s)
	if err != nil {
		return void("volume %q: %w%s%s", c.Name, err, a.classAdvice(s, c.Class, err), drainedAdvice(s))
	}
	d := &raid.Volume{ID: id, Layout: c.Layout, Size: c.SizeBytes, Extents: extents}
	seen := map[raid.DiskID]bool{}
	for i := range extents {
		for _, p := range extents[i].Shards {
			if !seen[p.Disk] {
				seen[p.Disk] = true
				d.Members = append(d.Members, raid.Member{Disk: p.Disk, InSync: true})
			}
		}
	}
	slices.SortFunc(d.Members, func(a, b raid.Member) int { return cmp.Compare(a.Disk, b.Disk) })
	v := &Volume{Data: d, Slot: c.Slot, Name: c.Name, Identity: c.identity(s, id, d.Members), Domain: c.domain(s),
		Strictness: c.strictness(s), CreatedMs: c.CreatedMs}
	v.Choice.DefaultRack = c.defaultsToRack(v.Domain)
	c.pooled(v)
	v.Access = c.access(s)
	if len(c.Labels) > 0 {
		v.Labels = c.Labels
	}
	if len(c.Chosen) > 0 {
		v.Choice.Disks = d.Disks().Union(raid.NewDiskSet(c.Chosen...))
	}
	c.classify(s, v)
	Racks(s.Nodes).spreadOverRacks(s, v)
	v.Choice.SurvivedRack = survivesRack(s, v)
	v.sumUp()
	s.NextVolume++
	s.Shelves.assigned(c.Slot)
	s.Volumes = append(s.Volumes, v)
	return Result{Volume: id}
}

// Prefer chooses the class, and narrows the choice of disks to those that work, unless the operator
// has chosen. If they are not enough, it adds the disks of as few other nodes as it takes. The
// proposer calls it, because State does not know which disks work.
func (c *Create) Prefer(s *State, work raid.DiskSet) {
	if len(c.Disks) == 0 {
		c.chooseClass(s)
	}
	if len(c.Disks) > 0 || len(work) == 0 {
		return
	}
	narrow := *c
	narrow.Disks, narrow.Domain = work, c.domain(s) // fewer disks must not weaken the default
	narrow.DefaultRack = c.defaultsToRack(narrow.Domain)
	if narrow.validate(s) != nil {
		return
	}
	for nodes := s.Nodes; len(narrow.Disks) < len(s.Disks); {
		if narrow.allocation(s).possible(s) {
			*c = narrow
			return
		}
		i := slices.IndexFunc(nodes, func(n Node) bool { return !s.DisksOf(n.ID).SubsetOf(narrow.Disks) })
		if i < 0 {
			return
		}
		narrow.Disks, nodes = narrow.Disks.Union(s.DisksOf(nodes[i].ID)), nodes[i+1:]
	}
}

// Valid returns what is wrong with the command itself, independent of the cluster.
func (c *Create) Valid() error {
	l, id := c.Layout, c.Identity
	switch {
	case CheckSlot(int(c.Slot)) != nil:
		return CheckSlot(int(c.Slot))
	case !validName(c.Name):
		return fmt.Errorf("volume name %q: letters, digits, '-', '_' and '.', at most %d: %w", c.Name, MaxNameBytes, ErrInvalid)
	case l.K < 1 || l.K > 32 || l.M < 0 || l.M > 31 || l.Width() > 32:
		return fmt.Errorf("layout %d+%d: choose 1 to 32 data and 0 to 31 parity shards, 32 in all at most: %w", l.K, l.M, ErrInvalid)
	case l.UnitBytes < raid.BlockBytes || l.UnitBytes > raid.RegionBytes || l.UnitBytes&(l.UnitBytes-1) != 0:
		return fmt.Errorf("stripe unit of %d bytes: choose a power of two from 4 KiB to 1 MiB: %w", l.UnitBytes, ErrInvalid)
	case c.SizeBytes == 0 || c.SizeBytes%raid.BlockBytes != 0 || c.SizeBytes > maxVolumeBytes:
		return fmt.Errorf("size of %d bytes: choose a multiple of 4 KiB, up to %d bytes: %w", c.SizeBytes, uint64(maxVolumeBytes), ErrInvalid)
	case c.Thin && c.SizeBytes > MappedBytesMax:
		return fmt.Errorf("a thin volume has %d TiB at most: %w", MappedBytesMax>>40, ErrInvalid)
	case c.CopyOf != UUID{} && !c.Thin:
		return fmt.Errorf("only a thin volume can receive a copy: %w", ErrInvalid)
	case c.CopyFrom != 0 && c.CopyOf == UUID{}:
		return fmt.Errorf("copy_from requires copy_of: %w", ErrInvalid)
	case c.Open && c.Nobody, len(c.Hosts) > 0 && (c.Open || c.Nobody):
		return fmt.Errorf("a new volume is either open, closed, or attached to hosts: %w", ErrInvalid)
	case c.Labels.Valid() != nil:
		return c.Labels.Valid()
	case c.NVMe && len(c.Hosts) == 0:
		return fmt.Errorf("NVMe/TCP admits only attached hosts, so name them: %w", ErrInvalid)
	case len(c.Hosts) > MaxAttached:
		return fmt.Errorf("a volume may be attached to %d hosts at most: %w", MaxAttached, ErrInvalid)
	case c.ExtentMiB > MaxExtentMiB:
		return fmt.Errorf("extents of %d MiB: choose at most %d: %w", c.ExtentMiB, MaxExtentMiB, ErrInvalid)
	case c.Domain != "" && c.Domain.Valid() != nil:
		return c.Domain.Valid()
	case len(id.Serial) > 20 || !ataString(id.Serial):
		return fmt.Errorf("serial %q: at most 20 ASCII characters: %w", id.Serial, ErrInvalid)
	case len(id.Model) > 40 || len(id.Firmware) > 8 || !ataString(id.Model) || !ataString(id.Firmware):
		return fmt.Errorf("model %q or firmware %q: at most 40 and 8 ASCII characters: %w", id.Model, id.Firmware, ErrInvalid)
	case id.MACs > aoe.ServingMACsMax:
		return fmt.Errorf("%d MACs on each SAN path, at most %d: %w", id.MACs, aoe.ServingMACsMax, ErrInvalid)
	}
	return nil
}

func (c *Create) validate(s *State) error {
	if err := c.Valid(); err != nil {
		return err
	}
	if (c.Thin && !s.Has(capSnapshots)) || (c.Domain == DomainMachine && !s.Has(capMachines)) ||
		(c.Domain == DomainRack && !s.Has(capRacks)) ||
		(c.CopyOf != (UUID{}) && !s.Has(capDiscardCopy)) ||
		(c.needs() == capCreateOptions && !s.Has(capCreateOptions)) {
		return FitsLevel(c, s.FeatureLevel)
	}
	if len(s.Shelves.Further) == 0 && len(s.Volumes) >= SlotsPerShelf {
		return fmt.Errorf("%d volumes already: %w", len(s.Volumes), ErrNoSpace)
	}
	if err := s.Addresses().CheckAssignable(c.Slot, s.Volumes); err != nil {
		return err
	}
	if err := checkNoExport(s.Volumes, c.Slot); err != nil {
		return err
	}
	for _, v := range s.Volumes {
		if v.Slot == c.Slot {
			return v.errSlotUsed()
		}
		if v.Name == c.Name {
			return fmt.Errorf("volume name %q is %w in slot %d", c.Name, ErrExists, v.Slot)
		}
	}
	for _, d := range slices.Concat(c.Disks, c.Chosen) {
		if s.Disk(d) == nil {
			return fmt.Errorf("disk %d: %w", d, ErrNotFound)
		}
	}
	for _, name := range c.Hosts {
		if s.Hosts.Named(name) == nil {
			return noHost(name)
		}
		if err := s.Hosts.Named(name).checkNQN(); c.NVMe && err != nil {
			return err
		}
	}
	return c.Class.check(s, c.Chosen)
}

func ataString(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// identity fills in defaults. The serial number contains the volume's id, so it is unique in the cluster.
func (c *Create) identity(s *State, id raid.VolumeID, disks []raid.Member) Identity {
	out := c.Identity
	if out.Serial == "" {
		out.Serial = fmt.Sprintf("%x%012x", s.Cluster[:4], uint64(id)&(1<<48-1))
	}
	out.Physical4K = c.physical4K(s)
	out.Model = cmp.Or(out.Model, "Clade volume")
	out.Firmware = cmp.Or(out.Firmware, "1")
	out.BufCount = cmp.Or(out.BufCount, defaultBufCount)
	if out.MACs == 0 && macsScarce(s.Volumes) {
		out.MACs = 1
	} else if out.MACs == 0 && s.Has(capMACs) {
		out.MACs = usualMACs(s, out.BufCount, disks)
	}
	return out
}

// physical4K keeps a copy from having larger blocks than those for which its contents were
// formatted. Smaller ones do no harm, so a copy from an unknown source gets those.
func (c *Create) physical4K(s *State) bool {
	if c.CopyOf == (UUID{}) {
		return s.Has(capPhysical4K)
	}
	source := s.Volume(c.CopyFrom)
	return source != nil && source.Identity.Physical4K
}

// usualMACs is the default number of MACs that serve a volume on each SAN path. Hard disks lose a
// rotation for each window of writes, so their volumes get the largest default window.
func usualMACs(s *State, bufCount uint16, disks []raid.Member) uint8 {
	hard := func(m raid.Member) bool { return s.Disk(m.Disk).IsHardDisk() }
	if s.Has(capHardDiskMACs) && slices.ContainsFunc(disks, hard) {
		return defaultMACsMax
	}
	return uint8(min(max(windowBytes/(int(bufCount)*int(s.SectorCount)*raid.SectorBytes), 1), defaultMACsMax))
}

// Widen adds serving MACs to a volume on each SAN path. Initiators see them as further paths and never forget one, so the number cannot shrink again.
type Widen struct {
	Vol  raid.VolumeID `json:"vol"`
	MACs uint8         `json:"macs"` // 0: the default for a new volume, or the present number if that is larger
}

// CommandType returns the tag on the wire.
func (*Widen) CommandType() string { return "widen" }

func (*Widen) needs() Capability { return capMACs }

func (c *Widen) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	if v == nil {
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	has := uint8(v.Identity.MACsPerPath())
	want := c.MACs
	if want == 0 {
		want = max(has, usualMACs(s, v.Identity.BufCount, v.Data.Members))
	}
	switch {
	case want > aoe.ServingMACsMax:
		return void("%d MACs on each SAN path, at most %d: %w", want, aoe.ServingMACsMax, ErrInvalid)
	case want < has:
		return void("volume %q has %d MACs on each SAN path, which initiators keep using, "+
			"so the number cannot be lowered: %w", v.Name, has, ErrInUse)
	case want > has:
		w := *v
		w.Identity.MACs = want
		s.putVolume(&w)
	}
	return Result{Volume: c.Vol}
}

// allocation returns what the new volume allocates immediately. A thin volume takes at most a
// quarter of the free space.
func (c *Create) allocation(s *State) allocation {
	disks := s.Eligible(0)
	if len(c.Disks) > 0 {
		disks = raid.NewDiskSet(c.Disks...)
	}
	a := allocation{bytes: c.SizeBytes, layout: c.Layout, extentMiB: uint64(c.ExtentMiB), domain: c.domain(s)}
	mib := min(c.SizeBytes>>20/2+1, thinFirstMiB)
	if c.Thin {
		a.bytes = mib << 20
	}
	if c.ExtentMiB == 0 {
		a.enlarge(s, a.bytes)
	}
	a.chooseInClass(s, c.choice(), disks)
	if c.Thin {
		for a.bytes = 4 * mib << 20; mib > 1 && !a.fits(s); a.bytes = 4 * mib << 20 {
			mib /= 2
		}
		a.bytes = mib << 20
	}
	return a
}
