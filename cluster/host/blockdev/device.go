//go:build linux

package blockdev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"clade/cluster/core/volref"
	"clade/cluster/host/machine"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// Transport is the way in which a volume becomes a block device.
type Transport string

// The transports.
const (
	AoE  Transport = "aoe"     // the kernel's AoE driver
	NBD  Transport = "nbd"     // a server, and the kernel's NBD driver
	FUSE Transport = "nbdfuse" // a server, nbdfuse, and a loop device
	NVMe Transport = "nvme"    // package fabrics, instead of a Device
)

// transports has the fastest first.
var transports = []Transport{AoE, NBD, FUSE}

// CheckTransport validates the value of a --transport flag, and converts it to lower case.
func CheckTransport(wanted *string) error {
	name := strings.ToLower(*wanted)
	if name != "auto" && name != string(NVMe) && !slices.Contains(transports, Transport(name)) {
		return refusal.UsageError("--transport %q: choose aoe, nbd, nbdfuse, nvme or auto", *wanted)
	}
	*wanted = name
	return nil
}

// ChooseTransport returns the wanted transport, or for "auto" the first that works on this host.
func ChooseTransport(wanted string, interfaces []string) (Transport, error) {
	t, err := firstWorking(transports, wanted, interfaces)
	if err != nil {
		return "", refusal.Fail(refusal.Failed,
			"Load the kernel module aoe or nbd, or install nbdfuse (Debian: libnbd-bin).",
			"volumes cannot become block devices on this host:\n%w", err)
	}
	return t, nil
}

func firstWorking(candidates []Transport, wanted string, interfaces []string) (Transport, error) {
	var lacks error
	for _, t := range candidates {
		if wanted != "auto" && wanted != string(t) {
			continue
		}
		var err error
		switch t {
		case AoE:
			err = loadAoE(interfaces)
		case NBD:
			err = loadNBD()
		case FUSE:
			_, fuse := os.Stat("/dev/fuse")
			_, loop := os.Stat("/dev/loop-control")
			err = errors.Join(machine.NeedProgram("nbdfuse"), machine.NeedProgram("losetup"), fuse, loop)
		}
		if err == nil {
			return t, nil
		}
		lacks = errors.Join(lacks, fmt.Errorf("%s: %w", t, err))
	}
	return "", cmp.Or(lacks, errors.ErrUnsupported)
}

// Device is one connection of a volume to a block device.
type Device struct {
	Dir string `json:"-"` // its base name must be unique on the machine

	Volume     string         `json:"volume"` // the serial number
	Address    volref.Address `json:"address"`
	Transport  Transport      `json:"transport"`
	Interfaces []string       `json:"interfaces"`

	// Standalone means that no orchestrator looks after the device. It then has a server with every
	// transport, which waits for the volume and follows its growth. With the NBD transport, I/O
	// pauses while that server is restarted.
	Standalone bool `json:"standalone,omitempty"`

	image bool // see ServeImage
}

// connected is the content of deviceFile.
type connected struct {
	Device string `json:"device"`
	NBDPid string `json:"nbd_pid,omitempty"` // from sysfs; it changes when the device is reused
}

// Path returns the block device, or "" if there is none. Device numbers are reused, so Path checks
// with the kernel that the device still belongs to d.
func (d *Device) Path() string {
	if d.Transport == AoE {
		if path := volref.Etherd + d.Address.String(); machine.Exists(path) {
			return path
		}
		return ""
	}
	var c connected
	if ReadJSON(d.file(deviceFile), &c) != nil {
		return ""
	}
	servesNBD := d.Transport == NBD && c.NBDPid != "" && nbdPid(c.Device) == c.NBDPid
	servesFUSE := d.Transport == FUSE && d.backs(c.Device)
	if servesNBD || servesFUSE {
		return c.Device
	}
	return ""
}

// Works reports whether the device can carry I/O, as far as this host knows without asking the SAN.
func (d *Device) Works() bool {
	switch {
	case d.Transport == AoE && !d.Standalone:
		return aoeIsUp(d.Address)
	case !d.ServerRuns() || d.Failure() != "":
		return false
	case d.Transport == AoE:
		return aoeIsUp(d.Address) && machine.Exists(d.file(deviceFile))
	}
	return d.Path() != ""
}

// Failure returns why a standalone device has failed permanently, or "".
func (d *Device) Failure() string { return machine.Text(d.file(failedFile)) }

// attach creates the block device for the server in the current directory, or resumes the device
// of the previous server.
func (d *Device) attach(ctx context.Context, size int64) (connected, error) {
	switch path := d.Path(); {
	case d.Transport == NBD:
		return d.connectNBD(ctx, path)
	case d.Transport == FUSE:
		return d.connectFUSE(ctx, size)
	case aoeIsUp(d.Address) && aoeSerial(path) == d.Volume:
		return connected{Device: path}, nil
	}
	err := d.ConnectAoE(ctx, size)
	return connected{Device: d.Path()}, err
}

// Disconnect releases the block device and stops the server. A device of the AoE driver stays.
func (d *Device) Disconnect(ctx context.Context) error {
	path := d.Path()
	if view := ReadOnlyView(path); view != "" && !d.Standalone {
		if err := detachLoop(view); err != nil {
			return err
		}
	}
	if path != "" && !d.Standalone { // a standalone server would reconnect
		if err := d.detach(path); err != nil {
			return err
		}
		// The server exits by itself, unless another mount namespace still has a copy of the mount.
		poll.Until(ctx, time.Second, func() bool { return !d.ServerRuns() })
		return d.StopServer(ctx)
	}
	if err := d.StopServer(ctx); err != nil {
		return err
	}
	return d.detachAll()
}

// detachAll also finds a loop device that a server has attached just before it was killed.
func (d *Device) detachAll() (err error) {
	if path := d.Path(); path != "" && d.Transport == NBD {
		return d.detach(path)
	}
	for _, loop := range loopDevices() {
		if d.backs(loop) {
			err = errors.Join(err, detachLoop(loop))
		}
	}
	return err
}

func (d *Device) detach(path string) error {
	switch d.Transport {
	case FUSE:
		return detachLoop(path)
	case NBD:
		return disconnectNBD(path)
	}
	return nil
}

// FailIO fails the requests that the NBD driver still holds for a server that has exited.
func (d *Device) FailIO() error {
	switch path := d.Path(); {
	case path == "" || d.Transport != NBD:
		return nil
	case d.Standalone:
		return disconnectNBD(path)
	default:
		// A container may still have the device file, so the number must not be reused yet. With a
		// request timeout, the driver fails the requests within resendEvery.
		return reconfigureNBD(path, 0, nbdTimeouts{request: time.Second})
	}
}
