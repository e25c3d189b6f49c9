package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/raid"
)

// A group names volumes that are snapshotted, rolled back and cloned together. cluster/core/groups
// has the rules G1 to G14.

// Limits of groups.
const (
	MaxGroups       = 2048
	MaxGroupVolumes = 32
	// MaxScheduledSets leaves entries in the members' snapshot tables for their own snapshots.
	MaxScheduledSets = 1000
)

// GroupID identifies a group. It is never used again.
type GroupID uint64

// Group is a named list of volumes. It is immutable once State holds it: a command replaces it.
type Group struct {
	ID        GroupID         `json:"id"`
	Name      string          `json:"name"`
	Volumes   []raid.VolumeID `json:"volumes,omitempty"`
	CreatedMs int64           `json:"created_ms"` // Unix time; for people
	Version   uint64          `json:"version"`    // grows when the volumes change, or hosts are fenced

	Schedule SetSchedule `json:"schedule,omitzero"`
	TakenMs  int64       `json:"taken_ms,omitempty"` // of the last scheduled set, even if it was deleted
	// ScheduledMs is when the schedule was switched on, in Unix time; 0: unknown.
	ScheduledMs int64 `json:"scheduled_ms,omitempty"`

	Rollback *Restoration `json:"rollback,omitempty"` // while it is set, no member serves hosts (G13)
	// RolledBack has the requests of the last rollbacks, oldest first. A copy of such a request can
	// reach a later leader when the undo set, which also names it, has been deleted.
	RolledBack []uint64 `json:"rolled_back,omitempty"`
}

// SetSchedule says how many sets of a group are taken and kept automatically. It converts to
// blockmap.Schedule, which has the rules.
type SetSchedule struct {
	Hourly uint16 `json:"hourly"`
	Daily  uint16 `json:"daily"`
	Weekly uint16 `json:"weekly"`

	Monthly uint16 `json:"monthly,omitempty"` // this and Delete: feature level 17
	Wait    bool   `json:"wait,omitempty"`
	Delete  bool   `json:"delete_when_full,omitempty"`

	Timezone string `json:"timezone,omitempty"` // empty: UTC
}

// Groups holds the groups and the snapshot sets. A command replaces the slices and never modifies
// them. Feature level 11.
type Groups struct {
	All       []*Group `json:"all,omitempty"`    // sorted by id
	Sets      []*Set   `json:"sets,omitempty"`   // those that are ready, sorted by id
	Taking    []*Set   `json:"taking,omitempty"` // those that are being taken, sorted by id
	LastGroup GroupID  `json:"last_group,omitempty"`
	LastSet   uint64   `json:"last_set,omitempty"` // the highest number that a set has had
	// Skipped lists the numbers of sets whose fate a recovery did not know (G9).
	Skipped []SetNumbers `json:"skipped,omitempty"`
	// Detached lists the undo snapshots that volumes may have had when they left a rollback (G13),
	// and the members that volumes have brought along from another history.
	Detached []DetachedMember `json:"detached,omitempty"`
	// Backups is here because its rows own sets, and change together with them. Feature level 12.
	Backups Backups `json:"backups,omitzero"`
	// Rules are sorted by label, in descending order. Feature level 17.
	Rules []SnapshotRule `json:"snapshot_rules,omitempty"`

	byVolume map[raid.VolumeID]GroupID // only for lookups
}

func (t *Groups) index(id GroupID) (int, bool) {
	return slices.BinarySearchFunc(t.All, id, func(g *Group, id GroupID) int { return cmp.Compare(g.ID, id) })
}

// Group returns the group with an id, or nil.
func (t *Groups) Group(id GroupID) *Group {
	i, ok := t.index(id)
	if !ok {
		return nil
	}
	return t.All[i]
}

// Named returns the group with a name, or nil.
func (t *Groups) Named(name string) *Group {
	i := slices.IndexFunc(t.All, func(g *Group) bool { return g.Name == name })
	if i < 0 {
		return nil
	}
	return t.All[i]
}

// Of returns the group of a volume, or nil.
func (t *Groups) Of(vol raid.VolumeID) *Group { return t.Group(t.byVolume[vol]) }

// put adds a group, or replaces the one with its id.
func (t *Groups) put(g *Group) {
	i, found := t.index(g.ID)
	moved := !found || !slices.Equal(t.All[i].Volumes, g.Volumes)
	t.All = slices.Clone(t.All)
	if found {
		t.All[i] = g
	} else {
		t.All = slices.Insert(t.All, i, g)
	}
	if moved {
		t.indexVolumes()
	}
}

func (t *Groups) indexVolumes() {
	t.byVolume = nil
	if len(t.All) > 0 {
		t.byVolume = map[raid.VolumeID]GroupID{}
	}
	for _, g := range t.All {
		for _, vol := range g.Volumes {
			t.byVolume[vol] = g.ID
		}
	}
}

// without returns a new list that lacks the elements for which drop is true. An empty one is nil.
func without[T any](list []T, drop func(T) bool) []T {
	return normalise(slices.DeleteFunc(slices.Clone(list), drop))
}

// valid reports whether the tables are possible, as far as the code relies on that.
func (t *Groups) valid(s *State) bool {
	for i, g := range t.All {
		if g == nil || i > 0 && t.All[i-1].ID >= g.ID || g.Rollback != nil && g.Rollback.Undo == nil ||
			slices.ContainsFunc(g.Volumes, func(vol raid.VolumeID) bool { return s.Volume(vol) == nil }) {
			return false
		}
	}
	sorted := func(l []*Set) bool {
		return !slices.Contains(l, nil) && slices.IsSortedFunc(l, func(a, b *Set) int { return compareSet(a, b.ID) })
	}
	return len(t.All) <= MaxGroups && sorted(t.Sets) && sorted(t.Taking) && !slices.Contains(t.Backups.AllSeries(), nil)
}

// Name returns the name of a group.
func (t *Groups) Name(id GroupID) string {
	if g := t.Group(id); g != nil {
		return g.Name
	}
	return fmt.Sprintf("number %d", id)
}

// edit returns a copy of the group that a command is about to change.
func (t *Groups) edit(id GroupID) (*Group, error) {
	g := t.Group(id)
	if g == nil {
		return nil, fmt.Errorf("group %d: %w", id, ErrNotFound)
	}
	return new(*g), nil
}

// Busy returns an error while the group is being rolled back. g may be nil.
func (g *Group) Busy() error {
	if g == nil || g.Rollback == nil {
		return nil
	}
	return fmt.Errorf("group %s is %w by a rollback that has not finished; see clade group show %s",
		g.Name, ErrInUse, g.Name)
}

// volumeList is the volumes of a group, or of a set.
type volumeList []raid.VolumeID

// check returns why the volumes cannot form a group or a set.
func (volumes volumeList) check(s *State) error {
	if len(volumes) > MaxGroupVolumes {
		return fmt.Errorf("a group has at most %d volumes, not %d: %w", MaxGroupVolumes, len(volumes), ErrInvalid)
	}
	for i, vol := range volumes {
		switch v := s.Volume(vol); {
		case v == nil:
			return fmt.Errorf("volume %d: %w", vol, ErrNotFound)
		case v.Trash != nil:
			return s.CheckNotTrashed(vol)
		case slices.Contains(volumes[:i], vol):
			return fmt.Errorf("volume %q is named twice: %w", v.Name, ErrInvalid)
		case v.SizeBytes() > MappedBytesMax:
			return fmt.Errorf("volume %q is larger than %d TiB, so it cannot have snapshots: %w",
				v.Name, MappedBytesMax>>40, ErrInvalid)
		}
	}
	return nil
}

// join adds volumes to a copy of a group. Those that are members already stay as they are.
func (g *Group) join(s *State, volumes []raid.VolumeID) error {
	joining := without(volumes, func(vol raid.VolumeID) bool { return slices.Contains(g.Volumes, vol) })
	all := normalise(slices.Concat(g.Volumes, joining))
	if err := volumeList(all).check(s); err != nil {
		return err
	}
	for _, vol := range joining {
		if other, name := s.Groups.Of(vol), s.Volume(vol).Name; other != nil {
			return fmt.Errorf("volume %q is %w by group %s, and can be in only one group; to take it out: "+
				"clade group remove %s %s", name, ErrInUse, other.Name, other.Name, name)
		}
	}
	g.Volumes = all
	g.Version++
	return nil
}

// leave takes volumes out of a copy of a group, and stores the group.
func (t *Groups) leave(g *Group, volumes []raid.VolumeID) {
	leaves := func(vol raid.VolumeID) bool { return slices.Contains(volumes, vol) }
	g.Volumes = without(g.Volumes, leaves)
	g.Version++
	if r := g.Rollback; r != nil {
		for _, m := range r.Undo.Members {
			if leaves(m.Vol) { // its owner may have rolled it back without Raft knowing yet
				t.Detached = append(slices.Clone(t.Detached), DetachedMember{r.Undo.ID, m.Vol})
			}
		}
		undo := *r.Undo
		undo.Members = without(undo.Members, func(m SetMember) bool { return leaves(m.Vol) })
		t.continueRollback(g, Restoration{r.Target, &undo, without(r.Pending, leaves)})
	}
	t.put(g)
}

// noteFenced voids a checked rollback of a volume's group (G12). The volume's hosts were fenced,
// which precedes a demotion or a rollback of that volume alone.
func (t *Groups) noteFenced(vol raid.VolumeID) {
	if g := t.Of(vol); g != nil {
		next := *g
		next.Version++
		t.put(&next)
	}
}

func (volumes volumeList) text(s *State) string {
	var names []string
	for _, vol := range volumes {
		names = append(names, s.VolumeName(vol))
	}
	return strings.Join(names, " ")
}

// GroupCreate creates a group.
type GroupCreate struct {
	Name      string          `json:"name"`
	Volumes   []raid.VolumeID `json:"volumes"`
	CreatedMs int64           `json:"created_ms"` // Unix time; for people
}

// CommandType returns the tag on the wire.
func (*GroupCreate) CommandType() string { return "group_create" }

func (*GroupCreate) needs() Capability { return capGroups }

// Text is the command line.
func (c *GroupCreate) Text(s *State) string {
	return "group create " + c.Name + " " + volumeList(c.Volumes).text(s)
}

func (c *GroupCreate) apply(s *State, _ Header) Result {
	switch err := FitsLevel(c, s.FeatureLevel); {
	case err != nil:
		return Result{Err: err}
	case !validName(c.Name):
		return void("group name %.80q: letters, digits, '-', '_' and '.', at most %d: %w",
			c.Name, MaxNameBytes, ErrInvalid)
	case s.Groups.Named(c.Name) != nil:
		return void("group name %q is %w", c.Name, ErrExists)
	case len(s.Groups.All) >= MaxGroups:
		return void("a cluster has at most %d groups: %w", MaxGroups, ErrNoSpace)
	}
	g := &Group{ID: s.Groups.LastGroup + 1, Name: c.Name, CreatedMs: c.CreatedMs}
	if err := g.join(s, c.Volumes); err != nil {
		return Result{Err: err}
	}
	s.Groups.LastGroup = g.ID
	s.Groups.put(g)
	return Result{}
}

// GroupAdd adds volumes to a group. The group cannot be rolled back to the sets that lack them.
type GroupAdd struct {
	Group   GroupID         `json:"group"`
	Volumes []raid.VolumeID `json:"volumes"`
}

// CommandType returns the tag on the wire.
func (*GroupAdd) CommandType() string { return "group_add" }

func (*GroupAdd) needs() Capability { return capGroups }

// Text is the command line.
func (c *GroupAdd) Text(s *State) string {
	return "group add " + s.Groups.Name(c.Group) + " " + volumeList(c.Volumes).text(s)
}

func (c *GroupAdd) apply(s *State, _ Header) Result {
	g, err := s.Groups.edit(c.Group)
	if err != nil {
		return Result{Err: err}
	}
	if err := cmp.Or(g.Busy(), s.Replication.checkNotReplicated(g), g.join(s, c.Volumes)); err != nil {
		return Result{Err: err}
	}
	s.Groups.put(g)
	return Result{}
}

// GroupRemove takes volumes out of a group. They stay in the sets that contain them.
type GroupRemove struct {
	Group   GroupID         `json:"group"`
	Volumes []raid.VolumeID `json:"volumes"`
	// Force allows it during a rollback, which then no longer waits for these volumes.
	Force bool `json:"force,omitempty"`
}

// CommandType returns the tag on the wire.
func (*GroupRemove) CommandType() string { return "group_remove" }

func (*GroupRemove) needs() Capability { return capGroups }

// Text is the command line.
func (c *GroupRemove) Text(s *State) string {
	text := "group remove " + s.Groups.Name(c.Group) + " " + volumeList(c.Volumes).text(s)
	if c.Force {
		text += " --force"
	}
	return text
}

func (c *GroupRemove) apply(s *State, _ Header) Result {
	g, err := s.Groups.edit(c.Group)
	if err != nil {
		return Result{Err: err}
	}
	for _, vol := range c.Volumes {
		if !slices.Contains(g.Volumes, vol) {
			return void("volume %s in group %s: %w", s.VolumeName(vol), g.Name, ErrNotFound)
		}
	}
	links, err := s.Replication.withoutMembers(g, c.Volumes)
	if err != nil {
		return Result{Err: err}
	}
	for _, vol := range c.Volumes {
		switch r := g.Rollback; {
		case r == nil:
		case !c.Force:
			return void("%w; if a member is lost, remove it with --force", g.Busy())
		case !slices.Contains(r.Pending, vol): // the undo set would be incomplete
			return void("volume %s has been rolled back, and can be removed when the other members have: %w",
				s.VolumeName(vol), g.Busy())
		}
	}
	s.Replication = links
	s.Groups.leave(g, c.Volumes)
	return Result{}
}

// GroupDelete deletes a group. Its volumes stay.
type GroupDelete struct {
	Group GroupID `json:"group"`
	Sets  bool    `json:"sets,omitempty"` // delete its sets too; otherwise it must have none
}

// CommandType returns the tag on the wire.
func (*GroupDelete) CommandType() string { return "group_delete" }

func (*GroupDelete) needs() Capability { return capGroups }

// Text is the command line.
func (c *GroupDelete) Text(s *State) string { return "group delete " + s.Groups.Name(c.Group) }

func (c *GroupDelete) apply(s *State, _ Header) Result {
	g, err := s.Groups.edit(c.Group)
	if err := cmp.Or(err, g.Busy(), s.Replication.checkNotReplicated(g)); err != nil {
		return Result{Err: err}
	}
	t, pins := &s.Groups, s.Groups.Pins(s.Volumes)
	for _, set := range t.SetsOf(g.ID) {
		if !c.Sets && set.Kind != SetPoint {
			return void("group %s is %w by its snapshots, such as %q; delete them first: "+
				"clade group snapshots %s", g.Name, ErrInUse, set.Name, g.Name)
		}
		if err := pins.Refusal(s, set); err != nil {
			return Result{Err: err}
		}
	}
	s.retireSubject(Subject{Group: g.ID})
	belongs := func(set *Set) bool { return set.Group == g.ID }
	t.Sets, t.Taking = without(t.Sets, belongs), without(t.Taking, belongs)
	t.All = without(t.All, func(other *Group) bool { return other.ID == g.ID })
	t.dropSubject(Subject{Group: g.ID})
	t.indexVolumes()
	return Result{}
}

// GroupSchedule sets the schedule of a group. Switching it off keeps the sets that it has taken.
type GroupSchedule struct {
	Group    GroupID     `json:"group"`
	Schedule SetSchedule `json:"schedule"`
	TimeMs   int64       `json:"time_ms,omitempty"` // Unix time; for status
}

// CommandType returns the tag on the wire.
func (*GroupSchedule) CommandType() string { return "group_schedule" }

func (c *GroupSchedule) needs() Capability { return max(capGroups, c.Schedule.Needs()) }

// Text is the command line.
func (c *GroupSchedule) Text(s *State) string {
	return "group schedule " + s.Groups.Name(c.Group) + c.Schedule.flags()
}

func (c *GroupSchedule) apply(s *State, _ Header) Result {
	g, err := s.Groups.edit(c.Group)
	if err != nil {
		return Result{Err: err}
	}
	if err := c.Schedule.check(); err != nil {
		return Result{Err: err}
	}
	if g.Schedule.sets() == 0 {
		g.TakenMs, g.ScheduledMs = 0, c.TimeMs // the first set is due immediately
	}
	g.Schedule = c.Schedule
	s.Groups.put(g)
	return Result{}
}
