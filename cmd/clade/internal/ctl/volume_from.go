package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

// createFrom makes a thin volume and copies a snapshot into it. If the slot or name that is given is that of such a copy that has stopped, it goes on
// with that.
func (f *createFlags) createFrom(cmd *cobra.Command, t *Target) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	size, err := cli.ParseSize(cmd, f.size)
	switch {
	case err != nil:
		return err
	case f.noWait:
		return cli.WrongUsage(cmd, "--from cannot be combined with --no-wait, but the copy continues if you "+
			"interrupt the command")
	case cmd.Flags().Changed("thin") && !f.thin:
		return cli.WrongUsage(cmd, "a volume that is made from a snapshot is thin")
	}
	of, x, err := t.snapshot(ctx, f.from)
	switch {
	case err != nil:
		return err
	case size == 0:
		f.size = fmt.Sprintf("%dB", x.SizeBytes)
	case size < x.SizeBytes:
		return cli.WrongUsage(cmd, "--size %s is less than the %s (%d bytes) of the snapshot; leave it out", f.size, humanize.IBytes(x.SizeBytes), x.SizeBytes)
	}
	f.source = of
	s, err := t.Status(ctx)
	if err != nil {
		return err
	}
	c, id, err := f.stoppedCopy(cmd, t, s.Volumes, x)
	created := c == nil
	if err == nil && created {
		var spec api.VolumeSpec
		var v *api.Volume
		if spec, err = f.spec(cmd); err != nil {
			return err
		}
		// A node that is known to be new starts the copy with the volume. The call below joins it.
		if spec.Thin = true; membership.CapDiscardCopy.At(s.FeatureLevel) {
			spec.FromSnapshot = &api.SnapshotRef{Volume: byID(of), Snapshot: x.ID}
		}
		if v, err = t.create(ctx, spec); err != nil {
			return copyNotStarted(err)
		}
		c, id = &membership.Create{Slot: uint8(v.Slot), Name: v.Name}, raid.VolumeID(v.ID)
	}
	if err != nil {
		return err
	}
	var got snapcopy.Received
	q := lowlevel.CopyRequest{Vol: id, FromVol: of.ID, Name: x.Name}
	if err := t.call(ctx, http.MethodPost, lowlevel.PathCopy, q, &got); err != nil {
		if ctx.Err() != nil {
			return cli.Fail(cli.Failed, afterCopy(c, x, nil, false),
				"stopped waiting; the copy into volume %q continues in the background", c.Name)
		}
		code := refusal.CodeOf(err)
		if created && (code == refusal.NoRoom || code == refusal.NotFound) { // it could never be resumed
			if _, failed := t.request(ctx, wire.AdminRequest{Kind: "delete", Vol: id}); failed == nil {
				return refusal.WithCode(code, cli.Fail(cli.Refused, afterRefusedCopy[code],
					"no volume was created: %v", err))
			}
		}
		has, unknown := t.snapshots(ctx, &report.VolumeStatus{ID: id})
		if next := afterCopy(c, x, has, unknown == nil); next != "" {
			return refusal.WithCode(code,
				cli.Fail(cli.Failed, next, "volume %q was created, but the copy has failed: %v", c.Name, err))
		}
	}
	return f.await(cmd, t, c.Name, id)
}

// copyNotStarted explains the error of the request that creates a volume and starts its copy.
func copyNotStarted(err error) error {
	code := refusal.CodeOf(err)
	if next := afterRefusedCopy[code]; next != "" && !strings.Contains(err.Error(), "still exists") {
		return refusal.WithCode(code, cli.Fail(cli.Refused, next, "no volume was created: %v", err))
	}
	if e, ok := errors.AsType[*cli.Error](err); ok && e.Code == cli.Unreachable {
		return cli.Fail(cli.Failed, "If clade volume list shows the volume, its copy continues in the background.",
			"stopped waiting for the copy: %v", err)
	}
	return err
}

// afterRefusedCopy says what to do after a copy has failed and its volume was deleted again.
var afterRefusedCopy = map[refusal.Code]string{
	refusal.NoRoom:   "Free some space or add disks. To read the snapshot without copying it: clade snapshot export",
	refusal.NotFound: "Choose another snapshot: clade snapshot list",
}

// afterCopy says what to do after a copy of x has failed, by what the new volume has, if that is known. It returns "" if only the answer was lost.
func afterCopy(c *membership.Create, x *wire.Snapshot, has *wire.SnapshotReply, known bool) string {
	remove := refusal.Command("volume", "delete", c.Name)
	switch {
	case known && has.ClonedFrom == x.ID:
		return ""
	case known && has.Receiving == nil:
		return "Nothing was copied. Before you repeat the command: " + remove
	case known && has.Receiving.Discarded && !has.Receiving.Pending:
		return "The volume holds none of the data, and is closed to hosts. To delete it: " + remove
	}
	return fmt.Sprintf("To resume it or wait for it, repeat the command with --slot %d. To abort: %s", c.Slot, remove)
}

// stoppedCopy returns the volume that the flags name, if it has a part of a snapshot; nil: there is none.
func (f *createFlags) stoppedCopy(cmd *cobra.Command, t *Target, volumes []report.VolumeStatus,
	x *wire.Snapshot) (*membership.Create, raid.VolumeID, error) {
	i := slices.IndexFunc(volumes, func(v report.VolumeStatus) bool {
		return (f.slot >= 0 || f.name != "") && (f.slot < 0 || int(v.Slot) == f.slot) && (f.name == "" || v.Name == f.name)
	})
	if i < 0 || !volumes[i].Thin {
		return nil, 0, nil
	}
	v := &volumes[i]
	has, err := t.snapshots(cmd.Context(), v)
	if err != nil || has.Receiving == nil || has.Receiving.ID != x.ID {
		return nil, 0, err
	}
	return &membership.Create{Slot: v.Slot, Name: v.Name}, v.ID, nil
}
