//go:build linux

package csi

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
)

// fuseBytes is the size of the file that nbdfuse shows: that of the largest volume. nbdfuse keeps its first size for ever, so it is the size limit
// of the loop device that follows the volume.
const fuseBytes = 1 << 57

const fusePrefix = "clade-"

// fuseName is the name of the session's FUSE file. By it the session recognizes its loop device.
func (s *session) fuseName() string { return fusePrefix + filepath.Base(s.dir) }

// backs reports whether a loop device is on the session's FUSE file.
func (s *session) backs(loop string) bool {
	return strings.Contains(attribute(loop, "loop/backing_file"), "/"+s.fuseName())
}

// connectFUSE starts nbdfuse and puts a loop device on its file. Neither may cache, since another host may write to the volume.
func (s *session) connectFUSE(ctx context.Context, size int64) (connected, error) {
	if err := os.Mkdir(fuseDir, 0o700); err != nil {
		return connected{}, err
	}
	file := filepath.Join(s.path(fuseDir), s.fuseName())
	cmd := exec.Command("nbdfuse", file, "--unix", socketFile)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return connected{}, err
	}
	ctx, ended := context.WithCancel(ctx)
	go func() { _ = cmd.Wait(); ended() }() // it says why in the log
	if !await(ctx, answerMax, func() bool { return exists(file) == nil }) {
		return connected{}, errors.New("nbdfuse has made no file")
	}
	device, err := attachLoop(file, "--sizelimit", strconv.FormatInt(size, 10))
	return connected{Device: device}, errors.Join(err, s.dropFuse())
}

func attachLoop(file string, options ...string) (string, error) {
	out, err := run("losetup", append(options, "--find", "--show", "--direct-io=on", file)...)
	return out[strings.LastIndex(out, "\n")+1:], err // warnings come first
}

// detachLoop frees a loop device at once, or when its last user has closed it.
func detachLoop(device string) error {
	err := withDevice(device, func(fd int) error { return unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0) })
	if err != nil && !errors.Is(err, unix.ENXIO) {
		return fmt.Errorf("detach %s: %w", device, err)
	}
	return nil
}

// growLoop gives the loop device the size that the plugin has asked for. The server does it, because the kernel asks nbdfuse for the file's size
// meanwhile, and takes 0 if the caller is killed just then. A mounted file system would not survive that death of the plugin.
func (s *session) growLoop() error {
	var size int64
	if readJSON(s.path(sizeFile), &size) != nil {
		return nil
	}
	device := s.device()
	if device == "" || deviceBytes(device) >= size {
		return nil
	}
	return withDevice(device, func(fd int) error {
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

// readOnlyView returns the read-only loop device that lies on a device; empty: there is none. Read-only targets of a block volume get that one,
// because a read-only mount of a device file does not prevent writes to the device.
func readOnlyView(device string) string {
	if device == "" {
		return ""
	}
	for _, loop := range loopDevices() {
		if attribute(loop, "ro") == "1" && strings.HasSuffix(attribute(loop, "loop/backing_file"), strings.TrimPrefix(device, "/dev")) {
			return loop
		}
	}
	return ""
}
