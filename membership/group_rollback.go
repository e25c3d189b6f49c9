package membership

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// Restoration is a rollback of a group that has been decided, and has not finished. It needs no
// coordinator: whoever owns a pending member rolls it back, and proposes MemberRolledBack.
type Restoration struct {
	Target  SetID           `json:"target"`
	Undo    *Set            `json:"undo"`    // the previous contents; it becomes ready at the end
	Pending []raid.VolumeID `json:"pending"` // members that have not been rolled back
}

// RollsBackTo reports whether a rollback to a set is in progress. g may be nil.
func (g *Group) RollsBackTo(x *Set) bool {
	return g != nil && g.Rollback != nil && g.Rollback.Target == x.ID
}

// GroupRollback decides to roll all members of a group back to a set, and closes them to hosts.
// Hosts that have a member open stay fenced afterwards, as after Rollback. The leader proposes it
// when the owners have checked all members (G12).
type GroupRollback struct {
	Set     SetID  `json:"set"`
	Version uint64 `json:"version"` // of the group

	// These describe the undo set.
	Nonce   Nonce  `json:"nonce"`
	Request uint64 `json:"request"`
	Name    string `json:"name"`
	TimeMs  int64  `json:"time_ms"`
}

// CommandType returns the tag on the wire.
func (*GroupRollback) CommandType() string { return "group_rollback" }

func (*GroupRollback) needs() Capability { return capGroups }

// Check returns the group, or why it cannot be rolled back now. It ignores Version.
func (c *GroupRollback) Check(s *State) (*Group, error) {
	x, err := s.Groups.ready(c.Set)
	if err != nil {
		return nil, err
	}
	g := s.Groups.Group(x.Group)
	if g == nil || len(g.Volumes) == 0 || x.Kind == SetPoint {
		return nil, fmt.Errorf("group snapshot %q has no group to roll back; clone it instead: %w",
			s.Groups.SetName(x), ErrInvalid)
	}
	if err := g.Busy(); err != nil {
		return nil, err
	}
	for _, vol := range g.Volumes {
		switch m, v := x.Member(vol), s.Volume(vol); {
		case m == nil || m.Lost || v.Pool == nil:
			return nil, fmt.Errorf("group snapshot %q has no snapshot of volume %q: %w; to roll back only the "+
				"other volumes: clade group remove %s %s", s.Groups.SetName(x), v.Name, ErrInvalid, g.Name, v.Name)
		case s.Groups.taking(vol):
			return nil, fmt.Errorf("volume %q is %w", v.Name, ErrTaking)
		}
	}
	return g, s.Groups.checkNewSet(g.ID, c.Name)
}

// rememberedRollbacks bounds Group.RolledBack.
const rememberedRollbacks = 16

func (c *GroupRollback) apply(s *State, _ Header) Result {
	checked, err := c.Check(s)
	if err != nil {
		return Result{Err: err}
	}
	if c.Version != checked.Version {
		return void("group %s has changed since it was checked: %w", checked.Name, errStale)
	}
	g := *checked
	undo := &Set{ID: s.Groups.nextSetID(c.Nonce, len(s.Recoveries.Ancestors)), Group: g.ID, Name: c.Name, Kind: SetUndo,
		TimeMs: c.TimeMs, Request: c.Request}
	for _, vol := range g.Volumes {
		v := *s.Volume(vol)
		undo.Members = append(undo.Members, SetMember{Vol: vol, SizeBytes: v.SizeBytes()})
		v.Pool = v.Pool.rolledBack()
		s.putVolume(&v)
	}
	g.Version++
	g.RolledBack = slices.Concat(g.RolledBack[max(len(g.RolledBack)+1-rememberedRollbacks, 0):], []uint64{c.Request})
	g.Rollback = &Restoration{Target: c.Set, Undo: undo, Pending: g.Volumes}
	s.Groups.put(&g)
	return Result{}
}

// continueRollback updates the rollback in a copy of a group, and ends it if no member is pending.
func (t *Groups) continueRollback(g *Group, r Restoration) {
	g.Rollback = &r
	if len(r.Pending) > 0 {
		return
	}
	g.Rollback = nil
	if len(r.Undo.Members) > 0 {
		t.putSet(r.Undo)
	}
}

// MemberRolledBack says that one member has been rolled back, and that this is durable. The last
// one reopens the group.
type MemberRolledBack struct {
	Vol  raid.VolumeID `json:"vol"`
	Undo SetID         `json:"undo"` // identifies the rollback
}

// CommandType returns the tag on the wire.
func (*MemberRolledBack) CommandType() string { return "member_rolled_back" }

func (*MemberRolledBack) needs() Capability { return capGroups }

func (c *MemberRolledBack) apply(s *State, _ Header) Result {
	g := s.Groups.Of(c.Vol)
	if g == nil || g.Rollback == nil || g.Rollback.Undo.ID != c.Undo || !slices.Contains(g.Rollback.Pending, c.Vol) {
		return void("rollback of volume %s: %w", s.VolumeName(c.Vol), errStale)
	}
	next, r := *g, *g.Rollback
	r.Pending = without(r.Pending, func(vol raid.VolumeID) bool { return vol == c.Vol })
	s.Groups.continueRollback(&next, r)
	s.Groups.put(&next)
	return Result{Volume: c.Vol}
}

// GroupClone creates a clone of each member of a set, and a new group of these clones. It creates
// all of them or nothing (G14). Unlike Clone it needs no owner: the set's row pins the snapshots
// until the clones do.
type GroupClone struct {
	Set       SetID         `json:"set"`
	Name      string        `json:"name"` // of the new group
	CreatedMs int64         `json:"created_ms"`
	Flatten   bool          `json:"flatten,omitempty"` // start to flatten the clones immediately
	Clones    []MemberClone `json:"clones"`
}

// MemberClone describes the clone of one member.
type MemberClone struct {
	Parent raid.VolumeID `json:"parent"`
	Volume Create        `json:"volume"` // see WithDefaults
}

// CommandType returns the tag on the wire.
func (*GroupClone) CommandType() string { return "group_clone" }

func (c *GroupClone) needs() Capability {
	level := capGroups
	for i := range c.Clones {
		level = max(level, c.Clones[i].Volume.needs())
	}
	return level
}

// Text is the command line.
func (c *GroupClone) Text(s *State) string {
	if x := s.Groups.Set(c.Set); x != nil {
		return "group clone " + s.Groups.SetName(x) + " " + c.Name
	}
	return "group clone " + c.Set.String() + " " + c.Name
}

func (c *GroupClone) apply(s *State, h Header) Result {
	x, err := s.Groups.ready(c.Set)
	if err != nil {
		return Result{Err: err}
	}
	for _, m := range x.Members {
		named := slices.ContainsFunc(c.Clones, func(clone MemberClone) bool { return clone.Parent == m.Vol })
		switch {
		case m.Lost:
			return void("group snapshot %q is incomplete, because its snapshot of volume %s no longer exists: %w; "+
				"clone the other members with clade volume clone", s.Groups.SetName(x), s.VolumeName(m.Vol), ErrInvalid)
		case !named || len(c.Clones) != len(x.Members):
			return void("a clone of %q needs exactly one volume for each member: %w", s.Groups.SetName(x), ErrInvalid)
		}
	}
	after := s.Clone()
	state := Linked
	if c.Flatten {
		state = Flattening
	}
	group := GroupCreate{Name: c.Name, CreatedMs: c.CreatedMs}
	for _, m := range c.Clones {
		size := x.Member(m.Parent).SizeBytes
		clone := Clone{Volume: m.Volume.WithDefaults(s.Volume(m.Parent), size),
			Origin: Origin{Parent: m.Parent, Snapshot: x.SnapshotID(m.Parent), Name: x.Name, SizeBytes: size,
				State: state}}
		clone.Volume.CreatedMs = cmp.Or(clone.Volume.CreatedMs, c.CreatedMs)
		r := clone.create(after)
		if r.Err != nil {
			return r
		}
		group.Volumes = append(group.Volumes, r.Volume)
	}
	r := group.apply(after, h)
	if r.Err == nil {
		*s = *after
	}
	return r
}
