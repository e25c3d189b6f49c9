package membership

import (
	"fmt"

	"clade/raid"
)

// Deletion has what stands between a request to delete a volume and the loss of its data. Feature
// level 16.
type Deletion struct {
	// ProtectedAt is the Raft index of the last command that protected the volume; 0: unprotected.
	ProtectedAt uint64 `json:"protected_at,omitempty"`
	// TrashSeconds overrides the cluster's trash period; nil: it does not.
	TrashSeconds *int64 `json:"trash_seconds,omitempty"`
	Trash        *Trash `json:"trash,omitempty"` // nil: the volume is not in the trash
}

// Protected reports whether every deletion of the volume fails.
func (d *Deletion) Protected() bool { return d.ProtectedAt != 0 }

// CheckProtection returns an error if the volume is protected.
func (c *Delete) CheckProtection(s *State) error {
	if v := s.Volume(c.Vol); v != nil && v.Protected() {
		// It is no ErrInUse, for which clients offer --force.
		return fmt.Errorf("volume %s is protected from deletion; to allow that: clade volume protect %s off",
			s.VolumeName(c.Vol), s.addresses(v))
	}
	return nil
}

// SetProtected turns a volume's protection from deletion on or off.
type SetProtected struct {
	Vol raid.VolumeID `json:"vol"`
	On  bool          `json:"on"`
	// Seen is the last Raft index that the proposer has applied. It keeps a late duplicate from
	// ending a protection that was requested since.
	Seen uint64 `json:"seen,omitempty"`
}

// CommandType returns the tag on the wire.
func (*SetProtected) CommandType() string { return "set_protected" }

func (*SetProtected) needs() Capability { return CapTrash }

// Text is the command line.
func (c *SetProtected) Text(s *State) string {
	if c.On {
		return "volume protect " + s.VolumeName(c.Vol) + " on"
	}
	return "volume protect " + s.VolumeName(c.Vol) + " off"
}

func (c *SetProtected) apply(s *State, _ Header) Result {
	v, err := s.editLive(c, c.Vol)
	switch {
	case err != nil:
		return Result{Err: err}
	case c.On:
		v.ProtectedAt = s.Applied
	case v.ProtectedAt > c.Seen:
		return void("volume %s was protected again meanwhile; repeat the command", s.VolumeName(c.Vol))
	default:
		v.ProtectedAt = 0
	}
	s.putVolume(v)
	return Result{Volume: c.Vol}
}
