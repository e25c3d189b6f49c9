package ctl

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/admin"
	"clade/cluster/config"
	"clade/cluster/refusal"
	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cluster/wire"
	"clade/cmd/clade/internal/cli"
	"clade/raid/blockmap"
)

// NewSnapshotCommand returns 'clade snapshot'.
func NewSnapshotCommand() *cobra.Command {
	var t Target
	return cli.ExitByCode(t.group(&cobra.Command{
		Use:   "snapshot",
		Short: "Keep moments of a volume, go back to them, and copy them elsewhere",
	}, snapshotCreateCommand(&t), snapshotListCommand(&t), snapshotRollbackCommand(&t), snapshotDeleteCommand(&t), snapshotScheduleCommand(&t),
		snapshotShowCommand(&t), snapshotHideCommand(&t), snapshotSendCommand(&t), snapshotReceiveCommand(&t)))
}

// askSnapshot puts a request to a volume's owner.
func (t *Target) askSnapshot(ctx context.Context, v *report.VolumeStatus, q wire.SnapshotRequest) (*wire.SnapshotReply, error) {
	reply, err := t.request(ctx, wire.AdminRequest{Kind: "snapshot", Vol: v.ID, Snapshot: &q})
	if err != nil {
		return nil, err
	}
	if reply.Snapshots == nil {
		return nil, cli.Fail(cli.Failed, "Are both ends of the same version? See: clade version", "the answer of the node has no snapshots")
	}
	return reply.Snapshots, nil
}

// snapshots returns a volume's snapshots and its schedule.
func (t *Target) snapshots(ctx context.Context, v *report.VolumeStatus) (*wire.SnapshotReply, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	out := &wire.SnapshotReply{Schedule: &wire.Schedule{}}
	return out, t.call(ctx, http.MethodGet, fmt.Sprintf("%s?volume=%d", admin.PathSnapshots, v.ID), nil, out)
}

// snapshot finds the snapshot that VOLUME@NAME names.
func (t *Target) snapshot(ctx context.Context, arg string) (*report.VolumeStatus, *wire.Snapshot, error) {
	volume, name, _ := strings.Cut(arg, "@")
	if volume == "" || name == "" {
		return nil, nil, cli.Fail(cli.Usage, "Write VOLUME@NAME, as in e7.1@before-upgrade. For the names: clade snapshot list VOLUME",
			"%q names no snapshot", arg)
	}
	v, err := t.volume(ctx, volume)
	if err != nil {
		return nil, nil, err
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
	next := "See: clade snapshot list " + v.Address
	if near := config.Nearest(name, cli.Texts(have.Snapshots, func(s wire.Snapshot) string { return s.Name })); near != "" {
		next = fmt.Sprintf("Did you mean %q? %s", near, next)
	}
	return nil, nil, cli.Refuse(refusal.NotFound, next, "volume %s has no snapshot %q", v.Address, name)
}

func snapshotCreateCommand(t *Target) *cobra.Command {
	return &cobra.Command{
		Use: "create VOLUME NAME", Short: "Take a snapshot of a volume while it is in use",
		Long: `Take a snapshot of a volume while it is in use.

The snapshot has what a disk has after a power cut: all writes that were answered. For
more, freeze the file system meanwhile (fsfreeze). It takes room only for what is
written to the volume later.

The first snapshot of a volume takes some room on the disks first, and hosts see one
slow request. Snapshots of several volumes are not of one moment: freeze all of them,
then take one after the other.`,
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
			made, err := t.askSnapshot(cmd.Context(), v, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: args[1]})
			if err != nil {
				return err
			}
			return t.Print(cmd, made.Snapshots[0], func(w io.Writer) { fmt.Fprintf(w, "snapshot %s@%s is taken\n", v.Address, args[1]) })
		},
	}
}

// checkCreate returns what is wrong with the arguments of snapshot create.
func checkCreate(cmd *cobra.Command, args []string) error {
	if len(args) < 2 {
		return cli.WrongUsage(cmd, "the snapshot needs a name, as in: clade snapshot create %s before-upgrade", args[0])
	}
	if _, err := cli.ParseAddress(args[len(args)-1]); err == nil && len(args) == 2 {
		return cli.WrongUsage(cmd, "the name %s would be taken for a volume's address: choose another", args[1])
	}
	if len(args) > 2 {
		return cli.Fail(cli.Usage, "For one moment of several volumes: freeze their file systems (fsfreeze --freeze), take a snapshot of each, "+
			"then unfreeze them. Put a name with spaces in quotes.", "a snapshot is of one volume: give one volume and one name")
	}
	if err := blockmap.CheckName(args[1]); err != nil {
		return cli.WrongUsage(cmd, "%w", err)
	}
	return nil
}

func snapshotListCommand(t *Target) *cobra.Command {
	return &cobra.Command{
		Use: "list VOLUME", Aliases: []string{"ls"}, Short: "List the snapshots of a volume, the oldest first", Args: cli.ExactArgs(1),
		Long: `List the snapshots of a volume, the oldest first.

WRITTEN is the room that the volume took between the snapshot before and this one.`,
		RunE: about(t, findVolume, func(cmd *cobra.Command, _ []string, s *runtime.Status, v *report.VolumeStatus) error {
			have, err := t.snapshots(cmd.Context(), v)
			if err != nil {
				return err
			}
			return t.Print(cmd, have.Snapshots, func(w io.Writer) { printSnapshots(w, s.Shelf, v, have) })
		}),
	}
}

func printSnapshots(w io.Writer, shelf uint16, v *report.VolumeStatus, have *wire.SnapshotReply) {
	if len(have.Snapshots) == 0 {
		fmt.Fprintf(w, "volume %[1]s has no snapshots. To take one: clade snapshot create %[1]s NAME\n", v.Address)
		return
	}
	tw := cli.PlainTable(w, "NAME", "TAKEN (UTC)", "BY", "SIZE", "WRITTEN", "SHOWN AS")
	for _, s := range have.Snapshots {
		by, shown := "operator", "-"
		if s.Scheduled {
			by = "schedule"
		}
		if s.Slot != nil {
			shown = fmt.Sprintf("e%d.%d", shelf, *s.Slot)
		}
		tw.AppendRow(table.Row{s.Name, takenText(&s), by, humanize.IBytes(s.SizeBytes), humanize.IBytes(s.WrittenBytes), shown})
	}
	tw.Render()
}

func takenText(s *wire.Snapshot) string {
	return time.UnixMilli(s.CreatedMs).UTC().Format(time.DateTime)
}

func snapshotDeleteCommand(t *Target) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete VOLUME@NAME", Short: "Delete a snapshot", Args: cli.ExactArgs(1),
		Long: `Delete a snapshot.

The volume and its other snapshots stay as they are. The room that only this snapshot
took becomes free in the background.`,
		Example: "  clade snapshot delete e7.1@before-upgrade --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			v, s, err := t.snapshot(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if err := cli.Confirm(cmd, yes, "Snapshot %s@%s of %s UTC will be lost.", v.Address, s.Name, takenText(s)); err != nil {
				return err
			}
			if _, err := t.askSnapshot(cmd.Context(), v, wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: s.Name, ID: s.ID}); err != nil {
				return err
			}
			return t.Print(cmd, map[string]any{"volume": v.Address, "name": s.Name, "deleted": true},
				func(w io.Writer) { fmt.Fprintf(w, "snapshot %s@%s is deleted\n", v.Address, s.Name) })
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}

func snapshotRollbackCommand(t *Target) *cobra.Command {
	var yes, force bool
	cmd := &cobra.Command{
		Use: "rollback VOLUME@NAME", Short: "Make a volume what it was at a snapshot", Args: cli.ExactArgs(1),
		Long: `Make a volume what it was at a snapshot.

Nothing is copied, and nothing is lost: what the volume has now becomes the snapshot
before-rollback-TIME, to which you can roll back in turn. Newer snapshots stay, and so
does the volume's size.

This is refused while a host has the volume open: see clade volume clients. With
--force it is done anyway. That host then gets no answers until it has closed the
device, because its cache does not fit the volume any more.`,
		Example: "  clade snapshot rollback e7.1@before-upgrade --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			v, s, err := t.snapshot(cmd.Context(), args[0])
			if err == nil && !force {
				err = t.closed(cmd.Context(), v, s)
			}
			if err != nil {
				return err
			}
			if err := cli.Confirm(cmd, yes, "Volume %s (%s) will be as it was at %s UTC.", v.Address, v.Name, takenText(s)); err != nil {
				return err
			}
			kept, err := t.askSnapshot(cmd.Context(), v, wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: s.Name, ID: s.ID, Force: force})
			if err != nil {
				return err
			}
			undo := kept.Snapshots[0].Name
			return t.Print(cmd, map[string]any{"volume": v.Address, "name": s.Name, "undo": undo}, func(w io.Writer) {
				fmt.Fprintf(w, "volume %[1]s is rolled back to %[2]s. To undo that: clade snapshot rollback %[1]s@%[3]s\n", v.Address, s.Name, undo)
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.Flags().BoolVar(&force, "force", false, "roll it back even if a host has it open")
	return cmd
}

// closed refuses a rollback while hosts have the volume open. The owner checks again.
func (t *Target) closed(ctx context.Context, v *report.VolumeStatus, to *wire.Snapshot) error {
	var open []string
	_, _ = t.WaitFor(ctx, closeMax, func(s *runtime.Status) bool { // what else is wrong shows with the request
		open = nil
		if now, err := findVolume(s, v.Address); err == nil {
			for _, c := range now.Clients {
				if c.Open && !c.Former {
					open = append(open, fmt.Sprintf("%s (last I/O %s)", c.MAC, ago(c.IOAgeNs)))
				}
			}
		}
		return len(open) == 0
	})
	if len(open) == 0 {
		return nil
	}
	return cli.Refuse(refusal.InUse, fmt.Sprintf("On that host: umount /dev/etherd/%[1]s. Then try again. If the host is gone, or shall lose the volume: "+
		"clade snapshot rollback %[1]s@%[2]s --force", v.Address, to.Name), "volume %s may still be in use by %s", v.Address, strings.Join(open, ", "))
}
