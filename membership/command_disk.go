package membership

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// MaxDiskMiB bounds a disk's capacity so that sums cannot overflow: 1 EiB.
const MaxDiskMiB = 1 << 40

// DiskAdd registers a formatted disk and attaches it to a node. That node can repeat it.
type DiskAdd struct {
	Node        raid.NodeID `json:"node"`
	UUID        UUID        `json:"uuid"`
	CapacityMiB uint64      `json:"capacity_mib"` // room for shards
	Label       string      `json:"label"`

	Class    DiskClass `json:"class,omitempty"` // an operator's; this and the following: feature level 11
	Detected Detection `json:"detected,omitzero"`
}

// CommandType returns the tag on the wire.
func (*DiskAdd) CommandType() string { return "disk_add" }

func (c *DiskAdd) apply(s *State, h Header) Result {
	n := s.Node(c.Node)
	switch {
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Witness:
		return void("node %q is a witness and has no disks: %w", n.Name, ErrInvalid)
	case n.Leaving:
		return void("node %q is leaving: %w", n.Name, ErrInUse)
	case c.UUID == UUID{} || c.CapacityMiB == 0 || c.CapacityMiB > MaxDiskMiB:
		return void("disk with uuid %x and %d MiB: %w", c.UUID, c.CapacityMiB, ErrInvalid)
	case len(c.Label) > MaxAddrBytes || !printable(c.Label):
		return void("disk label %q: %w", c.Label, ErrInvalid)
	}
	if err := c.checkClass(s); err != nil {
		return Result{Err: err}
	}
	if d := s.DiskUUID(c.UUID); d != nil {
		if d.Node == c.Node && d.CapacityMiB == c.CapacityMiB && d.Label == c.Label {
			return Result{Disk: d.ID, Node: d.Node}
		}
		return void("disk %x is known as disk %d of node %d: %w (a copy of its contents, or attach it to move it)", c.UUID, d.ID, d.Node, ErrExists)
	}
	if len(s.Disks) >= MaxDisks {
		return void("%d disks already: %w", len(s.Disks), ErrNoSpace)
	}
	id := s.NextDisk
	s.NextDisk++
	s.Disks = append(s.Disks, Disk{ID: id, UUID: c.UUID, Node: c.Node, AttachGen: 1, CapacityMiB: c.CapacityMiB,
		State: DiskOK, Label: c.Label, Class: cmp.Or(c.Class, c.Detected.Class),
		Hardware: Hardware{Detected: c.Detected}})
	s.Moving.Held = false
	Classes(s.Disks).changed(s)
	return Result{Disk: id, Node: c.Node}
}

// DiskAttach moves a disk to another node (B: M7). Its generation grows, and the disk is opened only with the current one. The former node must have
// released it: it is detached, or that node's term is over.
type DiskAttach struct {
	Disk raid.DiskID `json:"disk"`
	Node raid.NodeID `json:"node"`
	Gen  uint64      `json:"gen"` // the generation it was planned at

	Label string `json:"label,omitempty"` // its path there; empty: as before; level 2

	// Missing lists disks that their running nodes do not find. They count as detached. Level 16.
	Missing raid.DiskSet `json:"missing,omitempty"`
}

// CommandType returns the tag on the wire.
func (*DiskAttach) CommandType() string { return "disk_attach" }

func (c *DiskAttach) needs() Capability {
	if len(c.Missing) > 0 {
		return CapDiskSwap
	}
	if c.Label != "" {
		return capAttachLabels
	}
	return capBase
}

func (c *DiskAttach) apply(s *State, h Header) Result {
	d, n := s.Disk(c.Disk), s.Node(c.Node)
	switch {
	case d == nil:
		return void("disk %d: %w", c.Disk, ErrNotFound)
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Witness || n.Leaving:
		return void("node %q cannot have disks: %w", n.Name, ErrInvalid)
	case d.AttachGen != c.Gen:
		return void("disk %d is at attach generation %d, not %d: %w", d.ID, d.AttachGen, c.Gen, ErrTerm)
	case len(c.Label) > MaxAddrBytes || !printable(c.Label):
		return void("disk label %q: %w", c.Label, ErrInvalid)
	}
	former := s.Node(d.Node)
	if former != nil && former.Held && !c.isAway(d) {
		return void("disk %d is open on node %q, which is up; detach it first: %w", d.ID, former.Name, ErrInUse)
	}
	admit := s.CheckDomains
	if d.Node == 0 && len(s.Recoveries.Ancestors) > 0 && s.Has(capFoundDisks) {
		admit = s.admitFoundDisk
	}
	if d.Node != c.Node {
		if err := admit(d.ID, c.Node); err != nil && !c.swapDisks(s, d.Node) {
			return Result{Err: err}
		}
	}
	d.Node, d.State, d.Label = c.Node, DiskOK, cmp.Or(c.Label, d.Label)
	d.AttachGen++
	return Result{Disk: d.ID, Node: d.Node}
}

// CheckDomains reports whether no extent gets two shards in one of its failure domains when disk d
// moves to node n.
func (s *State) CheckDomains(d raid.DiskID, n raid.NodeID) error {
	for _, v := range s.Volumes {
		if err := v.Domain.check(s, v, d, n); err != nil {
			return err
		}
	}
	return nil
}

// admitFoundDisk replaces CheckDomains for a disk that a recovery has missed. Its location was
// unknown, so other shards may have been placed on its node, machine or rack. Its data must still
// be able to return, and those shards then migrate apart.
func (s *State) admitFoundDisk(d raid.DiskID, n raid.NodeID) error {
	var crowded []Volume
	for _, v := range s.Volumes {
		if v.Domain.check(s, v, d, n) == nil {
			continue
		}
		if err := DomainNode.check(s, v, d, n); err != nil && v.cameFromAnotherNode(s, d, n) {
			return err
		}
		crowded = append(crowded, *v)
	}
	for _, v := range crowded {
		v.Separating = true
		s.putVolume(&v)
	}
	return nil
}

// cameFromAnotherNode reports whether disk d shared an extent with a disk of node n before the
// volume's first recovery. Then the conflict is the operator's choice of node, not a placement.
func (v *Volume) cameFromAnotherNode(s *State, d raid.DiskID, n raid.NodeID) bool {
	placedSince := func(p raid.Placement) bool { return len(v.Unknown) > 0 && p.Gen >= v.Unknown[0].End }
	return slices.ContainsFunc(v.Data.Extents, func(x raid.Extent) bool {
		return DomainNode.meets(s, slices.DeleteFunc(slices.Clone(x.Shards), placedSince), d, n)
	})
}

// check is CheckDomains for one volume.
func (d FailureDomain) check(s *State, v *Volume, disk raid.DiskID, n raid.NodeID) error {
	if d == DomainDisk || !v.Uses(disk) {
		return nil
	}
	extents := v.allExtents()
	for i := range extents {
		if d.meets(s, extents[i].Shards, disk, n) {
			return fmt.Errorf("its %s has another shard of extent %d of volume %q: %w",
				d.Text(s, n), i, v.Name, ErrInUse)
		}
	}
	for _, t := range v.Destinations() { // and after the move
		if d.meets(s, v.shardsAfter(t), disk, n) {
			return fmt.Errorf("another shard of extent %d of volume %q is on its %s, or is migrating there: %w",
				t.Extent, v.Name, d.Text(s, n), ErrInUse)
		}
	}
	return nil
}

// meets reports whether one of the shards is on a disk, and another one in the failure domain of node n.
func (d FailureDomain) meets(s *State, shards []raid.Placement, disk raid.DiskID, n raid.NodeID) bool {
	has, other := false, false
	for _, p := range shards {
		has = has || p.Disk == disk
		o := s.Disk(p.Disk)
		other = other || p.Disk != disk && o != nil && d.Joins(s, o.Node, n)
	}
	return has && other
}

// DiskReplace puts a formatted, empty disk in the place of a lost one. It takes over that disk's number and shards; the lost disk is refused from
// then on. To every owner it is the same disk, come back blank: damaged, so it is wiped and refilled from the others (A.3 Shards, B: C27). No volume
// may still list the lost disk as in sync, except those in GiveUp, whose data on it are lost. Those are served again only if the other disks suffice.
// The new disk calls itself damaged, so the lost data never read as zeros.
type DiskReplace struct {
	Disk        raid.DiskID `json:"disk"`
	Gen         uint64      `json:"gen"` // the generation it was planned at
	Node        raid.NodeID `json:"node"`
	UUID        UUID        `json:"uuid"`
	CapacityMiB uint64      `json:"capacity_mib"`
	Label       string      `json:"label"`

	GiveUp []raid.VolumeID `json:"give_up,omitempty"` // level 2

	Detected Detection `json:"detected,omitzero"` // level 11
}

// CommandType returns the tag on the wire.
func (*DiskReplace) CommandType() string { return "disk_replace" }

func (c *DiskReplace) needs() Capability {
	switch {
	case c.Detected != Detection{}:
		return capClasses
	case len(c.GiveUp) > 0:
		return capGiveUp
	}
	return capBase
}

func (c *DiskReplace) apply(s *State, h Header) Result {
	d, n := s.Disk(c.Disk), s.Node(c.Node)
	switch {
	case d == nil:
		return void("disk %d: %w", c.Disk, ErrNotFound)
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Witness || n.Leaving:
		return void("node %q cannot have disks: %w", n.Name, ErrInvalid)
	case c.Detected.valid() != nil || c.Detected != c.Detected.At(s.FeatureLevel):
		return Result{Err: cmp.Or(c.Detected.valid(), FitsLevel(c, s.FeatureLevel))}
	case d.UUID == c.UUID && d.Node == c.Node:
		return Result{Disk: d.ID, Node: d.Node}
	case d.AttachGen != c.Gen:
		return void("disk %d is at attach generation %d, not %d: %w", d.ID, d.AttachGen, c.Gen, ErrTerm)
	case c.UUID == UUID{} || s.DiskUUID(c.UUID) != nil || c.CapacityMiB > MaxDiskMiB || len(c.Label) > MaxAddrBytes || !printable(c.Label):
		return void("disk with uuid %x, %d MiB and label %q: %w", c.UUID, c.CapacityMiB, c.Label, ErrInvalid)
	case c.CapacityMiB < s.UsedMiB(d.ID) || c.CapacityMiB == 0:
		return void("disk %d has shards of %d MiB, the new disk has space for %d MiB: %w",
			d.ID, s.UsedMiB(d.ID), c.CapacityMiB, ErrNoSpace)
	}
	if former := s.Node(d.Node); former != nil && former.ID != c.Node && former.Held && d.State == DiskOK {
		return void("disk %d belongs to node %q, which is up; replace it there, or detach it first: %w",
			d.ID, former.Name, ErrInUse)
	}
	for _, v := range s.Volumes {
		if m := v.Data.Member(d.ID); m != nil && m.InSync && !slices.Contains(c.GiveUp, v.Data.ID) {
			return void("volume %q counts disk %d as in sync, the new one would be empty; wait until the volume is degraded by its loss: %w", v.Name, d.ID, ErrInUse)
		}
	}
	if d.Node != c.Node {
		if err := s.CheckDomains(d.ID, c.Node); err != nil {
			return Result{Err: err}
		}
	}
	s.giveUp(d.ID)
	s.ungrow(d.ID)
	old := *d
	d.Node, d.UUID, d.State, d.CapacityMiB, d.Label, d.Former = c.Node, c.UUID, DiskOK, c.CapacityMiB, c.Label, 0
	d.OrphanedMiB, d.Repairs, d.Hardware = 0, Repairs{}, Hardware{Detected: c.Detected}
	d.Class, d.Unlike = c.Detected.Class, ""
	if d.keepsOwnClass(s, old) {
		d.lendSpace(s, old)
	} else {
		d.inheritClass(old)
	}
	Classes(s.Disks).changed(s)
	d.Evacuating, d.Replacement, d.Removes = false, 0, false
	d.AttachGen++
	return Result{Disk: d.ID, Node: d.Node}
}

// giveUp notes the volumes that lose data with disk d. A volume that was never active with it has lost nothing: it holds zeros.
func (s *State) giveUp(d raid.DiskID) {
	for _, v := range slices.Clone(s.Volumes) {
		if m := v.Data.Member(d); m == nil || !m.InSync || m.Since == 0 {
			continue
		}
		w := *v
		w.Data, w.GivenUp = v.Data.Clone(), v.GivenUp.With(d)
		w.Data.Ver++ // the owner's pending proposals were about the lost disk: ver makes them void
		s.putVolume(&w)
	}
}

// DiskSetState records that a disk works, has failed or was detached.
type DiskSetState struct {
	Disk  raid.DiskID `json:"disk"`
	Gen   uint64      `json:"gen"`
	State DiskState   `json:"state"`
}

// CommandType returns the tag on the wire.
func (*DiskSetState) CommandType() string { return "disk_state" }

func (c *DiskSetState) apply(s *State, h Header) Result {
	d := s.Disk(c.Disk)
	switch {
	case d == nil:
		return void("disk %d: %w", c.Disk, ErrNotFound)
	case d.AttachGen != c.Gen:
		return void("disk %d is at attach generation %d, not %d: %w", d.ID, d.AttachGen, c.Gen, ErrTerm)
	case c.State != DiskOK && c.State != DiskFailed && c.State != DiskDetached:
		return void("disk state %q: %w", c.State, ErrInvalid)
	}
	d.State = c.State
	return Result{Disk: d.ID, Node: d.Node}
}

// DiskRemove forgets a disk that no volume uses. If the disk works, it must not keep anything: see
// Orphaned.
type DiskRemove struct {
	Disk raid.DiskID `json:"disk"`
}

// CommandType returns the tag on the wire.
func (*DiskRemove) CommandType() string { return "disk_remove" }

func (c *DiskRemove) apply(s *State, h Header) Result {
	d := s.Disk(c.Disk)
	if d == nil {
		return void("disk %d: %w", c.Disk, ErrNotFound)
	}
	for _, v := range s.Volumes {
		if v.Uses(c.Disk) && s.Has(capMigration) {
			return void("disk %d holds shards of volume %q: %w; to migrate them to other disks first: "+
				"clade disk evacuate %d", d.ID, v.Name, ErrInUse, d.ID)
		} else if v.Uses(c.Disk) {
			return void("disk %d holds shards of volume %q: %w; detach it and replace it with another one instead", d.ID, v.Name, ErrInUse)
		}
	}
	// Below feature level 7 no disk has KeepsMiB, so nodes of former releases decide the same.
	if n := s.Node(d.Node); d.OrphanedMiB > 0 && d.Forgets != d.AttachGen && d.State == DiskOK && n != nil && n.Held {
		return void("disk %d holds data orphaned by clade recover, which may be the only copy: %w; to delete the "+
			"data: clade disk forget %d; if the disk is permanently lost: clade disk detach %d, then remove it",
			d.ID, ErrInUse, d.ID, d.ID)
	}
	node := d.Node
	s.Disks = slices.DeleteFunc(s.Disks, func(d Disk) bool { return d.ID == c.Disk })
	Classes(s.Disks).changed(s)
	return Result{Disk: c.Disk, Node: node}
}
