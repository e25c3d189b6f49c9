package ctl

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func volumeGrowCommand(env *commandEnv) *cobra.Command {
	var size string
	var disks []uint
	var noWait bool
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "grow VOLUME --size SIZE", Short: "Grow a volume online", Args: cli.ExactArgs(1),
		Long: `Grow a volume while it is in use.

The added space is allocated on the disks with the most free space. Hosts see one slow
request, and can then use it: on Linux, run aoe-revalidate e7.1, then grow the file
system. To cancel a growth in progress, give the volume's current size.

A volume cannot shrink. If a thin volume would exceed the cluster's capacity, the command
asks for confirmation.`,
		Example: "  clade volume grow e7.1 --size 20GiB\n  clade volume grow e7.1 --size +10GiB --disks 4,5,6",
		RunE: about(env, findVolume, func(cmd *cobra.Command, _ []string, s *report.LocalStatus,
			v *report.VolumeStatus) error {
			bytes, err := cli.ParseSize(cmd, "size", strings.TrimPrefix(size, "+"))
			switch {
			case err != nil:
				return err
			case bytes == 0: // nothing is what takes back
				return cli.WrongUsage(cmd, "--size %q is not a size: write a number with a unit, as in 20GiB", size)
			}
			bytes = cli.WholeBlocks(cmd, size, bytes)
			on, err := diskIDs(cmd, disks)
			if err != nil {
				return err
			}
			relative := strings.HasPrefix(size, "+")
			g := grower{node: env.node, cmd: cmd, disks: on, wait: !noWait}
			return confirm.guarded(cmd, env, func() (*api.Result, error) { return g.preview(v, bytes, relative) },
				func() error { return g.grow(env, s, v, bytes, relative) })
		}),
	}
	cmd.Flags().StringVar(&size, "size", "", "the new size, as in 20GiB; with a + in front, the size to add"+cli.SizeUnits)
	cmd.Flags().UintSliceVar(&disks, "disks", nil, "put the new part only on these disks")
	cli.WaitFlags(cmd, &noWait, "the volume has its new size")
	_ = cmd.MarkFlagRequired("size") // fails only for a flag that does not exist
	return confirm.add(cmd)
}

// grower enlarges a volume for one call of volume grow.
type grower struct {
	node  *Target
	cmd   *cobra.Command
	disks []uint32 // for the new extents; empty: the cluster chooses
	wait  bool     // for a growth that another command has started
}

// preview is the dry run of grow. A relative growth that waits for another cannot be checked yet.
func (g grower) preview(v *report.VolumeStatus, bytes uint64, relative bool) (*api.Result, error) {
	total := bytes
	if relative {
		total += max(v.SizeBytes, v.GrowsToBytes)
	}
	if relative && v.Growing != "" && g.wait {
		return cli.Effects(fmt.Sprintf("Volume %s grows to %s, after the growth that is in progress. "+
			"The space for that was not checked.", named(v), humanize.IBytes(total))), nil
	}
	planned, err := ask(g.node, func(c *client.Client) (*api.Result, error) {
		return c.PreviewGrowth(g.cmd.Context(), byID(v), api.GrowthSpec{SizeBytes: total, Disks: g.disks})
	})
	if err != nil && relative && refusal.CodeOf(err) != refusal.NoAnswer {
		now, unknown := g.node.volumes().changed(g.cmd.Context(), v)
		if unknown == nil && (now.SizeBytes != v.SizeBytes || now.GrowsToBytes != v.GrowsToBytes) {
			return g.preview(now, bytes, relative) // another command has come first
		}
	}
	return planned, err
}

// grow enlarges a volume to bytes, or by bytes, and prints the result.
func (g grower) grow(env *commandEnv, s *report.LocalStatus, v *report.VolumeStatus, bytes uint64,
	relative bool) (err error) {
	cmd, former := g.cmd, v.SizeBytes
	if relative {
		bytes, err = g.growBy(v, bytes)
	} else {
		change := api.VolumeUpdate{SizeBytes: bytes, Disks: g.disks, NoWait: true}
		err = env.node.volumes().update(cmd.Context(), v, change)
	}
	if err == nil && g.wait {
		err = g.await(v, bytes)
	}
	if err == nil {
		v, err = env.node.volumes().changed(cmd.Context(), v)
	}
	if err != nil {
		return err
	}
	warnInOneRack(cmd, s, v)
	warnIfOutside(cmd, v)
	return env.out.print(cmd, v, func(w io.Writer) {
		switch {
		case bytes == former:
			fmt.Fprintf(w, "volume %s stays at %s\n", named(v), humanize.IBytes(bytes))
		case !g.wait:
			fmt.Fprintf(w, "volume %s is growing to %s: %s\n", named(v), humanize.IBytes(bytes),
				refusal.Command("volume", "show", v.Address))
		case !s.HasSAN(), len(v.NVMe) > 0 && len(v.NVMe) == len(v.Attached):
			fmt.Fprintf(w, "volume %s now has %s. NVMe/TCP hosts see the new size automatically.\n",
				named(v), humanize.IBytes(v.SizeBytes))
		default:
			fmt.Fprintf(w, "volume %s now has %s. To see the new size on a Linux host: %s\n", named(v),
				humanize.IBytes(v.SizeBytes), refusal.Shell("aoe-revalidate", v.Address))
			fmt.Fprintln(w,
				"NBD clients have to reconnect; devices of 'clade host connect' grow automatically.")
		}
	})
}

// growBy starts to enlarge a volume by more bytes, and returns its new size. If another command
// enlarges it first, growBy starts over from that size.
func (g grower) growBy(v *report.VolumeStatus, more uint64) (uint64, error) {
	for {
		from := v.SizeBytes
		if g.wait && v.Growing != "" {
			if err := g.await(v, v.GrowsToBytes); err != nil {
				return 0, fmt.Errorf("%s were not added yet: %w", humanize.IBytes(more), err)
			}
			from = v.GrowsToBytes
		}
		change := api.VolumeUpdate{SizeBytes: from + more, FromBytes: from, Disks: g.disks, NoWait: true}
		err := g.node.volumes().update(g.cmd.Context(), v, change)
		if err == nil || refusal.CodeOf(err) == refusal.NoAnswer {
			return change.SizeBytes, err
		}
		now, unknown := g.node.volumes().changed(g.cmd.Context(), v)
		if unknown != nil || (now.SizeBytes == from && now.Growing == "") {
			return 0, err
		}
		if !g.wait {
			return 0, refusal.Fail(refusal.Refused,
				"See "+refusal.Command("volume", "show", v.Address)+", then grow it by the rest.",
				"another command is growing volume %s: %s were not added", named(v), humanize.IBytes(more))
		}
		v = now
	}
}

// growHeldMax is how long to wait for a growth that needs an operator; tests shorten it.
var growHeldMax = 30 * time.Second

// await waits until a volume has its new size. It does not wait for a disk that an operator
// has to bring back.
func (g grower) await(v *report.VolumeStatus, bytes uint64) error {
	growth := api.Operation{ID: fmt.Sprintf("%s-%d-%d", api.KindGrow, v.ID, bytes)}
	progress := follower{node: g.node, label: "growing", total: poll.Forever, blocked: growHeldMax}
	op, err := progress.follow(g.cmd, growth)
	code, next := refusal.Failed, "It continues automatically."
	switch {
	case err != nil:
		return err
	case op.State == api.StateDone: // the owner now takes the volume over again, which takes a moment
		_, _ = g.node.WaitFor(g.cmd.Context(), appliedMax, func(s *report.LocalStatus) bool {
			now := s.Volume(v.ID)
			if now == nil {
				return true
			}
			superseded := now.SizeBytes > bytes || now.GrowsToBytes > bytes
			return superseded || (now.Active && now.Growing == "")
		})
		return nil
	case op.State == api.StateCancelled:
		return refusal.Fail(refusal.Failed, "Unless it was cancelled on purpose, grow the volume again.",
			"the growth of volume %s was cancelled", named(v))
	case op.State == api.StateBlocked:
		code, next = refusal.Refused, "It continues automatically once that is resolved: see clade status."
	}
	return refusal.Fail(code, next+" To cancel it: "+refusal.Command("volume", "grow", v.Address,
		"--size", fmt.Sprint(v.SizeBytes, "B")),
		"volume %s is still growing to %s: %s", named(v), humanize.IBytes(bytes), op.Message)
}
