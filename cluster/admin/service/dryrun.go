package service

import (
	"context"

	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/membership"
)

// act executes a request. If result is that of a dry run, the request goes through the same checks
// and changes nothing. The reply is then empty.
func (g gateway) act(ctx context.Context, q wire.AdminRequest, result *api.Result) (*wire.AdminReply, error) {
	if !result.DryRun {
		return g.execute(ctx, q)
	}
	st, err := g.node.Status(ctx, nil)
	if err != nil {
		return nil, err
	}
	// A proposal is checked by this node, and a request about snapshots by the volume's owner.
	needs := membership.CapBarrier // older nodes have no resource API, and check only migrations
	if q.Snapshot != nil {
		needs = membership.CapDryRun
	}
	if needs.At(st.Cluster.FeatureLevel) {
		_, err = g.node.Plan(ctx, q)
	} else {
		result.Warnings = append(result.Warnings, "Not all checks can run before the upgrade is finished, "+
			"so the real request may still be refused.")
	}
	return &wire.AdminReply{}, err
}

// apply is act for a command to the cluster metadata.
func (g gateway) apply(ctx context.Context, c membership.Body, result *api.Result) error {
	q, err := Proposal(c)
	if err == nil {
		_, err = g.act(ctx, q, result)
	}
	return err
}
