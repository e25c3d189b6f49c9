package service

import (
	"context"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
)

const partlyChecked = "Not all checks can run before the upgrade is finished, " +
	"so the real request may still be refused."

// act executes a request. If result is that of a dry run, the request goes through the same checks
// and changes nothing. The reply is then empty.
func (g gateway) act(ctx context.Context, q wire.AdminRequest, result *api.Result) (*wire.AdminReply, error) {
	if !result.DryRun {
		return g.execute(ctx, q)
	}
	// A proposal is checked by this node, and a request about snapshots by the volume's owner.
	_, err := g.node.Plan(ctx, q)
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

// perform is apply for a command whose effects are known beforehand.
func (g gateway) perform(ctx context.Context, c membership.Body, opt api.ActionOptions, effects ...string) (
	*api.Result, error) {
	result := newResult(opt.DryRun, effects...)
	return result, g.apply(ctx, c, result)
}

// foreseeVolume runs the checks of a creation, and describes the volume that it would create.
func (g gateway) foreseeVolume(ctx context.Context, c *membership.Create) (*api.Volume, error) {
	state, err := g.node.State(ctx)
	if err != nil {
		return nil, err
	}
	if err := g.apply(ctx, c, newResult(true)); err != nil {
		return nil, err
	}
	_, domain := c.Candidates(state)
	v := &report.VolumeStatus{Name: c.Name, Slot: c.Slot, Address: state.Address(c.Slot), SizeBytes: c.SizeBytes,
		Thin: c.Thin, Layout: c.Layout.Shards(), Domain: domain, Labels: c.Labels, Attached: c.Hosts, Health: "down"}
	v.Strict = c.StrictIn(state)
	closedByDefault := state.Defaults.Closed && !c.Open
	if len(c.Hosts) > 0 {
		v.Access = api.AccessHosts
	} else if c.Nobody || closedByDefault {
		v.Access = api.AccessNobody
	}
	return volumeOf(v, nil), nil
}
