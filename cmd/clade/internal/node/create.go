package node

import (
	"fmt"

	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/mesh"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/membership"
)

// clusterFlags describe a new cluster, for init and for join with --peers.
type clusterFlags struct {
	name           string
	shelf, sectors uint
}

func (c *clusterFlags) add(cmd *cobra.Command, strict *bool) {
	fl := cmd.Flags()
	fl.StringVar(&c.name, "cluster", "clade", "name of the cluster")
	fl.UintVar(&c.shelf, "shelf", 0, "shelf (AoE major) of the cluster, unique on the SAN (default: random)")
	fl.BoolVar(strict, "strict", false, "make new volumes strict (default: unless all nodes are physical machines)")
	fl.UintVar(&c.sectors, "sectors", 0,
		"largest request in sectors (default: what the SAN interfaces' MTU carries, at most 16)")
}

// refuse returns an error if one of the flags is given to a command that creates no cluster.
func (*clusterFlags) refuse(cmd *cobra.Command) error {
	for _, name := range []string{"cluster", "shelf", "strict", "sectors"} {
		if cmd.Flags().Changed(name) {
			return cli.WrongUsage(cmd, "--%s describes a new cluster, so it needs --peers", name)
		}
	}
	return nil
}

// check also chooses the shelf, unless it is given.
func (c *clusterFlags) check(cmd *cobra.Command) error {
	if !cmd.Flags().Changed("shelf") {
		c.shelf = machine.RandomShelf(nil)
	}
	if c.shelf > 0xFFFF {
		return cli.WrongUsage(cmd, "--shelf %d: choose a number up to 65534", c.shelf)
	}
	if err := aoe.ValidateAddress(uint16(c.shelf), 0); err != nil {
		return cli.WrongUsage(cmd, "%w", err)
	}
	if c.sectors > 255 {
		return cli.WrongUsage(cmd, "--sectors %d: at most 255", c.sectors)
	}
	return nil
}

// initialize completes cfg, and prepares the data directory of a cluster's first node.
func (f *nodeFlags) initialize(cmd *cobra.Command, cluster *clusterFlags, cfg *config.Config) (*setup.Prepared, error) {
	if err := f.completeTransports(cmd, cfg, &mesh.Joined{}); err != nil {
		return nil, err
	}
	out, err := setup.Init(setup.InitOptions{Dir: f.dir, Cluster: cluster.name, Shelf: uint16(cluster.shelf),
		SectorCount: uint8(cluster.sectors), Nodes: len(f.joins.peers),
		Witness: f.witness, Config: *cfg, Disks: f.disks, DiskBytes: f.diskBytes, Force: f.force,
		Secret: f.script.secret, Strict: f.strict, NotStrict: cmd.Flags().Changed("strict") && !f.strict,
		WitnessDoor: f.mayListenAnywhere(),
		Destroy:     f.destroy, Rack: f.rack, Class: membership.DiskClass(f.class), DryRun: f.dryRun})
	if err != nil {
		return nil, ctl.SayDestroy(cmd, nil, err)
	}
	return out, nil
}

// create creates a cluster with this node as its first member.
func (f *nodeFlags) create(cmd *cobra.Command, cluster *clusterFlags, cfg config.Config) error {
	out, err := f.initialize(cmd, cluster, &cfg)
	if err != nil {
		return err
	}
	if f.dryRun {
		return f.printDryRun(cmd, out, "Cluster "+cluster.name+" is created, with node "+cfg.Node+".")
	}
	if len(cfg.SAN) == 0 && len(cfg.NVMe.Listen) > 0 {
		return f.print(cmd, out, "cluster "+cluster.name+" is created, for NVMe/TCP hosts only")
	}
	return f.print(cmd, out, fmt.Sprintf("cluster %s is created: shelf %d, requests of up to %d sectors",
		cluster.name, cluster.shelf, out.Identity.SectorCount))
}
