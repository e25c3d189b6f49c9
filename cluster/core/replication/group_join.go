package replication

import (
	"errors"
	"slices"
)

// A volume can be added to a group that is already replicated (G22). Its first, full transfer is of
// a point of its own, and the group's sets continue without it meanwhile. An added member that
// cannot follow a change of role is removed from the group, and keeps its role and its data.

// Why an added member prevents a demotion or a resync.
var (
	ErrJoining = errors.New("it was added to the group, and is not part of a complete recovery point yet")
	ErrLeft    = errors.New("it is no longer a member of the group on the other side")
)

// outsideSets reports whether the group takes and records its sets without a member.
func outsideSets(v *View) bool {
	hasNoPoint := v.Base.ID == none && v.Current == none
	return v.Joining && (hasNoPoint || v.State == PeerGone)
}

// only returns a part of the group, and its views.
func (g *Group) only(views []View, wanted func(i int) bool) (part *Group, partViews []View) {
	part = new(*g)
	part.Members = nil
	for i, m := range g.Members {
		if wanted(i) {
			part.Members, partViews = append(part.Members, m), append(partViews, views[i])
		}
	}
	return part, partViews
}

// inSets returns the members that a new set has to contain.
func (g *Group) inSets(views []View) (*Group, []View) {
	return g.only(views, func(i int) bool { return !outsideSets(&views[i]) })
}

// confirmOutside asks the members again that views show outside the sets. If one has joined since,
// recording a set without it would release the only set that all members have.
func (g *Group) confirmOutside(views []View) error {
	for i, m := range g.Members {
		if !outsideSets(&views[i]) {
			continue
		}
		switch now, err := m.Owner(Request{Op: OpView}); {
		case err != nil:
			return err
		case !outsideSets(&now.View):
			return errObsolete
		}
	}
	return nil
}

// currentSet returns the set that all replicas equal, apart from those that are joining, or none.
func currentSet(views []View) ID {
	return commonSet(slices.DeleteFunc(slices.Clone(views), func(v View) bool { return v.Joining }), current)
}

// checkAdded refuses a demotion or a resync after which the other side could not serve a member.
func (g *Group) checkAdded(views []View, op Op) error {
	for i, v := range views {
		switch {
		case !v.Added:
		case v.State == PeerGone && views[0].State != PeerGone:
			return g.memberError(i, ErrLeft)
		case v.Role == Primary && (v.Joining || (op == OpDemote && v.Complete.ID == none)):
			return g.memberError(i, ErrJoining)
		}
	}
	return nil
}

// stranded reports whether an added member cannot follow the first member's change of role: it
// lacks the promoted set, or it was added while the group was being closed.
func stranded(v, first *View) bool {
	switch {
	case !v.Added || isReplica(v) == isReplica(first):
		return false
	case isReplica(v):
		return !chosenWith(v, first)
	}
	return v.Joining
}

// removeStranded removes the members that cannot follow the first one.
func (g *Group) removeStranded(views []View) error {
	for i := len(views) - 1; i > 0; i-- {
		if !stranded(&views[i], &views[0]) || g.DryRun {
			continue
		}
		if err := g.Members[i].Remove(); err != nil {
			return err
		}
		g.Members = slices.Delete(slices.Clone(g.Members), i, i+1)
	}
	return nil
}

// completeSets drops the sets that lack a member, except those from before that member was added.
// sets is ordered from the newest to the oldest.
func completeSets(sets [][]Listed, views []View) [][]Listed {
	for i, v := range views {
		lacks := func(set []Listed) bool { return set[i].ID == none }
		end := len(sets)
		for v.Added && end > 0 && lacks(sets[end-1]) {
			end--
		}
		sets = slices.Concat(slices.DeleteFunc(sets[:end], lacks), sets[end:])
	}
	return sets
}
