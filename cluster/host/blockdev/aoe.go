//go:build linux

package blockdev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"clade/cluster/core/volref"
	"clade/cluster/host/machine"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// loadAoE reports why this process cannot use the kernel's AoE driver. If it loads the driver, it gives it the options that 'clade host setup'
// would; a loaded driver keeps its own.
func loadAoE(interfaces []string) error {
	if !machine.InHostNetwork() {
		return errors.New("the driver works only in the host's network namespace")
	}
	if !machine.Exists(volref.Etherd + "discover") {
		// The next check shows whether this has worked.
		_, _ = machine.Run("modprobe", "aoe", "aoe_deadsecs=86400", "aoe_iflist="+strings.Join(interfaces, ","))
	}
	if !machine.Exists(volref.Etherd + "discover") {
		return errors.New("the kernel has no AoE driver")
	}
	listed := strings.Fields(strings.ReplaceAll(machine.Text("/sys/module/aoe/parameters/aoe_iflist"), ",", " "))
	isListed := func(name string) bool { return slices.Contains(listed, name) }
	if len(listed) > 0 && !slices.ContainsFunc(interfaces, isListed) {
		return fmt.Errorf("the driver uses only %s; see: clade host setup --help", strings.Join(listed, ", "))
	}
	return nil
}

// ConnectAoE has the driver find the device's volume. The driver may remember a deleted volume at
// the same address, so its own idea of serial number and size is compared.
func (d *Device) ConnectAoE(ctx context.Context, size int64) error {
	device := volref.Etherd + d.Address.String()
	if machine.Exists(device) && aoeIsUp(d.Address) {
		// A mount of a deleted volume would take the new one for its own after a revalidation.
		if err := AwaitUnclaimed(ctx, device); err != nil {
			return err
		}
	}
	var asked time.Time
	serial := ""
	if poll.Until(ctx, AnswerMax, func() bool {
		if aoeIsUp(d.Address) {
			if serial = aoeSerial(device); serial == d.Volume && Bytes(device) >= size && !asked.IsZero() {
				return true
			}
		}
		if time.Since(asked) > time.Second {
			asked = time.Now()
			if revalidate(d.Address) != nil { // the driver does not know the address yet
				_ = os.WriteFile(volref.Etherd+"discover", []byte("\n"), 0) // if this fails, the device does not come
			}
		}
		return false
	}) {
		return nil
	}
	if serial != "" {
		return refusal.Refuse(refusal.InUse, "See: clade host check",
			"the AoE driver has %s as %q with %d bytes, not as %q with %d",
			device, serial, Bytes(device), d.Volume, size)
	}
	return unavailable("the AoE driver does not find %s. See: clade host check", d.Address)
}

func aoeIsUp(at volref.Address) bool {
	return strings.HasPrefix(attribute(volref.Etherd+at.String(), "state"), "up")
}

// AoEIsBusy reports whether the driver has requests under way. It repeats those that are refused,
// so they would arrive after the next attach.
func AoEIsBusy(at volref.Address) bool { return hasRequests(volref.Etherd + at.String()) }

// revalidate has the driver ask a volume again who and how large it is.
func revalidate(at volref.Address) error {
	return os.WriteFile(volref.Etherd+"revalidate", []byte(at.String()), 0)
}

// aoeSerial returns the serial number that the driver has seen last; empty: it does not say.
func aoeSerial(device string) string {
	var identity [512]byte
	if WithFile(device, func(fd int) error {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.HDIO_GET_IDENTITY, uintptr(unsafe.Pointer(&identity))); errno != 0 {
			return errno
		}
		return nil
	}) != nil {
		return ""
	}
	return strings.Trim(string(identity[20:40]), " \x00")
}
