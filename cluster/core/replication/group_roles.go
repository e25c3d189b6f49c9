package replication

import (
	"errors"
	"fmt"
	"slices"
)

// Why a command for a group is refused.
var (
	// ErrMixed says that members have different roles, and no unfinished command explains that.
	ErrMixed = errors.New("only some of the group's volumes are replicas")
	// ErrNoSet says that the set which an operator has named does not exist on all members.
	ErrNoSet = errors.New("the group has no complete recovery point of that name")

	errNoCompleteSet = errors.New("no recovery point has arrived for all of the group's volumes yet, " +
		"so there is nothing to promote")
	errPromoted = errors.New("the group is already primary")
)

// finish gives all members the role of the first one.
func (g *Group) finish(views []View) error {
	// The other views must be from a time at which the first member's decision was its latest.
	first := views[0]
	switch now, err := g.Members[0].Owner(Request{Op: OpView}); {
	case err != nil:
		return err
	case now.View.Gen != first.Gen:
		return errObsolete
	}
	q, err := g.decision(&first)
	for i := 1; i < len(views) && err == nil; i++ {
		switch v := &views[i]; {
		case isReplica(v) == isReplica(&first), stranded(v, &first):
		case q.Op == OpPromote && !chosenWith(v, &first),
			q.Op != OpPromote && (v.Role != Primary || q.Nonce == none):
			err = ErrMixed
		default:
			q.Damaged = g.Members[i].Damaged
			err = g.sendGrowing(views, i, q)
		}
	}
	if err != nil {
		return err
	}
	return g.removeStranded(views)
}

func chosenWith(v, first *View) bool { return v.Chosen != none && v.Chosen.Set() == first.Chosen.Set() }

// decision returns the request that makes another member follow the first one. A member that is
// closed takes no more writes, so final points from different times are still one consistent set,
// and lack no acknowledged write (G18).
func (g *Group) decision(first *View) (q Request, err error) {
	if !isReplica(first) {
		return Request{Op: OpPromote, Force: true}, nil
	}
	set := first.Complete.ID.Set()
	q = Request{Op: OpResync, Force: true, Nonce: set}
	if first.Demoted() {
		q.Op = OpDemote
	}
	q.Like, err = g.like(set)
	return q, err
}

// sendGrowing is send for a request that may need a larger volume.
func (g *Group) sendGrowing(views []View, i int, q Request) error {
	reply, err := g.send(views, i, q)
	if err != nil || reply.GrowToBytes == 0 {
		return err
	}
	if err := g.Members[i].Grow(reply.GrowToBytes); err != nil {
		return err
	}
	if q.Op == OpPromote {
		return errObsolete
	}
	return nil
}

// close checks that all primaries can become replicas, and then decides that with the first one.
func (g *Group) close(views []View, op Op, force bool) (Reply, error) {
	q := Request{Op: op, Force: force, Nonce: g.Nonce(), Damaged: g.Members[0].Damaged}
	if err := g.rehearseAll(views, q); err != nil || g.DryRun {
		return Reply{}, err
	}
	return g.send(views, 0, q)
}

// Demote makes all members replicas, with a final set.
func (g *Group) Demote(force bool) error {
	err := g.run(func(views []View) error {
		if isReplica(&views[0]) {
			return nil
		}
		if err := g.checkAdded(views, OpDemote); err != nil {
			return err
		}
		_, err := g.close(views, OpDemote, force)
		return err
	})
	if err != nil {
		return err
	}
	return g.Settle()
}

// Resync keeps the contents of all members as snapshots, and makes them follow the other side. It
// returns the name of the first member's snapshot.
func (g *Group) Resync(force bool) (kept string, _ error) {
	err := g.run(func(views []View) error {
		if err := g.checkAdded(views, OpResync); err != nil {
			return err
		}
		if !isReplica(&views[0]) {
			reply, err := g.close(views, OpResync, force)
			kept = reply.Snapshot
			return err
		}
		q := Request{Op: OpResync}
		nonce := g.Nonce()
		equal := currentSet(views)
		for i, m := range g.Members {
			q.Damaged, q.Nonce = m.Damaged, nonce
			if equal == none || views[i].Current.Set() != equal {
				q.Nonce = g.Nonce() // the kept snapshot must not pass for part of a set
			}
			reply, err := g.send(views, i, q)
			if err != nil {
				return err
			}
			if i == 0 && reply.Snapshot != "" {
				kept, q.Like = reply.Snapshot, &Listed{Name: reply.Snapshot}
			}
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return kept, g.Settle()
}

// Promotion describes the set that a forced promotion has chosen.
type Promotion struct {
	Listed // the first member's snapshot

	Closed []string // members that were added after the set was taken, and remain replicas (G22)
}

// ForcePromote promotes the newest complete set, or the one that has a snapshot named at. It
// returns nil if the group was primary already.
func (g *Group) ForcePromote(at string) (chosen *Promotion, _ error) {
	err := g.run(func(views []View) error {
		if !isReplica(&views[0]) {
			if chosen != nil && chosen.ID.Set() == views[0].Chosen.Set() {
				return nil // only the reply was lost
			}
			chosen = nil
			if at != "" {
				return errPromoted
			}
			return nil
		}
		set, err := g.choose(views, at)
		if err != nil {
			return err
		}
		chosen = &Promotion{Listed: set[0]}
		for i, m := range g.Members {
			if set[i].ID == none {
				chosen.Closed = append(chosen.Closed, m.Name)
			}
		}
		part, views := g.only(views, func(i int) bool { return set[i].ID != none })
		return part.promote(views, chosen.ID.Set(), func() error { return nil })
	})
	if err != nil {
		return nil, err
	}
	return chosen, g.Settle()
}

// Sets returns the complete sets, from the newest to the oldest. Each lists the members' snapshots
// in their order, with a zero entry for a member that was added later. It returns ErrMembers if the
// group lacks a member (G22).
func (g *Group) Sets() ([][]Listed, error) {
	views, err := g.Views()
	if err != nil {
		return nil, err
	}
	return g.commonSets(views)
}

func (g *Group) commonSets(views []View) (sets [][]Listed, _ error) {
	for i := range g.Members {
		listed, err := g.list(i, none)
		if err != nil {
			return nil, err
		}
		bySet := map[ID]Listed{}
		for _, s := range listed {
			bySet[s.ID.Set()] = s
			if i == 0 {
				sets = append(sets, []Listed{s})
			}
		}
		for k := 0; k < len(sets) && i > 0; k++ {
			sets[k] = append(sets[k], bySet[sets[k][0].ID.Set()])
		}
	}
	return completeSets(sets, views), nil
}

// choose finds a set that all members have (G17): the one that they equal, or else the newest
// recovery point.
func (g *Group) choose(views []View, at string) ([]Listed, error) {
	sets, err := g.commonSets(views)
	if err != nil {
		return nil, err
	}
	equal := currentSet(views)
	if !slices.ContainsFunc(sets, func(set []Listed) bool { return set[0].ID.Set() == equal }) {
		equal = none // a joining member has only an earlier set
	}
	for _, members := range sets {
		set := members[0].ID.Set()
		recorded := some(views, func(v *View) bool { return v.Complete.ID.Set() == set })
		wanted := set == equal || (equal == none && (members[0].Received || recorded))
		if at != "" {
			wanted = slices.ContainsFunc(members, func(s Listed) bool { return s.Name == at })
		}
		if wanted {
			return members, nil
		}
	}
	if at != "" {
		return nil, fmt.Errorf("%w: %.100q", ErrNoSet, at)
	}
	return nil, errNoCompleteSet
}

// promote announces the promotion of a set on all members. If allowed agrees after that, it decides
// the promotion with the first member. The other side sees an announcement or a primary on every
// member from then on (G19).
func (g *Group) promote(views []View, set ID, allowed func() error) (err error) {
	for i := 0; i < len(views) && err == nil; i++ {
		err = g.sendGrowing(views, i, Request{Op: OpAnnounce, Set: set})
	}
	if g.DryRun {
		return err
	}
	if err == nil {
		err = allowed()
	}
	if err == nil {
		err = g.sendGrowing(views, 0, Request{Op: OpPromote, Force: true})
	}
	if err != nil {
		_ = g.sendAll(views, Request{Op: OpWithdraw}) // otherwise Tend does it later
	}
	return err
}

// withdrawAbandoned takes back a promotion that was announced and never decided. A member cannot
// do that alone, because it does not know whether the first member has been promoted.
func (g *Group) withdrawAbandoned(views []View) error {
	if !some(views, func(v *View) bool { return v.Abandoned }) {
		return nil
	}
	return g.sendAll(views, Request{Op: OpWithdraw})
}

// AskAll is Ask for several members.
type AskAll func([]View) ([]*View, error)

// Promote promotes the group without losing a write, or fails. ErrBehind is as for a volume.
func (g *Group) Promote(ask AskAll) error {
	err := g.run(func(views []View) error {
		if !isReplica(&views[0]) {
			return nil
		}
		g, views := g.inSets(views)
		// An announcement would hold up the transfer of the final set, so look first.
		if err := g.mayPromote(views, ask); err != nil {
			return g.unlessChanged(views, err)
		}
		set := commonSet(views, current)
		if set == none {
			return errDiverged
		}
		return g.promote(views, set, func() error {
			return g.mayPromote(views, ask)
		})
	})
	if err != nil {
		return err
	}
	return g.Settle()
}

// mayPromote is MayPromote for all members. It returns ErrBehind only if nothing else is wrong.
func (g *Group) mayPromote(views []View, ask AskAll) (behind error) {
	peers, err := ask(views)
	if err != nil {
		return err
	}
	for i := range views {
		if err := MayPromote(&views[i], peers[i]); errors.Is(err, ErrBehind) {
			behind = err
		} else if err != nil {
			return g.memberError(i, err)
		}
	}
	return behind
}

// unlessChanged returns a refusal, unless a point has arrived since the views that have led to it.
func (g *Group) unlessChanged(views []View, refused error) error {
	now, err := g.Views()
	if err == nil && !slices.EqualFunc(now, views, func(a, b View) bool { return a.Gen == b.Gen }) {
		return errObsolete
	}
	return refused
}
