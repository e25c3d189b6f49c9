package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"clade/aoe"
)

// OwnHost lets the machine that a port runs on use what the port serves. Linux
// gives a frame that a machine sends to the wire only: a target there never sees
// the requests of the machine itself, nor does its driver see the answers. So a
// program at the interface's exit turns such frames round:
//
//   - requests to joined addresses, until the time of the last Renew;
//   - answers to the interface's own address, and to others on this machine that
//     have asked lately, such as those of virtual machines;
//   - copies of those to everybody.
//
// All others, and those of other protocols, leave as they would without it.
//
// Name one in Config; the zero value is ready. It needs Linux 5.8, CAP_NET_ADMIN
// and CAP_BPF. A port without these works, but not for its own machine.
type OwnHost struct {
	// Instance tells the ports of several programs on one interface apart, before Linux 6.6. There a port replaces what a former one with the same
	// number has left at the interface. 0 means 1.
	Instance uint32

	mu      sync.Mutex // of the port's control; taken after its ctl
	ifindex int        // where the program is attached; 0: nowhere
	own     aoe.MAC
	maps    ownMaps
	detach  func() error

	until   atomic.Pointer[ebpf.Memory]   // shared with the program: its time runs out even if this process stands still
	err     atomic.Pointer[attachFailure] // nil: attached, or never tried
	renewed struct {                      // by the last Renew, whose goroutine has it to itself
		in *ebpf.Memory
		ns int64
	}
}

// ownMaps are shared with the program.
type ownMaps struct {
	joined  *ebpf.Map // serving addresses; their values mean nothing
	senders *ebpf.Map // addresses on this machine -> when they last sent a request; written by the program
	until   *ebpf.Map // one value: see Renew
}

// attachFailure is why a machine does not reach a port on itself.
type attachFailure struct{ error }

const (
	joinedMax  = 65536 // addresses: 4,096 volumes with 16 each
	sendersMax = 4096  // then the oldest are forgotten
	// senderNs is how long answers go to a sender on this machine: longer than an initiator waits until it asks again, and short enough for
	// a virtual machine that has moved to another host.
	senderNs = 2e9
)

// ownMark marks the frames of the ports on one interface that serve their own machine. A port's
// filter drops frames with its mark, because they are looped-back copies. The mark survives a veth
// or a bridge within one network namespace, so each interface has its own.
func ownMark(ifindex int) int { return ifindex&0x7FF<<20 | 0xC1ADE }

// Renew lets the machine's requests come to the port until a time on CLOCK_BOOTTIME. Later ones leave for the wire, where another target may
// have the address by then. One goroutine may call it, as often as it likes: nearly always it costs nothing.
func (h *OwnHost) Renew(untilNs int64) {
	if m := h.until.Load(); m != nil && (m != h.renewed.in || untilNs != h.renewed.ns) {
		_, _ = m.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(untilNs)), 0) // it is 8 bytes long
		h.renewed.in, h.renewed.ns = m, untilNs
	}
}

// Err returns why the machine does not reach the port, or nil.
func (h *OwnHost) Err() error {
	if f := h.err.Load(); f != nil {
		return f.error
	}
	return nil
}

// follow attaches the program to an interface, and detaches it from a former one. The port calls it whenever it has started afresh.
func (h *OwnHost) follow(fd, ifindex int, own aoe.MAC, joined []aoe.MAC, mapped bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ifindex == ifindex && h.own == own && mapped {
		return
	}
	h.end()
	err := h.attach(fd, ifindex, own, joined, mapped)
	if err != nil {
		h.end()
		if errors.Is(err, os.ErrPermission) {
			err = errors.New("the capabilities CAP_NET_ADMIN and CAP_BPF are missing")
		}
		h.err.Store(&attachFailure{err})
		return
	}
	h.ifindex, h.own = ifindex, own
	h.err.Store(nil)
}

func (h *OwnHost) attach(fd, ifindex int, own aoe.MAC, joined []aoe.MAC, mapped bool) error {
	if !mapped {
		// The driver's frames point to pages of its programs. A mapped queue takes a copy at once. From another one it would be taken later,
		// when the driver may have sent the request again, had its answer, and given the page back: the port would see a write of other
		// data.
		return errors.New("the port has no receive queue in shared memory")
	}
	if mark, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK); err != nil || mark != ownMark(ifindex) {
		return fmt.Errorf("the port's frames cannot be marked: %w", errors.Join(err, unix.EPERM))
	}
	if err := h.maps.make(); err != nil {
		return fmt.Errorf("needs Linux 5.8: %w", err)
	}
	memory, err := h.maps.until.Memory()
	if err != nil {
		return err
	}
	for _, mac := range joined {
		if err := h.maps.join(mac); err != nil {
			return err
		}
	}
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "clade_own_host", Type: ebpf.SchedCLS,
		Instructions: h.maps.turnRound(ifindex, own)})
	if err != nil {
		return fmt.Errorf("needs Linux 5.8: %w", err)
	}
	defer program.Close() //nolint:errcheck // where it is attached it stays
	if h.detach, err = attachAtExit(ifindex, program, max(h.Instance, 1)); err != nil {
		return err
	}
	h.until.Store(memory)
	return nil
}

var attachTCX = link.AttachTCX // a test replaces it by that of an older kernel

// attachAtExit has all frames that leave an interface go through a program, and returns what ends that. From Linux 6.6 on it also
// ends with this process.
func attachAtExit(ifindex int, program *ebpf.Program, handle uint32) (detach func() error, err error) {
	l, err := attachTCX(link.TCXOptions{Interface: ifindex, Program: program, Attach: ebpf.AttachTCXEgress, Anchor: link.Head()})
	if err == nil {
		return l.Close, nil
	}
	if !errors.Is(err, ebpf.ErrNotSupported) {
		return nil, err
	}
	return attachFilterAtExit(ifindex, program, handle)
}

// exitPriority is where the program is among the filters of an interface. A later port finds that of a process that was killed by its handle there,
// and replaces it.
const exitPriority = 0xC1A

// attachFilterAtExit is attachAtExit for older kernels. The filter outlives a killed process. Then no process renews its time, and it
// turns nothing round.
func attachFilterAtExit(ifindex int, program *ebpf.Program, handle uint32) (detach func() error, err error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE) // in the namespace of this thread, also later
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", err)
	}
	defer func() {
		if err != nil {
			h.Close()
		}
	}()
	class := &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: ifindex, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}}
	if err := h.QdiscAdd(class); err != nil && !errors.Is(err, unix.EEXIST) {
		return nil, fmt.Errorf("clsact: %w", err)
	}
	f := &netlink.BpfFilter{Fd: program.FD(), Name: "clade_own_host", DirectAction: true, FilterAttrs: netlink.FilterAttrs{LinkIndex: ifindex,
		Parent: netlink.HANDLE_MIN_EGRESS, Priority: exitPriority, Handle: handle, Protocol: EtherTypeAoE}}
	if err := h.FilterReplace(f); err != nil {
		return nil, fmt.Errorf("filter: %w", err)
	}
	return func() error {
		defer h.Close()
		return h.FilterDel(f)
	}, nil
}

// end detaches the program.
func (h *OwnHost) end() {
	if h.detach != nil {
		_ = h.detach() // the interface may be gone, and the program with it
	}
	h.maps.close()
	h.ifindex, h.detach = 0, nil
	h.until.Store(nil)
}

func (h *OwnHost) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.end()
}

func keyOf(mac aoe.MAC) (key [8]byte) {
	copy(key[:], mac[:])
	return key
}

func (m *ownMaps) make() (err error) {
	for _, x := range []struct {
		at   **ebpf.Map
		spec ebpf.MapSpec
	}{
		{&m.joined, ebpf.MapSpec{Name: "clade_joined", Type: ebpf.Hash, KeySize: 8, ValueSize: 8, MaxEntries: joinedMax,
			Flags: unix.BPF_F_NO_PREALLOC}},
		{&m.senders, ebpf.MapSpec{Name: "clade_senders", Type: ebpf.LRUHash, KeySize: 8, ValueSize: 8, MaxEntries: sendersMax}},
		{&m.until, ebpf.MapSpec{Name: "clade_until", Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 1, Flags: unix.BPF_F_MMAPABLE}},
	} {
		if *x.at, err = ebpf.NewMap(&x.spec); err != nil {
			return err
		}
	}
	return nil
}

// close lets go of the maps. An attached program keeps them.
func (m *ownMaps) close() {
	for _, x := range []*ebpf.Map{m.joined, m.senders, m.until} {
		_ = x.Close() // nil is fine
	}
	*m = ownMaps{}
}

// join adds an address.
func (m *ownMaps) join(mac aoe.MAC) error {
	if err := m.joined.Put(keyOf(mac), uint64(0)); err != nil {
		return fmt.Errorf("turn frames to %v round: %w", mac, err)
	}
	return nil
}

func (h *OwnHost) join(mac aoe.MAC) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.maps.joined == nil {
		return
	}
	if err := h.maps.join(mac); err != nil {
		h.err.Store(&attachFailure{err})
	}
}

func (h *OwnHost) leave(mac aoe.MAC) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.maps.joined != nil {
		_ = h.maps.joined.Delete(keyOf(mac)) // it was not there
	}
}
