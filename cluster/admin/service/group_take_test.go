package service

import (
	"context"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/membership"
)

// slowNode answers no request in time. Each read returns the next of its states.
type slowNode struct {
	*fakeNode
	states []*membership.State
}

func (n *slowNode) Execute(context.Context, wire.AdminRequest) (*wire.AdminReply, error) {
	return nil, &api.Error{Code: api.CodeNoAnswer}
}

func (n *slowNode) State(context.Context) (*membership.State, error) {
	s := n.states[0]
	n.states = n.states[1:]
	return s, nil
}

func TestASlowGroupSnapshotIsAwaited(t *testing.T) {
	var none, taking, ready membership.State
	taking.Groups.Taking = []*membership.Set{{Group: 1, Name: "a", Kind: membership.SetManual}}
	ready.Groups.Sets = taking.Groups.Taking
	for name, c := range map[string]struct {
		states []*membership.State
		taken  bool
	}{
		"it commits":                  {[]*membership.State{&none, &taking, &ready}, true},
		"it is aborted":               {[]*membership.State{&none, &taking, &none}, false},
		"an earlier request began it": {[]*membership.State{&taking, &ready}, false},
	} {
		s := New(&slowNode{newFakeNode(), c.states})
		set, err := NewGroups(s).take(t.Context(), &groups.Request{Op: groups.Take, Group: 1, Name: "a"})
		if (set != nil) != c.taken || (err == nil) != c.taken {
			t.Errorf("%s: %v, %v", name, set, err)
		}
	}
}
