package link

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"clade/aoe"
)

// htons returns the number whose bytes in memory are those of v on the wire.
func htons(v uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, v))
}

// openSocket returns a packet socket for one EtherType on one interface. Until
// bindSocket it receives nothing, so no frame can come in that the filter has
// not seen or that has no time.
func openSocket(cfg *Config, ifindex int, etherType uint16) (int, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		if err == unix.EPERM {
			return -1, fmt.Errorf("packet socket: %w (needs CAP_NET_RAW)", err)
		}
		return -1, fmt.Errorf("packet socket: %w", err)
	}
	if err := setUpSocket(fd, cfg, ifindex, etherType); err != nil {
		_ = unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

func setUpSocket(fd int, cfg *Config, ifindex int, etherType uint16) error {
	if etherType == EtherTypeAoE {
		cfg.growBuffer(fd, unix.SO_RCVBUFFORCE, unix.SO_RCVBUF, cfg.RcvBufBytes)
		cfg.growBuffer(fd, unix.SO_SNDBUFFORCE, unix.SO_SNDBUF, cfg.SndBufBytes)
	} else {
		cfg.growBuffer(fd, unix.SO_RCVBUFFORCE, unix.SO_RCVBUF, min(cfg.RcvBufBytes, beaconBufBytes))
	}
	if err := filterSocket(fd, cfg, ifindex, etherType); err != nil {
		return err
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1); err != nil {
		return fmt.Errorf("receive times (needs Linux 5.1): %w", err)
	}
	return nil
}

// filterSocket gives a socket its filter, which replaces the previous one between two frames. The
// kernel may refuse a long program: it charges both to net.core.optmem_max, and bpf_jit_harden
// inflates them. A short one then passes all slots of the shelves, which costs only CPU time.
func filterSocket(fd int, cfg *Config, ifindex int, etherType uint16) error {
	attach := func(bySlot bool) error { return attachProgram(fd, cfg, ifindex, etherType, bySlot) }
	if etherType != EtherTypeAoE || cfg.shelves == nil {
		return attach(false)
	}
	// The short program always comes first. So a long one is accepted only if both fit, and can
	// always be replaced.
	err := attach(false)
	if err != nil { // more shelves have made it longer: go by way of a program that tests no shelf
		if attachProgram(fd, &Config{OwnHost: cfg.OwnHost}, ifindex, etherType, false) != nil {
			return err
		}
		_ = attach(false) // otherwise all shelves pass
	}
	_ = attach(true) // otherwise the short one stays
	return nil
}

// attachProgram is one attempt of filterSocket.
func attachProgram(fd int, cfg *Config, ifindex int, etherType uint16, bySlot bool) error {
	var filter *Filter
	var guard []bpf.Instruction
	var shelves shelfSets
	if etherType == EtherTypeAoE {
		if filter = cfg.Filter; cfg.shelves != nil {
			shelves = *cfg.shelves
		}
		if cfg.shelves != nil && bySlot {
			guard = shelves.guard() // first, as it may drop most frames
		}
		if cfg.Volume != nil {
			guard = append(guard, cfg.Volume.guard()...)
		}
	}
	guard = slices.Concat(guard, ownDevice(ifindex), ownVLAN())
	// If the mark cannot be set, OwnHost reports that.
	if cfg.OwnHost != nil && unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, ownMark(ifindex)) == nil {
		guard = append(guard, ownFrames(ifindex)...)
	}
	prog, err := assemble(guard, filter, shelves...)
	if err != nil {
		return fmt.Errorf("assemble filter: %w", err)
	}
	if err := attachFilter(fd, prog); err != nil {
		return fmt.Errorf("attach filter: %w", err)
	}
	return nil
}

// bindSocket has a socket receive.
func bindSocket(fd, ifindex int, etherType uint16) error {
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: htons(etherType), Ifindex: ifindex}); err != nil {
		return fmt.Errorf("bind to interface %d: %w", ifindex, err)
	}
	return nil
}

// sendLike prepares fd to send in place of the socket rx, with a vnetHeader before each frame. rx
// cannot have that option, which would also change the frames that it receives. fd is bound to no
// protocol, so it receives nothing.
func sendLike(fd, rx int, cfg *Config, ifindex int) error {
	cfg.growBuffer(fd, unix.SO_SNDBUFFORCE, unix.SO_SNDBUF, cfg.SndBufBytes)
	mark, err := unix.GetsockoptInt(rx, unix.SOL_SOCKET, unix.SO_MARK)
	if err == nil && mark != 0 {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, mark)
	}
	if err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1)
	}
	if err != nil {
		return err
	}
	return bindSocket(fd, ifindex, 0)
}

// growBuffer asks for a buffer of n bytes, beyond the system's limit if this
// process may (CAP_NET_ADMIN). The kernel doubles what it is told and counts
// its overhead in; n means the doubled number. What came of it is read back for
// Stats: a small buffer loses frames but is no reason not to start.
func (c *Config) growBuffer(fd, force, plain, n int) {
	if c.SocketBytesMax > 0 {
		n = min(n, c.SocketBytesMax)
	}
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, force, n/2) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, plain, n/2)
	}
}

func attachFilter(fd int, prog []bpf.RawInstruction) error {
	filter := make([]unix.SockFilter, len(prog))
	for i, ins := range prog {
		filter[i] = unix.SockFilter{Code: ins.Op, Jt: ins.Jt, Jf: ins.Jf, K: ins.K}
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
}

// boundIndex returns the interface a packet socket is bound to: -1 once that
// interface was removed, after which the socket is dead for ever.
func boundIndex(fd int) int {
	sa, err := unix.Getsockname(fd)
	if err != nil {
		return -1
	}
	ll, ok := sa.(*unix.SockaddrLinklayer)
	if !ok {
		return -1
	}
	return ll.Ifindex
}

// pendingError takes a socket's pending error back.
func pendingError(fd int) {
	_, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
}

// lookUp asks the kernel about interface ifindex, in the network namespace of
// the socket fd.
func lookUp(fd, ifindex int) (linkFacts, error) {
	var facts linkFacts
	ifr, err := unix.NewIfreq("")
	if err != nil {
		return facts, err
	}
	ifr.SetUint32(uint32(ifindex))
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFNAME, ifr); err != nil {
		return facts, err
	}
	facts.name = ifr.Name()
	if ifr, err = unix.NewIfreq(facts.name); err != nil {
		return facts, err
	}
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFMTU, ifr); err != nil {
		return facts, err
	}
	facts.mtu = int(ifr.Uint32())
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFFLAGS, ifr); err != nil {
		return facts, err
	}
	flags := ifr.Uint16()
	facts.up = flags&unix.IFF_UP != 0
	facts.lower = facts.up && carrier(fd, facts.name, flags&unix.IFF_RUNNING != 0)
	return facts, nil
}

// carrier asks the driver for the carrier. The flag IFF_RUNNING tells the same
// up to a second later (the kernel's link watch), and is only taken for drivers
// that do not know.
func carrier(fd int, name string, running bool) bool {
	value := struct{ cmd, data uint32 }{cmd: unix.ETHTOOL_GLINK}
	if !ethtool(fd, name, unsafe.Pointer(&value)) {
		return running
	}
	return value.data != 0
}

// membership adds or drops one address, or promiscuous mode.
func membership(fd, op, ifindex int, kind uint16, mac aoe.MAC) error {
	mreq := unix.PacketMreq{Ifindex: int32(ifindex), Type: kind}
	if kind == unix.PACKET_MR_UNICAST {
		mreq.Alen = uint16(len(mac))
		copy(mreq.Address[:], mac[:])
	}
	return unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, op, &mreq)
}

// joins are the addresses a port has joined. They hang on a socket of their
// own, so that replacing the sockets for frames does not touch them.
type joins struct {
	macs        []aoe.MAC
	promiscuous bool // promiscuous mode is on, for those that the card refused
	all         bool // it was asked for, and stays on
}

// membershipsMax is how many addresses a port joins one by one. Few network cards filter more, and
// the kernel walks its whole list for each one that comes or goes.
const membershipsMax = 256

// add joins mac on interface ifindex: by its address filter, else by
// promiscuous mode. That is never taken back while anything is joined.
func (j *joins) add(fd, ifindex int, mac aoe.MAC) error {
	filtered := len(j.macs) < membershipsMax &&
		membership(fd, unix.PACKET_ADD_MEMBERSHIP, ifindex, unix.PACKET_MR_UNICAST, mac) == nil
	if filtered || j.promiscuous {
		return nil
	}
	if err := membership(fd, unix.PACKET_ADD_MEMBERSHIP, ifindex, unix.PACKET_MR_PROMISC, mac); err != nil {
		return err
	}
	j.promiscuous = true
	return nil
}

// drop leaves mac, and promiscuous mode with the last address. Errors mean that
// the kernel knows of no such membership: the interface is gone, or the address
// was received by promiscuous mode.
func (j *joins) drop(fd, ifindex int, mac aoe.MAC) {
	_ = membership(fd, unix.PACKET_DROP_MEMBERSHIP, ifindex, unix.PACKET_MR_UNICAST, mac)
	if j.promiscuous && !j.all && len(j.macs) == 0 {
		_ = membership(fd, unix.PACKET_DROP_MEMBERSHIP, ifindex, unix.PACKET_MR_PROMISC, mac)
		j.promiscuous = false
	}
}

// move joins everything on another interface. The memberships on the old one
// are left; if it is gone, they went with it.
func (j *joins) move(fd, from, to int) error {
	for _, mac := range j.macs {
		_ = membership(fd, unix.PACKET_DROP_MEMBERSHIP, from, unix.PACKET_MR_UNICAST, mac)
	}
	if j.promiscuous {
		_ = membership(fd, unix.PACKET_DROP_MEMBERSHIP, from, unix.PACKET_MR_PROMISC, aoe.MAC{})
		j.promiscuous = false
	}
	for _, mac := range j.macs {
		if err := j.add(fd, to, mac); err != nil {
			return fmt.Errorf("join %v: %w", mac, err)
		}
	}
	if j.all {
		return j.everything(fd, to)
	}
	return nil
}

// everything turns promiscuous mode on.
func (j *joins) everything(fd, ifindex int) error {
	j.all = true
	if j.promiscuous {
		return nil
	}
	if err := membership(fd, unix.PACKET_ADD_MEMBERSHIP, ifindex, unix.PACKET_MR_PROMISC, aoe.MAC{}); err != nil {
		return fmt.Errorf("promiscuous mode: %w", err)
	}
	j.promiscuous = true
	return nil
}

// isGone reports whether an error of a socket or an ioctl means that the
// interface does not exist.
func isGone(errno syscall.Errno) bool { return errno == unix.ENXIO || errno == unix.ENODEV }

// syscallError gives an errno the shape of other errors.
func syscallError(name string, errno syscall.Errno) error { return os.NewSyscallError(name, errno) }
