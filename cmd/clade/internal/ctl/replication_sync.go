package ctl

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func replicationSyncCommand(t *Target) *cobra.Command {
	var timeout time.Duration
	sync := func(cmd *cobra.Command, it replicated) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), cmp.Or(timeout, math.MaxInt64))
		defer cancel()
		result, err := replicate(t, func(r client.Replication) (*api.Result, error) {
			return it.client(r).Sync(ctx, it.ref)
		})
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return refusal.WithCode(refusal.NoAnswer, cli.Fail(cli.Unreachable,
				"Replication continues. See: clade replication status", "the point has not arrived within %s", timeout))
		}
		if err != nil {
			return err
		}
		return printResult(cmd, t, result)
	}
	cmd := onOne(t, &cobra.Command{
		Use: "sync VOLUME", Short: "Take a recovery point now, and wait until it has arrived",
	}, findLink, sync)
	cli.TimeoutFlag(cmd, &timeout, 0, "stop waiting after this time; the transfer continues (default: no limit)")
	site := syncSite()
	site.addTo(t, cmd, func(cmd *cobra.Command, volumes []*report.VolumeStatus) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), cmp.Or(timeout, math.MaxInt64))
		defer cancel()
		return site.run(ctx, cmd, t, volumes, false)
	})
	return cmd
}

func syncSite() *siteWide { return &siteWide{call: syncPrimary, parallelism: syncParallelism} }

func syncPrimary(ctx context.Context, r client.Replication, it replicated, _ bool) (*api.Result, error) {
	if it.link.Role == api.RoleReplica {
		return nil, skipped("it is a replica")
	}
	result, err := r.Sync(ctx, it.ref)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = errors.New("the recovery point has not arrived in time")
	}
	return result, err
}

// lastTransfer syncs all primaries before the site is switched off. It returns the volumes whose
// replicas may lack writes, and why.
func lastTransfer(ctx context.Context, t *Target, limit time.Duration) (lagging []linkOutcome, _ error) {
	s, err := t.Status(ctx)
	if err != nil {
		return nil, err
	}
	var primaries []*report.VolumeStatus
	for i := range s.Volumes {
		v := &s.Volumes[i]
		x := v.Replication
		switch {
		case x == nil:
		case x.Role == api.RolePrimary:
			primaries = append(primaries, v)
		case x.State == api.ReplicationSending:
			lagging = append(lagging, linkOutcome{Volume: v.Name, Address: v.Address,
				Error: "its final recovery point is still in transit"})
		}
	}
	if len(primaries) == 0 {
		return lagging, nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	items := byGroup(primaries)
	outcomes, err := syncSite().callAll(ctx, t, items, false)
	for i, o := range outcomes {
		for _, v := range items[i].volumes {
			why := o.Error
			if why == "" && slices.ContainsFunc(v.Clients, func(c report.ClientStatus) bool { return c.Open }) {
				why = "a host still had it open after the last transfer"
			}
			if why != "" {
				lagging = append(lagging, linkOutcome{Volume: v.Name, Address: v.Address, Error: why})
			}
		}
	}
	return lagging, err
}

func replicationVerifyCommand(t *Target) *cobra.Command {
	check := func(ctx context.Context, r client.Replication, it replicated, _ bool) (*api.Result, error) {
		return r.Verify(ctx, it.ref)
	}
	site := &siteWide{call: check, perVolume: true}
	verify := func(cmd *cobra.Command, it replicated) error {
		if err := it.withStatus(cmd, t); err != nil {
			return err
		}
		if it.isGroup && it.link == nil {
			return cli.Refuse(api.CodeNotFound, "See: clade replication status", "the group is not replicated")
		}
		if it.isGroup {
			return site.run(cmd.Context(), cmd, t, it.volumes, false)
		}
		result, err := replicate(t, func(r client.Replication) (*api.Result, error) {
			return check(cmd.Context(), r, it, false)
		})
		if err != nil {
			return err
		}
		return printResult(cmd, t, result)
	}
	cmd := &cobra.Command{
		Use: "verify VOLUME", Short: "Check that the replica has the same data as the primary",
		Long: `Check that the replica has the same data as the primary. Run it on either side.

Both clusters read the newest recovery point that they have in common, and exchange only
hashes. Hosts and replication continue meanwhile. If the replica has lost blocks or differs,
the command fails, and both clusters report a problem until you resync the replica.`,
		Example: "  clade replication verify e7.1\n  clade replication verify --peer dr",
	}
	onOne(t, cmd, findLink, verify)
	site.addTo(t, cmd, func(cmd *cobra.Command, volumes []*report.VolumeStatus) error {
		return site.run(cmd.Context(), cmd, t, volumes, false)
	})
	return cmd
}
