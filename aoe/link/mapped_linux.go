package link

import (
	"fmt"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// mappedRing is a socket's receive queue in memory that the kernel shares with this process (packet(7), TPACKET_V2). The interrupt of a network card,
// or the sender on a virtual device, copies frames there. So receiving needs neither a copy nor a system call.
//
// Frames stay where they are until they are released. While any is not, the socket is readable for poll(2).
type mappedRing struct {
	mem        []byte
	cellBytes  int
	blockCells int // cells do not cross the borders of blocks
	cells      int
	next       int // the cell that the kernel fills next, of what is known here
	held       int // cells before next that were handed out
}

const (
	mappedBlockBytes = 64 << 10
	// cellHeadBytes is what lies before a frame's payload: the kernel's header, the sender's address, and the Ethernet header.
	cellHeadBytes = 80
	// cellBytesMax is the longest frame for which there are cells. Each frame takes a cell, however short it is: with 64 KiB per cell the queue would
	// be filled by a single batch that is still in use.
	cellBytesMax = 16 << 10
)

// cellBytes is the room that frames of an MTU take.
func cellBytes(mtu int) int {
	return (cellHeadBytes + mtu + tagBytes + unix.TPACKET_ALIGNMENT - 1) &^ (unix.TPACKET_ALIGNMENT - 1)
}

// newMappedRing gives a socket that is not bound yet a queue of about the given number of bytes. Its memory stays valid until close, even if fd is
// closed earlier.
func newMappedRing(fd, bytes, mtu int) (*mappedRing, error) {
	r := &mappedRing{cellBytes: cellBytes(mtu)}
	if r.cellBytes > cellBytesMax {
		return nil, fmt.Errorf("mapped receive queue: an MTU of %d leaves space for only a few frames", mtu)
	}
	r.blockCells = mappedBlockBytes / r.cellBytes
	blocks := max(bytes/mappedBlockBytes, 1)
	r.cells = blocks * r.blockCells
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VERSION, unix.TPACKET_V2); err != nil {
		return nil, fmt.Errorf("mapped receive queue: %w", err)
	}
	req := unix.TpacketReq{Block_size: uint32(mappedBlockBytes), Block_nr: uint32(blocks), Frame_size: uint32(r.cellBytes), Frame_nr: uint32(r.cells)}
	if err := unix.SetsockoptTpacketReq(fd, unix.SOL_PACKET, unix.PACKET_RX_RING, &req); err != nil {
		return nil, fmt.Errorf("mapped receive queue of %d KiB: %w", blocks*mappedBlockBytes>>10, err)
	}
	var err error
	if r.mem, err = unix.Mmap(fd, 0, blocks*mappedBlockBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		_ = unix.SetsockoptTpacketReq(fd, unix.SOL_PACKET, unix.PACKET_RX_RING, &unix.TpacketReq{}) // or recvmmsg would find nothing
		return nil, fmt.Errorf("map receive queue: %w", err)
	}
	return r, nil
}

// cell returns where a cell begins.
func (r *mappedRing) cell(i int) *unix.Tpacket2Hdr {
	return (*unix.Tpacket2Hdr)(unsafe.Pointer(&r.mem[i/r.blockCells*mappedBlockBytes+i%r.blockCells*r.cellBytes]))
}

// receive is rxRing's. What it returns stays valid until release.
func (r *mappedRing) receive(fd int, frames []RxFrame) (res rxResult) {
	for res.frames < len(frames) && r.held < r.cells {
		h := r.cell(r.next)
		if atomic.LoadUint32(&h.Status)&unix.TP_STATUS_USER == 0 {
			break
		}
		if r.next++; r.next == r.cells {
			r.next = 0
		}
		r.held++
		res.taken++
		if h.Snaplen < h.Len { // the MTU has grown: State sees to it
			res.bad++
			continue
		}
		data := unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(h), h.Mac)), h.Len)
		frames[res.frames] = RxFrame{Data: data, TimeNs: int64(h.Sec)*1e9 + int64(h.Nsec), Type: EtherTypeAoE}
		res.frames++
		res.bytes += len(data)
	}
	if res.taken == 0 { // only the socket tells that the interface is down
		err, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
		res.errno = syscall.Errno(err)
	}
	return res
}

// release gives the cells back that were handed out.
func (r *mappedRing) release() {
	for ; r.held > 0; r.held-- {
		i := r.next - r.held
		if i < 0 {
			i += r.cells
		}
		atomic.StoreUint32(&r.cell(i).Status, unix.TP_STATUS_KERNEL)
	}
}

// close unmaps the memory. As long as it is mapped the kernel does not free the socket.
func (r *mappedRing) close() {
	if r == nil || r.mem == nil {
		return
	}
	_ = unix.Munmap(r.mem)
	r.mem, r.held = nil, 0
}
