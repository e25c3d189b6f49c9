package remote

import (
	"cmp"
	"context"
	"slices"

	"clade/cluster/core/replication"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// follower plans how replicas follow a change to the group of their primaries (G23). Like all that
// a peer causes, this affects only its own replicas, and deletes none of their points (R3).
type follower struct {
	st     *membership.State
	theirs *poll
	views  map[membership.UUID]replication.View // of the peer's replicas in this cluster
	nowMs  int64
}

// followGroups acts on the reply to a poll. The next round repeats what fails.
func (p *session) followGroups(ctx context.Context, st *membership.State, theirs *poll) {
	if !theirs.Regroups {
		return
	}
	f := follower{st, theirs, map[membership.UUID]replication.View{}, p.s.nowMs()}
	rows := p.served(st)
	for _, row := range rows {
		p.with(row.ID, func(l *linkState) {
			if l.viewErr == nil && l.mine.Role == replication.Replica {
				f.views[row.ID] = l.mine
			}
		})
	}
	for _, row := range rows {
		edit, err := f.plan(row)
		p.with(row.ID, func(l *linkState) { l.regroupErr = err })
		if edit == nil {
			continue
		}
		edit.Version = st.Replication.Version
		if p.s.local.propose(ctx, edit) == nil {
			p.s.opt.Log.Info("a group of replicas has followed its primary", "group", edit.Join)
			p.s.settleSoon(ctx, edit.Links)
			p.pollAgain()
			return // the state has changed
		}
	}
}

// plan returns the change that a link asks for, or nil if none is due.
func (f *follower) plan(row *membership.Link) (*membership.ReplicationEdit, error) {
	_, isReplica := f.views[row.ID]
	grouped := row.Group.Members != 0
	switch far := f.theirs.link(row.ID); {
	case !isReplica:
	case grouped && f.ended(row):
		return f.planLeave(f.st.Groups.Of(row.Vol)), nil
	case !f.hasSource(row):
	case !grouped && far.Group != nil:
		return f.planEntry(row, far.Group)
	case grouped && far.Group == nil:
		return nil, refusal.New("group them where they are primary, with clade group create or clade group add",
			"the volumes of this group are replicated separately at the other site")
	}
	return nil, nil
}

func (f *follower) ended(row *membership.Link) bool {
	view, err := f.theirs.viewOf(row)
	return view == nil && err == nil
}

// hasSource reports whether the other side of a link is its primary, or was that last.
func (f *follower) hasSource(row *membership.Link) bool {
	view, _ := f.theirs.viewOf(row)
	return view != nil && (view.Role == replication.Primary || view.Demoted())
}

// planLeave removes the members whose links have ended, if the peer's group continues without them.
func (f *follower) planLeave(g *membership.Group) *membership.ReplicationEdit {
	if g == nil {
		return nil
	}
	links := linksOf(f.st, g.Volumes)
	var leaving []raid.VolumeID
	for _, l := range links {
		if view, isReplica := f.views[l.ID]; !isReplica || view.Promoting {
			return nil
		}
		if f.ended(l) {
			leaving = append(leaving, l.Vol)
		}
	}
	rows, original := rowsWithout(links, leaving)
	disagrees := func(l membership.Link) bool {
		far := f.theirs.link(l.ID)
		return !l.Stopped && (!f.hasSource(&l) || far.Group == nil || far.Group.Members != original)
	}
	if original == 0 || slices.ContainsFunc(rows, disagrees) {
		return nil
	}
	return &membership.ReplicationEdit{Join: g.Name, GroupVersion: g.Version, Members: except(g.Volumes, leaving),
		Links: rows}
}

// planEntry makes separate replicas a group, or adds one of them to a group.
func (f *follower) planEntry(row *membership.Link, far *groupOffer) (*membership.ReplicationEdit, error) {
	var original []membership.Link
	views := []replication.View{f.views[row.ID]}
	for _, l := range f.st.Replication.Links {
		other := f.theirs.link(l.ID)
		if other != nil && other.Group != nil && other.Group.ID == far.ID && !other.Group.Added {
			original = append(original, l)
			views = append(views, f.views[l.ID])
		}
	}
	// The original members become a group simultaneously, and before any other joins them.
	outOfTurn := func(l membership.Link) bool { return (l.Group.Members != 0) != far.Added }
	if far.ID == (replication.ID{}) || len(original) == 0 || len(original) != int(far.Members) ||
		slices.ContainsFunc(original, outOfTurn) || !replication.MayGroup(views) {
		return nil, nil
	}
	edit := &membership.ReplicationEdit{Version: f.st.Replication.Version, CreatedMs: f.nowMs}
	var g *membership.Group
	for _, l := range original {
		g = cmp.Or(g, f.st.Groups.Of(l.Vol))
	}
	switch {
	case !far.Added:
		edit.Links = unitedRows(original, far)
	case g == nil:
		return nil, nil
	default:
		added := *row
		addBeside(&added, &original[0])
		edit.Links = []membership.Link{added}
		edit.Members = slices.Clone(g.Volumes)
	}
	for i := range edit.Links {
		edit.Links[i].Started = false
		edit.Members = append(edit.Members, edit.Links[i].Vol)
	}
	edit.Join = replicaGroupName(f.st, f.st.Replication.Peer(row.Peer), far)
	if g != nil && len(except(g.Volumes, edit.Members)) == 0 { // an operator may have grouped them here too
		edit.Join = g.Name
		edit.GroupVersion = g.Version
	}
	if _, result := f.st.DryRun(edit); result.Err != nil {
		return nil, refusal.New("see clade group list", "the replicas cannot become a group: %v", result.Err)
	}
	return edit, nil
}

// unitedRows puts replicas into a group, with a retention that covers each one's. If that is beyond
// the limit, each keeps its own.
func unitedRows(rows []membership.Link, far *groupOffer) []membership.Link {
	var keep replication.Retention
	for _, l := range rows {
		keep = keep.Union(replication.Retention(l.Retention))
	}
	for i := range rows {
		rows[i].Group = membership.LinkGroup{ID: membership.UUID(far.ID), Members: far.Members, PeerName: far.Name}
		if keep.Check() == nil {
			rows[i].Retention = membership.Retention(keep)
		}
	}
	return rows
}
