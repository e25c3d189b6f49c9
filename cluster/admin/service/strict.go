package service

import (
	"context"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// inheritsStrict reports whether a copy or clone of source is strict even without a default.
func inheritsStrict(spec api.VolumeSpec, source *report.VolumeStatus) bool {
	return spec.Strict || (source.Strict && !spec.NotStrict)
}

// sameStrict reports whether a specification may have given a volume its mode.
func sameStrict(st *Status, v *report.VolumeStatus, spec api.VolumeSpec) bool {
	if spec.Strict || spec.NotStrict {
		return v.Strict == spec.Strict
	}
	derived := v.Origin != nil || v.CopyOf != ""
	return !v.Strict || derived || st.Cluster.DefaultStrict
}

// setStrict changes a volume's mode. If the volume is served, it waits for the next epoch, which
// proves that the owner has the new mode.
func (g gateway) setStrict(ctx context.Context, before *report.VolumeStatus, c *membership.SetStrict) error {
	if _, err := g.propose(ctx, c); err != nil || before.Strict == c.On || !before.Served() {
		return err
	}
	restarted := func(v *report.VolumeStatus) bool { return v.Epoch > before.Epoch && v.Served() }
	_, v, err := g.awaitVolume(ctx, c.Vol, serveWait, restarted)
	if err == nil && !restarted(v) {
		return fail(api.CodeUnfinished, "see: clade status",
			"the change is recorded, but the owner of volume %s has not confirmed it", v.Name)
	}
	return err
}
