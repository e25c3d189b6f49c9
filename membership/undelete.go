package membership

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// Undelete takes a volume out of the trash, and restores its name, its hosts, its group and its
// backup schedules. Its replication stays stopped, because the other side may have moved on.
type Undelete struct {
	Vol  raid.VolumeID `json:"vol"`
	Name string        `json:"name,omitempty"` // empty: the one that it had
	Seen uint64        `json:"seen,omitempty"` // see AccessChange
}

// CommandType returns the tag on the wire.
func (*Undelete) CommandType() string { return "undelete" }

func (*Undelete) needs() Capability { return CapTrash }

// Text is the command line.
func (c *Undelete) Text(s *State) string {
	return "volume undelete " + s.VolumeName(c.Vol) + flagText(fmt.Sprintf("name %.64q", c.Name), c.Name != "")
}

// Volume implements AccessChange.
func (c *Undelete) Volume() raid.VolumeID { return c.Vol }

// After implements AccessChange.
func (c *Undelete) After(index uint64) { c.Seen = index }

// Basis implements AccessChange.
func (c *Undelete) Basis() uint64 { return c.Seen }

// Spares implements AccessChange.
func (*Undelete) Spares(*State) (Hosts, bool) { return nil, false }

func (c *Undelete) check(s *State) error {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return err
	}
	v := s.Volume(c.Vol)
	switch {
	case v == nil:
		return fmt.Errorf("volume %d: %w", c.Vol, ErrNotFound)
	case v.Trash == nil:
		return fmt.Errorf("volume %s is not in the trash; see: clade volume trash", s.VolumeName(c.Vol))
	case v.Access.ShutOut > c.Seen:
		return ErrOvertaken
	case v.Origin.Pins() && s.CheckNotTrashed(v.Origin.Parent) != nil:
		return fmt.Errorf("it is a clone, and needs its parent: %w", s.CheckNotTrashed(v.Origin.Parent))
	}
	if c.Name != "" {
		if err := (&VolumeRename{Name: c.Name}).Valid(); err != nil {
			return err
		}
	}
	name := cmp.Or(c.Name, v.Trash.Name)
	if i := slices.IndexFunc(s.Volumes, func(x *Volume) bool { return x != v && x.Name == name }); i >= 0 {
		return fmt.Errorf("the name %s is %w by volume %s; rename that volume, or choose another name: "+
			"clade volume undelete %s --name NAME", name, ErrExists, s.addresses(s.Volumes[i]), s.addresses(v))
	}
	return nil
}

func (c *Undelete) apply(s *State, _ Header) Result {
	if err := c.check(s); err != nil {
		return Result{Err: err}
	}
	w := *s.Volume(c.Vol)
	t := w.Trash
	w.Name, w.Trash = cmp.Or(c.Name, t.Name), nil
	w.Access.Restricted, w.Access.LetIn = !t.Open, s.Applied
	// An NVMe attachment keeps its index, and so its subsystem's name. Writes that its host has
	// queued may then arrive late, which is safe: no other host can have written meanwhile.
	for _, was := range t.Hosts {
		if h := s.Hosts.Named(was.Name); h != nil {
			w.Access.Hosts = w.Access.Hosts.with(h.attachment(was.OverNVMe(), cmp.Or(was.NVMeIndex, s.Applied)))
		}
	}
	s.putVolume(&w)
	s.rejoin(t.Group, c.Vol)
	s.resumeSchedules(c.Vol, t.Schedules)
	return Result{Volume: c.Vol}
}

// rejoin adds a volume to its previous group, if GroupAdd would. The data matters more than the
// membership, so an obstacle does not fail the Undelete; its proposer reports the difference.
func (s *State) rejoin(group GroupID, vol raid.VolumeID) {
	_ = (&GroupAdd{Group: group, Volumes: []raid.VolumeID{vol}}).apply(s, Header{})
}

// resumeSchedules restores a volume's backup schedules, as far as their repositories still exist.
// The next BackupSync creates their series.
func (s *State) resumeSchedules(vol raid.VolumeID, schedules []BackupSchedule) {
	b := s.Backups()
	b.Dormant = without(b.Dormant, func(x DormantSchedule) bool { return x.Schedule.Vol == vol })
	for _, x := range schedules {
		if _, err := b.Repository(x.Repository); err == nil && len(b.Schedules) < MaxSeries {
			b.Schedules = append(slices.Clone(b.Schedules), x)
		}
	}
}
