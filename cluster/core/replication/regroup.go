package replication

import "clade/raid/blockmap"

// regroup is OpStart for a running link whose group has changed (G23). The link keeps its points.
// It can enter a group only once, and the count of members only falls, so a late request undoes
// nothing.
func (c *Call) regroup() {
	l := &c.edit.Link
	switch {
	case l.Stopped || c.Group == none:
	case !grouped(l):
		c.enterGroup()
	case l.Group.ID == c.Group && c.Members < l.Group.Members:
		l.Group.Members = c.Members
		l.Gen++
	}
}

// enterGroup first marks the points that the volume has received, one in each commit. A member
// would otherwise delete them as the remains of incomplete sets.
func (c *Call) enterGroup() {
	for _, s := range c.has.Snapshots {
		if s.Flags&(blockmap.Received|blockmap.Marked) == blockmap.Received {
			c.edit.Reflag = &blockmap.Snapshot{Gen: s.Gen, Flags: s.Flags | blockmap.Marked, ArrivedS: s.ArrivedS}
			c.again = true
			return
		}
	}
	l := &c.edit.Link
	l.Group = blockmap.LinkGroup{ID: c.Group, Members: c.Members, Added: c.Added, Joining: c.Added}
	if l.Role == Replica { // the other side has caused this, and must not shorten the history (R3)
		c.Keep = c.Keep.Union(Retention{l.Keep.Hourly, l.Keep.Daily, l.Keep.Weekly})
	}
	l.Keep = c.Keep.schedule()
	l.Gen++
}

// Union returns the retention that keeps all points that either one keeps.
func (r Retention) Union(other Retention) Retention {
	return Retention{max(r.Hourly, other.Hourly), max(r.Daily, other.Daily), max(r.Weekly, other.Weekly)}
}

// MayGroup reports whether replicas can become one group: all equal the same set. Before that, each
// can be promoted, but their group could not.
func MayGroup(views []View) bool {
	steady := func(v *View) bool { return isReplica(v) && !v.Resync && !v.Promoting }
	return every(views, steady) && commonSet(views, current) != none
}
