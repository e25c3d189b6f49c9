package wire

import (
	"encoding/binary"
	"slices"

	"clade/raid"
)

// writer appends big-endian fields. Blocks are collected separately and sent behind them.
type writer struct {
	b       []byte
	payload [][]byte
	sums    bool // blocks have checksums of their own
}

func (w *writer) u8(v byte)    { w.b = append(w.b, v) }
func (w *writer) u32(v uint32) { w.b = binary.BigEndian.AppendUint32(w.b, v) }
func (w *writer) u64(v uint64) { w.b = binary.BigEndian.AppendUint64(w.b, v) }
func (w *writer) flag(v bool) {
	if v {
		w.u8(1)
		return
	}
	w.u8(0)
}

func (w *writer) text(s string) {
	s = s[:min(len(s), 1024)]
	w.u32(uint32(len(s)))
	w.b = append(w.b, s...)
}

// reader takes big-endian fields; after the first failure everything is zero and failed is set. Memory is bounded: a list is
// only made when the rest of the frame can hold it.
type reader struct {
	b      []byte
	in     *Incoming // provides the memory for the result
	sums   bool      // blocks have checksums of their own
	raw    int       // bytes of blocks read so far
	failed bool
}

func (r *reader) take(n int) []byte {
	if r.failed || n < 0 || n > len(r.b) {
		r.failed = true
		return nil
	}
	out := r.b[:n:n]
	r.b = r.b[n:]
	return out
}

func (r *reader) u8() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) u32() uint32 {
	if b := r.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (r *reader) u64() uint64 {
	if b := r.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (r *reader) flag() bool {
	v := r.u8()
	if v > 1 {
		r.failed = true
	}
	return v == 1
}

func (r *reader) text() string { return string(r.take(int(r.u32() & 0xFFFF))) }

// count reads the length of a list whose elements take at least size bytes each.
func (r *reader) count(size int) int {
	n := int(r.u32())
	if n > listMax || n*size > len(r.b) {
		r.failed = true
		return 0
	}
	return n
}

func (w *writer) disks(s raid.DiskSet) {
	w.u32(uint32(len(s)))
	for _, d := range s {
		w.u32(uint32(d))
	}
}

// disks reads a set into room, which is empty.
func (r *reader) disks(room raid.DiskSet) raid.DiskSet {
	n := r.count(4)
	if n == 0 {
		return nil
	}
	out, sorted := slices.Grow(room, n), true
	for i := range n {
		d := raid.DiskID(r.u32())
		sorted = sorted && (i == 0 || out[i-1] < d)
		out = append(out, d)
	}
	if !sorted { // never sent by a node
		return raid.NewDiskSet(out...)
	}
	return out
}

const reqHeaderBytes = 1 + 4 + 36

func (w *writer) reqs(reqs []raid.ReqHeader) {
	w.u32(uint32(len(reqs)))
	for i := range reqs {
		w.u8(reqs[i].Path)
		w.u32(reqs[i].AgeUs)
		w.b = append(w.b, reqs[i].Header[:]...)
	}
}

// reqs reads headers into room, which is empty.
func (r *reader) reqs(room []raid.ReqHeader) []raid.ReqHeader {
	n := r.count(reqHeaderBytes)
	if n == 0 {
		return nil
	}
	out := slices.Grow(room, n)[:n]
	for i := range out {
		out[i].Path, out[i].AgeUs = r.u8(), r.u32()
		copy(out[i].Header[:], r.take(36))
	}
	return out
}

// blocks writes the places of blocks. Their bytes follow at the end of the frame.
func (w *writer) blocks(bs []raid.Block) {
	w.u32(uint32(len(bs)))
	for i := range bs {
		w.u32(bs[i].Extent)
		w.u64(bs[i].Gen)
		w.u32(bs[i].No)
		if w.sums {
			w.u32(bs[i].Checksum())
		}
		w.payload = append(w.payload, bs[i].Data)
	}
}

// blocks reads the places of blocks into room, which is empty. data reads their bytes, once everything before them has been read.
func (r *reader) blocks(room []raid.Block) []raid.Block {
	n := r.count(16 + raid.BlockBytes)
	if n == 0 {
		return nil
	}
	out := slices.Grow(room, n)[:n]
	for i := range out {
		out[i] = raid.Block{Extent: r.u32(), Gen: r.u64(), No: r.u32()}
		if r.sums {
			out[i].Sum = r.u32()
		}
	}
	return out
}

// data reads the blocks' bytes. A block that does not fit its checksum fails the message.
func (r *reader) data(bs []raid.Block) {
	for i := range bs {
		rest := r.b
		block := r.take(raid.BlockBytes)
		bs[i].Data = rest[:len(block)] // with its capacity, for raid.Join
		r.raw += raid.BlockBytes
		if r.sums && raid.ChecksumOf(bs[i].Data) != bs[i].Sum {
			r.failed = true
			return
		}
	}
}

// flags writes two flags in one byte. Nodes of the former release know the first only. They never get the second, which needs feature level 7.
func (w *writer) flags(a, b bool) {
	w.flag(a)
	if b {
		w.b[len(w.b)-1] |= 2
	}
}

func (r *reader) flags() (a, b bool) {
	v := r.u8()
	if v > 3 {
		r.failed = true
	}
	return v&1 != 0, v&2 != 0
}

func (w *writer) inSyncList(p *raid.InSyncList) {
	if p == nil {
		return
	}
	no := p.No
	if p.Places != (raid.Places{}) { // from feature level 9 on: all nodes know it
		no |= placedList
	}
	w.u64(uint64(p.Epoch))
	w.u64(no)
	w.disks(p.In)
	if no != p.No {
		if p.Places.Pooled != 0 {
			w.u32(p.Places.Extents | pooledList)
			w.u32(p.Places.Pooled)
		} else {
			w.u32(p.Places.Extents)
		}
		w.u64(p.Places.Moved)
		w.u64(p.Places.Moving)
	}
}

// placedList is set in the number of an in-sync list that records where the data is stored.
const placedList = 1 << 63

// pooledList is set in its number of extents if Places.Pooled follows.
const pooledList = 1 << 31

func (r *reader) inSyncList() *raid.InSyncList {
	p := &raid.InSyncList{Epoch: raid.Epoch(r.u64()), No: r.u64(), In: r.disks(nil)}
	if p.No&placedList != 0 {
		p.No &^= placedList
		if p.Places.Extents = r.u32(); p.Places.Extents&pooledList != 0 {
			p.Places.Extents, p.Places.Pooled = p.Places.Extents&^pooledList, r.u32()
		}
		p.Places.Moved, p.Places.Moving = r.u64(), r.u64()
	}
	return p
}

// packReport returns a reply in which the newer fields of its report have moved to fields that
// earlier releases ignore there. unpackReport moves them back.
func packReport(p *raid.DiskReply) *raid.DiskReply {
	out := *p
	out.Damaged, out.Regions = p.Report.BadBlocks, nil
	for _, ack := range p.Report.PeerAcks {
		out.Regions = append(out.Regions, raid.Seq(ack.Disk), ack.Seq)
	}
	return &out
}

func unpackReport(p *raid.DiskReply) {
	for pairs := p.Regions; len(pairs) >= 2; pairs = pairs[2:] {
		p.Report.PeerAcks = append(p.Report.PeerAcks, raid.PeerAck{Disk: raid.DiskID(pairs[0]), Seq: pairs[1]})
	}
	p.Report.BadBlocks = p.Damaged
	p.Damaged, p.Regions = false, nil
}

func (w *writer) reply(p *raid.DiskReply) {
	if p.Report != nil {
		p = packReport(p)
	}
	w.u8(byte(p.Kind))
	w.u64(uint64(p.Vol))
	w.u32(uint32(p.Disk))
	w.u64(uint64(p.Epoch))
	w.u64(uint64(p.Stream))
	w.u64(p.ID)
	w.u64(uint64(p.To))
	w.u8(byte(p.Nack))
	w.u64(uint64(p.Fence))
	w.text(p.Err)
	w.u64(uint64(p.EndSeq))
	w.flag(p.Damaged)
	w.u64(uint64(p.Seq))
	w.u64(uint64(p.Commit))
	w.u64(p.Quota)
	w.u32(p.Extent)
	w.u32(p.First)
	w.u64(uint64(p.R))
	w.u32(uint32(len(p.Regions)))
	for _, s := range p.Regions {
		w.u64(uint64(s))
	}
	w.flag(p.Report != nil)
	if p.Report != nil {
		w.report(p.Report)
	}
	w.u32(uint32(len(p.Blocks)))
	for _, b := range p.Blocks {
		w.flag(b != nil)
		if b != nil {
			w.payload = append(w.payload, b)
		}
	}
}

func (w *writer) report(p *raid.Report) {
	w.u64(uint64(p.Start))
	w.u64(uint64(p.Commit))
	w.u64(uint64(p.Applied))
	w.u64(uint64(p.EndSeq))
	w.u64(uint64(p.Base))
	w.flags(p.Damaged, p.InSyncList != nil)
	w.b = append(w.b, p.BootStart[:]...)
	w.b = append(w.b, p.BootNow[:]...)
	w.u32(uint32(len(p.Records)))
	for i := range p.Records {
		id := &p.Records[i]
		w.u64(uint64(id.Epoch))
		w.u64(uint64(id.Seq))
		w.u64(id.BID)
		w.disks(id.Parts)
		w.reqs(id.Reqs)
	}
	w.inSyncList(p.InSyncList)
}

func (r *reader) report() *raid.Report {
	p := &raid.Report{Start: raid.Epoch(r.u64()), Commit: raid.Seq(r.u64()), Applied: raid.Seq(r.u64()), EndSeq: raid.Seq(r.u64()),
		Base: raid.Seq(r.u64())}
	damaged, hasList := r.flags()
	p.Damaged = damaged
	copy(p.BootStart[:], r.take(16))
	copy(p.BootNow[:], r.take(16))
	for range r.count(32) {
		p.Records = append(p.Records, raid.RecordID{Epoch: raid.Epoch(r.u64()), Seq: raid.Seq(r.u64()), BID: r.u64(), Parts: r.disks(nil), Reqs: r.reqs(nil)})
	}
	if hasList {
		p.InSyncList = r.inSyncList()
	}
	return p
}

func (r *reader) reply() *raid.DiskReply {
	p := &r.in.reply
	blocks := p.Blocks
	*p = raid.DiskReply{Kind: raid.ReplyKind(r.u8()), Vol: raid.VolumeID(r.u64()), Disk: raid.DiskID(r.u32()), Epoch: raid.Epoch(r.u64()),
		Stream: raid.Stream(r.u64()), ID: r.u64(), To: raid.NodeID(r.u64()), Nack: raid.NackReason(r.u8()), Fence: raid.Epoch(r.u64()),
		Err: r.text(), EndSeq: raid.Seq(r.u64()), Damaged: r.flag(), Seq: raid.Seq(r.u64()), Commit: raid.Seq(r.u64()), Quota: r.u64(),
		Extent: r.u32(), First: r.u32(), R: raid.Seq(r.u64())}
	if n := r.count(8); n > 0 {
		p.Regions = make([]raid.Seq, n)
		for i := range p.Regions {
			p.Regions[i] = raid.Seq(r.u64())
		}
	}
	if r.flag() {
		p.Report = r.report()
		unpackReport(p)
	}
	if n := r.count(1); n > 0 {
		there := r.take(n)
		if n > cap(blocks) {
			blocks = make([][]byte, n)
		}
		p.Blocks = blocks[:n]
		for i, f := range there {
			if f == 1 {
				rest := r.b
				p.Blocks[i] = rest[:len(r.take(raid.BlockBytes))] // with its capacity, for raid.Join
			} else if f != 0 {
				r.failed = true
			}
		}
	}
	if p.Kind < raid.RepReport || p.Kind > raid.RepNack || p.Kind == raid.RepReport && p.Report == nil {
		r.failed = true
	}
	return p
}
