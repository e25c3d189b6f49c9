package membership

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// A group is replicated through one link for each member. A recovery point is complete only if it
// has all members with which that was started, so one of those leaves only with a change to the
// links of all others (G23). Others can be added together with their links, and removed (G22).

// LinkGroup is the part of a Link that only the members of a replicated group have. It needs
// capGroups. A replica that has yet to follow its primary into a group has only PeerName.
type LinkGroup struct {
	ID       UUID   `json:"id"`                  // the same for all members, in both clusters
	Members  uint8  `json:"members"`             // with which the replication was started
	Added    bool   `json:"added,omitempty"`     // the volume is not one of those
	PeerName string `json:"peer_name,omitempty"` // the group's name in the other cluster
}

// GroupLinks returns the links through which a group is replicated. g may be nil.
func (r *Replication) GroupLinks(g *Group) (links []Link) {
	for _, l := range r.Links {
		if g != nil && l.Group.ID != (UUID{}) && slices.Contains(g.Volumes, l.Vol) {
			links = append(links, l)
		}
	}
	return links
}

// checkNotReplicated returns an error if a group's members cannot change. g may be nil. A stopped
// link does not count: that of a lost member is never settled.
func (r *Replication) checkNotReplicated(g *Group) error {
	if !slices.ContainsFunc(r.GroupLinks(g), func(l Link) bool { return !l.Stopped }) {
		return nil
	}
	return fmt.Errorf("group %s is %w by replication, which needs its members; to end that: "+
		"clade replication stop --group %s", g.Name, ErrInUse, g.Name)
}

// withoutMembers returns the tables after volumes have left a group, which stops their links.
func (r Replication) withoutMembers(g *Group, volumes []raid.VolumeID) (Replication, error) {
	for _, l := range r.GroupLinks(g) {
		if l.Stopped || !slices.Contains(volumes, l.Vol) {
			continue
		}
		if !l.Group.Added {
			return r, r.checkNotReplicated(g)
		}
		l.Stopped = true
		r.Links = editRows(r.Links, &l, func(l *Link) UUID { return l.ID })
		r.Version++
	}
	return r, nil
}

// addMembers adds the volumes of c.Links to a group that is being replicated.
func (c *ReplicationEdit) addMembers(s *State) error {
	old := s.Groups.Named(c.Join)
	running := without(s.Replication.GroupLinks(old), func(l Link) bool { return l.Stopped })
	var volumes []raid.VolumeID
	for _, l := range c.Links {
		if len(running) == 0 || l.Group.ID != running[0].Group.ID || !l.Group.Added {
			return fmt.Errorf("the replication of group %.80q: %w", c.Join, ErrNotFound)
		}
		volumes = append(volumes, l.Vol)
	}
	g := *old
	if err := cmp.Or(g.Busy(), g.join(s, volumes)); err != nil {
		return err
	}
	s.Groups.put(&g)
	return nil
}

// regroup gives a group exactly the volumes c.Members, in that order.
func (c *ReplicationEdit) regroup(s *State, h Header) error {
	old := s.Groups.Named(c.Join)
	if old == nil {
		return (&GroupCreate{Name: c.Join, Volumes: c.Members, CreatedMs: c.CreatedMs}).apply(s, h).Err
	}
	if old.Version != c.GroupVersion {
		return ErrStale
	}
	g := *old
	if err := cmp.Or(g.Busy(), volumeList(c.Members).check(s), g.join(s, c.Members)); err != nil {
		return err
	}
	g.Volumes = slices.Clone(c.Members)
	s.Groups.put(&g)
	return nil
}

// checkGroup returns an error if the group of c.Links has changed since the proposer has read it.
func (c *ReplicationEdit) checkGroup(s *State) error {
	if c.GroupVersion == 0 || len(c.Links) == 0 {
		return nil
	}
	if g := cmp.Or(s.Groups.Named(c.Join), s.Groups.Of(c.Links[0].Vol)); g == nil || g.Version != c.GroupVersion {
		return ErrStale
	}
	return nil
}

// createMember creates the replica, and adds it to its group, which the first member creates.
func (c *ReplicationEdit) createMember(s *State, h Header) Result {
	after := s.Clone()
	created := c.Replica.apply(after, h)
	if !created.OK() {
		return created
	}
	volumes := []raid.VolumeID{created.Volume}
	var err error
	if old := after.Groups.Named(c.Join); old == nil {
		err = (&GroupCreate{Name: c.Join, Volumes: volumes, CreatedMs: c.Replica.CreatedMs}).apply(after, h).Err
	} else if links := s.Replication.GroupLinks(old); len(links) == 0 || links[0].Group.ID != c.Link.Group.ID {
		err = fmt.Errorf("group name %q is %w", c.Join, ErrExists)
	} else {
		g := *old
		err = g.join(after, volumes)
		after.Groups.put(&g)
	}
	if err != nil {
		return Result{Err: err}
	}
	*s = *after
	return created
}
