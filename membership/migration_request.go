package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// Choice is the choice of class, disks and layout for a volume. A volume with chosen disks is not
// rebalanced. Shards that must leave their disks go outside the chosen disks only if those are
// full.
type Choice struct {
	Disks raid.DiskSet `json:"disks,omitempty"` // empty: Clade chooses
	Moves bool         `json:"moves,omitempty"` // shards on other disks are migrating to Disks
	MiB   uint64       `json:"mib,omitempty"`   // with Moves: the initial amount to migrate

	Parity    int          `json:"parity,omitempty"`     // the requested total of parity shards: see MoveParity
	For       raid.DiskSet `json:"for,omitempty"`        // with Parity: the disks reserved for the new shards
	ParityMiB uint64       `json:"parity_mib,omitempty"` // with Parity: the initial amount to copy

	Layout raid.Layout `json:"layout,omitzero"` // instead of Parity: the requested layout

	Class VolumeClass `json:"class,omitzero"` // this and the following: feature level 11
	// Borrowed lists the disks outside the class that got shards because the class could not take
	// them. These shards return when it can.
	Borrowed raid.DiskSet `json:"borrowed,omitempty"`
	ToClass  bool         `json:"to_class,omitempty"` // with Moves: Disks are those of the class, until the end
	Former   VolumeClass  `json:"former,omitzero"`    // with Moves: the class that an undo restores

	// PerRack is the most shards of an extent that a rack should have. The leader migrates any
	// excess. 0: no limit. Feature level 11; see rack_spread.go.
	PerRack int `json:"per_rack,omitempty"`
	// HadRackDomain says that a relabelling has lowered DomainRack, so another may restore it.
	HadRackDomain bool `json:"had_rack_domain,omitempty"`
	// DefaultRack says that the volume got DomainRack by default, and not from an operator. That
	// domain then yields to a growth that needs more space.
	DefaultRack bool `json:"default_rack,omitempty"`
	// SurvivedRack says that the volume has tolerated the failure of any one rack since an operator
	// last placed it. Feature level 12; see rack_tolerance.go.
	SurvivedRack bool `json:"survived_rack,omitempty"`
}

// Busy reports whether the operator's request is still in progress.
func (c *Choice) Busy() bool { return c.Moves || c.Parity > 0 || c.Layout.K > 0 }

// OutsideMiB returns how much of a volume, including a planned growth, is outside the chosen disks.
func (v *Volume) OutsideMiB() (mib uint64) {
	for _, t := range v.totals() {
		for d, used := range t.used {
			if !v.Choice.Disks.Has(d) {
				mib += used
			}
		}
	}
	return mib
}

// UsedMiB returns the space that the volume's shards take on a disk.
func (v *Volume) UsedMiB(d raid.DiskID) uint64 { return v.totals()[0].used[d] }

// VolumeMove migrates a volume to the class or the disks that an operator chooses, or changes its
// layout, online.
type VolumeMove struct {
	Vol   raid.VolumeID `json:"vol"`
	Disks raid.DiskSet  `json:"disks,omitempty"`
	// Add migrates nothing, but chooses Disks besides the present ones, as after creating or
	// growing the volume on them.
	Add  bool `json:"add,omitempty"`
	Undo bool `json:"undo,omitempty"` // cancel; migrated shards stay where they are

	// Forget, with Undo, lets Clade choose the disks from now on. The proposer sets it if nothing
	// is migrating, so that a repeated Undo does not have that effect.
	Forget bool `json:"forget,omitempty"`

	Parity int          `json:"parity,omitempty"` // the new number of parity shards, if higher
	For    raid.DiskSet `json:"for,omitempty"`    // with Parity: the disks for them; set by the proposer
	MiB    uint64       `json:"mib,omitempty"`    // with Parity: the amount to copy; set by the proposer

	Layout raid.Layout `json:"layout,omitzero"` // instead of Parity: any layout with the same stripe unit

	Class DiskClass `json:"class,omitempty"` // feature level 11
}

// CommandType returns the tag on the wire.
func (*VolumeMove) CommandType() string { return "volume_move" }

func (c *VolumeMove) needs() Capability {
	if c.Class != "" {
		return capClasses
	}
	return capMigration
}

func (c *VolumeMove) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(capMigration):
		return void("volume_move: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	if err := c.Check(s, v); err != nil {
		return Result{Err: err}
	}
	w := *v
	disks := raid.NewDiskSet(c.Disks...)
	more := c.Parity > v.Data.Layout.M
	if more && len(c.For) == 0 {
		return void("no disks are reserved for more parity: %w", ErrInvalid)
	}
	switch x := &w.Choice; {
	case c.Undo && !x.Busy() && !c.Forget:
	case c.Undo && x.Busy() && len(x.Disks) > 0:
		*x = Choice{Disks: x.Disks.Union(v.Data.Disks())}
	case c.Undo:
		*x = Choice{}
	case c.Add && x.Moves:
		x.Disks = x.Disks.Union(disks)
	case c.Add:
		x.Disks = x.Disks.Union(v.Data.Disks()).Union(disks)
	case len(disks) > 0 && (!x.Moves || !slices.Equal(disks, x.Disks)):
		x.Disks, x.Moves = disks, true
		x.MiB = w.OutsideMiB()
	}
	c.reclassify(s, &w, &v.Choice)
	if x := &w.Choice; c.Layout.K > 0 {
		x.Parity, x.For, x.ParityMiB, x.Layout = 0, nil, 0, c.layout(v)
	} else if more {
		x.Parity, x.For, x.ParityMiB = c.Parity, raid.NewDiskSet(c.For...), c.MiB
		if len(x.Disks) > 0 {
			x.Disks = x.Disks.Union(x.For)
		}
	}
	c.keepRacks(s, v, &w)
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// layout returns the requested layout, with the volume's stripe unit.
func (c *VolumeMove) layout(v *Volume) raid.Layout {
	return raid.Layout{K: c.Layout.K, M: c.Layout.M, UnitBytes: v.Data.Layout.UnitBytes}
}

// Check returns what is wrong with the request for volume v, regardless of free space.
func (c *VolumeMove) Check(s *State, v *Volume) error {
	l, layout := v.Data.Layout, c.Layout != raid.Layout{}
	converts := c.Parity != 0 || layout || c.Class != ""
	migrates := len(c.Disks) > 0 || converts
	switch {
	case c.Undo == migrates, c.Add && converts, layout && c.Parity != 0:
		return fmt.Errorf("name the disks, and the layout or the parity of volume %q, or undo its migration: %w",
			v.Name, ErrInvalid)
	case layout && (c.Layout.K > raid.ShardsMax || c.Layout.M > raid.ShardsMax || c.layout(v).Validate() != nil):
		return fmt.Errorf("layout %d+%d: choose 1 or more data shards, and %d shards in all at most: %w",
			c.Layout.K, c.Layout.M, raid.ShardsMax, ErrInvalid)
	case layout && c.Layout.UnitBytes != 0 && c.Layout.UnitBytes != l.UnitBytes:
		return fmt.Errorf("volume %q keeps its stripe unit of %d bytes: %w", v.Name, l.UnitBytes, ErrInvalid)
	case c.Parity != 0 && (v.Choice.Layout.K > 0 || v.ChangingLayout()):
		return fmt.Errorf("volume %q is changing its layout: %w; give the complete new layout",
			v.Name, ErrInUse)
	case c.Undo && len(v.Choice.Disks) == 0 && !v.Choice.Busy():
		return fmt.Errorf("volume %q is not being migrated, and no disks were chosen for it: %w", v.Name, ErrNotFound)
	case c.Parity != 0 && (c.Parity < l.M || c.Parity > raid.ShardsMax-l.K):
		return fmt.Errorf("volume %q is %d+%d, and can get up to %d parity shards, but no fewer: %w",
			v.Name, l.K, l.M, raid.ShardsMax-l.K, ErrInvalid)
	case len(v.Data.Extents)*(c.Parity-l.M) > parityShardsMax:
		return fmt.Errorf("volume %q would need %d new shards in one step, and the limit is %d: %w", v.Name,
			len(v.Data.Extents)*(c.Parity-l.M), parityShardsMax, ErrInvalid)
	}
	for _, id := range slices.Concat(c.Disks, c.For) {
		if d := s.Disk(id); d == nil {
			return fmt.Errorf("disk %d: %w", id, ErrNotFound)
		} else if d.Leaving(s) && !c.Add {
			return fmt.Errorf("disk %d is being evacuated, and cannot receive shards: %w", id, ErrInUse)
		}
	}
	return c.checkClass(s, v)
}

// arrived returns the volume's Choice without its completed requests, and whether there were any.
func (v *Volume) arrived() (c Choice, ended bool) {
	if c = v.Choice; c.Moves && v.OutsideMiB() == 0 {
		c.Moves, c.MiB, ended = false, 0, true
		c.Disks, c.ToClass, c.Former = c.Pinned(), false, VolumeClass{}
	}
	if c.Parity > 0 && v.parityComplete() {
		c.Parity, c.For, c.ParityMiB, ended = 0, nil, 0, true
	}
	if c.Layout.K > 0 && !v.WantsLayout() && !v.ChangingLayout() {
		c.Layout, ended = (raid.Layout{}), true
		if len(c.Disks) > 0 && !c.Moves {
			// the layout may have needed more than the chosen disks
			c.Disks = c.Disks.Union(v.Data.Disks())
		}
	}
	return c, ended
}

// ChoiceReached reports whether a part of what the operator has asked for is complete.
func (v *Volume) ChoiceReached() bool {
	_, ended := v.arrived()
	return ended
}

// Text is the command line.
func (c *VolumeMove) Text(s *State) string {
	if c.Undo {
		return "volume migrate --undo " + s.VolumeName(c.Vol)
	}
	text := "volume migrate " + s.VolumeName(c.Vol)
	if c.Class != "" {
		text += fmt.Sprintf(" --class %.80q", c.Class)
	}
	for i, d := range c.Disks {
		text += map[bool]string{true: " --disks ", false: ","}[i == 0] + fmt.Sprint(d)
	}
	if v := s.Volume(c.Vol); v != nil && c.Parity != 0 {
		text += fmt.Sprintf(" --layout %d+%d", v.Data.Layout.K, c.Parity)
	} else if c.Layout.K > 0 {
		text += fmt.Sprintf(" --layout %d+%d", c.Layout.K, c.Layout.M)
	}
	return text
}
