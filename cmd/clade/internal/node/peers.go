package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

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
		err := f.retry(cmd, func(ctx context.Context) (err error) {
			datadir.RestoreNames(f.dir) // the directory may be mounted late
			f.advertise, err = setup.OwnPeer(ctx, f.joins.peers)
			return err
		})
		if err != nil {
			return ctl.LocalError(err)
		}
	}
	return f.run(cmd, nil, func(cfg config.Config) error {
		if f.dryRun {
			return f.previewPeers(cmd, cluster, cfg)
		}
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

// previewPeers is the dry run. Without a member to ask, it runs the checks of init.
func (f *nodeFlags) previewPeers(cmd *cobra.Command, cluster *clusterFlags, cfg config.Config) error {
	opt := f.joinOptions(cmd, cfg)
	applicant := setup.Applicant{Dir: opt.Dir, Config: cfg, Secret: opt.Secret}
	members, waits, err := applicant.Preview(cmd.Context(), opt)
	if err != nil {
		return ctl.LocalError(err)
	}
	if len(members) > 0 {
		out, err := joinAny(cmd.Context(), members, opt)
		if err != nil {
			return ctl.LocalError(err)
		}
		return f.printJoined(cmd, out)
	}
	if waits == "" {
		return f.create(cmd, cluster, cfg)
	}
	out, err := f.initialize(cmd, cluster, &cfg)
	if err != nil {
		return err
	}
	out.Warnings = append(out.Warnings, strings.Split(waits, "\n")...)
	return f.printDryRun(cmd, out, "Node "+cfg.Node+" waits for its peers, and then joins or creates their cluster.")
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
	}
	// The list is checked before the command waits for one of its addresses.
	c := config.Config{Node: f.node, Advertise: f.joins.peers[0], Peers: f.joins.peers}.WithDefaults()
	return ctl.LocalError(c.Validate())
}

// joinAny joins through the first member that accepts this machine. Without members, it returns
// nothing.
func joinAny(ctx context.Context, members []string, opt setup.JoinOptions) (_ *setup.Prepared, failure error) {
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
