package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/raid"
)

// A volume in the trash is an ordinary volume that has been renamed and closed to all hosts. It
// keeps its slot, its owner and its redundancy, so failover, rebuilds and recovery need not know
// about the trash. To everything that would use it, it is deleted: it leaves its group, its
// replication stops, and its backups end. Volume.Trash remembers what Undelete puts back.

// MaxTrashSeconds is the longest trash period: a year.
const MaxTrashSeconds = 366 * dayMs / 1000

// Trash describes a deleted volume whose data is still kept. A command replaces it.
type Trash struct {
	Name    string `json:"name"`    // that the volume had
	Seconds int64  `json:"seconds"` // the period; later changes of the settings do not affect it
	// SinceMs is the cluster's time at the start of the period; 0: see StartTrashPeriod.
	SinceMs int64 `json:"since_ms,omitempty"`

	Open      bool             `json:"open,omitempty"`  // it admitted every host
	Hosts     Hosts            `json:"hosts,omitempty"` // its attachments, without MACs
	Group     GroupID          `json:"group,omitempty"`
	Schedules []BackupSchedule `json:"schedules,omitempty"` // those that named the volume

	Replicated bool `json:"replicated,omitempty"` // the deletion has stopped its replication
}

// TrashPeriod returns for how many seconds a volume would stay in the trash; 0: it has no trash.
func (s *State) TrashPeriod(v *Volume) int64 {
	return *cmp.Or(v.TrashSeconds, &s.Defaults.TrashSeconds)
}

// CheckNotTrashed returns an error if the volume exists, and is in the trash.
func (s *State) CheckNotTrashed(vol raid.VolumeID) error {
	v := s.Volume(vol)
	if v == nil || v.Trash == nil {
		return nil
	}
	return fmt.Errorf("volume %s (%s) is in the trash; to use it again: clade volume undelete %[1]s",
		s.addresses(v), v.Trash.Name)
}

// errSlotUsed refuses the volume's slot to another volume or an export.
func (v *Volume) errSlotUsed() error {
	err := fmt.Errorf("slot %d is %w by volume %q", v.Slot, ErrExists, v.Name)
	if v.Trash == nil {
		return err
	}
	return fmt.Errorf("%w, which is in the trash; choose another slot, or delete that volume permanently: "+
		"clade volume delete --purge %s", err, v.Name)
}

// editLive returns a copy of the volume that a command is about to change, unless it is in the
// trash.
func (s *State) editLive(c Body, vol raid.VolumeID) (*Volume, error) {
	if err := cmp.Or(FitsLevel(c, s.FeatureLevel), s.CheckNotTrashed(vol)); err != nil {
		return nil, err
	}
	v := s.Volume(vol)
	if v == nil {
		return nil, fmt.Errorf("volume %d: %w", vol, ErrNotFound)
	}
	return new(*v), nil
}

// DeleteMode says how a deletion treats the trash.
type DeleteMode string

// The modes of a deletion. All but DeleteNormally need CapTrash.
const (
	DeleteNormally  DeleteMode = ""       // into the trash, if the volume has a trash period
	DeleteSkipTrash DeleteMode = "skip"   // permanently; the volume must not be in the trash
	DeletePurge     DeleteMode = "purge"  // permanently; the volume must be in the trash
	DeleteExpired   DeleteMode = "expire" // the same, by the leader at the end of the period
)

// Trashes reports whether the command would move its volume to the trash.
func (c *Delete) Trashes(s *State) bool {
	v := s.Volume(c.Vol)
	return c.Mode == DeleteNormally && v != nil && s.TrashPeriod(v) > 0
}

// CheckMode returns an error if the volume is not where the mode expects it. So a repeated deletion
// never purges a volume, and a late purge never hits one that has been undeleted.
func (c *Delete) CheckMode(s *State) error {
	v := s.Volume(c.Vol)
	purges := c.Mode == DeletePurge || c.Mode == DeleteExpired
	switch {
	case v == nil:
		return nil
	case !purges && c.Mode != DeleteNormally && c.Mode != DeleteSkipTrash:
		return fmt.Errorf("mode %.20q of a deletion: %w", c.Mode, ErrInvalid)
	case !purges && v.Trash != nil:
		return fmt.Errorf("volume %s was %w outside the trash; to delete it permanently: "+
			"clade volume delete --purge %s", s.VolumeName(c.Vol), ErrNotFound, s.addresses(v))
	case purges && v.Trash == nil:
		return fmt.Errorf("volume %s is not in the trash; see: clade volume trash", s.VolumeName(c.Vol))
	}
	return nil
}

// checkTrashedClones returns an error if the volume would be deleted permanently, although clones
// in the trash need it.
func (c *Delete) checkTrashedClones(s *State, clones Clones) error {
	if len(clones) == 0 || c.Trashes(s) {
		return nil
	}
	return fmt.Errorf("volume %s is %w by clones in the trash; wait until they expire, or delete them "+
		"permanently: clade volume delete --purge %s", s.VolumeName(c.Vol), ErrInUse, strings.Join(clones.Names(), " "))
}

// SplitTrashed returns the clones that are outside the trash, and those that are in it.
func (l Clones) SplitTrashed() (live, trashed Clones) {
	return without(l, func(v *Volume) bool { return v.Trash != nil }),
		without(l, func(v *Volume) bool { return v.Trash == nil })
}

// moveToTrash is the effect of a Delete that Trashes. nowMs may be 0.
func (s *State) moveToTrash(v *Volume, nowMs int64) {
	subject := Subject{Vol: v.ID()}
	t := &Trash{Name: v.Name, Seconds: s.TrashPeriod(v), SinceMs: nowMs, Open: !v.Access.Restricted}
	for _, h := range v.Access.Hosts {
		t.Hosts = append(t.Hosts, Host{Name: h.Name, NVMeIndex: h.NVMeIndex})
	}
	t.Schedules = without(s.Backups().Schedules, func(x BackupSchedule) bool { return x.Subject != subject })
	s.retireSubject(subject)
	s.Groups.dropSubject(subject)
	if g := s.Groups.Of(v.ID()); g != nil {
		t.Group = g.ID
		s.Groups.leave(new(*g), []raid.VolumeID{v.ID()})
	}
	t.Replicated = s.stopLink(v.ID())

	w := *v
	w.Name, w.Trash = s.trashName(v), t
	w.Access.Restricted, w.Access.Hosts, w.Access.ShutOut = true, nil, s.Applied
	w.Access.Former = s.formerAfter(&v.Access, nil)
	w.Data = v.Data.Clone()
	w.Data.Ver++ // this voids a duplicate of the command, even after an Undelete
	s.putVolume(&w)
}

// trashName returns a free name for a volume in the trash, such as trash-12-db. It must not begin
// like the previous name, because the CSI driver and scripts select volumes by prefix.
func (s *State) trashName(v *Volume) string {
	prefix := fmt.Sprintf("trash-%d", v.ID())
	for attempt := 2; ; attempt++ {
		name := fmt.Sprintf("%.*s", MaxNameBytes, prefix+"-"+v.Name)
		if !slices.ContainsFunc(s.Volumes, func(other *Volume) bool { return other.Name == name }) {
			return name
		}
		prefix = fmt.Sprintf("trash-%d.%d", v.ID(), attempt)
	}
}

// stopLink ends a volume's replication, as `replication stop` does, and reports whether that was
// running. The leader tells the owner.
func (s *State) stopLink(vol raid.VolumeID) bool {
	l := s.Replication.Link(vol)
	if l == nil || l.Stopped {
		return false
	}
	stopped := *l
	stopped.Stopped = true
	s.Replication = (&ReplicationEdit{Link: &stopped}).edited(s)
	return true
}

// checkNoLinkInTrash keeps the replication of a volume in the trash from starting again.
func (r *Replication) checkNoLinkInTrash(s *State) error {
	for i := range r.Links {
		if err := s.CheckNotTrashed(r.Links[i].Vol); err != nil && !r.Links[i].Stopped {
			return err
		}
	}
	return nil
}

// withoutHosts returns the entry after hosts were detached or removed, so that an Undelete does not
// readmit them. t may be nil.
func (t *Trash) withoutHosts(everybody bool, names ...string) *Trash {
	if t == nil {
		return nil
	}
	out := *t
	out.Hosts = t.Hosts.without(names...)
	if everybody {
		out.Open, out.Hosts = false, nil
	}
	return &out
}

// restarted returns the entry of a recovered cluster. The recovery may use metadata from before an
// Undelete, and the outage was no time in which an operator could act: the period starts again.
func (t *Trash) restarted() *Trash {
	if t == nil {
		return nil
	}
	out := *t
	out.SinceMs = 0
	return &out
}

// StartTrashPeriod starts a volume's trash period, unless that has started. The leader proposes it
// after a recovery, and if it did not know the cluster's time at the deletion.
type StartTrashPeriod struct {
	Vol    raid.VolumeID `json:"vol"`
	Ver    uint64        `json:"ver"`     // of the volume, so that it cannot apply to a later deletion
	TimeMs int64         `json:"time_ms"` // the cluster's time
}

// CommandType returns the tag on the wire.
func (*StartTrashPeriod) CommandType() string { return "start_trash_period" }

func (*StartTrashPeriod) needs() Capability { return CapTrash }

func (c *StartTrashPeriod) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	if v == nil || v.Trash == nil || v.Trash.SinceMs != 0 || v.Data.Ver != c.Ver {
		return void("trash period of volume %s: %w", s.VolumeName(c.Vol), errStale)
	}
	w := *v
	w.Trash = new(*v.Trash)
	w.Trash.SinceMs = c.TimeMs
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// SetTrashPeriod sets how long deleted volumes stay in the trash. It does not affect those that are
// there already.
type SetTrashPeriod struct {
	Vol     raid.VolumeID `json:"vol,omitempty"`     // 0: all volumes without a period of their own
	Seconds int64         `json:"seconds"`           // 0: no trash
	Default bool          `json:"default,omitempty"` // instead of Seconds: Vol uses the cluster's period
}

// CommandType returns the tag on the wire.
func (*SetTrashPeriod) CommandType() string { return "set_trash_period" }

func (*SetTrashPeriod) needs() Capability { return CapTrash }

// Text is the command line.
func (c *SetTrashPeriod) Text(s *State) string {
	period := fmt.Sprintf("%ds", c.Seconds)
	if c.Default {
		period = "default"
	} else if c.Seconds == 0 {
		period = "off"
	}
	return "volume trash " + period + flagText("volume "+s.VolumeName(c.Vol), c.Vol != 0)
}

// Valid returns what is wrong with the command itself, independent of the cluster.
func (c *SetTrashPeriod) Valid() error {
	switch {
	case c.Seconds < 0 || c.Seconds > MaxTrashSeconds:
		return fmt.Errorf("a trash period is at most %d days: %w", MaxTrashSeconds*1000/dayMs, ErrInvalid)
	case c.Default && (c.Vol == 0 || c.Seconds != 0):
		return fmt.Errorf("only a volume can use the default trash period: %w", ErrInvalid)
	}
	return nil
}

func (c *SetTrashPeriod) apply(s *State, _ Header) Result {
	if err := cmp.Or(FitsLevel(c, s.FeatureLevel), c.Valid()); err != nil {
		return Result{Err: err}
	}
	if c.Vol == 0 {
		s.Defaults.TrashSeconds = c.Seconds
		return Result{}
	}
	v, err := s.editLive(c, c.Vol)
	if err != nil {
		return Result{Err: err}
	}
	v.TrashSeconds = new(c.Seconds)
	if c.Default {
		v.TrashSeconds = nil
	}
	s.putVolume(v)
	return Result{Volume: c.Vol}
}
