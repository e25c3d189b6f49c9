package ctl

import (
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// dryRun sends the dry run of a request, and prints its effects.
func (t *Target) dryRun(cmd *cobra.Command, request func(*client.Client) (*api.Result, error)) error {
	planned, err := ask(t, request)
	if err != nil {
		return err
	}
	return t.printDryRun(cmd, planned)
}

// joinDryRuns makes one result of the dry runs for several objects.
func joinDryRuns(plans []*api.Result) *api.Result {
	all := &api.Result{DryRun: true, Warnings: []string{}}
	for _, planned := range plans {
		all.Effects = append(all.Effects, planned.Effects...)
		all.Warnings = append(all.Warnings, planned.Warnings...)
	}
	return all
}

// printEffect is printDryRun for a command without a route in the resource API.
func (t *Target) printEffect(cmd *cobra.Command, effect string) error {
	return t.printDryRun(cmd, &api.Result{DryRun: true, Effects: []string{effect}, Warnings: []string{}})
}

// propose has the effect of a command confirmed, and proposes the command. In a dry run, the node
// only checks it.
func (f *confirmation) propose(cmd *cobra.Command, t *Target, c membership.Body, effect string) error {
	if f.dryRun {
		if _, err := t.plan(cmd.Context(), c); err != nil {
			return err
		}
		return t.printEffect(cmd, effect)
	}
	if err := cli.Confirm(cmd, f.yes, "%s", effect); err != nil {
		return err
	}
	return t.propose(cmd.Context(), c)
}
