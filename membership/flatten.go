package membership

import (
	"fmt"

	"clade/raid"
)

// Flatten tells a clone's owners to copy its inherited blocks, or to discard the copies again.
type Flatten struct {
	Vol        raid.VolumeID `json:"vol"`
	Changes    uint32        `json:"changes"` // Origin.Changes, so that a late duplicate has no effect
	Cancel     bool          `json:"cancel,omitempty"`
	OutOfSpace bool          `json:"out_of_space,omitempty"` // the reason for Cancel
}

// CommandType returns the tag on the wire.
func (*Flatten) CommandType() string { return "flatten" }

func (*Flatten) needs() Capability { return capClones }

func (c *Flatten) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case v == nil || !v.Origin.Pins():
		return void("volume %d is not a dependent clone: %w", c.Vol, ErrNotFound)
	case c.Changes != v.Origin.Changes:
		return void("flatten of volume %q: %w", v.Name, errStale)
	}
	w, o := *v, *v.Origin
	o.Changes++
	o.State, o.OutOfSpace = Flattening, c.Cancel && c.OutOfSpace
	if c.Cancel {
		o.State = Linked
	}
	w.Origin = &o
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// Flattened releases a clone's origin. The owner proposes it when the last step of a flatten has
// committed. Only a rewind undoes that, so the command applies even after a cancellation.
type Flattened struct {
	Vol   raid.VolumeID `json:"vol"`
	Epoch raid.Epoch    `json:"epoch"`
}

// CommandType returns the tag on the wire.
func (*Flattened) CommandType() string { return "flattened" }

func (*Flattened) needs() Capability { return capClones }

func (c *Flattened) apply(s *State, _ Header) Result {
	v, err := s.volumeAt(c.Vol, c.Epoch)
	if err == nil && !v.Origin.Pins() {
		err = fmt.Errorf("volume %q is not a dependent clone: %w", v.Name, ErrNotFound)
	}
	if err != nil {
		return Result{Err: err}
	}
	w, o := *v, *v.Origin
	o.State, o.OutOfSpace = Independent, false
	w.Origin = &o
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// originForRewind returns a volume's origin during and after a rewind. The older block map may
// still inherit blocks, so the origin is pinned until the owner proposes Flattened again. A
// salvage loses only writes that Flattened has waited for. Its mend would discard the copies of a
// pinned origin, whose snapshot may be long gone.
func (s *State) originForRewind(v *Volume, salvage bool) *Origin {
	if salvage && s.Has(CapSalvageKeeps) {
		return v.Origin
	}
	flattened := v.Origin != nil && !v.Origin.Pins()
	if !flattened || s.Volume(v.Origin.Parent) == nil || !s.Has(capRewindPins) {
		return v.Origin
	}
	o := *v.Origin
	o.State = Flattening
	o.Changes++
	return &o
}
