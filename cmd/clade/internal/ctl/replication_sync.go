package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

const syncContinues = "Replication continues. See: clade replication status"

func replicationSyncCommand(env *commandEnv) *cobra.Command {
	var timeout time.Duration
	sync := func(cmd *cobra.Command, it replicated) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), cmp.Or(timeout, math.MaxInt64))
		defer cancel()
		defer watchSync(env.node, it.includes)()
		result, err := replicate(env.node, func(r client.Replication) (*api.Result, error) {
			return it.client(r).Sync(ctx, it.ref)
		})
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return refusal.WithCode(refusal.NoAnswer, refusal.Fail(refusal.Unreachable,
				syncContinues, "the point has not arrived within %s", timeout))
		}
		if err != nil {
			return err
		}
		return printResult(cmd, env, result)
	}
	cmd := onOne(env.node, &cobra.Command{
		Use: "sync VOLUME", Short: "Take a recovery point now, and wait until it has arrived",
	}, sync)
	cli.TimeoutFlag(cmd, &timeout, 0, "stop waiting after this time; the transfer continues (default: no limit)")
	orPeer(cmd, func(cmd *cobra.Command, peer string) error {
		defer watchSync(env.node, func(x *api.Replication) bool { return x.Peer == peer })()
		return runOnSite(cmd, env, func(r client.Replication) (*api.SiteResult, error) {
			return r.Site(peer).Sync(cmd.Context(), syncWithin(timeout))
		})
	})
	return cmd
}

// watchSync makes slow requests print the progress of the selected links.
func watchSync(t *Target, selected func(*api.Replication) bool) (done func()) {
	t.notices.progress = func(ctx context.Context) string {
		s, err := t.Status(ctx)
		if err != nil {
			return "the progress is unknown"
		}
		var busy []*api.Replication
		for i := range s.Volumes {
			if x := s.Volumes[i].Replication; x != nil && selected(x) && x.State != api.ReplicationIdle {
				busy = append(busy, x)
			}
		}
		return syncProgress(busy)
	}
	return t.notices.onInterrupt(syncContinues)
}

// syncProgress describes one of the links, preferably one whose data is moving.
func syncProgress(busy []*api.Replication) string {
	if len(busy) == 0 {
		return "no recovery point is in transit"
	}
	moving := func(x *api.Replication) bool { return x.Transfer != nil && x.Transfer.BytesPerSecond > 0 }
	x := busy[max(0, slices.IndexFunc(busy, moving))]
	line := x.Address + " " + replicationState(x)
	if x.Message != "" {
		line += " (" + x.Message + ")"
	}
	if len(busy) > 1 {
		line += fmt.Sprintf("; %d volumes left", len(busy))
	}
	return line
}

// syncWithin rounds a timeout up, because 0 means no limit.
func syncWithin(timeout time.Duration) api.SiteSyncOptions {
	return api.SiteSyncOptions{TimeoutMs: (timeout + time.Millisecond - 1).Milliseconds()}
}

// lastTransfer syncs all primaries before the site is switched off. It returns the volumes whose
// replicas may lack writes, and why.
func lastTransfer(ctx context.Context, t *Target, limit time.Duration) (lagging []api.SiteOutcome, _ error) {
	s, err := t.Status(ctx)
	if err != nil {
		return nil, err
	}
	failures, err := replicate(t, func(r client.Replication) (map[string]string, error) {
		return syncPeers(ctx, r, s.Peers, max(limit, time.Millisecond))
	})
	for i := range s.Volumes {
		v := &s.Volumes[i]
		why := ""
		switch x := v.Replication; {
		case x == nil:
		case x.Role == api.RolePrimary && x.Peer == "":
			why = "its peer has been removed"
		case x.Role == api.RolePrimary, x.RoleUnconfirmed: // it may have been promoted
			why = cmp.Or(failures[v.Address], failures["group "+x.Group])
			open := slices.ContainsFunc(v.Clients, func(c report.ClientStatus) bool { return c.Open })
			if why == "" && (open || len(connectedOverNVMe(v)) > 0) {
				why = "a host still had it open after the last transfer"
			}
		case x.State == api.ReplicationSending:
			why = "its final recovery point is still in transit"
		}
		if why != "" {
			lagging = append(lagging, api.SiteOutcome{Volume: v.Name, Address: v.Address, Error: why})
		}
	}
	return lagging, err
}

// syncPeers syncs with all peers simultaneously, and returns the errors by outcomeLabel.
func syncPeers(ctx context.Context, r client.Replication, peers []api.Peer, limit time.Duration) (
	map[string]string, error) {
	peers = slices.DeleteFunc(slices.Clone(peers), func(p api.Peer) bool { return len(p.Volumes) == 0 })
	results := make([]*api.SiteResult, len(peers))
	var syncs errgroup.Group
	for i, p := range peers {
		syncs.Go(func() (err error) {
			results[i], err = r.Site(p.Name).Sync(ctx, syncWithin(limit))
			return err
		})
	}
	if err := syncs.Wait(); err != nil {
		return nil, err
	}
	failures := map[string]string{}
	for _, result := range results {
		for _, o := range result.Outcomes {
			failures[outcomeLabel(o)] = refusal.ForPeople(o.Error)
		}
	}
	return failures, nil
}

func replicationVerifyCommand(env *commandEnv) *cobra.Command {
	verify := func(cmd *cobra.Command, it replicated) error {
		if it.isGroup {
			return runOnSite(cmd, env, func(r client.Replication) (*api.SiteResult, error) {
				return r.VerifyGroup(cmd.Context(), it.ref)
			})
		}
		result, err := replicate(env.node, func(r client.Replication) (*api.Result, error) {
			return r.Verify(cmd.Context(), it.ref)
		})
		if err != nil {
			return err
		}
		return printResult(cmd, env, result)
	}
	cmd := &cobra.Command{
		Use: "verify VOLUME", Short: "Check that the replica has the same data as the primary",
		Long: `Check that the replica has the same data as the primary. Run it on either side.

Both clusters read the newest recovery point that they have in common, and exchange only
hashes. Hosts and replication continue meanwhile. If the replica has lost blocks or differs,
the command fails, and both clusters report a problem until you resync the replica.`,
		Example: "  clade replication verify e7.1\n  clade replication verify --peer dr",
	}
	onOne(env.node, cmd, verify)
	orPeer(cmd, func(cmd *cobra.Command, peer string) error {
		return runOnSite(cmd, env, func(r client.Replication) (*api.SiteResult, error) {
			return r.Site(peer).Verify(cmd.Context())
		})
	})
	return cmd
}
