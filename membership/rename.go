package membership

import (
	"cmp"
	"fmt"
	"regexp"

	"clade/raid"
)

// VolumeRename changes the name of a volume. Initiators know a volume by its address and serial
// number, which stay the same.
type VolumeRename struct {
	Vol  raid.VolumeID `json:"vol"`
	Name string        `json:"name"`
}

// CommandType returns the tag on the wire.
func (*VolumeRename) CommandType() string { return "volume_rename" }

func (*VolumeRename) needs() Capability { return capRename }

// likeAddress matches names that a command line would take for a slot or an address.
var likeAddress = regexp.MustCompile(`^([0-9]+|e[0-9]+\.[0-9]+)$`)

// Valid returns what is wrong with the new name, independent of the cluster.
func (c *VolumeRename) Valid() error {
	switch {
	case !validName(c.Name):
		return fmt.Errorf("volume name %q: letters, digits, '-', '_' and '.', at most %d: %w",
			c.Name, MaxNameBytes, ErrInvalid)
	case likeAddress.MatchString(c.Name):
		return fmt.Errorf("volume name %q looks like a slot or an address: %w", c.Name, ErrInvalid)
	}
	return nil
}

func (c *VolumeRename) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if err := cmp.Or(c.Valid(), s.CheckNotTrashed(c.Vol)); err != nil {
		return Result{Err: err}
	}
	v := s.Volume(c.Vol)
	if v == nil {
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	for _, other := range s.Volumes {
		if other != v && other.Name == c.Name {
			return void("volume name %q is %w in slot %d", c.Name, ErrExists, other.Slot)
		}
	}
	renamed := *v
	renamed.Name = c.Name
	s.putVolume(&renamed)
	return Result{Volume: c.Vol}
}

// Text is the command line.
func (c *VolumeRename) Text(s *State) string {
	return "volume rename " + s.VolumeName(c.Vol) + " " + c.Name
}
