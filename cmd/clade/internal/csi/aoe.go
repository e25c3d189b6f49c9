//go:build linux

package csi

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
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cmd/clade/internal/cli"
)

// loadAoE reports why this process cannot use the kernel's AoE driver. If it loads the driver, it gives it the options that 'clade host setup'
// would; a loaded driver keeps its own.
func loadAoE(interfaces []string) error {
	own, _ := os.Readlink("/proc/self/ns/net")
	if first, err := os.Readlink("/proc/1/ns/net"); err == nil && first != own {
		return errors.New("the driver works only in the host's network namespace")
	}
	if exists(cli.Etherd+"discover") != nil {
		_, _ = run("modprobe", "aoe", "aoe_deadsecs=86400", "aoe_iflist="+strings.Join(interfaces, ",")) // the next line sees whether it worked
	}
	if exists(cli.Etherd+"discover") != nil {
		return errors.New("the kernel has no AoE driver")
	}
	listed := strings.Fields(strings.ReplaceAll(text("/sys/module/aoe/parameters/aoe_iflist"), ",", " "))
	if len(listed) > 0 && !slices.ContainsFunc(interfaces, func(name string) bool { return slices.Contains(listed, name) }) {
		return fmt.Errorf("the driver uses only %s; see: clade host setup --help", strings.Join(listed, ", "))
	}
	return nil
}

// connectAoE has the driver find the session's volume. The driver may remember a deleted volume at the same address, so its own idea of serial
// number and size is compared.
func (s *session) connectAoE(ctx context.Context, size int64) error {
	device := cli.Etherd + s.Address.String()
	if exists(device) == nil && aoeIsUp(s.Address) {
		// A mount of a deleted volume would take the new one for its own after a revalidation.
		if err := awaitUnclaimed(ctx, device); err != nil {
			return err
		}
	}
	var asked time.Time
	serial := ""
	if await(ctx, answerMax, func() bool {
		if aoeIsUp(s.Address) {
			if serial = aoeSerial(device); serial == s.Volume && deviceBytes(device) >= size && !asked.IsZero() {
				return true
			}
		}
		if time.Since(asked) > time.Second {
			asked = time.Now()
			if revalidate(s.Address) != nil { // the driver does not know the address yet
				_ = os.WriteFile(cli.Etherd+"discover", []byte("\n"), 0) // if this fails, the device does not come
			}
		}
		return false
	}) {
		return nil
	}
	if serial != "" {
		return status.Errorf(codes.FailedPrecondition, "the AoE driver has %s as %q with %d bytes, not as %q with %d. See: clade host check",
			device, serial, deviceBytes(device), s.Volume, size)
	}
	return status.Errorf(codes.Unavailable, "the AoE driver does not find %s. See: clade host check", s.Address)
}

func aoeIsUp(at cli.Address) bool {
	return strings.HasPrefix(attribute(cli.Etherd+at.String(), "state"), "up")
}

// aoeIsBusy reports whether the driver has requests under way. It repeats those that are refused, so they would arrive after the next attach.
func aoeIsBusy(at cli.Address) bool {
	return strings.ContainsAny(attribute(cli.Etherd+at.String(), "inflight"), "123456789")
}

// revalidate has the driver ask a volume again who and how large it is.
func revalidate(at cli.Address) error {
	return os.WriteFile(cli.Etherd+"revalidate", []byte(at.String()), 0)
}

// aoeSerial returns the serial number that the driver has seen last; empty: it does not say.
func aoeSerial(device string) string {
	var identity [512]byte
	if withDevice(device, func(fd int) error {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.HDIO_GET_IDENTITY, uintptr(unsafe.Pointer(&identity))); errno != 0 {
			return errno
		}
		return nil
	}) != nil {
		return ""
	}
	return strings.Trim(string(identity[20:20+serialMax]), " \x00")
}
