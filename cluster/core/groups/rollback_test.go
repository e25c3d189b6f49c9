package groups

import (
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
