//go:build linux

package blockdev

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"clade/cluster/host/machine"
	"clade/cluster/poll"
)

// The kernel's netlink interface: linux/nbd-netlink.h.
const (
	nbdCmdConnect     = 1
	nbdCmdDisconnect  = 2
	nbdCmdReconfigure = 3

	nbdAttrIndex       = 1
	nbdAttrSize        = 2
	nbdAttrBlockSize   = 3
	nbdAttrTimeout     = 4
	nbdAttrServerFlags = 5
	nbdAttrSockets     = 7
	nbdAttrDeadTimeout = 8

	nbdSockItem = 1
	nbdSockFD   = 1
)

// nbdTimeouts are the kernel's timeouts for a device.
type nbdTimeouts struct {
	// request is when the kernel closes the connection of an unanswered request. With 0 it never
	// does, and only checks every resendEvery whether the connection has been replaced.
	request time.Duration
	// reconnect is how long requests wait for a new connection before they fail.
	reconnect time.Duration
}

// resendEvery is the kernel's interval for resending the requests of a replaced connection.
const resendEvery = 30 * time.Second

// timeouts returns the usual timeouts. Requests have none: an outage of the cluster or zeroing
// 4 GiB may take any time, and a request that the kernel aborts would start from scratch.
func (d *Device) timeouts() nbdTimeouts {
	if d.Standalone {
		return nbdTimeouts{reconnect: 24 * time.Hour}
	}
	return nbdTimeouts{} // no other server will come
}

func (t nbdTimeouts) attributes(more ...*nl.RtAttr) []*nl.RtAttr {
	return append(more, nbdNumber(nbdAttrTimeout, uint64(t.request.Seconds())),
		nbdNumber(nbdAttrDeadTimeout, uint64(t.reconnect.Seconds())))
}

const nbdPrefix = "/dev/nbd"

// loadNBD reports why this process cannot use the kernel's NBD driver.
func loadNBD() error {
	_, _ = machine.Run("modprobe", "nbd") // it may be built in
	if _, err := netlink.GenlFamilyGet("nbd"); err != nil {
		return errors.New("the kernel has no NBD driver, or this is not the host's network namespace")
	}
	return nil
}

func nbdPid(device string) string { return attribute(device, "pid") }

// nbdClient is a connection to the server on which the handshake is done.
type nbdClient struct {
	*net.UnixConn
	size  uint64
	flags uint16
}

// dialNBD connects to a server. It waits until the volume answers.
func dialNBD(ctx context.Context, socket string) (*nbdClient, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// Client flags (fixed newstyle, no zeroes), then NBD_OPT_EXPORT_NAME for the default export.
	const request = "\x00\x00\x00\x03" + "IHAVEOPT" + "\x00\x00\x00\x01" + "\x00\x00\x00\x00"
	var greeting [18]byte
	var export [10]byte
	if _, err = io.ReadFull(conn, greeting[:]); err == nil {
		_, err = io.WriteString(conn, request)
	}
	if err == nil {
		_, err = io.ReadFull(conn, export[:])
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("NBD handshake: %w", err), conn.Close())
	}
	return &nbdClient{conn, binary.BigEndian.Uint64(export[:]), binary.BigEndian.Uint16(export[8:])}, nil
}

// connectNBD hands a new connection to the kernel: for an existing device, or, if path is empty,
// for a free one that the kernel chooses.
func (d *Device) connectNBD(ctx context.Context, path string) (connected, error) {
	c, err := dialNBD(ctx, d.socket())
	if err != nil {
		return connected{}, err
	}
	defer c.Close() //nolint:errcheck // the kernel has its own reference
	f, err := c.File()
	if err != nil {
		return connected{}, err
	}
	defer f.Close() //nolint:errcheck // as above
	fd := int(f.Fd())
	if err := unix.SetNonblock(fd, false); err != nil {
		return connected{}, err
	}
	sockets := nl.NewRtAttr(nbdAttrSockets|unix.NLA_F_NESTED, nil)
	sockets.AddRtAttr(nbdSockItem|unix.NLA_F_NESTED, nil).AddRtAttr(nbdSockFD, nl.Uint32Attr(uint32(fd)))
	if path != "" { // the previous server may have left other timeouts
		_, err := nbdCommand(nbdCmdReconfigure, path, d.timeouts().attributes(sockets)...)
		return connected{path, nbdPid(path)}, err
	}
	reply, err := nbdCommand(nbdCmdConnect, "", d.timeouts().attributes(sockets, nbdNumber(nbdAttrSize, c.size),
		nbdNumber(nbdAttrBlockSize, 512), nbdNumber(nbdAttrServerFlags, uint64(c.flags)))...)
	if err != nil {
		return connected{}, err
	}
	const indexAt = 8 // behind the generic netlink header and that of the only attribute
	if len(reply) == 0 || len(reply[0]) < indexAt+4 {
		return connected{}, errors.New("the NBD driver did not name a device")
	}
	path = fmt.Sprint(nbdPrefix, nl.NativeEndian().Uint32(reply[0][indexAt:]))
	poll.Until(ctx, AnswerMax, func() bool { return nbdPid(path) != "" })
	return connected{path, nbdPid(path)}, nil
}

// reconfigureNBD sets a device's timeouts. Before that it sets the size, unless size is 0.
func reconfigureNBD(path string, size int64, t nbdTimeouts) error {
	attributes := t.attributes()
	if size != 0 {
		attributes = append(attributes, nbdNumber(nbdAttrSize, uint64(size)))
	}
	_, err := nbdCommand(nbdCmdReconfigure, path, attributes...)
	return err
}

// disconnectNBD fails all I/O. The device is free when its last user has closed it. The kernel
// first writes to the connection, so the server must be reading it, or have closed it.
func disconnectNBD(path string) error {
	_, err := nbdCommand(nbdCmdDisconnect, path)
	return err
}

func nbdNumber(attribute int, n uint64) *nl.RtAttr { return nl.NewRtAttr(attribute, nl.Uint64Attr(n)) }

// nbdCommand sends a command about a device, or about none if path is empty, and returns the reply.
func nbdCommand(command byte, path string, attributes ...*nl.RtAttr) ([][]byte, error) {
	family, err := netlink.GenlFamilyGet("nbd")
	if err != nil {
		return nil, err
	}
	if path != "" {
		index, err := strconv.ParseUint(strings.TrimPrefix(path, nbdPrefix), 10, 32)
		if err != nil {
			return nil, err
		}
		attributes = append(attributes, nl.NewRtAttr(nbdAttrIndex, nl.Uint32Attr(uint32(index))))
	}
	const version = 1
	req := nl.NewNetlinkRequest(int(family.ID), unix.NLM_F_ACK)
	req.AddRawData([]byte{command, version, 0, 0})
	for _, a := range attributes {
		req.AddRawData(a.Serialize())
	}
	reply, err := req.Execute(unix.NETLINK_GENERIC, 0)
	if err != nil {
		return nil, fmt.Errorf("NBD driver, command %d: %w", command, err)
	}
	return reply, nil
}
