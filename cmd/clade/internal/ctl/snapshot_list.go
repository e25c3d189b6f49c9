package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// listedSnapshot is a row of snapshot list.
type listedSnapshot struct {
	wire.Snapshot
	Volume     string `json:"volume"` // its address
	VolumeName string `json:"volume_name"`
}

func snapshotListCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "list [VOLUME]", Aliases: []string{"ls"}, Args: cli.Args(cobra.MaximumNArgs(1)),
		Short: "List the snapshots of one volume or of all, oldest first",
		Long: `List the snapshots of one volume or of all, oldest first.

WRITTEN is the data written to the volume after the snapshot, until the next one or until
now. FREES is the space that deleting only this snapshot would free; data that several
snapshots share is freed with the last of them. A ? means that the figure is still being
counted: repeat the command. A snapshot that is PINNED BY something cannot be deleted.`,
		Example: "  clade snapshot list\n  clade snapshot list e7.1",
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := env.node.Status(cmd.Context(), api.VolumeByID(0)) // only for the shelves
			if err != nil {
				return err
			}
			var volumes []lowlevel.VolumeSnapshots
			none := "there are no snapshots. To take one: clade snapshot create VOLUME NAME"
			if len(args) == 1 {
				v, err := env.node.volumes().find(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				volumes = []lowlevel.VolumeSnapshots{{ID: v.ID, Address: v.Address, Name: v.Name}}
				none = fmt.Sprintf("volume %s has no snapshots. To take one: %s", named(v),
					refusal.Command("snapshot", "create", v.Address, "NAME"))
			} else if volumes, err = env.node.snapshots().listAll(cmd.Context()); err != nil {
				return err
			}
			rows, failed := env.node.snapshots().rows(cmd.Context(), volumes)
			if failed != nil && (env.out.json || len(rows) == 0) {
				return failed
			}
			err = env.out.print(cmd, rows, func(w io.Writer) {
				if len(rows) == 0 {
					fmt.Fprintln(w, none)
					return
				}
				printSnapshots(w, report.SlotsOf(s.Status), rows, len(args) == 0)
			})
			return errors.Join(failed, err)
		},
	}
}

func printSnapshots(w io.Writer, slots *report.Slots, rows []listedSnapshot, withVolume bool) {
	first := 1
	if withVolume {
		first = 0
	}
	size := func(bytes *uint64) string {
		if bytes == nil {
			return "?"
		}
		return humanize.IBytes(*bytes)
	}
	columns := []any{"VOLUME", "NAME", "TAKEN", "KIND", "SIZE", "WRITTEN", "FREES", "PINNED BY"}
	tw := cli.PlainTable(w, columns[first:]...)
	for _, s := range rows {
		kind := "manual"
		pins := slices.DeleteFunc(slices.Clone(s.PinnedBy), func(by string) bool {
			return by == "export" || by == "clone" || by == "group" // these are added with their names below
		})
		switch {
		case slices.Contains(s.PinnedBy, "backup"):
			kind = "backup base"
		case s.Temporary:
			kind = "temporary"
		case s.Received:
			kind = "received"
		case s.Scheduled:
			kind = "scheduled"
		}
		if s.Set != "" {
			pins = append(pins, "group "+cmp.Or(s.Group, "snapshot"))
		}
		if s.Slot != nil {
			pins = append(pins, "export "+slots.Address(*s.Slot))
		}
		if len(s.Clones) > 0 {
			pins = append(pins, "clones "+membership.ShortList(s.Clones))
		}
		volume := fmt.Sprintf("%s (%s)", s.Volume, s.VolumeName)
		tw.AppendRow(table.Row{volume, s.Name, takenText(&s.Snapshot), kind, size(&s.SizeBytes),
			size(s.WrittenAfterBytes), size(s.FreesBytes), cmp.Or(strings.Join(pins, ", "), "-")}[first:])
	}
	tw.Render()
}
