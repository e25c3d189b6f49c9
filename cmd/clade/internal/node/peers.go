package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/membership"
)

// joinPeers is join with --peers: it creates the cluster, joins it, or replaces a node.
func (f *nodeFlags) joinPeers(cmd *cobra.Command, cluster *clusterFlags) error {
	f.joins.peers = config.Config{Peers: trimmed(f.joins.peers)}.WithDefaults().Peers
	f.joins.replace = true
	if err := cmp.Or(f.checkPeers(cmd), cluster.check(cmd)); err != nil {
		return err
	}
	if f.advertise == "" {
		datadir.RestoreNames(f.dir)
		err := f.retry(cmd, func(ctx context.Context) (err error) {
			f.advertise, err = setup.OwnPeer(ctx, f.joins.peers)
			return err
		})
		if err != nil {
			return ctl.LocalError(err)
		}
	}
	return f.run(cmd, nil, func(cfg config.Config) error {
		out, err := f.join(cmd, cfg)
		switch {
		case err != nil:
			return ctl.LocalError(err)
		case out == nil:
			return f.create(cmd, cluster, cfg)
		}
		return f.printJoined(cmd, out)
	})
}

func (f *nodeFlags) checkPeers(cmd *cobra.Command) error {
	distinct := slices.Compact(slices.Sorted(slices.Values(f.joins.peers)))
	switch {
	case len(distinct) == 0 || len(distinct) != len(f.joins.peers) || len(distinct) > membership.SupportedNodes:
		return cli.WrongUsage(cmd, "--peers: list 1 to %d cluster addresses, each once", membership.SupportedNodes)
	case f.script.secretFile == "":
		return cli.WrongUsage(cmd, "--peers needs --secret-file; to generate one: head -c 32 /dev/urandom | base64")
	case f.force || len(f.destroy) > 0:
		return cli.WrongUsage(cmd, "--peers never destroys data; to make a disk blank: clade disk wipe PATH")
	case f.dryRun:
		return cli.WrongUsage(cmd, "--peers has no dry run; use that of clade init, or of clade join ADDRESS --replace")
	}
	// The list is checked before the command waits for one of its addresses.
	c := config.Config{Node: f.node, Advertise: f.joins.peers[0], Peers: f.joins.peers}.WithDefaults()
	return ctl.LocalError(c.Validate())
}

// joinAny joins through the first peer that accepts this machine. It returns nothing if this
// machine is to create the cluster.
func joinAny(ctx context.Context, applicant *setup.Applicant, opt setup.JoinOptions) (*setup.Prepared, error) {
	members, failure := applicant.Survey(ctx, opt)
	for _, opt.Addr = range members {
		out, err := setup.Join(ctx, opt)
		if err == nil {
			return out, nil
		}
		if failure == nil || (setup.Temporary(err) && !setup.Temporary(failure)) { // that member may be outdated
			failure = err
		}
	}
	return nil, failure
}
