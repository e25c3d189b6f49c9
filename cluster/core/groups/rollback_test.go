package groups

import (
	"errors"
	"slices"
	"testing"

	"clade/membership"
)

func TestARepeatedRollbackEndsAlthoughItsUndoSetIsDeleted(t *testing.T) {
	const request = 7
	set := &membership.Set{ID: membership.SetID{1}, Group: 1}
	state := &membership.State{}
	state.Groups.All = []*membership.Group{{ID: 1, RolledBack: []uint64{request, 8}}}
	state.Groups.Sets = []*membership.Set{set}

	c := New("a later leader")
	c.Start(Now{Ns: 1, State: state}, request, Request{Op: Rollback, Set: set.ID}, false)
	fx := c.Take()
	if len(fx.Orders)+len(fx.Commands) > 0 || len(fx.Results) != 1 || fx.Results[0].Err != nil {
		t.Errorf("the request has the effects %+v", fx)
	}
}

// A new owner may have hosts that have the volume open.
func TestARollbackAsksTheNextOwnerAgain(t *testing.T) {
	r := newRig(t)
	r.take(7, "daily")
	r.silence(Check)
	r.c.Start(r.now(), 8, Request{Op: Rollback, Set: r.result().Set.ID}, false)
	r.run(100 * ms)
	r.takeOver(1)
	r.answerAll()
	r.refuses = func(o Order) error {
		if o.Vol == 1 {
			return errors.New("a host has it open")
		}
		return nil
	}
	expectError(t, r.result().Err, "a host has it open")
}

func TestARollbackWaitsForASnapshotButNotForever(t *testing.T) {
	for name, c := range map[string]struct {
		checked bool // the snapshot begins after the owners were asked
		forNs   int64
		decided bool
	}{
		"a slow snapshot":  {false, patienceNs + second, false},
		"one that is late": {true, second, true},
	} {
		r := newRig(t)
		r.take(7, "daily")
		q := Request{Op: Rollback, Set: r.result().Set.ID}
		if c.checked {
			r.silence(Check)
			r.c.Start(r.now(), 8, q, false)
			r.run(100 * ms)
		}
		r.ignores = func(o Order) bool { return o.Step >= Release }
		r.take(9, "meanwhile")
		r.run(100 * ms)
		r.silence(Release)
		r.c.Start(r.now(), 8, q, false)
		r.run(c.forNs)
		r.answerAll()
		r.run(second)
		refused := slices.ContainsFunc(r.results, func(x Result) bool { return errors.Is(x.Err, membership.ErrTaking) })
		if decided := r.State.Groups.Group(1).Rollback != nil; decided != c.decided || refused == decided {
			t.Errorf("%s: decided: %t; %+v", name, decided, r.results)
		}
	}
}

func TestARollbackEndsAlthoughItsGroupHasMovedOn(t *testing.T) {
	for name, next := range map[string]func(*rig, membership.SetID){
		"it is deleted": func(r *rig, _ membership.SetID) {
			r.Must(1, &membership.GroupDelete{Group: 1, Sets: true})
		},
		"it is rolled back again": (*rig).decideRollback,
	} {
		r := newRig(t)
		r.take(7, "daily")
		set := r.result().Set.ID
		r.c.Start(r.now(), 8, Request{Op: Rollback, Set: set}, false)
		r.run(second)
		r.finishRollback()
		next(r, set)
		if result := r.result(); result.Err != nil || result.Set.Request != 8 {
			t.Errorf("%s: %+v", name, result)
		}
	}
}

func TestARollbackThatEndsBetweenTwoStepsNamesItsUndoSet(t *testing.T) {
	r := newRig(t)
	r.take(7, "daily")
	r.c.Start(r.now(), 8, Request{Op: Rollback, Set: r.result().Set.ID}, false)
	r.Must(1, r.runWithoutRaft(100 * ms)[0])
	r.finishRollback()
	if result := r.result(); result.Err != nil || result.Set == nil || result.Set.Kind != membership.SetUndo {
		t.Errorf("%+v", result)
	}
}

// Hosts may have opened the other members since their owners were asked.
func TestARollbackIsNotRenewed(t *testing.T) {
	r := newRig(t)
	r.take(7, "daily")
	r.silence(Check)
	r.c.Start(r.now(), 8, Request{Op: Rollback, Set: r.result().Set.ID}, false)
	for range patienceNs/second + 1 {
		r.run(second)
		r.c.Renew(8)
	}
	r.answerAll()
	expectError(t, r.result().Err, "not accepting writes")
}
