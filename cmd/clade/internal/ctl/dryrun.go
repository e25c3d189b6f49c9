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

// printEffect ends the dry run of a command without a route in the resource API.
func (t *Target) printEffect(cmd *cobra.Command, effects ...string) error {
	return t.printDryRun(cmd, cli.Effects(effects...))
}

// rehearse has the node check a command, and prints its effect.
func (t *Target) rehearse(cmd *cobra.Command, c membership.Body, effects ...string) error {
	if _, err := t.plan(cmd.Context(), c); err != nil {
		return err
	}
	return t.printEffect(cmd, effects...)
}

// needQuorum fails unless the cluster could commit a change now. It is also a barrier.
func (t *Target) needQuorum(cmd *cobra.Command) error {
	return t.do(func(c *client.Client) error { return c.Sync(cmd.Context()) })
}

// propose has the effect of a command confirmed, and proposes the command. In a dry run, the node
// only checks it.
func (f *confirmation) propose(cmd *cobra.Command, t *Target, c membership.Body, effect string) error {
	if f.dryRun {
		return t.rehearse(cmd, c, effect)
	}
	if err := cli.Confirm(cmd, f.yes, "%s", effect); err != nil {
		return err
	}
	return t.propose(cmd.Context(), c)
}
