//go:build linux

package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/blockdev"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/machine"
)

func (h *hostOptions) disconnectCommand() *cobra.Command {
	return cli.ExitByCode(&cobra.Command{
		Use:   "disconnect VOLUME",
		Short: disconnectShort,
		Long: `Remove the block device of 'clade host connect', and its systemd service. VOLUME is an
address such as e7.1, a serial number, or the device.

The command refuses while the device is mounted or open. It works while the cluster is
down. The kernel's AoE driver keeps listing the volume in /dev/etherd.`,
		Example: "  umount /srv && clade host disconnect e7.1",
		Args:    cli.ExactArgs(1),
		PreRunE: h.onThisHost,
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := findDevice(args[0])
			if err != nil {
				return err
			}
			if err := exclusively(d.Address, func() error { return remove(cmd.Context(), d) }); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "disconnected %s\n", d.Address)
			return err
		},
	})
}

// findDevice returns the connection that an address, a serial number or a device names.
func findDevice(name string) (*blockdev.Device, error) {
	at, err := cli.ParseAddress(name)
	isAddress, number := err == nil, blockdev.Number(name)
	all, err := connectedDevices()
	for _, d := range all {
		if isAddress && d.Address == at || d.Volume == name || name == stableName(d.Address) ||
			number != 0 && number == blockdev.Number(d.Path()) {
			return d, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return nil, cli.Refuse(refusal.NotFound, "See: clade host devices", "%q is not connected on this host", name)
}

// remove disconnects a device that nothing uses.
func remove(ctx context.Context, d *blockdev.Device) error {
	if path := d.Path(); path != "" {
		var err error // udev opens a device briefly after each change
		if machine.Await(ctx, 2*time.Second, func() bool { err = checkUnused(path); return err == nil }); err != nil {
			return err
		}
	}
	if err := removeService(d.Address); err != nil {
		return err
	}
	if err := d.Disconnect(ctx); err != nil {
		return err
	}
	if d.Transport != "" {
		d.EndUse(ctx, false) // if the cluster is down, the volume stays listed as open on this host
	}
	if err := d.Remove(); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// checkUnused names what uses a block device.
func checkUnused(path string) error {
	if mounts := mountPoints(path); len(mounts) > 0 {
		return cli.Refuse(refusal.InUse, "Unmount it first: "+refusal.Shell("umount", mounts[0]),
			"%s is mounted at %s", path, strings.Join(mounts, ", "))
	}
	if blockdev.Claimed(path) {
		return cli.Refuse(refusal.InUse, "See: "+refusal.Shell("lsblk", path),
			"%s is in use: a partition or a container has it mounted, or LVM, RAID, LUKS or a program holds it", path)
	}
	var users []string
	machine.EachOpenFile("/", func(fd string, process func() string) {
		if to, _ := os.Readlink(fd); to == path && !slices.Contains(users, process()) {
			users = append(users, process())
		}
	})
	if len(users) > 0 {
		return cli.Refuse(refusal.InUse, "Stop that first.", "%s is open in %s", path, strings.Join(users, ", "))
	}
	return nil
}
