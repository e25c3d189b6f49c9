package lab

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"clade/cluster/local/guardian"
)

// relayFrames is how many frames can be in transit in one direction: 480 MB/s at 50 ms.
const relayFrames = 1 << 14

// relayFrameBytes exceeds the largest frame of a TAP device.
const relayFrameBytes = 1 << 16

// tap names a TAP device that is a port of a switch.
type tap struct{ namespace, bridge, name string }

// open creates the device, which disappears when its last descriptor is closed.
func (t tap) open(mtu int) (*os.File, error) {
	s, err := openSpace(t.namespace)
	if err != nil {
		return nil, err
	}
	defer s.close()
	device := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: t.name}, Mode: netlink.TUNTAP_MODE_TAP,
		Flags: netlink.TUNTAP_NO_PI, NonPersist: true, Queues: 1}
	if err := inside(t.namespace, func() error { return s.handle.LinkAdd(device) }); err != nil {
		return nil, fmt.Errorf("TAP device %s in %s: %w", t.name, t.namespace, err)
	}
	if err := errors.Join(s.handle.LinkSetMTU(device, mtu), s.enslave(t.bridge, t.name)); err != nil {
		return nil, errors.Join(err, device.Fds[0].Close())
	}
	return device.Fds[0], nil
}

// startRelay joins two switches with a Relay process, because many kernels lack netem. name marks
// the process, as a node's name does.
func (l *Lab) startRelay(name string, delay time.Duration, mtu int, ends ...tap) error {
	cmd := l.command(name, []string{"lab", "relay", delay.String()})
	for _, end := range ends {
		device, err := end.open(mtu)
		if err != nil {
			return fmt.Errorf("lab: delay the link: %w", err)
		}
		defer device.Close() //nolint:errcheck // the relay has its own descriptor
		cmd.ExtraFiles = append(cmd.ExtraFiles, device)
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("lab: delay the link: %w", err)
	}
	go reap(cmd)
	return nil
}

// Relay forwards frames between the two TAP devices that startRelay has passed to this process,
// each after the delay. It returns only with an error.
func Relay(delay time.Duration) error {
	const firstExtraFile = 3
	var taps [2]*os.File
	for i := range taps {
		if err := syscall.SetNonblock(firstExtraFile+i, true); err != nil {
			return errors.New("only 'clade lab fault delay-link' can start a relay")
		}
		taps[i] = os.NewFile(uintptr(firstExtraFile+i), "tap")
	}
	// With less priority than the nodes, a busy machine would delay frames until leases expire. If
	// the system refuses, it has refused the nodes too.
	_ = guardian.RaisePriority()
	failed := make(chan error, len(taps))
	go func() { failed <- forward(taps[0], taps[1], delay) }()
	go func() { failed <- forward(taps[1], taps[0], delay) }()
	return <-failed
}

func forward(from io.Reader, to io.Writer, delay time.Duration) error {
	type frame struct {
		due  time.Time
		data []byte
	}
	inTransit := make(chan frame, relayFrames)
	defer close(inTransit)
	go func() {
		for f := range inTransit {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // a link may lose frames
		}
	}()
	for buffer := make([]byte, relayFrameBytes); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return err
		}
		inTransit <- frame{time.Now().Add(delay), bytes.Clone(buffer[:n])}
	}
}
