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
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cmd/clade/internal/cli"
)

// transport is a way in which a volume becomes a block device.
type transport string

const (
	overAoE  transport = "aoe"     // the kernel's AoE driver
	overNBD  transport = "nbd"     // a server, and the kernel's NBD driver
	overFUSE transport = "nbdfuse" // a server, nbdfuse, and a loop device
)

// transports has the fastest first.
var transports = []transport{overAoE, overNBD, overFUSE}

// chooseTransport returns the wanted transport, or for "auto" the first that works on this host.
func chooseTransport(wanted string, interfaces []string) (transport, error) {
	var lacks error
	for _, t := range transports {
		if wanted != "auto" && wanted != string(t) {
			continue
		}
		var err error
		switch t {
		case overAoE:
			err = loadAoE(interfaces)
		case overNBD:
			err = loadNBD()
		case overFUSE:
			err = errors.Join(hasProgram("nbdfuse"), hasProgram("losetup"), exists("/dev/fuse"), exists("/dev/loop-control"))
		}
		if err == nil {
			return t, nil
		}
		lacks = errors.Join(lacks, fmt.Errorf("%s: %w", t, err))
	}
	return "", cli.Fail(cli.Failed, "Load the module aoe, or the module nbd and install nbd-client, or install nbdfuse (Debian: libnbd-bin).",
		"volumes cannot become block devices on this host:\n%w", lacks)
}

func hasProgram(name string) error {
	if _, err := exec.LookPath(name); err != nil {
		return fmt.Errorf("the program %s is not installed", name)
	}
	return nil
}

func exists(path string) error {
	_, err := os.Stat(path)
	return err
}

// connected is what a server notes of its device.
type connected struct {
	Device string `json:"device"`
	NBDPid string `json:"nbd_pid,omitempty"` // what the kernel shows as the device's pid: it differs when the device is used anew
}

// connect is the server's part: it makes the device.
func (s *session) connect(ctx context.Context, size int64) error {
	var c connected
	var err error
	if s.Transport == overNBD {
		c, err = s.connectNBD()
	} else {
		c, err = s.connectFUSE(ctx, size)
	}
	if err != nil {
		return err
	}
	return writeJSON(s.path(deviceFile), c)
}

// device returns the path of the session's block device; empty: it has none. Numbers of devices are used again, so the kernel is asked whether
// it still is this session's.
func (s *session) device() string {
	if s.Transport == overAoE {
		if path := cli.Etherd + s.Address.String(); exists(path) == nil {
			return path
		}
		return ""
	}
	var c connected
	if readJSON(s.path(deviceFile), &c) != nil {
		return ""
	}
	if s.Transport == overNBD && c.NBDPid != "" && nbdPid(c.Device) == c.NBDPid || s.Transport == overFUSE && s.backs(c.Device) {
		return c.Device
	}
	return ""
}

// works reports whether the session's device can carry I/O, as far as this host knows.
func (s *session) works() bool {
	if s.Transport == overAoE {
		return aoeIsUp(s.Address)
	}
	return s.serverRuns() && s.device() != ""
}

// disconnect gives the session's devices back, and ends its server.
func (s *session) disconnect(ctx context.Context) error {
	device := s.device()
	if view := readOnlyView(device); view != "" {
		if err := detachLoop(view); err != nil {
			return err
		}
	}
	if s.Transport == overAoE {
		return nil
	}
	if device != "" {
		if err := s.detach(device); err != nil {
			return err
		}
		// The server ends by itself, unless a copy of the mount lingers in another mount namespace.
		await(ctx, time.Second, func() bool { return !s.serverRuns() })
		return s.stopServer(ctx)
	}
	// The server may just be making the device, or have died before it noted it.
	if err := s.stopServer(ctx); err != nil {
		return err
	}
	for _, device := range append(loopDevices(), s.device()) {
		if device != "" && (s.backs(device) || device == s.device()) {
			return s.detach(device)
		}
	}
	return nil
}

func (s *session) detach(device string) error {
	if s.Transport == overFUSE {
		return detachLoop(device)
	}
	_, err := run("nbd-client", "-d", device)
	return err
}

// resize gives the session's devices the size that the volume has grown to.
func (s *session) resize(ctx context.Context, size int64) error {
	device := s.device()
	if deviceBytes(device) < size {
		var err error
		switch s.Transport {
		case overAoE:
			err = revalidate(s.Address)
		case overNBD:
			err = resizeNBD(device, size)
		case overFUSE:
			err = writeJSON(s.path(sizeFile), size)
		}
		if err != nil {
			return fmt.Errorf("resize %s: %w", device, err)
		}
		if !await(ctx, answerMax, func() bool { return deviceBytes(device) >= size }) {
			return status.Errorf(codes.Unavailable, "%s still has %d bytes, and the volume %d", device, deviceBytes(device), size)
		}
	}
	if view := readOnlyView(device); view != "" {
		return withDevice(view, func(fd int) error { return unix.IoctlSetInt(fd, unix.LOOP_SET_CAPACITY, 0) })
	}
	return nil
}

// deviceNumber returns major and minor number of a block device, or of a bind mount of one; 0: it is none.
func deviceNumber(path string) uint64 {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0
	}
	return st.Rdev
}

// attribute returns what sysfs says about a block device.
func attribute(device, name string) string {
	number := deviceNumber(device)
	return text(filepath.Join(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number)), name))
}

func deviceBytes(device string) int64 {
	sectors, _ := strconv.ParseInt(attribute(device, "size"), 10, 64) // no device: no bytes
	return sectors * 512
}

func withDevice(device string, do func(fd int) error) error {
	f, err := os.Open(device)
	if err != nil {
		return err
	}
	return errors.Join(do(int(f.Fd())), f.Close())
}

// direct reads a device past the page cache.
type direct struct {
	file *os.File
	buf  []byte // aligned, as such reads need it
}

const directBytes = 1 << 20

func openDirect(device string) (*direct, error) {
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return nil, err
	}
	buf, err := unix.Mmap(-1, 0, directBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &direct{f, buf}, nil
}

// read returns up to directBytes, which are valid until the next call.
func (d *direct) read(offset, n int64) ([]byte, error) {
	_, err := d.file.ReadAt(d.buf[:n], offset)
	return d.buf[:n], err
}

func (d *direct) close() {
	_, _ = d.file.Close(), unix.Munmap(d.buf) // it was only read
}

// tryRead finds out whether a device really reaches its volume. The kernel's AoE driver lets a fenced host wait, and such a read cannot be
// taken back.
func tryRead(ctx context.Context, device string) error {
	done := make(chan error, 1)
	go func() {
		d, err := openDirect(device)
		if err == nil {
			_, err = d.read(0, 4096)
			d.close()
		}
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(answerMax):
	case <-ctx.Done():
	}
	return status.Errorf(codes.Unavailable, "a read of %s gets no answer: is the volume published to this node? See: clade host check", device)
}

// awaitUnclaimed waits until no mount and no mkfs has the device. The mkfs of a plugin that was killed may still be running.
func awaitUnclaimed(ctx context.Context, device string) error {
	var err error
	await(ctx, answerMax, func() bool {
		var f *os.File
		if f, err = os.OpenFile(device, os.O_RDONLY|os.O_EXCL, 0); err == nil {
			err = f.Close()
		}
		return !errors.Is(err, unix.EBUSY)
	})
	if errors.Is(err, unix.EBUSY) {
		return status.Errorf(codes.FailedPrecondition, "%s is in use on this host: it is mounted elsewhere, or held by LVM, RAID or a program", device)
	}
	return err
}
