package ctl

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func diskForgetCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	cmd := &cobra.Command{
		Use:   "forget DISK",
		Short: "Delete the orphaned data that clade recover left on a disk",
		Long: `Delete the orphaned data that clade recover left on a disk.

A disk that was missing during clade recover may hold volumes, or parts of volumes, that
the recovered cluster does not know. When the disk returns, it keeps that data, and
clade status reports it. This command deletes the orphaned data and nothing else.`,
		Example: "  clade disk forget 3",
		Args:    cli.ExactArgs(1),
		RunE: about(env, findDisk, func(cmd *cobra.Command, _ []string, _ *report.LocalStatus,
			d *report.DiskStatus) error {
			if err := f.send(cmd, env, api.OpForgetDisk, d.UUID); err != nil || f.dryRun {
				return err
			}
			if err := awaitForgotten(cmd.Context(), env.node, d); err != nil {
				return err
			}
			return env.out.print(cmd, map[string]any{"disk": d.ID, "forgotten": true},
				func(w io.Writer) { fmt.Fprintf(w, "disk %d has deleted its orphaned data\n", d.ID) })
		}),
	}
	return f.add(cmd)
}

// forgetWait is for how long the command waits for the disk.
const forgetWait = 20 * time.Second

func awaitForgotten(ctx context.Context, t *Target, d *report.DiskStatus) error {
	last, err := t.WaitFor(ctx, forgetWait, func(s *report.LocalStatus) bool {
		now, err := findDisk(forDisplay(s), fmt.Sprint(d.ID))
		return err == nil && len(now.Keeps) == 0
	})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && last != nil:
		return refusal.Fail(refusal.Failed, "See: clade status",
			"disk %d has not deleted its orphaned data yet; it does so as soon as its node runs", d.ID)
	}
	return err
}
