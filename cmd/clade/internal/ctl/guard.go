package ctl

import (
	"errors"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// A guard protects a change that is usually harmless. It needs a confirmation only if something
// would be lost.

// guard asks about a loss at a terminal, and otherwise needs --yes. An empty text is no loss.
func (f *confirmation) guard(cmd *cobra.Command, loss string) error {
	switch {
	case loss == "" && !f.yes:
		return nil
	case loss == "":
	case f.yes:
		warn(cmd, loss)
	case !cli.IsTerminal(cmd.InOrStdin()):
		return refusal.Fail(refusal.Refused, "To confirm: "+cli.With(cmd, "--yes"), "%s Nothing was changed.", loss)
	default:
		if err := cli.Confirm(cmd, false, "%s", cli.Wrap(loss, "  ", cli.Columns)); err != nil {
			return err
		}
	}
	cmd.SetContext(client.AcceptLoss(cmd.Context()))
	return nil
}

// addYes adds the flag of a command that uses attempt.
func (f *confirmation) addYes(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask if this lowers a retention")
	return cmd
}

// attempt guards a change that has no preview. If the cluster refuses it because of a loss, attempt
// has that loss confirmed, and sends the change again.
func (f *confirmation) attempt(cmd *cobra.Command, t *Target, change func(*client.Client) error) error {
	loss := ""
	err := t.do(func(c *client.Client) error {
		err := change(c)
		if e, ok := errors.AsType[*api.Error](err); ok {
			loss = e.Loss
		}
		return err
	})
	if loss == "" {
		return err
	}
	if err := f.guard(cmd, loss); err != nil {
		return err
	}
	return t.do(change)
}

// guarded makes a change, unless this is a dry run or its loss is not confirmed.
func (f *confirmation) guarded(cmd *cobra.Command, env *commandEnv, preview func() (*api.Result, error),
	change func() error) error {
	planned, err := preview()
	failure, _ := errors.AsType[*refusal.Failure](err)
	silent := refusal.CodeOf(err) == refusal.NoAnswer || (failure != nil && failure.Code == refusal.Unreachable)
	switch {
	case err == nil && f.dryRun:
		return env.out.dryRun(cmd, planned)
	case err == nil:
		err = f.guard(cmd, planned.Loss)
	case f.yes && !f.dryRun && !silent:
		err = f.guard(cmd, "") // the change may succeed where its preview has not
	}
	if err != nil {
		return noAnswerIsUnreachable(err) // nothing has been changed
	}
	return change()
}
