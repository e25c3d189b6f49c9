package ctl

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// A guard protects a change that scripts have always made without --yes. So it asks only at a
// terminal, and only if something would be lost.

// guard has a loss confirmed at a terminal, and otherwise warns of it. An empty text is no loss.
func (f *confirmation) guard(cmd *cobra.Command, loss string) error {
	switch {
	case loss == "":
		return nil
	case !f.asks(cmd):
		warn(cmd, loss)
		return nil
	}
	return cli.Confirm(cmd, false, "%s", cli.Wrap(loss, "  ", cli.Columns))
}

func (f *confirmation) asks(cmd *cobra.Command) bool {
	return !f.yes && !f.dryRun && atTerminal(cmd.InOrStdin())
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
	case !f.dryRun && !f.asks(cmd) && !silent:
		err = nil // a script gets the outcome of the change itself, which may succeed where its preview has not
	}
	if err != nil {
		return noAnswerIsUnreachable(err) // nothing has been changed
	}
	return change()
}

// guardUnit guards a size that is so small that its unit was probably forgotten.
func (f *confirmation) guardUnit(cmd *cobra.Command, size string) error {
	const usualBytes = 1 << 20
	n, err := strconv.ParseUint(strings.TrimSpace(size), 10, 64)
	if err != nil || n == 0 || n >= usualBytes {
		return nil
	}
	const format = "--size %d has no unit, so it means %[1]d bytes. For gibibytes, write %[1]dGiB."
	return f.guard(cmd, fmt.Sprintf(format, n))
}
