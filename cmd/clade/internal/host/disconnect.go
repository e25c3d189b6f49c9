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
	"clade/cmd/clade/internal/ctl"
	"clade/cmd/clade/internal/machine"
)

func (h *hostOptions) disconnectCommand() *cobra.Command {
	var finder *ctl.VolumeFinder
	cmd := &cobra.Command{
		Use:   "disconnect VOLUME",
		Short: disconnectShort,
		Long: `Remove the block device of 'clade host connect', and its systemd service. VOLUME is the
device, or the volume's address, slot, serial number or name. A name needs the admin API.

The command refuses while the device is mounted or open. It works while the cluster is
down. The kernel's AoE driver keeps listing the volume in /dev/etherd.`,
		Example: "  umount /srv && clade host disconnect e7.1",
		Args:    cli.ExactArgs(1),
		PreRunE: h.onThisHost,
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := findDevice(cmd.Context(), finder, args[0])
			if err != nil {
				return err
			}
			if err := exclusively(d.Address, func() error { return remove(cmd.Context(), d) }); err != nil {
				return err
			}
			if finder.JSON() {
				return cli.PrintJSON(cmd.OutOrStdout(), map[string]string{"volume": d.Address.String()})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "disconnected %s\n", d.Address)
			return err
		},
	}
	finder = ctl.NewVolumeFinder(cmd)
	return cli.ExitByCode(cmd)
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
