package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/ctl"
)

// serviceUpWithin is far more than a node needs until it takes part in its cluster.
const serviceUpWithin = time.Minute

// startService starts the service, now and with the machine, waits until the node takes part in its cluster, and says what to type next.
func (f *nodeFlags) startService(cmd *cobra.Command) error {
	if err := machine.EnableService(cmd.Context()); err != nil {
		return err
	}
	t := ctl.Target{Dir: machine.DefaultDir}
	s, err := t.WaitFor(cmd.Context(), serviceUpWithin, takesPart)
	if err != nil {
		return refusal.Fail(refusal.Failed, "See: clade status, and journalctl -u clade",
			"the service runs, but the node or a disk of it does not take part in the cluster yet: %w", err)
	}
	if f.json {
		return nil
	}
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "the node is running and starts at boot: %s\n", machine.ServiceUnit)
	if f.token != "" {
		fmt.Fprintf(out, "\nNow, on each of the other machines:\n\n  %s\n", refusal.Command("join", f.token))
		printWitnessCommand(out, f.token)
	} else if len(s.Volumes) == 0 {
		fmt.Fprintf(out, "\nWhen all machines have joined:\n\n  clade volume create --size 100GiB\n")
	}
	return nil
}

// takesPart reports whether a node and its disks can be used: the next volume's layout is chosen for the disks that are there.
func takesPart(s *report.LocalStatus) bool {
	return s.Leader != 0 && s.LeaseValid && !slices.ContainsFunc(s.Disks, func(d report.DiskStatus) bool { return d.Node == s.Self && d.State != "ok" })
}
