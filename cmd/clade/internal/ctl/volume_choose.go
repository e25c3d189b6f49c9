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

// chooseLayout returns the default layout, and the failure domain if that is not the default: on a
// single machine it is the node, on a single node the disk. If on is not empty, only its disks
// count. A volume keeps its layout, so nodes and disks that are down or drained count too. If the
// layout does not fit on the available ones, chooseLayout refuses rather than choose a weaker one.
func chooseLayout(s *runtime.Status, on raid.DiskSet, byMachine bool) (raid.Layout, membership.FailureDomain, error) {
	var all, available []*report.DiskStatus
	for i := range s.Disks {
		d := &s.Disks[i]
		if d.Emptying || len(on) > 0 && !on.Has(d.ID) {
			continue
		}
		all = append(all, d)
		if n := s.Node(d.Node); d.State == "ok" && (n == nil || !n.Draining) {
			available = append(available, d)
		}
	}
	if len(available) == 0 {
		return raid.Layout{}, "", cli.Refuse(refusal.NoRoom,
			"To add a disk: clade disk add PATH. To see why others are not in use: clade status",
			"no disk is available for a new volume")
	}
	countBy, domain := membership.DomainNode, membership.FailureDomain("")
	nodes, machines := domains(s, all, membership.DomainNode), domains(s, all, membership.DomainMachine)
	switch {
	case nodes == 1 && len(all) > 1:
		countBy, domain = membership.DomainDisk, membership.DomainDisk
	case byMachine && machines > 1:
		countBy = membership.DomainMachine
	case nodes > 1 && machines == 1 && len(s.Machines) > 1:
		domain = membership.DomainNode
	}
	layout, usable := layoutFor(domains(s, all, countBy)), domains(s, available, countBy)
	if usable >= layout.Width() {
		return layout, domain, nil
	}
	weaker := layoutFor(usable)
	next := fmt.Sprintf("Wait until they are back (see clade status), or choose a narrower layout: "+
		"clade volume create --layout %d+%d", weaker.K, weaker.M)
	if weaker.M == 0 {
		next += " (no redundancy)"
	}
	return raid.Layout{}, "", cli.Refuse(refusal.NoRoom, next,
		"the default layout %d+%d needs %d %ss, but only %d can take data now: the rest are down or drained",
		layout.K, layout.M, layout.Width(), countBy, usable)
}

// domains counts the failure domains that the disks belong to.
func domains(s *runtime.Status, disks []*report.DiskStatus, domain membership.FailureDomain) int {
	seen := map[any]bool{}
	for _, d := range disks {
		switch domain {
		case membership.DomainMachine:
			seen[s.MachineOf(d.Node)] = true
		case membership.DomainNode:
			seen[d.Node] = true
		default:
			seen[d.ID] = true
		}
	}
	return len(seen)
}

// layoutFor returns the default layout for n failure domains.
func layoutFor(n int) raid.Layout {
	for _, l := range layouts {
		if n >= l.nodes {
			return l.layout
		}
	}
	return raid.Layout{K: 1}
}

// tolerance says how many failures a layout with parity survives.
func tolerance(s *runtime.Status, l raid.Layout, domain membership.FailureDomain) string {
	of, too := "nodes", ", disks included"
	if domain == membership.DomainMachine && len(s.Machines) > 0 {
		of = "machines"
	}
	if domain == membership.DomainDisk {
		of, too = "disks", ""
	}
	if l.M == 1 {
		return fmt.Sprintf("any one of its %d %s may fail%s", l.Width(), of, too)
	}
	return fmt.Sprintf("any %d of its %d %s may fail simultaneously%s", l.M, l.Width(), of, too)
}
