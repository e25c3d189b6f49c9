package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/raid"
)

// createFrom creates a thin volume and copies a snapshot into it. If the flags name a volume into
// which that copy has stopped, it resumes the copy.
func (f *createFlags) createFrom(cmd *cobra.Command, env *commandEnv) error {
	ctx := cmd.Context()
	spec, err := f.spec(cmd)
	switch {
	case err != nil:
		return err
	case f.noWait:
		return cli.WrongUsage(cmd, "--from cannot be combined with --no-wait, but the copy continues if you "+
			"interrupt the command")
	case cmd.Flags().Changed("thin") && !f.thin:
		return cli.WrongUsage(cmd, "a volume that is made from a snapshot is thin")
	}
	source, x, err := env.node.snapshots().find(ctx, f.from)
	if err != nil {
		return err
	}
	spec.Thin, spec.SizeBytes = true, cmp.Or(spec.SizeBytes, x.SizeBytes)
	spec.FromSnapshot = &api.SnapshotRef{Volume: byID(source), Snapshot: x.ID}
	if spec.SizeBytes < x.SizeBytes {
		return cli.WrongUsage(cmd, "--size %s is less than the %s (%d bytes) of the snapshot; leave it out",
			f.size, humanize.IBytes(x.SizeBytes), x.SizeBytes)
	}
	var v *api.Volume
	stopped := f.stoppedCopy(ctx, env.node)
	if stopped == nil {
		v, err = requestVolume(ctx, env, spec)
	} else { // the cluster refuses this unless the volume is a copy of the same snapshot
		again := api.VolumeSpec{Name: stopped.Name, SizeBytes: stopped.SizeBytes, FromSnapshot: spec.FromSnapshot}
		v, err = ask(env.node, func(c *client.Client) (*api.Volume, error) { return c.CreateVolume(ctx, again) })
	}
	// A lack of slots has the same code as a lack of space, but comes with its own advice.
	next := afterRefusedCopy[refusal.CodeOf(err)]
	if e, ok := errors.AsType[*refusal.Failure](err); ok && e.Next == "" && next != "" && stopped == nil {
		return refusal.Refuse(refusal.CodeOf(err), next, "no volume was created: %v", err)
	} else if err != nil {
		return err
	}
	if env.repeat.found() { // and complete, or it would count as stopped
		return f.await(cmd, env, v.Name, raid.VolumeID(v.ID))
	}
	if err := awaitCopy(cmd, env.node, v, stopped == nil); err != nil {
		return err
	}
	return f.await(cmd, env, v.Name, raid.VolumeID(v.ID))
}

// afterRefusedCopy says what to do after a copy has failed that could never be resumed.
var afterRefusedCopy = map[refusal.Code]string{
	refusal.NoRoom:   "Free some space or add disks. To read the snapshot without copying it: clade snapshot export",
	refusal.NotFound: "Choose another snapshot: clade snapshot list",
}

// awaitCopy waits until the copy into a volume is complete. If the copy can never complete, a
// volume that this command has created is deleted again.
func awaitCopy(cmd *cobra.Command, t *Target, v *api.Volume, created bool) error {
	progress := follower{node: t, label: "copying", total: poll.Forever}
	op, err := progress.follow(cmd, operationOf(v, api.KindCopy))
	code := refusal.Code(op.Code)
	next := fmt.Sprintf("To resume it or wait for it, repeat the command with --slot %d. To abort: %s", v.Slot,
		refusal.Command("volume", "delete", v.Address))
	switch {
	case op.State == api.StateDone:
		return nil
	case refusal.CodeOf(err) == refusal.NotFound:
		return err
	case op.State == api.StateRunning:
		return refusal.Fail(refusal.Failed, next,
			"stopped waiting; the copy into volume %q continues in the background", v.Name)
	case created && afterRefusedCopy[code] != "" && t.volumes().discardCopy(cmd.Context(), v) == nil:
		return refusal.Refuse(code, afterRefusedCopy[code], "no volume was created: %s", op.Message)
	}
	return refusal.WithCode(code,
		refusal.Fail(refusal.Failed, next, "volume %q was created, but the copy has failed: %s", v.Name, op.Message))
}

// stoppedCopy returns the volume that the flags name if it has an unfinished copy, or else nil.
func (f *createFlags) stoppedCopy(ctx context.Context, t *Target) *report.VolumeStatus {
	name := f.name
	if f.slot >= 0 {
		name = strconv.Itoa(f.slot)
	}
	v, err := t.volumes().find(ctx, name) // the request that creates a volume reports what is wrong
	if err != nil || !v.Thin || v.Name != cmp.Or(f.name, v.Name) {
		return nil
	}
	if has, err := t.snapshots().list(ctx, v); err != nil || has.Receiving == nil {
		return nil
	}
	return v
}
