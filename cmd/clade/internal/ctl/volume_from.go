package ctl

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin"
	"clade/cluster/refusal"
	"clade/cluster/report"
	"clade/cluster/transfers"
	"clade/cluster/wire"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

// createFrom makes a thin volume and copies a snapshot into it. If the slot or name that is given is that of such a copy that has stopped, it goes on
// with that.
func (f *createFlags) createFrom(cmd *cobra.Command, t *Target) error {
	ctx := cmd.Context()
	size, err := cli.ParseSize(cmd, f.size)
	switch {
	case err != nil:
		return err
	case f.noWait:
		return cli.WrongUsage(cmd, "--from copies while the command runs, so it cannot do with --no-wait")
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
	f.thin = true
	c, id, err := f.stoppedCopy(cmd, t, x)
	if err == nil && c == nil {
		var reply *wire.AdminReply
		if c, reply, err = f.create(cmd, t); err == nil {
			id = reply.Volume
		}
	}
	if err != nil {
		return err
	}
	var got transfers.Received
	if err := t.call(ctx, http.MethodPost, admin.PathClone, admin.CloneRequest{Vol: id, FromVol: of.ID, Name: x.Name}, &got); err != nil {
		has, unknown := t.snapshots(ctx, &report.VolumeStatus{ID: id})
		if next := afterCopy(c, x, has, unknown == nil); next != "" {
			return refusal.WithCode(refusal.CodeOf(err), cli.Fail(cli.Failed, next, "volume %q is made, but the copy has failed: %v", c.Name, err))
		}
	}
	return f.await(cmd, t, c, id)
}

// afterCopy says what to do after a copy of x has failed, by what the new volume has, if that is known. It returns "" if only the answer was lost.
func afterCopy(c *membership.Create, x *wire.Snapshot, has *wire.SnapshotReply, known bool) string {
	switch {
	case known && has.ClonedFrom == x.ID:
		return ""
	case known && has.Receiving == nil:
		return fmt.Sprintf("Nothing was copied. Before you repeat the command: clade volume delete %s", c.Name)
	}
	return fmt.Sprintf("To go on, repeat the command with --slot %d. To give it up: clade volume delete %s", c.Slot, c.Name)
}

// stoppedCopy returns the volume that the flags name, if it has a part of a snapshot; nil: there is none.
func (f *createFlags) stoppedCopy(cmd *cobra.Command, t *Target, x *wire.Snapshot) (*membership.Create, raid.VolumeID, error) {
	s, err := t.Status(cmd.Context())
	if err != nil {
		return nil, 0, err
	}
	i := slices.IndexFunc(s.Volumes, func(v report.VolumeStatus) bool {
		return (f.slot >= 0 || f.name != "") && (f.slot < 0 || int(v.Slot) == f.slot) && (f.name == "" || v.Name == f.name)
	})
	if i < 0 || !s.Volumes[i].Thin {
		return nil, 0, nil
	}
	v := &s.Volumes[i]
	has, err := t.snapshots(cmd.Context(), v)
	if err != nil || has.Receiving == nil || has.Receiving.ID != x.ID {
		return nil, 0, err
	}
	return &membership.Create{Slot: v.Slot, Name: v.Name}, v.ID, nil
}
