//go:build linux

package fabrics

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// socketID is the kernel's struct inet_diag_sockid.
type socketID [48]byte

func (id socketID) hasPeer(peer netip.AddrPort) bool {
	address, _ := netip.AddrFromSlice(id[20:][:peer.Addr().BitLen()/8])
	return peer == netip.AddrPortFrom(address, binary.BigEndian.Uint16(id[2:]))
}

// abortConnections resets this machine's TCP connections to a listener, as 'ss --kill' does. The
// kernel needs CONFIG_INET_DIAG_DESTROY. The netlink package has this only for IPv4.
func abortConnections(peer netip.AddrPort) error {
	family := byte(unix.AF_INET)
	if peer.Addr().Is6() {
		family = unix.AF_INET6
	}
	request := func(kind, flags int, id socketID) ([][]byte, error) {
		const established = 1 << 1
		r := nl.NewNetlinkRequest(kind, flags)
		r.AddRawData(binary.NativeEndian.AppendUint32([]byte{family, unix.IPPROTO_TCP, 0, 0}, established))
		r.AddRawData(id[:])
		return r.Execute(unix.NETLINK_INET_DIAG, 0)
	}
	var filter socketID // a dump compares only the ports
	binary.BigEndian.PutUint16(filter[2:], peer.Port())
	sockets, err := request(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, filter)
	for _, message := range sockets {
		id := socketID(message[4:])
		if !id.hasPeer(peer) {
			continue
		}
		// The driver closes a controller's other connection itself.
		if _, err := request(nl.SOCK_DESTROY, unix.NLM_F_ACK, id); err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return err
}
