package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// Choice is what an operator has said about the disks of a volume. Such a volume is not spread, say from SSDs to disks that are larger and slower.
// Shards that must leave their disks go to other disks than the chosen ones only if those are full.
type Choice struct {
	Disks raid.DiskSet `json:"disks,omitempty"` // none: Clade chooses
	Moves bool         `json:"moves,omitempty"` // the shards on other disks are moving onto these
	MiB   uint64       `json:"mib,omitempty"`   // with it: how much that was at first

	Parity    int          `json:"parity,omitempty"`     // it is getting more parity, so many shards in all: see MoveParity
	For       raid.DiskSet `json:"for,omitempty"`        // with it: the disks that are set aside for the new shards
	ParityMiB uint64       `json:"parity_mib,omitempty"` // with it: how much had to be copied at first

	Layout raid.Layout `json:"layout,omitzero"` // instead of Parity: it is getting this layout, see MoveLayout
}

// Busy reports whether what the operator has asked for has yet to end.
func (c *Choice) Busy() bool { return c.Moves || c.Parity > 0 || c.Layout.K > 0 }

// OutsideMiB returns how much of a volume lies on other disks than the chosen ones, or is to lie there when it has grown.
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

// UsedMiB returns how much room of a disk the volume's shards take.
func (v *Volume) UsedMiB(d raid.DiskID) uint64 { return v.totals()[0].used[d] }

// VolumeMove has the shards of a volume move to the disks that an operator chooses, or gives it another layout, while it is served.
type VolumeMove struct {
	Vol   raid.VolumeID `json:"vol"`
	Disks raid.DiskSet  `json:"disks,omitempty"`
	Add   bool          `json:"add,omitempty"`  // nothing moves: the disks are chosen besides those that it has, as when it was created or enlarged on them
	Undo  bool          `json:"undo,omitempty"` // the move ends, and what has moved stays

	// Forget, with Undo, lets Clade choose the disks from now on. The node that proposes it sets this if there is no move: a repeated Undo must not.
	Forget bool `json:"forget,omitempty"`

	Parity int          `json:"parity,omitempty"` // the number of parity shards that it is to have, if that is more than it has
	For    raid.DiskSet `json:"for,omitempty"`    // with it: the disks for the new ones. The node that proposes it fills this in, and the next
	MiB    uint64       `json:"mib,omitempty"`    // with it: how much has to be copied

	Layout raid.Layout `json:"layout,omitzero"` // instead of Parity: any layout that it is to have. It keeps its stripe unit
}

// CommandType returns the tag on the wire.
func (*VolumeMove) CommandType() string { return "volume_move" }

func (*VolumeMove) needs() Capability { return CapMigration }

func (c *VolumeMove) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(CapMigration):
		return void("volume_move: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	if err := c.Check(s, v); err != nil {
		return Result{Err: err}
	}
	w, disks, more := *v, raid.NewDiskSet(c.Disks...), c.Parity > v.Data.Layout.M
	if more && len(c.For) == 0 {
		return void("no disks are set aside for more parity: %w", ErrInvalid)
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
	if x := &w.Choice; c.Layout.K > 0 {
		x.Parity, x.For, x.ParityMiB, x.Layout = 0, nil, 0, c.layout(v)
	} else if more {
		if x.Parity, x.For, x.ParityMiB = c.Parity, raid.NewDiskSet(c.For...), c.MiB; len(x.Disks) > 0 {
			x.Disks = x.Disks.Union(x.For)
		}
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// layout returns the layout that a volume is to have.
func (c *VolumeMove) layout(v *Volume) raid.Layout {
	return raid.Layout{K: c.Layout.K, M: c.Layout.M, UnitBytes: v.Data.Layout.UnitBytes}
}

// Check returns what is wrong with the request for volume v, regardless of free space.
func (c *VolumeMove) Check(s *State, v *Volume) error {
	l, layout := v.Data.Layout, c.Layout != raid.Layout{}
	switch {
	case c.Undo == (len(c.Disks) > 0 || c.Parity != 0 || layout) || c.Add && (c.Parity != 0 || layout) || layout && c.Parity != 0:
		return fmt.Errorf("name the disks, and the layout or the parity of volume %q, or undo its move: %w", v.Name, ErrInvalid)
	case layout && (c.Layout.K > raid.ShardsMax || c.Layout.M > raid.ShardsMax || c.layout(v).Validate() != nil):
		return fmt.Errorf("layout %d+%d: choose 1 or more data shards, and %d shards in all at most: %w",
			c.Layout.K, c.Layout.M, raid.ShardsMax, ErrInvalid)
	case layout && c.Layout.UnitBytes != 0 && c.Layout.UnitBytes != l.UnitBytes:
		return fmt.Errorf("volume %q keeps its stripe unit of %d bytes: %w", v.Name, l.UnitBytes, ErrInvalid)
	case c.Parity != 0 && (v.Choice.Layout.K > 0 || v.ChangingLayout()):
		return fmt.Errorf("volume %q is getting another layout: %w; name the whole layout that it is to have", v.Name, ErrInUse)
	case c.Undo && len(v.Choice.Disks) == 0 && !v.Choice.Busy():
		return fmt.Errorf("volume %q is not moving, and no disks were chosen for it: %w", v.Name, ErrNotFound)
	case c.Parity != 0 && (c.Parity < l.M || c.Parity > raid.ShardsMax-l.K):
		return fmt.Errorf("volume %q is %d+%d, and can get up to %d parity shards, but no fewer: %w", v.Name, l.K, l.M, raid.ShardsMax-l.K, ErrInvalid)
	case len(v.Data.Extents)*(c.Parity-l.M) > parityShardsMax:
		return fmt.Errorf("volume %q would get %d shards at once, at most %d: %w", v.Name, len(v.Data.Extents)*(c.Parity-l.M), parityShardsMax, ErrInvalid)
	}
	for _, id := range slices.Concat(c.Disks, c.For) {
		if d := s.Disk(id); d == nil {
			return fmt.Errorf("disk %d: %w", id, ErrNotFound)
		} else if d.Leaving(s) && !c.Add {
			return fmt.Errorf("disk %d is being emptied, and takes no shards: %w", id, ErrInUse)
		}
	}
	return nil
}

// arrived returns the volume's choice without what has ended, and whether that is anything.
func (v *Volume) arrived() (c Choice, ended bool) {
	if c = v.Choice; c.Moves && v.OutsideMiB() == 0 {
		c.Moves, c.MiB, ended = false, 0, true
	}
	if c.Parity > 0 && v.parityComplete() {
		c.Parity, c.For, c.ParityMiB, ended = 0, nil, 0, true
	}
	if c.Layout.K > 0 && !v.WantsLayout() && !v.ChangingLayout() {
		if c.Layout, ended = (raid.Layout{}), true; len(c.Disks) > 0 && !c.Moves { // the layout may have needed more than the chosen disks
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
		return "volume move --undo " + s.VolumeName(c.Vol)
	}
	text := "volume move " + s.VolumeName(c.Vol)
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
