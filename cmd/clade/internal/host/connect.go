//go:build linux

package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// runDir has a directory for each connected volume.
const runDir = "/run/clade-host"

// deviceDir returns the directory of a volume's device. Network namespaces share runDir, but each
// may be on a different SAN.
func deviceDir(address string) string {
	var namespace unix.Stat_t
	_ = unix.Stat("/proc/self/ns/net", &namespace) // without namespaces there is only one
	return filepath.Join(runDir, fmt.Sprintf("%s@%010d", address, namespace.Ino))
}

// connectedOverSAN decides what an address means if an NVMe volume of another cluster has it too.
func connectedOverSAN(address string) bool { return machine.Exists(deviceDir(address)) }

// exclusively runs a change while no other connect or disconnect holds the same lock.
func exclusively(name string, change func() error) error {
	if err := os.MkdirAll(runDir, 0o700); err != nil {
		return err
	}
	lock, err := os.Create(filepath.Join(runDir, name+".lock"))
	if err != nil {
		return err
	}
	if err = unix.Flock(int(lock.Fd()), unix.LOCK_EX); err == nil {
		err = change()
	}
	return errors.Join(err, lock.Close())
}

// onThisHost refuses what connect, disconnect and devices cannot do.
func (h *hostOptions) onThisHost(*cobra.Command, []string) error {
	if !h.running() {
		return refusal.UsageError("--root belongs to 'host setup' and 'host check'")
	}
	if os.Geteuid() != 0 {
		return refusal.Fail(refusal.Failed, "Try: sudo", "this command needs root")
	}
	return nil
}

// connectOptions are the flags of connect.
type connectOptions struct {
	*hostOptions
	finder     *ctl.VolumeFinder
	transport  string
	nodes      []string
	keyFile    string
	digests    fabrics.Digests
	persistent bool
	shared     bool
	timeout    time.Duration
}

func (h *hostOptions) connectCommand() *cobra.Command {
	o := &connectOptions{hostOptions: h}
	cmd := &cobra.Command{
		Use:   "connect VOLUME",
		Short: connectShort,
		Long: `Connect a volume to a block device of this host, and print the device. VOLUME is an
address such as e7.1, a slot, a serial number or a name. A slot or a name needs the admin
API: run the command on a node, or add --api. Connecting a volume again prints the same
device.

The host must be attached to the volume. On a node, or with --api and an admin token, the
command registers and attaches it, unless it has been fenced. Otherwise it prints the
command to run on a node. If the volume has another host, detach that one first, or add
--shared if the hosts coordinate their writes.

The first transport that the host supports is used: the kernel's AoE driver (aoe), its
NBD driver (nbd), or FUSE with a loop device (nbdfuse). The device grows with the
volume. Thin volumes support discard with nbd and nbdfuse.

A volume that is attached with --nvme needs the transport nvme. Name any node with --nvme,
unless the admin API or a connected volume identifies the cluster. Volume names work
without the admin API. The host logs in with the NQN in /etc/nvme/hostnqn, which is
created if it is missing. A background process adds paths to new nodes, and speeds up
failover. It applies a changed key file within a minute; repeating the command does so
immediately, for all volumes of the cluster. A volume keeps its digests until it is
disconnected.

With --persistent, a systemd service connects the volume at every boot as
/dev/clade/ADDRESS, or with nvme as /dev/clade/NAME, and waits if the cluster is not up
yet. In /etc/fstab, write:

  /dev/clade/e7.1 /srv ext4 _netdev,nofail,x-systemd.device-timeout=infinity 0 0`,
		Example: "  mkfs.ext4 $(clade host connect -i eth1 e7.1)\n  clade host connect -i eth1 e7.1 --persistent\n" +
			"  clade host connect db --transport nvme --nvme 10.0.1.11",
		Args:    cli.ExactArgs(1),
		PreRunE: h.onThisHost,
		RunE: func(cmd *cobra.Command, args []string) error {
			row, err := o.connect(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if o.finder.JSON() {
				return cli.PrintJSON(cmd.OutOrStdout(), row)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), row.name())
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.transport, "transport", "auto", "aoe, nbd, nbdfuse, nvme, or auto for the first that works here")
	f.StringSliceVar(&o.nodes, "nvme", nil, "NVMe address of any node, as HOST[:PORT]; implies --transport nvme")
	f.StringVar(&o.keyFile, "key-file", "", "file with this host's NVMe key (default "+fabrics.KeyFile+")")
	f.BoolVar(&o.digests.Header, "hdr-digest", false, "protect NVMe/TCP headers with a checksum")
	f.BoolVar(&o.digests.Data, "data-digest", false, "protect NVMe/TCP data with a checksum")
	f.BoolVar(&o.persistent, "persistent", false, "connect the volume at every boot, too (needs systemd)")
	f.BoolVar(&o.shared, "shared", false, "attach this host even if the volume has another one")
	f.DurationVar(&o.timeout, "timeout", 10*time.Second, "fail if the volume does not answer for this long")
	o.finder = ctl.NewVolumeFinder(cmd)
	return cli.ExitByCode(cmd)
}

func (o *connectOptions) connect(ctx context.Context, volume string) (row deviceRow, err error) {
	if err := blockdev.CheckTransport(&o.transport); err != nil {
		return row, err
	}
	if volume == "" {
		return row, refusal.UsageError("which volume? Give its address, as in e7.1")
	}
	if o.timeout <= 0 {
		return row, refusal.UsageError("--timeout %s: choose more than 0", o.timeout)
	}
	if o.persistent && !machine.HasSystemd() {
		return row, refusal.Fail(refusal.Failed, "Run the command without --persistent, at each boot.",
			"--persistent needs systemd, and the host's own network namespace")
	}
	switch overNVMe, err := o.wantsNVMe(volume); {
	case err != nil:
		return row, err
	case overNVMe:
		return o.connectNVMe(ctx, volume)
	}
	d, err := o.connectOverSAN(ctx, volume)
	if err != nil {
		return row, err
	}
	return describe(d), nil
}

func (o *connectOptions) connectOverSAN(ctx context.Context, volume string) (*blockdev.Device, error) {
	d, err := o.identify(ctx, volume)
	if err != nil {
		return nil, err
	}
	return d, exclusively(d.Address.String(), func() error {
		old, err := blockdev.Load(d.Dir)
		if err == nil {
			err = o.replace(ctx, old, d)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if !d.Works() {
			if err := o.start(ctx, d); err != nil {
				return err
			}
		}
		if o.persistent {
			return persist(d)
		}
		return nil
	})
}

// replace lets d continue an earlier connection of its address, or removes that connection.
func (o *connectOptions) replace(ctx context.Context, old, d *blockdev.Device) error {
	disconnect := "First disconnect it: " + refusal.Command("host", "disconnect", old.Address)
	switch {
	case old.Volume != d.Volume && (old.ServerRuns() || isPersistent(old.Address)):
		return refusal.Refuse(refusal.Exists, disconnect,
			"%s is connected as the volume with the serial number %q, which it no longer is", old.Address, old.Volume)
	case old.Volume != d.Volume || (!old.Works() && !old.Resumable()):
		// This comes first, or a refusal would cost the service. A host that has lost the same
		// volume was fenced, and must not undo that.
		if err := o.open(ctx, d, old.Volume != d.Volume); err != nil {
			return err
		}
		o.persistent = o.persistent || isPersistent(old.Address)
		return remove(ctx, old)
	case o.transport != "auto" && o.transport != string(old.Transport):
		return refusal.Refuse(refusal.Exists, disconnect,
			"%s is connected with the transport %s", old.Address, old.Transport)
	}
	*d = *old
	return nil
}

// start starts the server, and waits for the device.
func (o *connectOptions) start(ctx context.Context, d *blockdev.Device) (err error) {
	resumes := d.Transport != ""
	if !resumes {
		if d.Transport, err = blockdev.ChooseTransport(o.transport, d.Interfaces); err != nil {
			return err
		}
		if err := o.open(ctx, d, true); err != nil {
			return err
		}
		if err := save(d); err != nil {
			return err
		}
	}
	args := []string{"host", "server", d.Address.String(), "--serial=" + d.Volume, "--transport=" + o.transport}
	interfaces := o.Interfaces // a MAC or an IP prefix survives the renaming of an interface
	if len(interfaces) == 0 {
		interfaces = d.Interfaces
	}
	args = append(args, "--interface="+strings.Join(interfaces, ","))
	if machine.HasSystemd() {
		err = startService(ctx, d, args)
	} else {
		err = d.StartServer(ctx, args...)
	}
	if err != nil && !resumes {
		err = errors.Join(err, remove(ctx, d))
	}
	return err
}

func save(d *blockdev.Device) error {
	if err := os.MkdirAll(d.Dir, 0o700); err != nil {
		return err
	}
	return blockdev.WriteJSON(filepath.Join(d.Dir, blockdev.StateFile), d)
}
