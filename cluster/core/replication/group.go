package replication

import (
	"errors"
	"fmt"
	"slices"
)

// Group is the local side of a replicated group. Each member keeps its own link, and nothing about
// points or roles is stored outside the members' heads.
//
// The first member's commit decides every change of role. Each procedure reads that member first,
// and changes it first, on condition that it has not changed in between. Whoever then finds members
// in different roles completes the change.
type Group struct {
	Members []Member // in the same order for all callers, with added members last
	Nonce   func() ID
	// Take takes a set of all members, whose snapshots stay pinned while it calls use.
	Take func(use func(set ID) error) error
	// DryRun makes the commands end after their checks.
	DryRun bool
}

// Member is a volume of a Group.
type Member struct {
	Name    string
	Owner   Owner
	Damaged bool                     // see Request.Damaged
	Grow    func(bytes uint64) error // returns when the volume has that size (R19)
	Remove  func() error             // takes an added member out of the group, and stops its link
}

// Errors of groups.
var (
	// ErrMembers says that the volumes are not all the members of one replicated group (G22).
	ErrMembers = errors.New("the group does not have exactly the volumes that are replicated together")
	// ErrInTransit passes when the previous set has arrived, so the caller waits and tries again.
	ErrInTransit = errors.New("the previous recovery point has not arrived yet")

	errObsolete = errors.New("a member has changed")
)

// Views returns the views of all members.
func (g *Group) Views() ([]View, error) {
	views := make([]View, len(g.Members))
	for i, m := range g.Members {
		reply, err := m.Owner(Request{Op: OpView})
		if err != nil {
			return nil, err
		}
		views[i] = reply.View
	}
	if !whole(views) {
		return nil, ErrMembers
	}
	return views, nil
}

func every(views []View, so func(*View) bool) bool {
	return !slices.ContainsFunc(views, func(v View) bool { return !so(&v) })
}

func some(views []View, so func(*View) bool) bool {
	return slices.ContainsFunc(views, func(v View) bool { return so(&v) })
}

func whole(views []View) bool {
	original := slices.IndexFunc(views, func(v View) bool { return v.Added })
	if original < 0 {
		original = len(views)
	}
	return original > 0 && every(views, func(v *View) bool {
		return v.Group != none && v.Group == views[0].Group && v.Members == original
	})
}

func isReplica(v *View) bool { return v.Role == Replica }

func mixed(views []View) bool { return some(views, isReplica) && !every(views, isReplica) }

// commonSet returns the set to which one point of each member belongs, or none.
func commonSet(views []View, point func(*View) ID) ID {
	set := point(&views[0]).Set()
	if every(views, func(v *View) bool { return point(v).Set() == set }) {
		return set
	}
	return none
}

func current(v *View) ID { return v.Current }

// send has a member execute a request, on condition that it has not changed since views[i], which
// send updates.
func (g *Group) send(views []View, i int, q Request) (Reply, error) {
	q.Group, q.Gen = views[i].Group, views[i].Gen
	if g.DryRun {
		return Reply{}, Rehearse(g.Members[i].Owner, q)
	}
	reply, err := g.Members[i].Owner(q)
	switch {
	case err != nil:
		return reply, err
	case reply.Obsolete:
		return reply, errObsolete
	}
	views[i] = reply.View
	return reply, nil
}

// sendAll sends a request to one member after the other, until one fails.
func (g *Group) sendAll(views []View, q Request) (err error) {
	for i := 0; i < len(views) && err == nil; i++ {
		_, err = g.send(views, i, q)
	}
	return err
}

// rehearseAll returns why a member would refuse a request.
func (g *Group) rehearseAll(views []View, q Request) error {
	trial := *g
	trial.DryRun = true
	return trial.sendAll(views, q)
}

func (g *Group) list(i int, set ID) ([]Listed, error) {
	reply, err := g.Members[i].Owner(Request{Op: OpList, Set: set})
	return reply.Listed, err
}

// like returns the first member's point of a set, for Request.Like.
func (g *Group) like(set ID) (*Listed, error) {
	listed, err := g.list(0, set)
	if len(listed) == 0 {
		return nil, err
	}
	return &listed[0], err
}

// run completes an unfinished change of role, and then calls step, until no member changes
// meanwhile. A dry run ends with the checks of that unfinished change.
func (g *Group) run(step func([]View) error) error {
	for range attempts {
		views, err := g.Views()
		switch {
		case err != nil:
			return err
		case !mixed(views):
			err = step(views)
		case g.DryRun:
			err = g.finish(views)
		default:
			if err = g.finish(views); err == nil {
				continue
			}
		}
		if !errors.Is(err, errObsolete) {
			return err
		}
	}
	return errChanging
}

// Settle completes a change of role that has been decided, if there is one.
func (g *Group) Settle() error { return g.run(func([]View) error { return nil }) }

// Tend does what is due after a poll, given the members' views from the replies to OpObserve. It
// reports whether it has done anything, which the other side then should hear soon.
func (g *Group) Tend(views []View) (acted bool, err error) {
	part, inSets := g.inSets(views)
	switch abandoned := some(views, func(v *View) bool { return v.Abandoned }); {
	case !whole(views) || some(views, func(v *View) bool { return v.Stopped }):
		return false, nil
	case mixed(views), abandoned:
		err = g.run(g.withdrawAbandoned)
	case isReplica(&views[0]) && unrecordedSet(inSets) != none:
		if err = g.confirmOutside(views); err == nil {
			err = part.record(inSets, unrecordedSet(inSets))
		}
	case !isReplica(&views[0]) && due(inSets):
		err = part.offer(inSets)
	default:
		return false, nil
	}
	if errors.Is(err, errObsolete) {
		return false, nil
	}
	return err == nil, err
}

// due reports whether a primary group takes a set now. It waits until the replica has recorded the
// previous set, unless that can never be complete (G15, G16, G20).
func due(views []View) bool {
	voted := func(vote Vote) bool { return some(views, func(v *View) bool { return v.Vote == vote }) }
	switch {
	case voted(blocked):
		return false
	case voted(missing), commonSet(views, func(v *View) ID { return v.Base.ID }) == none:
		return true
	}
	return voted(changed) && !voted(unrecorded)
}

// offer takes a set, and offers it on all members. A set that only some of them offer is never
// complete, and the next one replaces it.
func (g *Group) offer(views []View) error {
	return g.Take(func(set ID) error { return g.sendAll(views, Request{Op: OpOffer, Set: set}) })
}

// unrecordedSet returns the set that all replicas equal, unless all have recorded it.
func unrecordedSet(views []View) ID {
	if every(views, func(v *View) bool { return v.Complete.ID == v.Current }) ||
		some(views, func(v *View) bool { return v.Resync }) {
		return none
	}
	return commonSet(views, current)
}

// record notes on all replicas that a set is complete. No member releases the previous set before
// all have marked the new one (G16).
func (g *Group) record(views []View, set ID) error {
	like, err := g.like(set)
	if err == nil {
		err = g.sendAll(views, Request{Op: OpMark, Set: set, Like: like})
	}
	if err != nil {
		return err
	}
	return g.sendAll(views, Request{Op: OpRecord, Set: set})
}

// Sync takes a set for an operator, and returns the views that offer it; see View.Arrived.
func (g *Group) Sync() (offered []View, _ error) {
	err := g.run(func(views []View) error {
		if err := g.rehearseAll(views, Request{Op: OpSync}); err != nil {
			return err
		}
		if some(views, func(v *View) bool { return v.Offered.exists() || outsideSets(v) }) {
			return ErrInTransit
		}
		offered = views
		return g.offer(views)
	})
	return offered, err
}

// Keep sets the retention of all members.
func (g *Group) Keep(keep Retention) error {
	return g.run(func(views []View) error { return g.sendAll(views, Request{Op: OpSet, Keep: keep}) })
}

// MemberError names the member that an error is about.
type MemberError struct {
	Volume string
	Err    error
}

func (e *MemberError) Error() string { return fmt.Sprintf("volume %q: %v", e.Volume, e.Err) }

func (e *MemberError) Unwrap() error { return e.Err }

func (g *Group) memberError(i int, err error) error { return &MemberError{g.Members[i].Name, err} }
