package service

import (
	"context"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// offer decides what the command c, which was parsed from spec, would create now.
func (g gateway) offer(ctx context.Context, st *Status, spec api.VolumeSpec, c membership.Create) (plan.Offer, error) {
	state, err := g.node.State(ctx)
	if err != nil {
		return plan.Offer{}, err
	}
	if spec.Layout == "" {
		c.Layout.K = 0
	}
	offer, err := plan.NewVolume(state, st.Cluster.DiskHealth(), c)
	return offer, refusal.OfLayout(err)
}

// Capacity returns the space of the cluster, and what a new volume would get. With options, the
// free space is that for such a volume.
func (s *Service) Capacity(ctx context.Context, opt api.CapacityOptions) (*api.Capacity, error) {
	spec := api.VolumeSpec{Name: "new", SizeBytes: raid.RegionBytes, Layout: opt.Layout, Class: opt.Class,
		FailureDomain: opt.Domain}
	wanted, err := parseSpec(spec)
	if err != nil {
		return nil, err
	}
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	if err := CheckVolumeClass(&st.Cluster, opt.Class); err != nil {
		return nil, err
	}
	space := st.Cluster.Classes.Of(membership.DiskClass(opt.Class), st.Cluster.Capacity)
	if space == nil {
		return nil, fail(api.CodeNeedsUpgrade, "upgrade the node", "this node's release does not report capacity")
	}
	offer, err := s.cluster.offer(ctx, st, spec, *wanted)
	if rejectedAs(err, refusal.TooFewNodes) {
		out := capacityOf(space)
		out.NewVolume = &api.VolumeOffer{Refusal: err.Error()}
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	if opt != (api.CapacityOptions{}) {
		space = space.WithFree(offer.Create.Layout, offer.FreeBytes)
	}
	out := capacityOf(space)
	out.NewVolume = &api.VolumeOffer{Layout: offer.Create.Layout.Shards(), FailureDomain: string(offer.Domain),
		FreeBytes: offer.FreeBytes, LargestBytes: offer.LargestBytes}
	return out, nil
}

func capacityOf(c *report.Capacity) *api.Capacity {
	return &api.Capacity{
		RawBytes: c.RawBytes, UsableBytes: c.UsableBytes, ParityBytes: c.ParityBytes, UnusableBytes: c.UnusableBytes,
		AllocatedBytes: c.AllocatedBytes, FreeBytes: c.FreeBytes, WrittenBytes: c.WrittenBytes,
		ProvisionedBytes: c.ProvisionedBytes, Overcommit: c.Overcommit, Layout: c.Layout,
		CanRebuild: c.Rebuild.Possible, TrashBytes: c.TrashBytes,
	}
}
