package ctl

import (
	"fmt"

	"github.com/spf13/cobra"

	"clade/cluster/refusal"
	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

// choose fills in slot, layout and name where they were left out.
func (f *createFlags) choose(cmd *cobra.Command, t *Target) error {
	given := func(name string) bool { return cmd.Flags().Changed(name) }
	if given("slot") && given("layout") {
		return nil
	}
	if _, err := cli.ParseSize(cmd, f.size); err != nil { // before a node is asked
		return err
	}
	s, err := t.settled(cmd.Context())
	if err != nil {
		return err
	}
	if !given("slot") {
		if f.slot, err = chooseSlot(s); err != nil {
			return err
		}
	}
	if given("layout") {
		return nil
	}
	on, err := diskSet(cmd, f.disks)
	if err != nil {
		return err
	}
	layout, domain, err := chooseLayout(s, on, f.domain == "" || f.domain == string(membership.DomainMachine))
	if err == nil && !given("domain") {
		f.domain = string(domain)
	}
	f.layout = fmt.Sprintf("%d+%d", layout.K, layout.M)
	return err
}

// chooseSlot returns the least free slot from 1 up.
func chooseSlot(s *runtime.Status) (int, error) {
	taken := map[uint8]bool{}
	for i := range s.Volumes {
		taken[s.Volumes[i].Slot] = true
		for _, x := range s.Volumes[i].Shown {
			taken[x.Slot] = true
		}
	}
	for _, slot := range s.TakenSlots {
		taken[uint8(slot)] = true
	}
	for slot := 1; slot <= membership.MaxSlot; slot++ {
		if !taken[uint8(slot)] {
			return slot, nil
		}
	}
	return 0, cli.Refuse(refusal.NoRoom, "See: clade volume list", "all slots from 1 to %d are taken", membership.MaxSlot)
}

// layouts lists the layout for each number of nodes with disks. From four nodes on, it leaves one node out if that tolerates as many
// failures. Then the others can restore the redundancy after a failure.
var layouts = []struct {
	nodes  int
	layout raid.Layout
}{
	{6, raid.Layout{K: 4, M: 2}},
	{5, raid.Layout{K: 3, M: 2}},
	{3, raid.Layout{K: 2, M: 1}},
	{2, raid.Layout{K: 1, M: 1}},
}

// chooseLayout returns the layout for the disks that work now, and what their shards must not share, if not the default: on a single machine that
// can only be nodes, on a single node disks. Only disks in on count, if there are any.
func chooseLayout(s *runtime.Status, on raid.DiskSet, byMachine bool) (raid.Layout, membership.FailureDomain, error) {
	disks, nodes, machines := 0, map[raid.NodeID]bool{}, map[*report.MachineStatus]bool{}
	all, draining := map[*report.MachineStatus]bool{}, map[raid.NodeID]bool{}
	for i := range s.Nodes {
		draining[s.Nodes[i].ID] = s.Nodes[i].Draining
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		if d.Emptying || len(on) > 0 && !on.Has(d.ID) {
			continue
		}
		if all[s.MachineOf(d.Node)] = true; d.State == "ok" && !draining[d.Node] {
			disks++
			nodes[d.Node], machines[s.MachineOf(d.Node)] = true, true
		}
	}
	domain, n := membership.FailureDomain(""), len(nodes)
	switch {
	case n == 1 && disks > 1:
		domain, n = membership.DomainDisk, disks
	case byMachine && len(machines) > 1:
		n = len(machines)
	case byMachine && n > 1 && len(all) > 1: // the cluster refuses it: a machine that is away must not weaken the volume for good
		n = len(all)
	case n > 1 && len(machines) == 1 && len(s.Machines) > 1:
		domain = membership.DomainNode
	}
	for _, l := range layouts {
		if n >= l.nodes {
			return l.layout, domain, nil
		}
	}
	if n == 0 {
		return raid.Layout{}, "", cli.Refuse(refusal.NoRoom, "To add a disk: clade disk add PATH. To see why others are not in use: clade status",
			"no disk of the cluster can take a volume now")
	}
	return raid.Layout{K: 1}, domain, nil
}

// bears says how many failures a layout survives.
func bears(s *runtime.Status, l raid.Layout, domain membership.FailureDomain) string {
	of, too := "nodes", ", disks included"
	if domain == membership.DomainMachine && len(s.Machines) > 0 {
		of = "machines"
	}
	if domain == membership.DomainDisk {
		of, too = "disks", ""
	}
	switch l.M {
	case 0:
		return "if a disk fails, the volume loses data. For redundancy, create it on disks of more nodes, with --layout 1+1 or 2+1"
	case 1:
		return fmt.Sprintf("any one of its %d %s may fail%s", l.Width(), of, too)
	}
	return fmt.Sprintf("any %d of its %d %s may fail at once%s", l.M, l.Width(), of, too)
}
