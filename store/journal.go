package store

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"clade/raid"
	"clade/raid/rule"
	"clade/store/device"
)

const (
	groupMagic       = 0x5247_4C43 // "CLGR"
	groupHeaderBytes = 64
	metaBytesMax     = 16 << 20
	freeEntriesMax   = 1 << 12
	bufBytesMin      = 256 << 10
	bufBytesMax      = 4 << 20 // kept for the next group
)

// group is a set of entries that one sync makes durable, and the replies that wait for it.
type group struct {
	entries []entry
	blocks  int
	meta    int // upper estimate of the meta part
	lsn     uint64
	job     SyncJob                   // the job that writes it
	fills   bool                      // some functions in done write blocks in place
	done    []func() []raid.DiskReply // run when it is durable, in order
}

func (g *group) add(e entry) {
	g.entries = append(g.entries, e)
	g.fills = g.fills || e.kind == entryFill
	g.blocks += len(e.data())
	g.meta += 128 + 24*len(e.hist) + shardsBytes(e.shards) + 20*len(e.data()) + peerAckBytes*len(e.acks)
	if e.rec != nil {
		g.meta += 4*len(e.rec.Parts) + 41*len(e.rec.Reqs)
	}
}

// bytes is an upper bound of the group's length in the journal.
func (g *group) bytes() int64 {
	return int64(groupHeaderBytes+g.meta+pageBytes-1)/pageBytes*pageBytes + int64(g.blocks)*pageBytes
}

// large reports whether it takes long to form the group.
func (g *group) large() bool { return g.bytes() > bufBytesMax }

// journal is the circular log. The groups from tail to head count.
type journal struct {
	dev         device.Device
	vols        *volumes // whose records it keeps
	base, size  int64
	uuid        [16]byte
	incarnation uint64 // of what is appended, and of every group from current on
	current     uint64 // lsn of the first group after the checkpoint; the life that made the checkpoint wrote it (S10)
	tail, head  position
	buf         []byte     // of length 0, for form: that of the group being written
	apart       [][]byte   // for formApart: the blocks of the group being written
	starts      []position // where each group from tail to head begins
	fullAt      uint64     // lsn of the head when the journal was last full of records that cannot be applied
	super       *super     // says where chunks are, for what lies beside the journal; nil: nothing does
	long        *longWriter
	recovery    journalRecovery
	memory      Reserve

	// Recovery from a checkpoint before the older of the two would miss what bypassed the journal.
	olderCheckpoint uint64 // its seq, which each group records

	// Group commit: what is logged while a group is being written becomes the next one.
	building *group
	inflight *group // nil: none is being written
	free     *group // memory for the next one; nil: none
	formed   uint64 // how many groups there were
	sealing  bool   // write an empty group if need be: it proves that the last one was durable
	vouched  uint64 // up to this lsn, something durable and later proves that the groups were durable
}

// journalRecovery says how Open reads the journal, and what it has found there.
type journalRecovery struct {
	patient  bool // what cannot be read now is not given up
	progress Progress
	clock    func() int64 // Config.Clock

	lostCheckpoints bool                 // a group needs a later checkpoint than the disk has
	mismatched      map[*raid.Block]bool // the first blocks of long writes that do not match their hashes
}

// log queues an entry for the next group.
func (j *journal) log(e entry) { j.building.add(e) }

// hold runs f when everything logged so far is durable: at once if it is.
func (j *journal) hold(out *[]raid.DiskReply, f func() []raid.DiskReply) {
	switch {
	case len(j.building.entries) > 0:
		j.building.done = append(j.building.done, f)
	case j.inflight != nil:
		j.inflight.done = append(j.inflight.done, f)
	default:
		*out = append(*out, f()...)
	}
}

// joins reports whether entries of n bytes, of which meta are not blocks, may become part of the group that is being built.
func (j *journal) joins(n, meta int64) bool {
	return len(j.building.entries) == 0 || j.building.bytes()+n <= j.groupBytesMax() && int64(j.building.meta)+meta <= metaBytesMax/2
}

// idle reports whether everything logged is durable.
func (j *journal) idle() bool { return j.inflight == nil && len(j.building.entries) == 0 }

// giveBack keeps the memory of a group for the next one, when its job has ended.
func (j *journal) giveBack(g *group) {
	if j.free != nil || cap(g.entries) > freeEntriesMax {
		return
	}
	clear(g.entries)
	clear(g.done)
	*g = group{entries: g.entries[:0], done: g.done[:0]}
	j.free = g
}

// newGroup returns an empty group.
func (j *journal) newGroup() *group {
	g := j.free
	if j.free = nil; g == nil {
		g = &group{}
	}
	return g
}

// seal requests an empty group if there is nothing to log. As at most one group is not synced (S1), it proves that the one before it was durable.
func (j *journal) seal() { j.sealing = j.sealing || j.fits(0, j.reserve()) }

// groupWanted reports whether to begin a group.
func (j *journal) groupWanted() bool {
	return j.inflight == nil && (len(j.building.entries) > 0 || j.sealing)
}

// beginGroup makes building inflight. Its job is yet to be run.
func (j *journal) beginGroup() *SyncJob {
	if err := rule.Check(j.inflight == nil, "at most one group is not synced (S1)"); err != nil {
		return &SyncJob{err: err}
	}
	j.release()
	g := j.building
	j.building = j.newGroup()
	g.job = SyncJob{dev: j.dev, g: g}
	if _, ok := j.dev.(device.Gatherer); ok && device.InMemory(j.dev) {
		g.job.apart = j.formApart(g)
	} else {
		if j.long != nil && !device.InMemory(j.dev) && !j.vols.hardDisk {
			g.job.beside = j.long.plan(g, j.vols, j.size)
		}
		g.job.bytes, g.job.off = j.form(g)
	}
	j.inflight, j.sealing = g, false
	j.formed++
	for i := range g.entries {
		if e := &g.entries[i]; e.rec != nil {
			if v := j.vols.find(e.vol); v != nil {
				if r := v.find(e.rec.Epoch, e.rec.Seq, e.rec.BID); r != nil {
					if r.lsn = g.lsn; len(e.long) > 0 {
						v.long.lsn = g.lsn
					}
				}
			}
		}
	}
	return &g.job
}

// startOf returns where the group lsn begins; the tail if it is older.
func (j *journal) startOf(lsn uint64) position {
	if len(j.starts) == 0 || lsn <= j.starts[0].lsn {
		return j.tail
	}
	return j.starts[lsn-j.starts[0].lsn]
}

// distance returns how many bytes lie from p to the head.
func (j *journal) distance(p position) int64 {
	n := j.head.off - p.off
	if n < 0 || n == 0 && j.head.lsn != p.lsn {
		n += j.size
	}
	return n
}

// trim moves the tail.
func (j *journal) trim(tail position) {
	j.tail = tail
	n := 0
	for n < len(j.starts) && j.starts[n].lsn < tail.lsn {
		n++
	}
	j.starts = slices.Delete(j.starts, 0, n) // its room is for those to come
}

// used returns how many bytes from tail to head are not free.
func (j *journal) used() int64 { return j.distance(j.tail) }

// place returns where a group of n bytes goes; ok is false if there is no room. One page between head and tail always stays free, to tell full from
// empty.
func (j *journal) place(n int64) (off int64, ok bool) {
	empty := j.head.lsn == j.tail.lsn
	switch {
	case j.head.off >= j.tail.off:
		if n <= j.size-j.head.off && (j.head.off+n < j.size || j.tail.off > 0 || empty) {
			return j.head.off, true
		}
		return 0, n < j.tail.off
	default:
		return j.head.off, n < j.tail.off-j.head.off
	}
}

// form appends a group and returns its bytes. They must be written at off of the device before the next group is formed.
func (j *journal) form(g *group) (bytes []byte, off int64) {
	bytes, off = j.formMeta(g)
	for i := range g.entries {
		for b := range g.entries[i].inGroup {
			bytes = append(bytes, b.Data...)
		}
	}
	return bytes, off
}

// formApart is like form, but does not copy the blocks: the result refers to their own memory.
func (j *journal) formApart(g *group) device.Span {
	meta, off := j.formMeta(g)
	clear(j.apart) // do not keep the last group's blocks alive
	j.apart = j.apart[:0]
	for ; len(meta) > 0; meta = meta[pageBytes:] {
		j.apart = append(j.apart, meta[:pageBytes])
	}
	for i := range g.entries {
		for _, b := range g.entries[i].data() {
			j.apart = append(j.apart, b.Data)
		}
	}
	return device.Span{Off: off, Blocks: j.apart}
}

// formMeta appends a group and returns its meta part, behind which there is room for the blocks.
func (j *journal) formMeta(g *group) (bytes []byte, off int64) {
	g.meta += parkedEntryBytes * len(j.vols.active)
	if int64(cap(j.buf)) < g.bytes() {
		j.buf = device.AlignedBytes(int(max(g.bytes(), bufBytesMin)))
	}
	w := buf{b: j.buf[:groupHeaderBytes]}
	if cap(j.buf) > bufBytesMax {
		j.buf = nil
	}
	clear(w.b)
	for i := range g.entries {
		w.entry(&g.entries[i])
	}
	w.parkedEntries(j.vols)
	meta := len(w.b)
	metaPadded := (meta + pageBytes - 1) / pageBytes * pageBytes
	w.b = w.b[:metaPadded]
	clear(w.b[meta:])
	length := int64(metaPadded + g.blocks*pageBytes)
	le := binary.LittleEndian
	le.PutUint32(w.b, groupMagic)
	copy(w.b[8:], j.uuid[:])
	le.PutUint64(w.b[24:], j.incarnation)
	le.PutUint64(w.b[32:], j.head.lsn)
	le.PutUint32(w.b[40:], j.head.chain)
	le.PutUint32(w.b[44:], uint32(meta))
	le.PutUint32(w.b[48:], uint32(g.blocks))
	le.PutUint32(w.b[52:], uint32(j.olderCheckpoint))
	le.PutUint64(w.b[56:], g.hash())
	crc := raid.ChecksumOf(w.b[8:metaPadded])
	le.PutUint32(w.b[4:], crc)
	off, ok := j.place(length)
	if err := rule.Check(ok, "the journal has space for every group"); err != nil {
		g.job.dev, g.job.err = nil, err // the job fails without writing
	}
	g.lsn = j.head.lsn
	j.starts = append(j.starts, position{off: off, lsn: g.lsn, chain: j.head.chain})
	j.head = position{off: (off + length) % j.size, lsn: j.head.lsn + 1, chain: crc}
	return w.b, j.base + off
}

// hash returns the XXH3 of a group's blocks, each seeded by the hash of the blocks before it; 0: there are none.
func (g *group) hash() (h uint64) {
	for i := range g.entries {
		for b := range g.entries[i].inGroup {
			h = xxh3.HashSeed(b.Data, h)
		}
	}
	return h
}

// header is a valid group header.
type header struct {
	lsn         uint64
	incarnation uint64
	chain, crc  uint32
	meta        int
	blocks      int
	checkpoint  uint32 // see journal.olderCheckpoint
	hash        uint64 // of the blocks; 0: written by an older release, without hashes
	body        []byte // the meta part
}

// readHeader reads the group that may begin at off; ok is false if there is no whole meta part.
func (j *journal) readHeader(off int64) (h header, ok bool, err error) {
	if off < 0 || off+pageBytes > j.size {
		return h, false, nil
	}
	b := make([]byte, pageBytes)
	if err := device.ReadFull(j.dev, b, j.base+off); err != nil {
		return h, false, err
	}
	return j.parseHeader(b, off)
}

func (j *journal) parseHeader(b []byte, off int64) (h header, ok bool, err error) {
	le := binary.LittleEndian
	if le.Uint32(b) != groupMagic || [16]byte(b[8:24]) != j.uuid {
		return h, false, nil
	}
	h = header{lsn: le.Uint64(b[32:]), incarnation: le.Uint64(b[24:]), chain: le.Uint32(b[40:]), crc: le.Uint32(b[4:]),
		meta: int(le.Uint32(b[44:])), blocks: int(le.Uint32(b[48:])), checkpoint: le.Uint32(b[52:]),
		hash: le.Uint64(b[56:])}
	padded := (h.meta + pageBytes - 1) / pageBytes * pageBytes
	if h.meta < groupHeaderBytes || h.meta > metaBytesMax || off+int64(padded)+int64(h.blocks)*pageBytes > j.size {
		return h, false, nil
	}
	h.body = b
	if padded > pageBytes {
		h.body = make([]byte, padded)
		copy(h.body, b)
		if err := device.ReadFull(j.dev, h.body[pageBytes:], j.base+off+pageBytes); err != nil {
			return h, false, err
		}
	}
	return h, raid.ChecksumOf(h.body[8:padded]) == h.crc, nil
}

// mine reports whether a group was written in the expected life of the disk. Groups that a recovery has cut off belong to an earlier life and never
// count again, even if the next group with their lsn lies elsewhere, at the journal's start.
func (j *journal) mine(h header) bool {
	if h.lsn >= j.current {
		return h.incarnation == j.incarnation
	}
	return h.incarnation <= j.incarnation
}

// read reads the group that is expected at p, or at the journal's start; ok is false if it is not valid. at is where it lies, next where the
// following one is expected. An error means that a place where it may be cannot be read.
func (j *journal) read(p position) (entries []entry, at, next position, ok bool, err error) {
	for _, off := range []int64{p.off, 0} {
		h, whole, unread := j.readHeader(off)
		if unread != nil && err == nil && (off == p.off || j.size-p.off < j.groupBytesLimit()) {
			err = unread // only then can the group be at the start: here was no room for it
		}
		if unread != nil || !whole || h.lsn != p.lsn || h.chain != p.chain || !j.mine(h) {
			continue
		}
		if j.super != nil && uint64(h.checkpoint) > j.super.seq {
			j.recovery.lostCheckpoints = true
		}
		padded := int64(h.meta+pageBytes-1) / pageBytes * pageBytes
		next = position{(off + padded + int64(h.blocks)*pageBytes) % j.size, p.lsn + 1, h.crc}
		if entries, ok, err = j.parse(&h, off+padded); ok && err == nil && p.lsn >= j.current { // of older groups only some records are wanted: revive
			var torn bool
			torn, err = j.readBeside(entries)
			ok = err == nil && (!torn || j.begins(next))
		}
		return entries, position{off, p.lsn, p.chain}, next, ok, err
	}
	return nil, p, p, false, err
}

// each calls f with every entry from the tail on, and returns where the journal ends. An error means that a further group may be where it cannot be read.
func (j *journal) each(f func(e *entry, lsn uint64)) (end position, err error) {
	for end = j.tail; ; {
		entries, _, next, ok, err := j.read(end)
		if err != nil || !ok {
			return end, err
		}
		for i := range entries {
			f(&entries[i], end.lsn)
		}
		end = next
	}
}

// parse reads a group's entries and blocks; ok is false if a checksum does not fit. A block's checksum cannot tell an old block in its place from the
// new one, but the hash of all blocks does (B: C33).
func (j *journal) parse(h *header, blocksAt int64) (entries []entry, ok bool, err error) {
	if err := j.memory.pages(h.meta/pageBytes + h.blocks); err != nil {
		return nil, false, err
	}
	r := view{b: h.body[groupHeaderBytes:h.meta]}
	var sums []uint32
	for len(r.b) > 0 && !r.bad {
		entries = append(entries, r.entry(&sums))
	}
	beside := 0
	for i := range entries {
		for _, l := range entries[i].long {
			beside += int(l.n)
		}
	}
	if r.bad || len(sums)-beside != h.blocks {
		return nil, false, nil
	}
	data := make([]byte, h.blocks*pageBytes)
	if err := device.ReadFull(j.dev, data, j.base+blocksAt); err != nil {
		return nil, false, err
	}
	for i := range entries {
		blocks := entries[i].data()
		for k := range blocks {
			blocks[k].Sum = sums[k]
		}
		sums = sums[len(blocks):]
	}
	n, hash := 0, uint64(0)
	for i := range entries {
		for block := range entries[i].inGroup {
			b := data[n*pageBytes : (n+1)*pageBytes : (n+1)*pageBytes]
			if raid.ChecksumOf(b) != block.Sum {
				return nil, false, nil
			}
			block.Data = b
			hash = xxh3.HashSeed(b, hash)
			n++
		}
	}
	return entries, h.hash == 0 || h.hash == hash, nil
}
