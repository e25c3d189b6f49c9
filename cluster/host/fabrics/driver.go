package fabrics

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/host/machine"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

const (
	controlDevice = "/dev/nvme-fabrics"
	parametersDir = "/sys/module/nvme_core/parameters/"
)

// Load loads the driver, and checks that it can fail over between nodes.
func Load() error {
	const module = "/sys/module/nvme_tcp"
	if !machine.Exists(module) {
		if _, err := machine.Run("modprobe", "nvme-tcp"); err != nil {
			return refusal.Fail(refusal.Failed, "Install the kernel's modules (Ubuntu: linux-modules-extra), "+
				"then run: modprobe nvme-tcp", "the kernel module nvme-tcp cannot be loaded: %w", err)
		}
	}
	if !machine.Exists(controlDevice) {
		return refusal.Fail(refusal.Failed, "In a container, mount the host's /dev.",
			"%s does not exist", controlDevice)
	}
	return CheckMultipath("/")
}

// CheckMultipath fails if the loaded driver would create a separate device for each node.
func CheckMultipath(root string) error {
	switch machine.Text(filepath.Join(root, parametersDir, "multipath")) {
	case "Y":
		return nil
	case "":
		// RHEL 10 cannot turn multipath off. Only kernels with multipath have an I/O policy.
		if machine.Exists(filepath.Join(root, parametersDir, "iopolicy")) {
			return nil
		}
		return refusal.Fail(refusal.Failed, "Use a kernel with CONFIG_NVME_MULTIPATH.",
			"this kernel lacks native NVMe multipath, which failover needs")
	}
	return refusal.Fail(refusal.Failed, "Add nvme_core.multipath=Y to the kernel's command line, and reboot.",
		"native NVMe multipath is turned off, and failover needs it")
}

// CanAuthenticate reports whether the loaded driver accepts a key.
func CanAuthenticate() bool {
	if !strings.Contains(machine.Text(controlDevice), keyAttribute) {
		return false
	}
	if machine.Exists("/sys/module/nvme_auth") {
		return true
	}
	symbols := machine.Text("/proc/kallsyms") // Linux 6.1 lists the option even if it ignores it
	return symbols == "" || strings.Contains(symbols, " nvme_auth_negotiate")
}

// exclusively keeps Follow from restoring paths that are being deleted. The lock is on the control
// device, which containers share with their host. Many guests may be in its queue, so exclusively
// fails only if no controller has come or gone for stallMax.
func exclusively(ctx context.Context, stallMax time.Duration, change func() error) error {
	lock, err := os.Open(filepath.Join(systemRoot, controlDevice))
	if err != nil {
		return err
	}
	if unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		waiting, cancel := context.WithCancelCause(ctx)
		go func(root string) { cancel(awaitStall(waiting, root, stallMax)) }(systemRoot)
		err := poll.Lock(waiting, lock, func(fd uintptr) error { return unix.Flock(int(fd), unix.LOCK_EX) })
		cancel(nil)
		if err != nil {
			return fmt.Errorf("another process is connecting or disconnecting an NVMe volume: %w", err)
		}
	}
	defer lock.Close() //nolint:errcheck // only its lock matters
	return change()
}

// awaitStall returns when no controller has come or gone for the limit, or when ctx ends.
func awaitStall(ctx context.Context, root string, limit time.Duration) error {
	for before := controllers(root); poll.Sleep(ctx, limit); {
		now := controllers(root)
		if slices.Equal(now, before) {
			return context.DeadlineExceeded
		}
		before = now
	}
	return ctx.Err()
}

// createController connects one path. It cannot be interrupted, and blocks every other connect of
// this machine, so the caller must have checked that the node answers.
func createController(h Host, nqn string, at netip.AddrPort) error {
	options := fmt.Sprintf("transport=tcp,traddr=%s,trsvcid=%d,nqn=%s,hostnqn=%s,hostid=%s,"+
		"nr_io_queues=1,reconnect_delay=1,keep_alive_tmo=2,ctrl_loss_tmo=-1",
		at.Addr(), at.Port(), nqn, h.NQN, h.id(systemRoot))
	options += digestsOf(nqn).options()
	if !h.Key.IsZero() {
		options += ",dhchap_secret=" + h.Key.Reveal()
	}
	if err := writeKernel(controlDevice, options); !errors.Is(err, unix.EALREADY) {
		return err
	}
	return nil
}

// writeKernel differs from os.WriteFile in never creating a file.
func writeKernel(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
