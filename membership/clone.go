package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/raid"
)

// MaxAncestors limits chains of clones. Each ancestor adds a network hop to inherited reads, and a
// volume whose failure stops the clone.
const MaxAncestors = 4

// ErrTooDeep says that a clone would have more than MaxAncestors.
var ErrTooDeep = errors.New("too many ancestors")

// OriginState says whether a clone depends on its parent.
type OriginState string

// The states of an origin.
const (
	Linked      OriginState = "linked"
	Flattening  OriginState = "flattening"
	Independent OriginState = "independent"
)

// Origin is the snapshot from which a clone reads the blocks that it has never written. It stays in
// the state after a flatten, because only the clone's block map knows what is still inherited, and
// a recovery may combine this state with an older map.
type Origin struct {
	Parent    raid.VolumeID `json:"parent"`
	Snapshot  UUID          `json:"snapshot"`
	Name      string        `json:"name"` // of the snapshot
	SizeBytes uint64        `json:"size_bytes"`
	Request   uint64        `json:"request"` // lets a repeated request find the clone that it has made

	State      OriginState `json:"state"`
	Changes    uint32      `json:"changes,omitempty"`      // counts the Flatten commands
	OutOfSpace bool        `json:"out_of_space,omitempty"` // full disks cancelled the last flatten

	// Salvages counts the salvages of ancestors while the clone depended on them. Each one may have
	// changed the blocks that it inherits.
	Salvages uint32 `json:"salvages,omitempty"`
}

// OriginSalvages returns Origin.Salvages, or 0 if the volume is not a clone.
func (v *Volume) OriginSalvages() uint32 {
	if v.Origin == nil {
		return 0
	}
	return v.Origin.Salvages
}

// Pins reports whether the origin keeps its snapshot and its parent from being deleted. o may be
// nil.
func (o *Origin) Pins() bool { return o != nil && o.State != Independent }

// Clones is a list of volumes that depend on another one.
type Clones []*Volume

// ClonesOf returns the volumes that pin a snapshot of the parent.
func ClonesOf(volumes []*Volume, parent raid.VolumeID) (out Clones) {
	for _, v := range volumes {
		if v.Origin.Pins() && v.Origin.Parent == parent {
			out = append(out, v)
		}
	}
	return out
}

// Descendants returns the clones of a volume, their clones, and so on.
func Descendants(volumes []*Volume, id raid.VolumeID) Clones {
	return IndexClones(volumes).Descendants(id)
}

// CloneIndex holds ClonesOf for every volume, by parent. Only look up values: the order of a map
// must not have an effect.
type CloneIndex map[raid.VolumeID]Clones

// IndexClones finds the clones of all volumes in one pass.
func IndexClones(volumes []*Volume) CloneIndex {
	index := CloneIndex{}
	for _, v := range volumes {
		if v.Origin.Pins() {
			index[v.Origin.Parent] = append(index[v.Origin.Parent], v)
		}
	}
	return index
}

// Descendants returns the clones of a volume, their clones, and so on.
func (index CloneIndex) Descendants(id raid.VolumeID) Clones {
	out := slices.Clone(index[id])
	for i := 0; i < len(out); i++ {
		out = append(out, index[out[i].ID()]...)
	}
	return out
}

// Of returns those clones that pin one snapshot.
func (l Clones) Of(snapshot UUID) Clones {
	return slices.DeleteFunc(slices.Clone(l), func(v *Volume) bool { return v.Origin.Snapshot != snapshot })
}

// Names returns the names of the clones.
func (l Clones) Names() (out []string) {
	for _, v := range l {
		out = append(out, v.Name)
	}
	return out
}

// Refusal returns why something that these clones depend on cannot be deleted, or nil if there are
// no clones.
func (l Clones) Refusal(what string) error {
	switch len(l) {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("%s is %w by the clone %s; flatten it (clade volume flatten) or delete it first",
			what, ErrInUse, l[0].Name)
	}
	return fmt.Errorf("%s is %w by the clones %s; flatten them (clade volume flatten) or delete them first",
		what, ErrInUse, strings.Join(l.Names(), ", "))
}

// ShortList joins names for a message, and only counts those after the first ten.
func ShortList(names []string) string {
	const most = 10
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

// Ancestors returns the volumes that v depends on, its parent first. volumes is sorted by id.
func Ancestors(volumes []*Volume, v *Volume) (out []*Volume) {
	for v.Origin.Pins() {
		i, found := slices.BinarySearchFunc(volumes, v.Origin.Parent, func(x *Volume, id raid.VolumeID) int {
			return cmp.Compare(x.ID(), id)
		})
		if !found {
			break
		}
		v = volumes[i]
		out = append(out, v)
	}
	return out
}

// countOriginSalvage notes a volume's salvage in all clones that depend on it.
func (s *State) countOriginSalvage(id raid.VolumeID) {
	for _, v := range Descendants(s.Volumes, id) {
		clone := *v
		clone.Origin = new(*v.Origin)
		clone.Origin.Salvages++
		s.putVolume(&clone)
	}
}

// CheckClones returns an error if clones depend on the volume.
func (c *Delete) CheckClones(s *State) error {
	live, trashed := ClonesOf(s.Volumes, c.Vol).SplitTrashed()
	return cmp.Or(live.Refusal("volume "+s.VolumeName(c.Vol)), c.checkTrashedClones(s, trashed))
}

// Clone creates a thin volume with an Origin. The parent's owner proposes it, and protects the
// snapshot from deletion until its epoch or State.NextVolume changes: from then on the command is
// void, or the new volume pins the snapshot.
type Clone struct {
	Volume Create        `json:"volume"` // see WithDefaults
	Origin Origin        `json:"origin"`
	Epoch  raid.Epoch    `json:"epoch"` // of the parent
	ID     raid.VolumeID `json:"id"`    // State.NextVolume
}

// CommandType returns the tag on the wire.
func (*Clone) CommandType() string { return "clone" }

func (c *Clone) needs() Capability {
	if c.Origin.Salvages != 0 {
		return max(CapOriginSalvages, c.Volume.needs())
	}
	return max(capClones, c.Volume.needs())
}

// WithDefaults returns the description of a clone of a snapshot with the given size. What c leaves
// out is taken from the parent and the snapshot.
func (c Create) WithDefaults(parent *Volume, snapshotBytes uint64) Create {
	like := parent.Data.Layout
	if c.Layout.K == 0 {
		c.Layout.K, c.Layout.M, c.Domain = like.K, like.M, cmp.Or(c.Domain, parent.Domain)
	}
	c.Layout.UnitBytes = cmp.Or(c.Layout.UnitBytes, like.UnitBytes)
	c.Inherit(parent.Choice.Class.Name)
	c.Thin, c.SizeBytes = true, cmp.Or(c.SizeBytes, snapshotBytes)
	return c
}

// Check returns why the clone cannot be created now, whoever proposes it.
func (c *Clone) Check(s *State) error { return c.create(s.Clone()).Err }

// SpaceMiB returns how much the clone could allocate in all, or 0 if it cannot be created.
func (c *Clone) SpaceMiB(s *State) uint64 {
	s = s.Clone()
	r := c.create(s)
	if r.Err != nil {
		return 0
	}
	v := s.Volume(r.Volume)
	return v.Pool.MiB() + v.PoolHeadroomMiB(s, s.Working())
}

func (c *Clone) apply(s *State, h Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	parent, err := s.volumeAt(c.Origin.Parent, c.Epoch)
	switch {
	case err != nil:
		return Result{Err: err}
	case c.ID != s.NextVolume:
		return void("clone %q: %w", c.Volume.Name, errStale)
	case h.By != parent.Data.Owner || !s.OwnerLives(parent.Data):
		return void("volume %q: cloned by node %d: %w", parent.Name, h.By, ErrNotOwner)
	case c.Origin.Snapshot == UUID{} || len(c.Origin.Name) > MaxNameBytes || !c.Origin.Pins():
		return void("origin %.64q: %w", c.Origin.Name, ErrInvalid)
	}
	return c.create(s)
}

func (c *Clone) create(s *State) Result {
	parent := s.Volume(c.Origin.Parent)
	switch {
	case parent == nil:
		return void("volume %d: %w", c.Origin.Parent, ErrNotFound)
	case parent.Trash != nil:
		return Result{Err: s.CheckNotTrashed(parent.ID())}
	case !c.Volume.Thin || c.Volume.CopyOf != UUID{}:
		return void("a clone is a thin volume, and does not receive a copy: %w", ErrInvalid)
	case c.Volume.SizeBytes < c.Origin.SizeBytes:
		return void("a clone cannot be smaller than its snapshot; choose at least %s (%d bytes): %w",
			humanize.IBytes(c.Origin.SizeBytes), c.Origin.SizeBytes, ErrInvalid)
	case len(Ancestors(s.Volumes, parent)) >= MaxAncestors:
		return void("a clone of volume %q would have %w, the limit is %d; flatten that volume first: "+
			"clade volume flatten %s", parent.Name, ErrTooDeep, MaxAncestors, s.Address(parent.Slot))
	}
	r := c.Volume.apply(s, Header{})
	if r.Err == nil {
		s.Volume(r.Volume).Origin = new(c.Origin) // nothing else has seen the new volume yet
		s.Volume(r.Volume).Identity.Physical4K = parent.Identity.Physical4K
	}
	return r
}

// SkipVolumeID uses up a volume id, so that no ExportSnapshot or Clone that names it can apply any
// more. An owner proposes it when such a command was lost or refused, to release the snapshot.
type SkipVolumeID struct {
	ID raid.VolumeID `json:"id"`
}

// CommandType returns the tag on the wire.
func (*SkipVolumeID) CommandType() string { return "skip_volume_id" }

func (*SkipVolumeID) needs() Capability { return capClones }

func (c *SkipVolumeID) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if c.ID != s.NextVolume {
		return void("volume id %d: %w", c.ID, errStale)
	}
	s.NextVolume++
	return Result{}
}
