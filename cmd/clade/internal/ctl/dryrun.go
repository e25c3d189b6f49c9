package ctl

import (
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// dryRun sends the dry run of a request, and prints its effects.
func (env *commandEnv) dryRun(cmd *cobra.Command, request func(*client.Client) (*api.Result, error)) error {
	planned, err := ask(env.node, request)
	if err != nil {
		return err
	}
	return env.out.dryRun(cmd, planned)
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

// rehearse has the node check a command, and prints its effect.
func (env *commandEnv) rehearse(cmd *cobra.Command, c membership.Body, effects ...string) error {
	if _, err := env.node.plan(cmd.Context(), c); err != nil {
		return err
	}
	return env.out.effects(cmd, effects...)
}

// ask has the effect of a command confirmed. The node checks the command first, and later refuses
// it if its effect has changed since.
func (f *confirmation) ask(cmd *cobra.Command, env *commandEnv, c membership.Body, effect string) error {
	if f.yes {
		return nil
	}
	if _, err := env.node.plan(cmd.Context(), c); err != nil {
		return err
	}
	return cli.Confirm(cmd, false, "%s", effect)
}

// propose has the effect of a command confirmed, and proposes the command. In a dry run, the node
// only checks it.
func (f *confirmation) propose(cmd *cobra.Command, env *commandEnv, c membership.Body, effect string) error {
	if f.dryRun {
		return env.rehearse(cmd, c, effect)
	}
	if err := f.ask(cmd, env, c, effect); err != nil {
		return err
	}
	return env.node.propose(cmd.Context(), c)
}

// request is propose for a request of the resource API. The question has the dry run's warnings.
func (f *confirmation) request(cmd *cobra.Command, env *commandEnv, question string,
	send func(*client.Client, api.ActionOptions) (*api.Result, error)) error {
	run := func(dryRun bool) (*api.Result, error) {
		return ask(env.node, func(c *client.Client) (*api.Result, error) {
			return send(c, api.ActionOptions{DryRun: dryRun})
		})
	}
	if f.dryRun || !f.yes {
		planned, err := run(true)
		if err != nil {
			return err
		}
		if f.dryRun {
			return env.out.dryRun(cmd, planned)
		}
		question = strings.Join(append([]string{question}, planned.Warnings...), " ")
		if err := cli.Confirm(cmd, false, "%s", question); err != nil {
			return err
		}
	}
	return errorOf(run(false))
}
