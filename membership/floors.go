package membership

import (
	"bytes"
	"cmp"
	"slices"

	"clade/raid"
)

// VolumeFloor is the floor of one volume.
type VolumeFloor struct {
	Vol raid.VolumeID `json:"vol"`
	raid.Floor
}

// Floors are sorted by volume. They change every few seconds, so they are kept apart from the
// volumes, whose changes cause work on every node. A command replaces the slice.
type Floors []VolumeFloor

func (l Floors) index(vol raid.VolumeID) (int, bool) {
	return slices.BinarySearchFunc(l, vol, func(f VolumeFloor, vol raid.VolumeID) int {
		return cmp.Compare(f.Vol, vol)
	})
}

func (l Floors) without(vol raid.VolumeID) Floors {
	i, ok := l.index(vol)
	if !ok {
		return l
	}
	return slices.Concat(l[:i], l[i+1:])
}

// Floor returns the newest floor of a volume, or the zero value.
func (s *State) Floor(vol raid.VolumeID) raid.Floor {
	i, ok := s.Recoveries.Floors.index(vol)
	if !ok {
		return raid.Floor{}
	}
	return s.Recoveries.Floors[i].Floor
}

// FloorsPerCommand is the most that a node proposes at a time. Hosts wait while a command applies.
const FloorsPerCommand = 128

// RaiseFloors records the floors of volumes that the proposer serves. Outdated ones are ignored.
type RaiseFloors struct {
	Floors []VolumeFloor `json:"floors"`
	// Takeover, if set, is the epoch whose owner has found these floors of the last active epoch.
	Takeover raid.Epoch `json:"takeover,omitempty"`
}

// CommandType returns the tag on the wire.
func (*RaiseFloors) CommandType() string { return "floors" }

// IsRaiseFloors reports whether an encoded command is a RaiseFloors, without decoding it.
func IsRaiseFloors(data []byte) bool { return bytes.HasPrefix(data, []byte(`{"v":1,"type":"floors",`)) }

func (*RaiseFloors) needs() Capability { return capCommitFloors }

func (c *RaiseFloors) apply(s *State, h Header) Result {
	if !s.Has(c.needs()) {
		return void("floors: %w", ErrNotRelease)
	}
	s.raiseFloors(h.By, c.Takeover, c.Floors...)
	return Result{}
}

// raiseFloors ignores floors from earlier owners: a new owner reads the floor only once.
func (s *State) raiseFloors(owner raid.NodeID, takeover raid.Epoch, raised ...VolumeFloor) {
	floors := slices.Clone(s.Recoveries.Floors)
	for _, f := range raised {
		v := s.Volume(f.Vol)
		if v == nil || v.Data.Owner != owner {
			continue
		}
		serving := v.Data.Active && v.Data.Epoch == f.Epoch
		fencing := v.Data.Epoch == takeover && v.Data.LastActive == f.Epoch
		if !serving && !fencing {
			continue
		}
		switch i, ok := floors.index(f.Vol); {
		case !ok:
			floors = slices.Insert(floors, i, f)
		case f.After(floors[i].Floor):
			if f.Seq == floors[i].Seq && s.Has(CapWriteTimes) { // a new epoch, or a step after the last write
				f.AtMs = cmp.Or(floors[i].AtMs, f.AtMs)
			}
			floors[i] = f
		}
	}
	s.Recoveries.Floors = floors
}
