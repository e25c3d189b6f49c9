package ctl

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/poll"
	"clade/cmd/clade/internal/cli"
)

const (
	// progressInterval is the shortest time between two lines of progress.
	progressInterval = 2 * time.Second
	// nodeSilenceMax is how long a waiting command tolerates a node that does not answer.
	nodeSilenceMax = 30 * time.Second
)

// patience says how long a command waits for an operation: in all, and while it is blocked.
type patience struct{ total, blocked time.Duration }

// follow prints the progress of an operation after a label, and returns its last state. That has
// not ended if the command was interrupted, or has run out of patience.
func (t *Target) follow(cmd *cobra.Command, label string, op api.Operation, p patience) (api.Operation, error) {
	ctx, stop := cli.Interruptible(cmd.Context())
	defer stop()
	c, err := t.client()
	if err != nil || op.Ended() {
		return op, err
	}
	printed := ""
	printedAt := time.Now()
	heard := time.Now()
	moved := time.Now()
	poll.Until(ctx, p.total, func() bool {
		var now *api.Operation
		if now, err = c.Operation(ctx, op.ID); err != nil {
			return !client.Temporary(err) || time.Since(heard) > nodeSilenceMax
		}
		op, heard = *now, time.Now()
		if op.State != api.StateBlocked {
			moved = heard
		}
		line := label + ":"
		if op.TotalBytes > 0 {
			line += " " + bar(int(op.DoneBytes>>20), int(op.TotalBytes>>20), 30)
		}
		line = strings.TrimSpace(line + " " + op.Message)
		if line != printed && time.Since(printedAt) >= progressInterval && !op.Ended() {
			printed, printedAt = line, time.Now()
			fmt.Fprintln(cmd.ErrOrStderr(), line)
		}
		return op.Ended() || heard.Sub(moved) > p.blocked
	})
	if ctx.Err() != nil {
		cmd.SetContext(ctx) // a command with several objects waits for none of the others
		return op, nil
	}
	return op, t.explain(err)
}

// operationOf returns a volume's operation of a kind. One that is not listed any more is done.
func operationOf(v *api.Volume, kind string) api.Operation {
	if i := slices.IndexFunc(v.Operations, func(op api.Operation) bool { return op.Kind == kind }); i >= 0 {
		return v.Operations[i]
	}
	return api.Operation{State: api.StateDone}
}
