package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/core/wire"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/raid/blockmap"
)

// NewSnapshotCommand returns 'clade snapshot'.
func NewSnapshotCommand() *cobra.Command {
	var t Target
	return cli.ExitByCode(t.group(&cobra.Command{
		Use:   "snapshot",
		Short: "Create, roll back, export and send snapshots",
		Long: `Create, roll back, export and send snapshots.

With --group GROUP in place of a volume, create, list, rollback, delete and schedule
run the corresponding command of 'clade group'.`,
	}, snapshotCreateCommand(&t), readOnly(snapshotListCommand(&t)), snapshotRollbackCommand(&t),
		snapshotDeleteCommand(&t), readOnlyIfBare(snapshotScheduleCommand(&t)), snapshotKeepCommand(&t),
		snapshotExportCommand(&t), snapshotUnexportCommand(&t), snapshotSendCommand(&t), snapshotReceiveCommand(&t)))
}

// askSnapshot sends a request that has no route in the resource API to a volume's owner.
func (t *Target) askSnapshot(ctx context.Context, v *report.VolumeStatus, q wire.SnapshotRequest) (*wire.SnapshotReply, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, reply := wire.AdminRequest{Kind: "snapshot", Vol: v.ID, Snapshot: &q}, &wire.AdminReply{}
	if err := t.post(ctx, lowlevel.PathRequest, request, reply); err != nil {
		return nil, err
	}
	if reply.Snapshots == nil {
		return nil, refusal.Fail(refusal.Failed, "Are both ends of the same version? See: clade version", "the answer of the node has no snapshots")
	}
	return reply.Snapshots, nil
}

// snapshots returns a volume's snapshots and its schedule.
func (t *Target) snapshots(ctx context.Context, v *report.VolumeStatus) (*wire.SnapshotReply, error) {
	return t.listSnapshots(ctx, v, false)
}

// listSnapshots is like snapshots. With usage, it also asks what deleting each snapshot would free.
// The resource API lacks that figure, the pins and the unfinished receive, and builds a status for
// each volume that is listed.
func (t *Target) listSnapshots(ctx context.Context, v *report.VolumeStatus, usage bool) (*wire.SnapshotReply, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out := &wire.SnapshotReply{Schedule: &wire.Schedule{}}
	path := fmt.Sprintf("%s?volume=%d&usage=%t", lowlevel.PathSnapshots, v.ID, usage)
	return out, t.get(ctx, path, out)
}

// snapshot finds the snapshot that VOLUME@NAME names.
func (t *Target) snapshot(ctx context.Context, arg string) (*report.VolumeStatus, *wire.Snapshot, error) {
	volume, name, _ := strings.Cut(arg, "@")
	if volume == "" || name == "" {
		return nil, nil, refusal.Fail(refusal.Usage, "Write VOLUME@NAME, as in e7.1@before-upgrade. For the names: clade snapshot list VOLUME",
			"%q names no snapshot", arg)
	}
	v, err := t.volume(ctx, volume)
	if err != nil {
		return nil, nil, noAnswerIsUnreachable(err)
	}
	have, err := t.snapshots(ctx, v)
	if err != nil {
		return nil, nil, err
	}
	for i := range have.Snapshots {
		if s := &have.Snapshots[i]; s.Name == name {
			return v, s, nil
		}
	}
	next := "See: " + refusal.Command("snapshot", "list", v.Address)
	if near := config.Nearest(name, cli.Texts(have.Snapshots, func(s wire.Snapshot) string { return s.Name })); near != "" {
		next = fmt.Sprintf("Did you mean %q? %s", near, next)
	}
	return nil, nil, refusal.Refuse(refusal.NotFound, next, "volume %s has no snapshot %q", named(v), name)
}

func snapshotCreateCommand(t *Target) *cobra.Command {
	return t.repeatable(&cobra.Command{
		Use: "create VOLUME NAME", Short: "Take a snapshot of a volume while it is in use",
		Long: `Take a snapshot of a volume while it is in use.

A snapshot is a crash-consistent, point-in-time image that contains every acknowledged
write. To include data that is still in the host's cache, freeze the file system
meanwhile (fsfreeze). A snapshot uses space only as the volume is overwritten.

The first snapshot of a volume reserves some space on the disks, and hosts see one slow
request. For a consistent snapshot of several volumes, see clade group.`,
		Example: "  clade snapshot create e7.1 before-upgrade",
		Args:    cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if volume, name, ok := strings.Cut(args[0], "@"); ok && len(args) == 1 {
				args = []string{volume, name}
			}
			if err := checkCreate(cmd, args); err != nil {
				return err
			}
			v, err := t.volume(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if _, err := existing(t, "snapshot "+v.Name+"@"+args[1], func(c *client.Client) (*api.Snapshot, error) {
				return c.Snapshot(cmd.Context(), byID(v), args[1])
			}); err != nil {
				return err
			}
			spec := api.SnapshotSpec{Name: args[1], Exclusive: !t.repeat.allowed}
			made, err := ask(t, func(c *client.Client) (*api.Snapshot, error) {
				return c.CreateSnapshot(cmd.Context(), byID(v), spec)
			})
			if err != nil {
				return err
			}
			out := wire.Snapshot{Name: made.Name, ID: made.ID, CreatedMs: made.CreatedMs, SizeBytes: made.SizeBytes,
				WrittenBytes: made.WrittenBytes, State: "ready"}
			return t.Print(cmd, out, func(w io.Writer) {
				fmt.Fprintf(w, "snapshot %s is taken\n", namedSnapshot(v, args[1]))
			})
		},
	})
}

// checkCreate returns what is wrong with the arguments of snapshot create.
func checkCreate(cmd *cobra.Command, args []string) error {
	if len(args) < 2 {
		return cli.WrongUsage(cmd, "the snapshot needs a name, as in: %s",
			refusal.Command("snapshot", "create", args[0], "before-upgrade"))
	}
	if _, err := volref.ParseAddress(args[len(args)-1]); err == nil && len(args) == 2 {
		return cli.WrongUsage(cmd, "the name %s would be taken for a volume's address: choose another", args[1])
	}
	if len(args) > 2 {
		return refusal.Fail(refusal.Usage, "For a consistent snapshot of several volumes, see: clade group --help. "+
			"Quote a name that contains spaces.",
			"a snapshot covers one volume: give one volume and one name")
	}
	if err := blockmap.CheckName(args[1]); err != nil {
		return cli.WrongUsage(cmd, "%w", err)
	}
	return nil
}

func takenText(s *wire.Snapshot) string { return utcText(s.CreatedMs) }

func (t *Target) deleteSnapshot(ctx context.Context, v *report.VolumeStatus, id string) error {
	return t.do(func(c *client.Client) error {
		return errorOf(c.DeleteSnapshot(ctx, byID(v), id, api.ActionOptions{}))
	})
}

func snapshotDeleteCommand(t *Target) *cobra.Command {
	var f confirmation
	cmd := &cobra.Command{
		Use: "delete VOLUME@NAME...", Short: "Delete snapshots", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: `Delete snapshots, after one confirmation. If any of them cannot be deleted, none is.

The volume and its other snapshots are not affected. Space that only this snapshot
holds is freed in the background; clade snapshot list shows how much. A snapshot that
is exported, has clones, or is the base of an unfinished receive cannot be deleted.`,
		Example: "  clade snapshot delete e7.1@before-upgrade --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			type doomed struct {
				v *report.VolumeStatus
				x *wire.Snapshot
			}
			var list []doomed
			var losses []string
			var plans []*api.Result
			for _, arg := range args {
				v, x, err := t.snapshot(cmd.Context(), arg)
				if err != nil {
					return err
				}
				planned, err := ask(t, func(c *client.Client) (*api.Result, error) {
					return c.DeleteSnapshot(cmd.Context(), byID(v), x.ID, api.ActionOptions{DryRun: true})
				})
				if err != nil {
					return err
				}
				loss := fmt.Sprintf("Snapshot %s, taken at %s UTC, will be lost.",
					namedSnapshot(v, x.Name), takenText(x))
				if !slices.Contains(losses, loss) {
					list, losses = append(list, doomed{v, x}), append(losses, loss)
					plans = append(plans, planned)
				}
			}
			if f.dryRun {
				return t.printDryRun(cmd, joinDryRuns(plans))
			}
			if err := cli.Confirm(cmd, f.yes, "%s", strings.Join(losses, "\n")); err != nil {
				return err
			}
			return forEach(cmd, t, list, func(d *doomed) (outcome, error) {
				done := outcome{map[string]any{"volume": d.v.Address, "name": d.x.Name, "deleted": true},
					"snapshot " + namedSnapshot(d.v, d.x.Name) + " is deleted"}
				return done, t.deleteSnapshot(cmd.Context(), d.v, d.x.ID)
			})
		},
	}
	return f.add(cmd)
}

func snapshotRollbackCommand(t *Target) *cobra.Command {
	var f confirmation
	var force bool
	cmd := &cobra.Command{
		Use: "rollback VOLUME@NAME", Short: "Roll a volume back to a snapshot", Args: cli.ExactArgs(1),
		Long: `Roll a volume back to a snapshot.

No data is copied or lost: the current contents become the snapshot before-rollback-TIME,
so the rollback can be undone. Newer snapshots and the volume's size are kept. An
unfinished receive is discarded instead, because its contents are inconsistent.

The rollback is refused while a host has the volume open: see clade volume clients.
With --force it proceeds, and that host gets no answers until it has closed the device,
because its cache no longer matches the volume.`,
		Example: "  clade snapshot rollback e7.1@before-upgrade --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			v, s, err := t.snapshot(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			rollBack := func(dryRun bool) (*api.Result, error) {
				return ask(t, func(c *client.Client) (*api.Result, error) {
					return c.Rollback(cmd.Context(), byID(v), s.ID, api.RollbackOptions{Force: force, DryRun: dryRun})
				})
			}
			planned, err := rollBack(true)
			if err != nil {
				return err
			}
			if f.dryRun {
				return t.printDryRun(cmd, planned)
			}
			if err := cli.Confirm(cmd, f.yes, "Volume %s (%s) will be as it was at %s UTC.",
				v.Address, v.Name, takenText(s)); err != nil {
				return err
			}
			result, err := rollBack(false)
			if err != nil {
				return err
			}
			undo := result.UndoSnapshot
			next := "To undo that: " + refusal.Command("snapshot", "rollback", v.Address+"@"+undo)
			if undo == "" {
				next = "Its unfinished receive was discarded."
			}
			out := map[string]any{"volume": v.Address, "name": s.Name, "undo": undo, "discarded": undo == ""}
			return t.Print(cmd, out, func(w io.Writer) {
				fmt.Fprintf(w, "volume %s is rolled back to %s. %s\n", named(v), s.Name, next)
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "roll it back even if a host has it open")
	return f.add(cmd)
}

func snapshotKeepCommand(t *Target) *cobra.Command {
	return &cobra.Command{
		Use: "keep VOLUME@NAME", Short: "Exempt a scheduled snapshot from automatic deletion", Args: cli.ExactArgs(1),
		Long: `Exempt a scheduled snapshot from automatic deletion.

The snapshot becomes a manual one. Neither the schedule's retention nor a shortage of
space deletes it; only clade snapshot delete does. A recovery point of a replicated group
is kept on all members.`,
		Example: "  clade snapshot keep e7.1@auto-20261225-180000",
		RunE: func(cmd *cobra.Command, args []string) error {
			v, s, err := t.snapshot(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			q := wire.SnapshotRequest{Op: wire.SnapshotKeep, Name: s.Name, ID: s.ID}
			kept, err := t.askSnapshot(cmd.Context(), v, q)
			if err != nil {
				return err
			}
			if len(kept.Snapshots) > 1 {
				warn(cmd, "it is part of a recovery point of group "+v.Group+", and is kept on all members")
			}
			return t.Print(cmd, kept.Snapshots[0], func(w io.Writer) {
				fmt.Fprintf(w, "snapshot %s is kept until you delete it\n", namedSnapshot(v, s.Name))
			})
		},
	}
}
