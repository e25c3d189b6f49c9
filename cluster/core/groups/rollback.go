package groups

import (
	"errors"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid/blockmap"
)

// UndoPrefix begins the name of the set in which a rollback keeps the previous contents.
const UndoPrefix = "before-rollback-"

// rollback checks all members of a group (G12), proposes the decision, and waits until the owners
// have carried it out. They do that without the coordinator (G13).
type rollback struct {
	*call
	dryRun  bool
	group   membership.GroupID
	command membership.GroupRollback
}

func startRollback(x *call, dryRun bool) {
	r := &rollback{call: x, dryRun: dryRun}
	r.order = Order{Set: x.request.Set, Attempt: x.c.nonce(), Force: x.request.Force}
	r.command = membership.GroupRollback{Set: x.request.Set, Nonce: r.order.Attempt, Request: x.id}
	r.enter(0, r.begin)
}

// begin asks the state whether the group can be rolled back.
func (r *rollback) begin() {
	if !r.due(orderAgainNs) {
		return
	}
	s := r.c.now.State
	if set := s.Groups.Set(r.request.Set); set != nil {
		r.group = set.Group
	}
	if r.decided() { // by an earlier leader
		return
	}
	r.command.TimeMs = r.c.now.Clock.NowMs
	r.command.Name = blockmap.TimedName(UndoPrefix, r.command.TimeMs,
		func(name string) bool { return s.Groups.SetNamed(r.group, name) != nil })
	switch g, err := r.command.Check(s); {
	case errors.Is(err, membership.ErrTaking) && !r.impatient():
	case err != nil:
		r.end(nil, err)
	default:
		r.command.Version = g.Version
		r.setMembers(g.Volumes)
		r.enter(Check, r.check)
	}
}

// check asks the owners.
func (r *rollback) check() {
	if err := r.followOwners(); err != nil {
		r.end(nil, err)
		return
	}
	switch silent, err := r.ask(); {
	case err != nil:
		r.end(nil, err)
	case silent == nil && r.dryRun:
		r.end(nil, nil)
	case silent == nil:
		r.enter(0, r.decide)
	case r.impatient(), r.c.now.State.Volume(silent.vol).Resting():
		r.end(nil, r.notReady(silent))
	}
}

// decide proposes the rollback. It reports a failure only if no proposal can apply any more.
func (r *rollback) decide() {
	s := r.c.now.State
	switch g := s.Groups.Group(r.group); {
	case g != nil && g.Version == r.command.Version:
		if _, err := r.command.Check(s); err != nil && !errors.Is(err, membership.ErrTaking) {
			r.end(nil, err)
			return
		}
		r.propose(&r.command)
	case !r.decided():
		r.end(nil, fmt.Errorf("group %s is %w by another command, and was not rolled back; try again",
			s.Groups.Name(r.group), membership.ErrInUse))
	}
}

// decided reports whether Raft has this request's decision. If so, the call awaits its end.
func (r *rollback) decided() bool {
	var undo *membership.Set
	groups := &r.c.now.State.Groups
	for _, set := range groups.SetsOf(r.group) {
		if set.Request == r.id {
			undo = set
		}
	}
	g := groups.Group(r.group)
	if g != nil && g.Rollback != nil && g.Rollback.Undo.Request == r.id {
		undo = g.Rollback.Undo
	}
	if undo == nil {
		finished := g != nil && slices.Contains(g.RolledBack, r.id)
		if finished {
			r.end(nil, nil)
		}
		return finished
	}
	r.enter(0, func() {
		if g := r.c.now.State.Groups.Group(r.group); g == nil || g.Rollback == nil || g.Rollback.Undo.ID != undo.ID {
			r.end(undo, nil)
		}
	})
	return true
}
