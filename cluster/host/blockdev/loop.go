//go:build linux

package blockdev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"clade/cluster/core/volref"
	"clade/cluster/host/machine"
	"clade/cluster/poll"
)

// fuseBytes is the size of the file that nbdfuse shows: that of the largest volume. nbdfuse keeps its first size for ever, so it is the size limit
// of the loop device that follows the volume.
const fuseBytes = 1 << 57

const fusePrefix = "clade-"

// fuseName is the name of the device's FUSE file. By it the device recognizes its loop device.
func (d *Device) fuseName() string { return fusePrefix + filepath.Base(d.Dir) }

// backs reports whether a loop device is on the device's FUSE file.
func (d *Device) backs(loop string) bool {
	return strings.Contains(attribute(loop, "loop/backing_file"), "/"+d.fuseName())
}

// MayBelongTo reports whether a block device can be that of a Device whose directory name begins
// with a prefix. Only a loop device tells; those of the kernel's drivers always can.
func MayBelongTo(device, prefix string) bool {
	return strings.HasPrefix(device, volref.Etherd) || strings.HasPrefix(device, nbdPrefix) ||
		strings.Contains(attribute(device, "loop/backing_file"), "/"+fusePrefix+prefix)
}

// fuseCommand lets the kernel cache the file's attributes. mkfs.ext4, e2fsck and resize2fs inspect
// every mounted loop device, and would otherwise wait for any other volume whose I/O is stalled.
func fuseCommand(file, socket string) *exec.Cmd {
	const tenYears = "315360000"
	return exec.Command("nbdfuse", "-o", "attr_timeout="+tenYears, file, "--unix", socket)
}

// connectFUSE starts nbdfuse and puts a loop device on its file. Neither may cache, since another host may write to the volume.
func (d *Device) connectFUSE(ctx context.Context, size int64) (connected, error) {
	if err := os.Mkdir(d.file(fuseDir), 0o700); err != nil {
		return connected{}, err
	}
	file := filepath.Join(d.file(fuseDir), d.fuseName())
	cmd := fuseCommand(file, d.socket())
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	options := []string{"--sizelimit", strconv.FormatInt(size, 10)}
	if d.image {
		cmd.SysProcAttr.Setsid = true // Ctrl-C must reach only the server
		options = append(options, "--partscan")
	}
	if err := cmd.Start(); err != nil {
		return connected{}, err
	}
	ctx, ended := context.WithCancel(ctx)
	go func() { _ = cmd.Wait(); ended() }() // it says why in the log
	if !poll.Until(ctx, AnswerMax, func() bool { return machine.Exists(file) }) {
		return connected{}, errors.New("nbdfuse has made no file")
	}
	device, err := AttachLoop(file, options...)
	return connected{Device: device}, errors.Join(err, d.dropFuse())
}

// AttachLoop puts a loop device on a file, and returns its path.
func AttachLoop(file string, options ...string) (string, error) {
	out, err := machine.Run("losetup", append(options, "--find", "--show", "--direct-io=on", file)...)
	return out[strings.LastIndex(out, "\n")+1:], err // warnings come first
}

// detachLoop frees a loop device at once, or when its last user has closed it.
func detachLoop(device string) error {
	err := WithFile(device, func(fd int) error { return unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0) })
	if err != nil && !errors.Is(err, unix.ENXIO) {
		return fmt.Errorf("detach %s: %w", device, err)
	}
	return nil
}

// growLoop must run in the server. The kernel asks nbdfuse for the file's size meanwhile, and takes
// 0 if the caller is killed at that moment, which a mounted file system would not survive.
func growLoop(device string, size int64) error {
	return WithFile(device, func(fd int) error {
		info, err := unix.IoctlLoopGetStatus64(fd)
		if err != nil {
			return err
		}
		info.Sizelimit = uint64(size)
		if err := unix.IoctlLoopSetStatus64(fd, info); err != nil {
			return err
		}
		return unix.IoctlSetInt(fd, unix.LOOP_SET_CAPACITY, 0) // a limit that was set before changes nothing
	})
}

// loopDevices returns those that are in use.
func loopDevices() (out []string) {
	found, _ := filepath.Glob("/sys/block/loop*/loop") // the pattern is good
	for _, dir := range found {
		out = append(out, "/dev/"+filepath.Base(filepath.Dir(dir)))
	}
	return out
}

// ReadOnlyView returns the read-only loop device that lies on a device; empty: there is none.
// Read-only targets of a block volume get that one, because a read-only mount of a device file does
// not prevent writes to the device.
func ReadOnlyView(device string) string {
	if device == "" {
		return ""
	}
	for _, loop := range loopDevices() {
		backing := attribute(loop, "loop/backing_file")
		if attribute(loop, "ro") == "1" && strings.HasSuffix(backing, strings.TrimPrefix(device, "/dev")) {
			return loop
		}
	}
	return ""
}
