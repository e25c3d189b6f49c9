package ctl

import (
	"cmp"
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

// preview prints the dry run of an operation that takes api.ActionOptions.
func (env *commandEnv) preview(cmd *cobra.Command, op api.Op, names ...string) error {
	return env.dryRun(cmd, func(c *client.Client) (*api.Result, error) {
		return c.Run(cmd.Context(), op, api.ActionOptions{DryRun: true}, nil, names...)
	})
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

// send is request for an operation, whose dry run words the question.
func (f *confirmation) send(cmd *cobra.Command, env *commandEnv, op api.Op, name string) error {
	return f.request(cmd, env, "", func(c *client.Client, opt api.ActionOptions) (*api.Result, error) {
		return c.Run(cmd.Context(), op, opt, nil, name)
	})
}

// request has a change confirmed, and sends it, or only prints its dry run. The question gets the
// dry run's warnings.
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
		question = cmp.Or(question, strings.Join(planned.Effects, " "))
		question = strings.Join(append([]string{question}, planned.Warnings...), " ")
		if err := cli.Confirm(cmd, false, "%s", question); err != nil {
			return err
		}
	}
	return errorOf(run(false))
}
