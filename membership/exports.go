package membership

import (
	"errors"
	"fmt"
	"slices"

	"clade/raid"
)

// errStale says that an ExportSnapshot was built for an older state. The owner proposes it again.
var errStale = errors.New("the state has moved on")

// Export is a snapshot that hosts can read in a slot of its own. The owner of its volume serves it.
// The snapshot is stored in the volume, and the owner does not delete it while it is exported.
type Export struct {
	// ID is allocated like a volume id and never reused, so a host that has kept the slot open gets
	// no data of the slot's next user (B: M6).
	ID        raid.VolumeID `json:"id"`
	Slot      Slot          `json:"slot"`
	Snapshot  UUID          `json:"snapshot"`
	Name      string        `json:"name"`
	SizeBytes uint64        `json:"size_bytes"`
	Identity  Identity      `json:"identity"`
}

// ExportOf returns the export of a snapshot of the volume, or nil.
func (v *Volume) ExportOf(snapshot [16]byte) *Export {
	if i := slices.IndexFunc(v.Exports, func(x Export) bool { return x.Snapshot == snapshot }); i >= 0 {
		return &v.Exports[i]
	}
	return nil
}

// ExportInSlot returns the export in a slot and its volume, or nil if there is none.
func ExportInSlot(volumes []*Volume, slot Slot) (*Volume, *Export) {
	for _, v := range volumes {
		for i := range v.Exports {
			if v.Exports[i].Slot == slot {
				return v, &v.Exports[i]
			}
		}
	}
	return nil, nil
}

// checkNoExport returns an error if a snapshot is exported in a slot.
func checkNoExport(volumes []*Volume, slot Slot) error {
	if v, x := ExportInSlot(volumes, slot); x != nil {
		return fmt.Errorf("slot %d is %w by snapshot %q of volume %q", slot, ErrExists, x.Name, v.Name)
	}
	return nil
}

// ExportSnapshot assigns a slot to a snapshot. The volume's owner proposes it with its epoch, and
// protects the snapshot from deletion meanwhile. A later owner finds the result in the state.
type ExportSnapshot struct {
	Vol       raid.VolumeID `json:"vol"`
	Epoch     raid.Epoch    `json:"epoch"`
	ID        raid.VolumeID `json:"id"` // State.NextVolume, so that a late duplicate cannot undo an UnexportSnapshot
	Slot      Slot          `json:"slot"`
	Snapshot  UUID          `json:"snapshot"`
	Name      string        `json:"name"`
	SizeBytes uint64        `json:"size_bytes"`
}

// CommandType returns the tag on the wire.
func (*ExportSnapshot) CommandType() string { return "show" }

func (c *ExportSnapshot) needs() Capability { return max(capSnapshots, c.Slot.needs()) }

// check returns why the command would have no effect.
func (c *ExportSnapshot) check(s *State) error {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return err
	}
	v, err := s.volumeAt(c.Vol, c.Epoch)
	switch {
	case err != nil:
		return err
	case v.Trash != nil:
		return s.CheckNotTrashed(c.Vol)
	case c.ID != s.NextVolume:
		return fmt.Errorf("snapshot %q: %w", c.Name, errStale)
	case CheckSlot(int(c.Slot)) != nil:
		return CheckSlot(int(c.Slot))
	case c.Snapshot == UUID{} || len(c.Name) > MaxNameBytes || c.SizeBytes == 0 || c.SizeBytes > maxVolumeBytes:
		return fmt.Errorf("snapshot %.64q of %d bytes: %w", c.Name, c.SizeBytes, ErrInvalid)
	}
	if x := v.ExportOf(c.Snapshot); x != nil {
		return fmt.Errorf("another slot is %w for snapshot %q: %s", ErrExists, c.Name, s.Address(x.Slot))
	}
	if err := s.Addresses().CheckAssignable(c.Slot, s.Volumes); err != nil {
		return err
	}
	if other := s.Slot(c.Slot); other != nil {
		return other.errSlotUsed()
	}
	return checkNoExport(s.Volumes, c.Slot)
}

func (c *ExportSnapshot) apply(s *State, h Header) Result {
	if err := c.check(s); err != nil {
		return Result{Volume: c.Vol, Err: err}
	}
	w := *s.Volume(c.Vol)
	if h.By != w.Data.Owner {
		return Result{Volume: c.Vol,
			Err: fmt.Errorf("volume %q: snapshot exported by node %d: %w", w.Name, h.By, ErrNotOwner)}
	}
	id := s.NextVolume
	s.NextVolume++
	like := Create{Identity: Identity{Model: "Clade snapshot", BufCount: w.Identity.BufCount, MACs: w.Identity.MACs}}
	if macsScarce(s.Volumes) {
		like.Identity.MACs = 1
	}
	s.Shelves.assigned(c.Slot)
	w.Exports = append(slices.Clip(w.Exports),
		Export{ID: id, Slot: c.Slot, Snapshot: c.Snapshot, Name: c.Name, SizeBytes: c.SizeBytes,
			Identity: like.identity(s, id, nil)})
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// UnexportSnapshot frees the slot of an exported snapshot.
type UnexportSnapshot struct {
	Vol raid.VolumeID `json:"vol"`
	ID  raid.VolumeID `json:"id"` // Export.ID
}

// CommandType returns the tag on the wire.
func (*UnexportSnapshot) CommandType() string { return "hide" }

func (*UnexportSnapshot) needs() Capability { return capSnapshots }

func (c *UnexportSnapshot) apply(s *State, _ Header) Result {
	v, this := s.Volume(c.Vol), func(x Export) bool { return x.ID == c.ID }
	if v == nil || !slices.ContainsFunc(v.Exports, this) {
		return Result{Volume: c.Vol, Err: fmt.Errorf("exported snapshot %d of volume %d: %w", c.ID, c.Vol, ErrNotFound)}
	}
	w := *v
	w.Exports = normalise(slices.DeleteFunc(slices.Clone(v.Exports), this))
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// exportsValid reports whether each export of a volume has a unique slot and id.
func (v *Volume) exportsValid(s *State) bool {
	for i := range v.Exports {
		x := &v.Exports[i]
		_, first := ExportInSlot(s.Volumes, x.Slot)
		if first != x || !s.Addresses().has(x.Slot) || s.Slot(x.Slot) != nil {
			return false
		}
		if x.ID == 0 || x.ID >= s.NextVolume || s.Volume(x.ID) != nil {
			return false
		}
	}
	return true
}
