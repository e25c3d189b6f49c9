package ctl

import (
	"errors"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// A guard protects a change that is usually harmless. It needs a confirmation only if something
// would be lost.

// guard asks about a loss at a terminal, and otherwise needs --yes. An empty text is no loss.
func (f *confirmation) guard(cmd *cobra.Command, loss string) error {
	switch {
	case loss == "":
		return nil
	case f.yes:
		warn(cmd, loss)
		return nil
	case atTerminal(cmd.InOrStdin()):
		return cli.Confirm(cmd, false, "%s", cli.Wrap(loss, "  ", cli.Columns))
	}
	return refusal.Fail(refusal.Refused, "To confirm: "+cli.With(cmd, "--yes"), "%s Nothing was changed.", loss)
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
		err = nil // the change may succeed where its preview has not
	}
	if err != nil {
		return noAnswerIsUnreachable(err) // nothing has been changed
	}
	return change()
}
