package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
	"clade/raid/blockmap"
)

// NewSnapshotCommand returns 'clade snapshot'.
func NewSnapshotCommand() *cobra.Command {
	env := newCommandEnv()
	return cli.ExitByCode(env.group(&cobra.Command{
		Use:   "snapshot",
		Short: "Create, roll back, export and send snapshots",
		Long: `Create, roll back, export and send snapshots.

With --group GROUP in place of a volume, create, list, rollback, delete and schedule
run the corresponding command of 'clade group'.`,
	}, snapshotCreateCommand(env), readOnly(snapshotListCommand(env)), snapshotRollbackCommand(env),
		snapshotDeleteCommand(env), readOnlyIfBare(snapshotScheduleCommand(env)), snapshotKeepCommand(env),
		snapshotExportCommand(env), snapshotUnexportCommand(env), snapshotSendCommand(env.node),
		snapshotReceiveCommand(env)))
}

func snapshotCreateCommand(env *commandEnv) *cobra.Command {
	return env.repeat.addFlag(&cobra.Command{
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
			v, err := env.node.volumes().find(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			object := "snapshot " + v.Name + "@" + args[1]
			if _, err := existing(env.repeat, object, func(c *client.Client) (*api.Snapshot, error) {
				return c.Snapshot(cmd.Context(), byID(v), args[1])
			}); err != nil {
				return err
			}
			spec := api.SnapshotSpec{Name: args[1], Exclusive: !env.repeat.allowed}
			made, err := ask(env.node, func(c *client.Client) (*api.Snapshot, error) {
				return c.CreateSnapshot(cmd.Context(), byID(v), spec)
			})
			if err != nil {
				return err
			}
			out := wire.Snapshot{Name: made.Name, ID: made.ID, CreatedMs: made.CreatedMs, SizeBytes: made.SizeBytes,
				WrittenBytes: made.WrittenBytes, State: "ready"}
			return env.out.print(cmd, out, func(w io.Writer) {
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

func takenText(s *wire.Snapshot) string { return timetext.Local(s.CreatedMs) }

func snapshotDeleteCommand(env *commandEnv) *cobra.Command {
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
				v, x, err := env.node.snapshots().find(cmd.Context(), arg)
				if err != nil {
					return err
				}
				planned, err := ask(env.node, func(c *client.Client) (*api.Result, error) {
					return c.DeleteSnapshot(cmd.Context(), byID(v), x.ID, api.ActionOptions{DryRun: true})
				})
				if err != nil {
					return err
				}
				loss := fmt.Sprintf("Snapshot %s, taken at %s, will be lost.",
					namedSnapshot(v, x.Name), takenText(x))
				if !slices.Contains(losses, loss) {
					list, losses = append(list, doomed{v, x}), append(losses, loss)
					plans = append(plans, planned)
				}
			}
			if f.dryRun {
				return env.out.dryRun(cmd, joinDryRuns(plans))
			}
			if err := cli.Confirm(cmd, f.yes, "%s", strings.Join(losses, "\n")); err != nil {
				return err
			}
			return forEach(cmd, env, list, func(d *doomed) (outcome, error) {
				done := outcome{map[string]any{"volume": d.v.Address, "name": d.x.Name, "deleted": true},
					"snapshot " + namedSnapshot(d.v, d.x.Name) + " is deleted"}
				return done, env.node.snapshots().delete(cmd.Context(), d.v, d.x.ID)
			})
		},
	}
	return f.add(cmd)
}

func snapshotRollbackCommand(env *commandEnv) *cobra.Command {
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
			v, s, err := env.node.snapshots().find(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			rollBack := func(dryRun bool) (*api.Result, error) {
				return ask(env.node, func(c *client.Client) (*api.Result, error) {
					return c.Rollback(cmd.Context(), byID(v), s.ID, api.RollbackOptions{Force: force, DryRun: dryRun})
				})
			}
			planned, err := rollBack(true)
			if err != nil {
				return err
			}
			if f.dryRun {
				return env.out.dryRun(cmd, planned)
			}
			if err := cli.Confirm(cmd, f.yes, "Volume %s (%s) will be as it was at %s.",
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
			return env.out.print(cmd, out, func(w io.Writer) {
				fmt.Fprintf(w, "volume %s is rolled back to %s. %s\n", named(v), s.Name, next)
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "roll it back even if a host has it open")
	return f.add(cmd)
}

func snapshotKeepCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "keep VOLUME@NAME", Short: "Exempt a scheduled snapshot from automatic deletion", Args: cli.ExactArgs(1),
		Long: `Exempt a scheduled snapshot from automatic deletion.

The snapshot becomes a manual one. Neither the schedule's retention nor a shortage of
space deletes it; only clade snapshot delete does. A recovery point of a replicated group
is kept on all members.`,
		Example: "  clade snapshot keep e7.1@auto-20261225-180000",
		RunE: func(cmd *cobra.Command, args []string) error {
			v, s, err := env.node.snapshots().find(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			q := wire.SnapshotRequest{Op: wire.SnapshotKeep, Name: s.Name, ID: s.ID}
			kept, err := env.node.snapshots().askOwner(cmd.Context(), v, q)
			if err != nil {
				return err
			}
			if len(kept.Snapshots) > 1 {
				warn(cmd, "it is part of a recovery point of group "+v.Group+", and is kept on all members")
			}
			return env.out.print(cmd, kept.Snapshots[0], func(w io.Writer) {
				fmt.Fprintf(w, "snapshot %s is kept until you delete it\n", namedSnapshot(v, s.Name))
			})
		},
	}
}
