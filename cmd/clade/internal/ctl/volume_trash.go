package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/csi"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

// trashListing is what 'clade volume trash' prints as JSON.
type trashListing struct {
	PeriodSeconds int64                 `json:"period_seconds"` // 0: off
	Volumes       []report.VolumeStatus `json:"volumes"`
}

func volumeTrashCommand(env *commandEnv) *cobra.Command {
	var volume string
	cmd := &cobra.Command{
		Use: "trash [PERIOD|off]", Short: "List the trash, or set how long it keeps deleted volumes",
		Long: `List the trash, or set how long it keeps deleted volumes. It is off by default.

With a period, clade volume delete closes a volume and frees its name, but keeps its data,
snapshots and address until the period ends. clade volume undelete brings it back.
Full disks never empty the trash; clade volume delete --purge does.

--volume gives one volume its own period, until you set that to "default". A change does
not affect the volumes that are in the trash already.`,
		Example: "  clade volume trash 7d\n  clade volume trash off --volume scratch\n  clade volume trash",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if volume != "" {
				return volumeTrashPeriod(cmd, env, volume, args)
			}
			if len(args) == 1 {
				if _, err := service.ParseTrashPeriod(0, args[0]); err != nil {
					return cli.WrongUsage(cmd, "%v", err)
				}
				if _, err := changeSettings(cmd.Context(), env.node, api.Settings{TrashPeriod: args[0]}); err != nil {
					return err
				}
			}
			s, err := env.node.current(cmd.Context())
			if err != nil {
				return err
			}
			_, trashed := report.SplitTrash(s.Volumes)
			return env.out.print(cmd, trashListing{s.TrashSeconds, trashed}, func(w io.Writer) {
				if s.TrashSeconds == 0 {
					fmt.Fprintln(w, "the trash is off, except for volumes that have their own period")
				} else {
					fmt.Fprintln(w, "deleted volumes stay in the trash for", service.TrashPeriodText(s.TrashSeconds))
				}
				printTrash(w, trashed)
			})
		},
	}
	cmd.Flags().StringVar(&volume, "volume", "", "show or set the period of this volume instead of the cluster's")
	return cli.ExitByCode(cmd)
}

// volumeTrashPeriod shows the period of one volume, after setting it if args has one.
func volumeTrashPeriod(cmd *cobra.Command, env *commandEnv, name string, args []string) error {
	ctx, volumes := cmd.Context(), env.node.volumes()
	v, err := volumes.find(ctx, name)
	if err != nil {
		return err
	}
	if len(args) == 1 {
		if _, err := service.ParseTrashPeriod(v.ID, args[0]); err != nil {
			return cli.WrongUsage(cmd, "%v", err)
		}
		if err := volumes.update(ctx, v, api.VolumeUpdate{TrashPeriod: args[0]}); err != nil {
			return err
		}
		if v, err = volumes.changed(ctx, v); err != nil {
			return err
		}
	}
	return env.out.print(cmd, v, func(w io.Writer) { fmt.Fprintf(w, "volume %s: %s\n", named(v), deletionText(v)) })
}

// deletionText says what a deletion of the volume would do, or has done.
func deletionText(v *report.VolumeStatus) string {
	switch {
	case v.Trash != nil:
		return fmt.Sprintf("in the trash until %s; its name was %s", keptUntil(v.Trash), v.Trash.Name)
	case v.TrashSeconds == 0:
		return "a deletion is permanent"
	}
	return "a deletion moves it to the trash for " + service.TrashPeriodText(v.TrashSeconds)
}

func keptUntil(t *api.Trash) string {
	text := service.TrashPeriodText(t.PeriodSeconds) + " from now"
	if t.ExpiresMs != 0 {
		text = timetext.Local(t.ExpiresMs)
	}
	if t.NeededBy != "" {
		text += ", or while needed by " + t.NeededBy
	}
	return text
}

// printTrash prints a table of volumes in the trash, unless there are none.
func printTrash(w io.Writer, trashed []report.VolumeStatus) {
	if len(trashed) == 0 {
		return
	}
	fmt.Fprintln(w, "\nIn the trash (see clade volume undelete):")
	tw := cli.PlainTable(w, "VOLUME", "NAME", "WAS", "SIZE", "ALLOCATED", "SNAPSHOTS", "KEPT UNTIL")
	for _, v := range byAddress(trashed) {
		was := v.Trash.Name
		if claim := v.Labels[csi.LabelClaim]; claim != "" { // its name is a UUID, and part of the new one
			was = "claim " + v.Labels[csi.LabelNamespace] + "/" + claim
		}
		tw.AppendRow([]any{v.Address, v.Name, was, humanize.IBytes(v.SizeBytes),
			humanize.IBytes(v.AllocatedBytes), snapshotsCell(&v), keptUntil(v.Trash)})
	}
	tw.Render()
}

// findInTrash returns the volumes in the trash that the arguments name, each once.
func findInTrash(ctx context.Context, t *Target, args []string) (out []report.VolumeStatus, _ error) {
	s, err := t.current(ctx)
	if err != nil {
		return nil, err
	}
	for _, arg := range args {
		if v, err := findVolume(s, arg); err == nil && v.Trash != nil { // it may be a slot
			arg = byID(v)
		}
		v, err := service.FindInTrash(s.Status, arg)
		if err != nil {
			e := service.AsError(err)
			return nil, refusal.Refuse(refusal.Code(e.Code), "", "%s", e.Message)
		}
		if !slices.ContainsFunc(out, func(x report.VolumeStatus) bool { return x.ID == v.ID }) {
			out = append(out, *v)
		}
	}
	return out, nil
}

func volumeUndeleteCommand(env *commandEnv) *cobra.Command {
	var spec api.UndeleteSpec
	var dryRun bool
	cmd := &cobra.Command{
		Use: "undelete VOLUME", Short: "Bring a deleted volume back from the trash", Args: cli.ExactArgs(1),
		Long: `Bring a deleted volume back from the trash. Give the name that it had, its name in the
trash, or its address. clade volume trash lists them.

The volume returns with its data, snapshots, address, serial number, hosts, group,
schedules and other settings. Its replication does not resume.`,
		Example: "  clade volume undelete db\n  clade volume undelete trash-12-db --name db-old",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			found, err := findInTrash(ctx, env.node, args)
			if err != nil {
				return err
			}
			result, err := ask(env.node, func(c *client.Client) (*api.Result, error) {
				return c.UndeleteVolume(ctx, byID(&found[0]), spec, api.ActionOptions{DryRun: dryRun})
			})
			if err != nil {
				return err
			}
			if dryRun {
				return env.out.dryRun(cmd, result)
			}
			for _, warning := range result.Warnings {
				warn(cmd, warning)
			}
			v, err := env.node.volumes().changed(ctx, &found[0])
			if err != nil {
				return err
			}
			return env.out.print(cmd, v, func(w io.Writer) {
				fmt.Fprintf(w, "volume %s is undeleted, and %s\n", named(v), v.HealthText())
				for _, effect := range result.Effects[1:] {
					fmt.Fprintln(w, effect)
				}
			})
		},
	}
	cmd.Flags().StringVar(&spec.Name, "name", "", "its new name (default: the name that it had)")
	return cli.ExitByCode(cli.WithDryRun(&dryRun, cmd))
}
