package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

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

func snapshotListCommand(t *Target) *cobra.Command {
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
			s, err := t.Status(cmd.Context(), api.VolumeByID(0)) // only for the shelves
			if err != nil {
				return err
			}
			var volumes []lowlevel.VolumeSnapshots
			none := "there are no snapshots. To take one: clade snapshot create VOLUME NAME"
			if len(args) == 1 {
				v, err := t.volume(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				volumes = []lowlevel.VolumeSnapshots{{ID: v.ID, Address: v.Address, Name: v.Name}}
				none = fmt.Sprintf("volume %s has no snapshots. To take one: %s", named(v),
					refusal.Command("snapshot", "create", v.Address, "NAME"))
			} else if volumes, err = t.allSnapshots(cmd.Context()); err != nil {
				return err
			}
			rows, failed := t.snapshotsOf(cmd.Context(), volumes)
			if failed != nil && (t.JSON || len(rows) == 0) {
				return failed
			}
			err = t.Print(cmd, rows, func(w io.Writer) {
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

// allSnapshots returns the volumes that may have snapshots, with the snapshots that the node could
// collect in one request. An older node collects none.
func (t *Target) allSnapshots(ctx context.Context) (volumes []lowlevel.VolumeSnapshots, _ error) {
	briefly, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if t.get(briefly, lowlevel.PathSnapshots+"?usage=true&volume="+lowlevel.AllVolumes, &volumes) == nil {
		return volumes, nil
	}
	s, err := t.Status(ctx)
	if err != nil {
		return nil, err
	}
	volumes = nil
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Space != nil { // only a volume with a pool can have snapshots
			volumes = append(volumes, lowlevel.VolumeSnapshots{ID: v.ID, Address: v.Address, Name: v.Name})
		}
	}
	return volumes, nil
}

// snapshotsOf asks for the snapshots that are not known yet, and lists all. If some volumes do not
// answer, it returns the snapshots of the others together with the first error.
func (t *Target) snapshotsOf(ctx context.Context, volumes []lowlevel.VolumeSnapshots) ([]listedSnapshot, error) {
	var group errgroup.Group
	group.SetLimit(16)
	for i := range volumes {
		v := &volumes[i]
		if len(v.Snapshots) > 0 {
			continue
		}
		group.Go(func() error {
			has, err := t.listSnapshots(ctx, &report.VolumeStatus{ID: v.ID}, true)
			v.Snapshots = has.Snapshots
			if len(volumes) > 1 && refusal.CodeOf(err) == refusal.NotFound { // it was just deleted
				return nil
			}
			return err
		})
	}
	err := group.Wait()
	rows := []listedSnapshot{}
	for _, v := range volumes {
		for _, x := range v.Snapshots {
			rows = append(rows, listedSnapshot{x, v.Address, v.Name})
		}
	}
	return rows, err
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
	columns := []any{"VOLUME", "NAME", "TAKEN (UTC)", "KIND", "SIZE", "WRITTEN", "FREES", "PINNED BY"}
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
