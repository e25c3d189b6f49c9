package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// A group is replicated through one link for each member. Its members are fixed meanwhile, because
// a recovery point is complete only if it has all of them.

// LinkGroup is the part of a Link that only the members of a replicated group have. It needs
// CapGroups.
type LinkGroup struct {
	ID       UUID   `json:"id"` // the same for all members, in both clusters
	Members  uint8  `json:"members"`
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
	return fmt.Errorf("group %s is %w by replication, so its members cannot change; to end that: "+
		"clade replication stop --group %s", g.Name, ErrInUse, g.Name)
}

// checkGroup returns an error if the group of c.Links has changed since the proposer has read it.
func (c *ReplicationEdit) checkGroup(s *State) error {
	if c.GroupVersion == 0 || len(c.Links) == 0 {
		return nil
	}
	if g := s.Groups.Of(c.Links[0].Vol); g == nil || g.Version != c.GroupVersion {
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
