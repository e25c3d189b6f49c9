package ctl

import (
	"fmt"

	"github.com/spf13/cobra"

	"clade/cluster/resource"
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

// chooseSlot is resource.FreeSlot with the CLI's errors.
func chooseSlot(s *runtime.Status) (int, error) {
	slot, err := resource.FreeSlot(s.Status)
	return slot, LocalError(err)
}

// chooseLayout is resource.DefaultLayout with the CLI's errors.
func chooseLayout(s *runtime.Status, on raid.DiskSet, byMachine bool) (
	raid.Layout, membership.FailureDomain, error) {
	layout, domain, err := resource.DefaultLayout(s.Status, on, byMachine)
	return layout, domain, LocalError(err)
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
