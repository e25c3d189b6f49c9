package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func volumeGrowCommand(t *Target) *cobra.Command {
	var size string
	var disks []uint
	var noWait bool
	cmd := &cobra.Command{
		Use: "grow VOLUME --size SIZE", Short: "Grow a volume online", Args: cli.ExactArgs(1),
		Long: `Grow a volume while it is in use.

The added space is allocated on the disks with the most free space. Hosts see one slow
request, and can then use it: on Linux, run aoe-revalidate e7.1, then grow the file
system. To cancel a growth in progress, give the volume's current size.`,
		Example: "  clade volume grow e7.1 --size 20GiB\n  clade volume grow e7.1 --size +10GiB --disks 4,5,6",
		RunE: about(t, findVolume, func(cmd *cobra.Command, _ []string, _ *report.LocalStatus, v *report.VolumeStatus) error {
			bytes, err := cli.ParseSize(cmd, strings.TrimPrefix(size, "+"))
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
			former := v.SizeBytes
			if strings.HasPrefix(size, "+") {
				v, bytes, err = t.growBy(cmd, v, bytes, on, !noWait)
			} else {
				err = t.update(cmd.Context(), v, api.VolumeUpdate{SizeBytes: bytes, Disks: on, NoWait: true})
			}
			if err != nil {
				return err
			}
			if !noWait {
				if v, err = t.awaitGrowth(cmd.Context(), cmd.ErrOrStderr(), v, bytes); err != nil {
					return err
				}
			}
			t.warnIfFull(cmd)
			return t.Print(cmd, v, func(w io.Writer) {
				switch {
				case bytes == former:
					fmt.Fprintf(w, "volume %s stays at %s\n", named(v), humanize.IBytes(bytes))
				case noWait:
					fmt.Fprintf(w, "volume %s is growing to %s: %s\n", named(v), humanize.IBytes(bytes),
						refusal.Command("volume", "show", v.Address))
				default:
					fmt.Fprintf(w, "volume %s now has %s. To see the new size on a Linux host: %s\n", named(v),
						humanize.IBytes(v.SizeBytes), refusal.Shell("aoe-revalidate", v.Address))
					fmt.Fprintln(w,
						"NBD clients have to reconnect; devices of 'clade host connect' grow automatically.")
				}
			})
		}),
	}
	cmd.Flags().StringVar(&size, "size", "", "the new size, as in 20GiB; with a + in front, the size to add"+cli.SizeUnits)
	cmd.Flags().UintSliceVar(&disks, "disks", nil, "put the new part only on these disks")
	cli.WaitFlags(cmd, &noWait, "the volume has its new size")
	_ = cmd.MarkFlagRequired("size") // fails only for a flag that does not exist
	return cmd
}

// growBy enlarges the volume by more bytes, and returns its new size. If another command enlarges
// it first, growBy starts over from their size.
func (t *Target) growBy(cmd *cobra.Command, v *report.VolumeStatus, more uint64, on []uint32, wait bool) (
	*report.VolumeStatus, uint64, error) {
	for {
		var err error
		if wait && v.Growing != "" {
			if v, err = t.awaitGrowth(cmd.Context(), cmd.ErrOrStderr(), v, v.GrowsToBytes); err != nil {
				return nil, 0, fmt.Errorf("%s were not added yet: %w", humanize.IBytes(more), err)
			}
		}
		bytes := v.SizeBytes + more
		change := api.VolumeUpdate{SizeBytes: bytes, FromBytes: v.SizeBytes, Disks: on, NoWait: true}
		if err = t.update(cmd.Context(), v, change); err == nil || refusal.CodeOf(err) == refusal.NoAnswer {
			return v, bytes, err
		}
		now, nerr := t.volume(cmd.Context(), v.Address)
		if nerr != nil || now.SizeBytes == v.SizeBytes && now.Growing == "" {
			return nil, 0, errors.Join(err, nerr)
		}
		if !wait {
			return nil, 0, cli.Fail(cli.Refused,
				"See "+refusal.Command("volume", "show", v.Address)+", then grow it by the rest.",
				"another command is growing volume %s: %s were not added", named(v), humanize.IBytes(more))
		}
		v = now
	}
}

// growSilence is how long a growth may take before its progress is printed.
const growSilence = 2 * time.Second

// growHeldMax is how long to wait for a growth that needs an operator; tests shorten it.
var growHeldMax = 30 * time.Second

// awaitGrowth waits until a volume has its new size and is served again, and prints what it waits for when that changes. It does not wait for a disk
// that an operator has to bring back.
func (t *Target) awaitGrowth(ctx context.Context, w io.Writer, v *report.VolumeStatus, bytes uint64) (*report.VolumeStatus, error) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	address, said, began, heard, went := v.Address, "", time.Now(), time.Now(), time.Now()
	for {
		s, err := t.Status(ctx)
		if err == nil {
			if v, err = findVolume(s, address); err != nil {
				return nil, err
			}
			heard = time.Now()
			if v.Active && !v.GrowthHeld {
				went = heard
			}
			switch {
			case v.SizeBytes == bytes && v.Active && v.Growing == "", v.SizeBytes > bytes: // others let it grow further
				return v, nil
			case v.SizeBytes < bytes && v.Growing == "":
				return nil, cli.Fail(cli.Failed, "Unless it was cancelled on purpose, grow the volume again.",
					"the growth of volume %s was cancelled", named(v))
			case time.Since(went) > growHeldMax:
				return nil, growsOn(cli.Refused, v)
			case v.Growing != said && time.Since(began) > growSilence:
				said = v.Growing
				fmt.Fprintf(w, "growing: %s\n", said)
			}
		} else if ctx.Err() == nil && time.Since(heard) > 10*time.Second {
			return nil, err
		}
		select {
		case <-ctx.Done():
			signal.Ignore(os.Interrupt, syscall.SIGTERM) // timeout(1) sends it twice: the second one would come before the words
			return nil, growsOn(cli.Failed, v)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// growsOn returns an error that describes a growth for which the command no longer waits.
func growsOn(code int, v *report.VolumeStatus) error {
	if v.Growing == "" {
		return cli.Fail(code, "See: clade status", "volume %s has %s so far", named(v), humanize.IBytes(v.SizeBytes))
	}
	next := "It continues automatically."
	if v.GrowthHeld || !v.Active {
		next = "It continues automatically once that is resolved: see clade status."
	}
	next += " To cancel it: " + refusal.Command("volume", "grow", v.Address, "--size", v.SizeBytes)
	return cli.Fail(code, next, "volume %s is still growing to %s: %s",
		named(v), humanize.IBytes(v.GrowsToBytes), v.Growing)
}
