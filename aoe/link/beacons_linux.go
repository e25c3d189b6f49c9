package link

import (
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Without CAP_NET_ADMIN, a socket's receive buffer may hold only 500 beacons, fewer than a large
// takeover announces. A mapped queue has no such limit. Its cells are short. The kernel puts the
// few long frames into the socket's buffer as well, and marks their cells, so the order is kept.
const (
	beaconRingBytes = 1 << 20
	beaconCellMTU   = 128
)

// beaconQueue is where a port receives beacons and probes.
type beaconQueue struct {
	buffers *rxRing
	mapped  *mappedRing // see mapBeacons; nil: none
	turn    uint        // batches since it was last the beacons' turn
}

// mapBeacons gives an unbound socket a mapped queue if its buffer is smaller than wanted. It
// returns nil if there is no need, or no support.
func mapBeacons(fd, wantedBytes int) *mappedRing {
	granted, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	if err != nil || granted >= wantedBytes {
		return nil
	}
	if unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_COPY_THRESH, 1) != nil {
		return nil
	}
	ring, _ := newMappedRing(fd, beaconRingBytes, beaconCellMTU)
	return ring
}

// copyBeacons moves frames from a queue of mapBeacons into buffers. dropped counts the long frames
// that did not fit the socket's buffer.
func (r *mappedRing) copyBeacons(fd int, buffers *rxRing, frames []RxFrame) (res rxResult, dropped uint64) {
	for res.frames < len(frames) {
		h := r.cell(r.next)
		status := atomic.LoadUint32(&h.Status)
		if status&unix.TP_STATUS_USER == 0 {
			break
		}
		buf := buffers.buf[res.frames*buffers.stride:][:buffers.stride]
		n := copy(buf, unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(h), h.Mac)), h.Snaplen))
		if status&unix.TP_STATUS_COPY != 0 {
			n = readQueued(fd, buf)
		}
		if n == int(h.Len) {
			frames[res.frames] = RxFrame{Data: buf[:n:n], TimeNs: int64(h.Sec)*1e9 + int64(h.Nsec),
				Type: EtherTypeBeacon}
			res.frames++
			res.bytes += n
		} else {
			dropped++
		}
		atomic.StoreUint32(&h.Status, unix.TP_STATUS_KERNEL)
		r.next = (r.next + 1) % r.cells
	}
	if res.frames == 0 {
		pendingError(fd) // it would keep the socket readable
	}
	return res, dropped
}

// readQueued reads a frame that is known to be queued. A pending error is reported first, once.
func readQueued(fd int, buf []byte) int {
	for {
		n, err := unix.Read(fd, buf)
		if err != unix.ENETDOWN && err != unix.EINTR {
			return n
		}
	}
}
