package ctl

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// appliedMax is how long the node that is asked may take to learn what a volume's owner has done.
const appliedMax = 10 * time.Second

func snapshotExportCommand(env *commandEnv) *cobra.Command {
	var slot int
	cmd := &cobra.Command{
		Use: "export VOLUME@NAME", Aliases: []string{"show"}, Args: cli.ExactArgs(1),
		Short: "Export a snapshot on the SAN, read-only",
		Long: `Export a snapshot on the SAN, read-only, in a slot of its own. The volume's AoE hosts
can access it. It cannot be deleted until it is unexported.

A file system that was mounted when the snapshot was taken has to replay its journal.
To mount it, use clade initiator nbd --scratch.`,
		Example: `  clade snapshot export e7.1@monday --slot 8
  clade initiator copy -i eth1 e7.8 monday.img
  clade snapshot unexport e7.8`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var spec api.ExportSpec
			if cmd.Flags().Changed("slot") {
				spec.Slot = &slot
				if err := checkClusterSlot(cmd, env.node, slot); err != nil {
					return err
				}
			}
			v, x, err := env.node.snapshots().find(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			shown, err := env.node.snapshots().export(cmd.Context(), v, x, spec)
			if err != nil {
				return err
			}
			if len(v.NVMe) > 0 {
				warn(cmd, "NVMe/TCP hosts cannot use an exported snapshot. Attach a clone to them: "+
					refusal.Command("volume", "clone", v.Address+"@"+x.Name, "NAME", "--attach", "HOST", "--nvme"))
			}
			return env.out.print(cmd, shown, func(w io.Writer) {
				fmt.Fprintf(w, "snapshot %s is exported as %s, read-only\n", namedSnapshot(v, x.Name), shown.Address)
			})
		},
	}
	cmd.Flags().IntVar(&slot, "slot", -1, slotFlagHelp)
	return cmd
}

// findShown returns the first shown snapshot that is wanted, and its volume; nil: there is none.
func findShown(s *report.LocalStatus, wanted func(*report.VolumeStatus, *report.ShownStatus) bool) (*report.VolumeStatus, *report.ShownStatus) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		for k := range v.Shown {
			if wanted(v, &v.Shown[k]) {
				return v, &v.Shown[k]
			}
		}
	}
	return nil, nil
}

// shownNamed finds a shown snapshot by its address, its slot, or as VOLUME@NAME.
func shownNamed(s currentStatus, arg string) (*report.VolumeStatus, *report.ShownStatus, error) {
	at, bad := volref.ParseAddress(arg)
	wanted := func(_ *report.VolumeStatus, x *report.ShownStatus) bool {
		return (bad == nil && x.Address == at.String()) || fmt.Sprint(x.Slot) == arg
	}
	if volume, name, ok := strings.Cut(arg, "@"); ok {
		of, err := findVolume(s, volume)
		if err != nil {
			return nil, nil, err
		}
		wanted = func(v *report.VolumeStatus, x *report.ShownStatus) bool { return v == of && x.Name == name }
	}
	if v, x := findShown(s.LocalStatus, wanted); x != nil {
		return v, x, nil
	}
	next := "No snapshot is exported."
	var all []string
	for i := range s.Volumes {
		for _, x := range s.Volumes[i].Shown {
			all = append(all, fmt.Sprintf("%s (%s@%s)", x.Address, s.Volumes[i].Address, x.Name))
			next = "Exported snapshots: " + strings.Join(all, ", ")
		}
	}
	return nil, nil, refusal.Refuse(refusal.NotFound, next, "%q is not an exported snapshot", arg)
}

func snapshotUnexportCommand(env *commandEnv) *cobra.Command {
	var dryRun bool
	return cli.WithDryRun(&dryRun, &cobra.Command{
		Use: "unexport ADDRESS", Aliases: []string{"hide"}, Args: cli.ExactArgs(1),
		Short: "Stop exporting a snapshot, without deleting it",
		Long: `Stop exporting a snapshot, without deleting it. Name it by its address, or as VOLUME@NAME.

Close it on all hosts first. A host that still has it open gets no answers from that
slot until it has closed the device, even after the slot has been reused.`,
		Example: "  clade snapshot unexport e7.8",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			s, err := env.node.current(ctx)
			if err != nil {
				return err
			}
			v, x, err := shownNamed(s, args[0])
			if err != nil {
				return err
			}
			if dryRun {
				return env.preview(cmd, api.OpUnexport, byID(v), x.Snapshot)
			}
			if err := env.node.run(ctx, api.OpUnexport, nil, byID(v), x.Snapshot); err != nil {
				return err
			}
			if _, err := env.node.WaitFor(ctx, appliedMax, func(s *report.LocalStatus) bool {
				_, still := findShown(s, func(_ *report.VolumeStatus, y *report.ShownStatus) bool { return y.ID == x.ID })
				return still == nil
			}); err != nil {
				return err
			}
			if open := x.OpenOn(); len(open) > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s may still have %s open, and gets no answers from it until it has closed it\n", cli.SomeMACs(open), x.Address)
			}
			result := map[string]any{"address": x.Address, "volume": v.Address, "name": x.Name, "hidden": true}
			return env.out.print(cmd, result,
				func(w io.Writer) {
					fmt.Fprintf(w, "snapshot %s is unexported; %s is free\n", namedSnapshot(v, x.Name), x.Address)
				})
		},
	})
}

// printShown names the slots that snapshots have.
func printShown(w io.Writer, s *report.LocalStatus) {
	for i := range s.Volumes {
		for _, x := range s.Volumes[i].Shown {
			fmt.Fprintf(w, "%s exports snapshot %s@%s, read-only\n", x.Address, s.Volumes[i].Address, x.Name)
		}
	}
}
