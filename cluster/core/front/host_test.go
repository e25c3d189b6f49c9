package front

import (
	"bytes"
	"encoding/binary"
	"slices"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/raid"
)

// frame is an Ethernet frame. The methods that return a frame change a copy.
type frame []byte

func (f frame) dst() aoe.MAC { return aoe.MAC(f) }
func (f frame) src() aoe.MAC { return aoe.MAC(f[6:]) }
func (f frame) tag() [4]byte { return [4]byte(f[20:]) }

func (f frame) with(offset int, values ...byte) frame {
	f = slices.Clone(f)
	copy(f[offset:], values)
	return f
}

func (f frame) to(mac aoe.MAC) frame     { return f.with(0, mac[:]...) }
func (f frame) from(mac aoe.MAC) frame   { return f.with(6, mac[:]...) }
func (f frame) tagged(tag [4]byte) frame { return f.with(20, tag[:]...) }
func (f frame) byTool() frame            { return f.with(20, 0x80) }
func (f frame) feature(bits byte) frame  { return f.with(25, bits) }
func (f frame) padded() frame            { return slices.Concat(f, make(frame, 100)) }

// broadcast addresses a frame to a shelf and a slot, which may be wildcards.
func (f frame) broadcast(shelf uint16, slot uint8) frame {
	return f.to(aoe.Broadcast).with(16, byte(shelf>>8), byte(shelf), slot)
}

func (f frame) toAll() frame { return f.broadcast(aoe.ShelfWildcard, aoe.SlotWildcard) }

// at addresses a frame to a volume.
func (f frame) at(v *Volume) frame {
	return f.broadcast(v.target.Identity.Shelf, v.target.Identity.Slot).to(v.MACs()[0][0])
}

func bigEndian(tag uint32) [4]byte { return [4]byte(binary.BigEndian.AppendUint32(nil, tag)) }

// header returns that of a new request from the driver of aoeHost.
func (n *node) header() aoe.Header {
	id := &n.v.target.Identity
	return aoe.Header{Dst: n.v.MACs()[0][0], Src: aoeHost, Shelf: id.Shelf, Slot: id.Slot,
		Tag: bigEndian(uint32(n.nextID()))}
}

func (n *node) ata(command uint8, lba uint64, sectors uint8) frame {
	a := aoe.ATA{AFlags: aoe.AFlagExtended, Command: command, LBA: lba, Sectors: sectors}
	return aoe.AppendATARequest(nil, n.header(), a)
}

func (n *node) read(lba uint64) frame { return n.ata(aoe.ATAReadExt, lba, 1) }
func (n *node) identify() frame       { return n.ata(aoe.ATAIdentify, 0, 1) }
func (n *node) query() frame          { return aoe.AppendConfigRequest(nil, n.header(), aoe.ConfigRead, nil) }
func (n *node) readMask() frame       { return aoe.AppendMaskRequest(nil, n.header(), aoe.MaskRead, nil) }

func (n *node) write(lba uint64, sectors uint8, value byte) frame {
	return append(n.ata(aoe.ATAWriteExt, lba, sectors), bytes.Repeat([]byte{value}, int(sectors)*raid.SectorBytes)...)
}

func (n *node) reserve(macs ...aoe.MAC) frame {
	return aoe.AppendReserveRequest(nil, n.header(), aoe.ReserveSet, macs)
}

// send delivers a frame on path 0, and returns it.
func (n *node) send(f frame) frame {
	n.sendLate(f, 0)
	return f
}

// sendLate delivers a frame that has waited in the kernel.
func (n *node) sendLate(f frame, ageNs int64) Kind {
	received := SANFrame{RxNs: n.fr.now - ageNs, Data: slices.Clone(f)}
	defer clear(received.Data) // the driver reuses its buffer
	if n.fr.Holding() {
		n.fr.Hold([]SANFrame{received})
		return 0
	}
	return n.fr.Frame(&received)
}

func (n *node) replies(request frame) (replies []frame) {
	for _, f := range n.sent {
		if f.dst() == request.src() && f.tag() == request.tag() {
			replies = append(replies, f.frame)
		}
	}
	return replies
}

// What a host has got for a request.
const (
	success = "success"
	failure = "failure"
	silence = "silence"
)

func (n *node) outcome(request frame) string {
	replies := n.replies(request)
	if len(replies) == 0 {
		return silence
	}
	var r aoe.Response
	err := aoe.ParseResponse(replies[0], &r)
	if a, _ := aoe.ParseATA(r.Frame); err != nil || r.Failed || (r.Command == aoe.CommandATA && a.Command&1 != 0) {
		return failure
	}
	return success
}

func (n *node) expect(when string, request frame, want string) {
	n.T.Helper()
	if got := n.outcome(request); got != want {
		n.T.Errorf("%s: %s, want %s", when, got, want)
	}
}

// ask sends a request, and returns its outcome after 10 ms.
func (n *node) ask(request frame) string {
	n.sent = nil
	n.send(request)
	n.run(10 * ms)
	return n.outcome(request)
}

// firstByte returns the first byte that a read gets.
func (n *node) firstByte(read frame) byte {
	n.T.Helper()
	if got := n.ask(read); got != success {
		n.T.Fatalf("a read ends with %s", got)
	}
	return n.replies(read)[0][aoe.ATAHeaderBytes]
}

// submit sends a request of an NVMe host, by default web, and returns its handle.
func (n *node) submit(r Request) uint64 {
	if r.Host == 0 {
		r.Host = web
	}
	if r.Op == OpWrite && !r.Zeros {
		r.Data = bytes.Repeat([]byte{1}, r.Bytes)
	}
	r.Handle = n.nextID()
	n.fr.Submit(n.v.ID, n.v.Epoch, r)
	return r.Handle
}

// result returns the result for a handle. Its status is 0 if the request has not ended.
func (n *node) result(handle uint64) hostio.Result {
	for _, r := range n.results {
		if r.Handle == handle {
			return r
		}
	}
	return hostio.Result{}
}
