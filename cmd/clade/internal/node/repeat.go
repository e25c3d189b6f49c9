package node

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"clade/cluster/local/config"
	"clade/cluster/local/diskformat"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// repeat is init or join with --if-not-exists in a prepared directory. It compares the given flags
// with the node, and changes nothing. Omitted flags match any value, because most are detected.
func (f *nodeFlags) repeat(cmd *cobra.Command) error {
	wanted, err := f.config(cmd)
	if err != nil {
		return err
	}
	node, err := setup.Inspect(f.dir)
	if err != nil {
		return ctl.LocalError(err)
	}
	differences := f.compareConfig(cmd, node, wanted.WithDefaults())
	out := &setup.Prepared{Identity: node.Identity, Disks: []diskformat.Added{}}
	out.Warnings = f.compareMetadata(node, &differences)
	for _, path := range f.disks {
		switch {
		case node.HasDisk(path):
		case node.MayHaveReplaced(f.disks):
			out.Warnings = append(out.Warnings, path+" is not a disk of this node; it may have been replaced")
		default:
			differences = append(differences, path+" is not one of its disks")
		}
		differences.Add(setup.CheckFileSize(path, f.diskBytes))
	}
	if f.joins.addr != "" && len(differences) == 0 {
		err := f.retry(cmd, func(ctx context.Context) error { return node.CheckCluster(ctx, f.joins.addr) })
		if setup.Temporary(err) {
			return ctl.LocalError(err)
		}
		differences.Add(err)
	}
	name := fmt.Sprintf("node %s of cluster %s", node.Identity.Name, node.Identity.ClusterName)
	const next = "Correct the flags, or change the node: see its config.toml, clade disk add, clade node set, " +
		"and clade volume default-strict."
	if err := differences.Refusal(name, next); err != nil {
		return err
	}
	if f.rejoins() && !f.serve {
		if err := f.leaveIfReplaced(cmd); err != nil {
			return err
		}
	}
	printWarnings(cmd, out)
	printer := cli.Printer{JSON: f.json}
	return printer.Print(cmd, cli.WithChanged(readablePrepared(out), false), func(w io.Writer) {
		fmt.Fprintf(w, "%s already exists; nothing changed\n", name)
	})
}

// compareConfig compares the settings that the data directory holds.
func (f *nodeFlags) compareConfig(cmd *cobra.Command, node *setup.Existing, wanted config.Config) (d cli.Differences) {
	compare := func(flag string, has, wanted any) {
		if cmd.Flags().Changed(flag) {
			d.Compare("--"+flag, has, wanted)
		}
	}
	id, has := node.Identity, node.Config
	if cmd.Name() == "init" {
		sectors, _ := cmd.Flags().GetUint("sectors") // init has the flag
		compare("cluster", id.ClusterName, cmd.Flag("cluster").Value)
		if !node.HasStrict(f.strict) {
			compare("strict", !f.strict, f.strict)
		}
		compare("shelf", id.Shelf, cmd.Flag("shelf").Value)
		compare("sectors", id.SectorCount, cmp.Or(uint8(sectors), id.SectorCount))
	}
	d.Compare("--witness", id.Witness, f.witness)
	compare("node", id.Name, wanted.Node)
	compare("machine", has.Machine, wanted.Machine)
	compare("advertise", has.Advertise, wanted.Advertise)
	compare("listen", has.Listen, wanted.Listen)
	compare("san", has.SAN, wanted.SAN)
	compare("nvme", has.NVMe.Listen, wanted.NVMe.Listen)
	compare("nvme-advertise", has.NVMe.Advertise, wanted.NVMe.Advertise)
	f.admin.each(func(flag string, wanted, has *string, _ string) { compare(flag, *has, *wanted) }, &has.Admin)
	return d
}

// compareMetadata compares the settings that the cluster holds, and warns of those it cannot read.
func (f *nodeFlags) compareMetadata(node *setup.Existing, d *cli.Differences) []string {
	warnings := []string{}
	compare := func(flag string, known []string, wanted string) {
		switch {
		case wanted == "" || slices.Contains(known, wanted):
		case len(known) == 0:
			warnings = append(warnings, flag+" was not compared: no disk of this node has a metadata backup")
		default:
			d.Compare(flag, known[len(known)-1], wanted)
		}
	}
	compare("--rack", node.Racks(), f.rack)
	compare("--class", node.Classes(), f.class)
	const advice = " (to set it: clade node invite --secret-file FILE)"
	switch has, known := node.HasSecret(f.script.secret); {
	case has || f.script.secretFile == "" || f.joins.addr != "" || len(f.joins.peers) > 0: // a member needs no secret
	case known:
		*d = append(*d, "the cluster does not have this join secret"+advice)
	default:
		warnings = append(warnings, "this node knows of no join secret"+advice)
	}
	return warnings
}
