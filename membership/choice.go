package membership

import (
	"fmt"
	"slices"
	"strings"

	"clade/raid"
)

// Choice is what an operator has said about the disks of a volume. Such a volume is not spread, say from SSDs to disks that are larger and slower.
// Shards that must leave their disks go to other disks than the chosen ones only if those are full.
type Choice struct {
	Disks raid.DiskSet `json:"disks,omitempty"` // none: Clade chooses
	Moves bool         `json:"moves,omitempty"` // the shards on other disks are moving onto these
	MiB   uint64       `json:"mib,omitempty"`   // with it: how much that was at first
}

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

// VolumeMove chooses the disks of a volume, and has its shards move there while it is served.
type VolumeMove struct {
	Vol   raid.VolumeID `json:"vol"`
	Disks raid.DiskSet  `json:"disks,omitempty"`
	Add   bool          `json:"add,omitempty"`  // nothing moves: the disks are chosen besides those that it has, as when it was created or enlarged on them
	Undo  bool          `json:"undo,omitempty"` // the move ends, and what has moved stays; if there is none, Clade chooses the disks from now on
}

// CommandType returns the tag on the wire.
func (*VolumeMove) CommandType() string { return "volume_move" }

func (*VolumeMove) level() int { return levelNext }

func (c *VolumeMove) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case s.FeatureLevel < levelNext:
		return void("volume_move: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case c.Undo == (len(c.Disks) > 0):
		return void("name the disks of volume %q, or undo its move: %w", v.Name, ErrInvalid)
	case c.Undo && len(v.Choice.Disks) == 0:
		return void("volume %q is not moving, and no disks were chosen for it: %w", v.Name, ErrNotFound)
	}
	disks := raid.NewDiskSet(c.Disks...)
	for _, id := range disks {
		if d := s.Disk(id); d == nil {
			return void("disk %d: %w", id, ErrNotFound)
		} else if d.Leaving(s) && !c.Add {
			return void("disk %d is being emptied, and takes no shards: %w", id, ErrInUse)
		}
	}
	w := *v
	switch {
	case c.Undo && v.Choice.Moves:
		w.Choice = Choice{Disks: v.Choice.Disks.Union(v.Data.Disks())}
	case c.Undo:
		w.Choice = Choice{}
	case c.Add && v.Choice.Moves:
		w.Choice.Disks = v.Choice.Disks.Union(disks)
	case c.Add:
		w.Choice.Disks = v.Choice.Disks.Union(v.Data.Disks()).Union(disks)
	case !v.Choice.Moves || !slices.Equal(disks, v.Choice.Disks):
		w.Choice = Choice{Disks: disks, Moves: true}
		w.Choice.MiB = w.OutsideMiB()
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// Text is the command line.
func (c *VolumeMove) Text(s *State) string {
	if c.Undo {
		return "volume move --undo " + Names{s}.Volume(c.Vol)
	}
	list := make([]string, len(c.Disks))
	for i, d := range c.Disks {
		list[i] = fmt.Sprint(d)
	}
	return fmt.Sprintf("volume move %s --disks %s", Names{s}.Volume(c.Vol), strings.Join(list, ","))
}
