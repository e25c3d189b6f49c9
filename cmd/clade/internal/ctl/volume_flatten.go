package ctl

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

const (
	// progressInterval is the shortest time between two lines of progress.
	progressInterval = 2 * time.Second
	// nodeSilenceMax is how long a waiting command tolerates a node that does not answer.
	nodeSilenceMax = 30 * time.Second
)

func volumeFlattenCommand(t *Target) *cobra.Command {
	var noWait, cancel bool
	flatten := func(cmd *cobra.Command, _ []string, _ *report.LocalStatus, v *report.VolumeStatus) error {
		ctx := cmd.Context()
		var started *api.Result
		err := t.do(func(c *client.Client) (err error) {
			if cancel {
				return c.Clones().CancelFlatten(ctx, byID(v))
			}
			started, err = c.Clones().Flatten(ctx, byID(v), api.ActionOptions{})
			return err
		})
		if err == nil && !cancel && !noWait {
			err = t.awaitFlatten(ctx, cmd.ErrOrStderr(), v, started.Operation)
		}
		if err == nil {
			v, err = t.volume(ctx, v.Address)
		}
		if err != nil {
			return err
		}
		t.warnIfFull(cmd)
		return t.Print(cmd, v, func(w io.Writer) {
			fmt.Fprintln(w, cli.Wrap(fmt.Sprintf("volume %s is %s", named(v), originText(v.Origin)), "  ", cli.Columns))
		})
	}
	cmd := &cobra.Command{
		Use: "flatten VOLUME", Short: "Make a clone independent of its parent", Args: cli.ExactArgs(1),
		Long: `Make a clone independent of its parent, by copying the blocks that it inherits.

Hosts keep using the clone. The command shows the progress until the flatten is complete.
The flatten continues if the command is interrupted or a node fails. It pauses when space
is short, and is cancelled automatically if hosts need the space.

--cancel frees the blocks that were copied, and leaves a working clone.`,
		Example: "  clade volume flatten vm1\n  clade volume flatten vm1 --no-wait",
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if cancel && noWait {
				return cli.WrongUsage(cmd, "--cancel cannot be combined with --no-wait")
			}
			return nil
		},
		RunE: about(t, findVolume, flatten),
	}
	cli.WaitFlags(cmd, &noWait, "the clone is independent")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the flatten in progress")
	return cli.ExitByCode(cmd)
}

// awaitFlatten prints the progress of a flatten until it has ended.
func (t *Target) awaitFlatten(ctx context.Context, w io.Writer, v *report.VolumeStatus, op *api.Operation) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := t.client()
	if err != nil {
		return err
	}
	again := refusal.Command("volume", "flatten", v.Address)
	for printed, printedAt, heard := "", time.Now(), time.Now(); !op.Ended(); {
		time.Sleep(100 * time.Millisecond)
		now, err := c.Operation(ctx, op.ID)
		switch {
		case ctx.Err() != nil, client.Temporary(err) && time.Since(heard) > nodeSilenceMax:
			signal.Ignore(os.Interrupt, syscall.SIGTERM) // timeout(1) sends its signal twice
			return cli.Fail(cli.Failed, "To wait for it: "+again+". To cancel it, add --cancel.",
				"stopped waiting; the flatten of volume %s continues in the background", named(v))
		case api.HasCode(err, api.CodeNotFound):
			return cli.Refuse(refusal.NotFound, "", "volume %s was deleted while it was being flattened", named(v))
		case client.Temporary(err):
			continue
		case err != nil:
			return t.explain(err)
		}
		op, heard = now, time.Now()
		line := fmt.Sprintf("flattening %s %s", bar(int(op.DoneBytes>>20), int(op.TotalBytes>>20), 30), op.Message)
		if line != printed && time.Since(printedAt) >= progressInterval && !op.Ended() {
			printed, printedAt = line, time.Now()
			fmt.Fprintln(w, strings.TrimSpace(line))
		}
	}
	switch op.State {
	case api.StateFailed:
		return cli.Refuse(refusal.NoRoom, "The clone still works. Free some space (see clade df), then run: "+again,
			"the flatten of volume %s was cancelled because the disks are full", named(v))
	case api.StateCancelled:
		return cli.Fail(cli.Failed, "The clone still works. To start again: "+again,
			"the flatten of volume %s was cancelled", named(v))
	}
	return nil
}
