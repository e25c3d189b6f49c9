package san

import (
	"encoding/binary"
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Values of IFLA_EVENT after which an interface may be behind another switch port. Bonds and
// migrated virtual machines send them, and VLANs and bridges on top repeat at least one.
const (
	eventBondingFailover = 3
	eventNotifyPeers     = 4
	eventIGMPResend      = 5
)

// watchFailovers calls moved with the index of each interface that the kernel reports such an event
// for, until stop is called. The kernel announces only the interface's own address.
func watchFailovers(moved func(ifindex int)) (stop func(), err error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	events := os.NewFile(uintptr(fd), "link events")
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_LINK}); err != nil {
		return nil, errors.Join(err, events.Close())
	}
	go func() {
		for buf := make([]byte, 32<<10); ; {
			n, err := events.Read(buf)
			if err != nil && !errors.Is(err, unix.ENOBUFS) { // if events were lost, probes still notice
				return
			}
			parseFailovers(buf[:n], moved)
		}
	}()
	return func() { _ = events.Close() }, nil
}

func parseFailovers(datagram []byte, moved func(ifindex int)) {
	messages, _ := syscall.ParseNetlinkMessage(datagram) // none if it was truncated
	for _, m := range messages {
		if m.Header.Type != unix.RTM_NEWLINK || len(m.Data) < unix.SizeofIfInfomsg {
			continue
		}
		attributes, _ := syscall.ParseNetlinkRouteAttr(&m)
		for _, a := range attributes {
			if a.Attr.Type != unix.IFLA_EVENT || len(a.Value) != 4 {
				continue
			}
			switch binary.NativeEndian.Uint32(a.Value) {
			case eventBondingFailover, eventNotifyPeers, eventIGMPResend:
				moved(int(binary.NativeEndian.Uint32(m.Data[4:])))
			}
		}
	}
}
