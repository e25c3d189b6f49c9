package ctl

import (
	"context"
	"slices"
	"testing"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cmd/clade/internal/cli"
)

func TestManifestsHaveOneVolumePerClaim(t *testing.T) {
	all := []*claim{
		{Address: "stale", Name: "db"}, {Address: "current", Name: "db", replicated: true},
		{Address: "elsewhere", Name: "db", Namespace: "test"},
		{Address: "ended", Name: "log"}, {Address: "ended too", Name: "log"},
		{Address: "running", Name: "web", replicated: true}, {Address: "running too", Name: "web", replicated: true},
	}
	chosen, warnings := oneVolumePerClaim(all)
	got := cli.Texts(chosen, func(c *claim) string { return c.Address })
	if !slices.Equal(got, []string{"current", "elsewhere"}) || len(warnings) != len(all)-len(chosen) {
		t.Errorf("chosen: %q; warnings: %q", got, warnings)
	}
}

func TestASiteIsNotSwitchedOverWhileItsSidesHaveDiverged(t *testing.T) {
	call := func(context.Context, client.Replication, replicated, bool) (*api.Result, error) {
		return &api.Result{}, nil
	}
	demote, promote, force := unlessSplitBrain(call), unlessDiverged(call, new(false)), unlessDiverged(call, new(true))
	for i, c := range []struct {
		call    linkCall
		link    api.Replication
		refused bool
	}{
		{demote, api.Replication{State: api.ReplicationIdle}, false},
		{demote, api.Replication{State: api.ReplicationSplitBrain}, true},
		{promote, api.Replication{State: api.ReplicationIdle}, false},
		{promote, api.Replication{State: api.ReplicationSplitBrain}, true},
		{promote, api.Replication{State: api.ReplicationNeedsResync}, true},
		{promote, api.Replication{State: api.ReplicationNeedsResync, Damaged: true}, false},
		{force, api.Replication{State: api.ReplicationSplitBrain}, false},
	} {
		c.link.Role = api.RolePrimary
		_, err := c.call(t.Context(), client.Replication{}, replicated{link: &c.link}, true)
		if (err != nil) != c.refused {
			t.Errorf("case %d: %v", i, err)
		}
	}
}
