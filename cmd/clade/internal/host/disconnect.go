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

	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
	"clade/cluster/local/drives"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

func (h *hostOptions) disconnectCommand() *cobra.Command {
	var finder *ctl.VolumeFinder
	var force, dryRun bool
	cmd := &cobra.Command{
		Use:   "disconnect VOLUME",
		Short: disconnectShort,
		Long: `Remove the block device of 'clade host connect', and its systemd service. VOLUME is the
device, or the volume's address, slot, serial number or name. A name needs the admin API,
except with the nvme transport.

The command refuses while the device is mounted or open. It works while the cluster is
down. The kernel's AoE driver keeps listing the volume in /dev/etherd.

--force also disconnects a device that is in use. Its waiting and future I/O fails, and
writes that are still cached on this host are lost. With the aoe transport, --force only
stops the server: the kernel's driver keeps the device and its I/O.`,
		Example: "  umount /srv && clade host disconnect e7.1",
		Args:    cli.ExactArgs(1),
		PreRunE: h.onThisHost,
		RunE: func(cmd *cobra.Command, args []string) error {
			if dryRun {
				return rehearseDisconnect(cmd, finder, args[0], force)
			}
			address, err := disconnect(cmd, finder, args[0], force)
			if err != nil {
				return err
			}
			if finder.JSON() {
				return cli.PrintJSON(cmd.OutOrStdout(), map[string]string{"volume": address})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "disconnected %s\n", address)
			return err
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "disconnect even if the device is in use, and fail its I/O")
	finder = ctl.NewVolumeFinder(cmd)
	return cli.ExitByCode(cli.WithDryRun(&dryRun, cmd))
}

// disconnect returns the volume's address.
func disconnect(cmd *cobra.Command, finder *ctl.VolumeFinder, arg string, force bool) (string, error) {
	ctx := cmd.Context()
	v, err := findNVMe(arg)
	if err != nil {
		return "", err
	}
	if v != nil && !connectedOverSAN(arg) {
		return v.Address, v.disconnect(ctx, force)
	}
	d, err := findDevice(ctx, finder, arg)
	if err != nil {
		return "", err
	}
	action := remove
	if force {
		action = removeByForce
	}
	address := d.Address.String()
	err = exclusively(address, func() error { return action(ctx, d) })
	if err == nil && force && d.Transport == blockdev.AoE {
		fmt.Fprintf(cmd.ErrOrStderr(), "Note: the kernel's AoE driver keeps %s. If the volume is gone, "+
			"its I/O waits until aoe_deadsecs expires.\n", volref.Etherd+address)
	}
	return address, err
}

// rehearseDisconnect is the dry run of disconnect.
func rehearseDisconnect(cmd *cobra.Command, finder *ctl.VolumeFinder, arg string, force bool) error {
	v, err := findNVMe(arg)
	if err != nil {
		return err
	}
	var address, path string
	if v != nil && !connectedOverSAN(arg) {
		address, path = v.Address, v.device()
	} else {
		d, err := findDevice(cmd.Context(), finder, arg)
		if err != nil {
			return err
		}
		address, path = d.Address.String(), d.Path()
	}
	result := cli.Effects("Volume " + address + " is disconnected from this host.")
	if force {
		result.Warnings = append(result.Warnings, "If the device is in use, cached writes may be lost.")
	} else if err := awaitUnused(cmd.Context(), path, ""); err != nil {
		return err
	}
	return cli.PrintDryRun(cmd, finder.JSON(), result)
}

// remove disconnects a device that nothing uses.
func remove(ctx context.Context, d *blockdev.Device) error {
	orForce := forceAdvice(d.Address)
	if d.Transport == blockdev.AoE {
		orForce = ""
	}
	if err := awaitUnused(ctx, d.Path(), orForce); err != nil {
		return err
	}
	return release(ctx, d)
}

// removeByForce disconnects a device that may be in use. It does not open the device, which could
// wait for the same I/O as its users do.
func removeByForce(ctx context.Context, d *blockdev.Device) error {
	if err := d.StopServer(ctx); err != nil { // before the service: on a signal, a server flushes
		return err
	}
	return release(ctx, d)
}

// release removes a device's service, the block device and the directory.
func release(ctx context.Context, d *blockdev.Device) error {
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

func forceAdvice(volume fmt.Stringer) string {
	return ". To fail its I/O instead: " + refusal.Command("host", "disconnect", volume, "--force")
}

// awaitUnused allows for udev, which opens a device briefly after each change.
func awaitUnused(ctx context.Context, path, orForce string) (err error) {
	if path != "" {
		poll.Until(ctx, 2*time.Second, func() bool { err = checkUnused(path, orForce); return err == nil })
	}
	return err
}

// checkUnused names what uses a block device.
func checkUnused(path, orForce string) error {
	if mounts := mountPoints(path); len(mounts) > 0 {
		return refusal.Refuse(refusal.InUse, "Unmount it first: "+refusal.Shell("umount", mounts[0])+orForce,
			"%s is mounted at %s", path, strings.Join(mounts, ", "))
	}
	if blockdev.Claimed(path) {
		return refusal.Refuse(refusal.InUse, "See: "+refusal.Shell("lsblk", path)+orForce,
			"%s is in use: a partition or a container has it mounted, or LVM, RAID, LUKS or a program holds it", path)
	}
	var users []string
	drives.EachOpenFile("/", func(fd string, process func() string) {
		if to, _ := os.Readlink(fd); to == path && !slices.Contains(users, process()) {
			users = append(users, process())
		}
	})
	if len(users) > 0 {
		return refusal.Refuse(refusal.InUse, "Stop that first"+orForce,
			"%s is open in %s", path, strings.Join(users, ", "))
	}
	return nil
}
