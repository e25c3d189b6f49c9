package store

import (
	"cmp"
	"slices"

	"github.com/zeebo/xxh3"

	"clade/raid"
	"clade/store/device"
)

// Long writes are written once (format 4). Their blocks go to a free chunk instead of the journal,
// each at the offset that it has in its region, and the journal records only the location. When the
// chunk holds the newest version of every block, the region moves there and its old chunk is freed.
// Otherwise the blocks are later written in place from memory, like any other record.
//
// Recovery moves nothing: it reads what the journal names, and writes that to the places that the
// checkpoint knows.

// longRun says that neighbouring blocks of a record are stored outside the journal.
type longRun struct {
	from, n uint32 // in the record
	chunk   uint64
	hash    uint64 // XXH3 of the blocks together
}

// longRunBytes is the size of a run's entry in the journal.
const longRunBytes = 24

// longBlocks is how many neighbouring blocks a group must have for it to be worth a write of its
// own.
const longBlocks = 32

// longPartsMin is how many neighbouring blocks there have to be on average before a group is looked
// at more closely.
const longPartsMin = 4

// longIn returns the chunk where a record's block is stored outside the journal.
func longIn(runs []longRun, at int) (chunk uint64, ok bool) {
	for i := range runs {
		if r := &runs[i]; uint32(at)-r.from < r.n {
			return r.chunk, true
		}
	}
	return 0, false
}

// targetChunk is the chunk to which a region may move.
type targetChunk struct {
	chunk uint64
	has   [raid.BlocksPerRegion / 8]byte // places that were written
	end   uint32                         // of the latest run
}

// longWrites is what a volume has stored outside the journal.
type longWrites struct {
	targets map[regionID]*targetChunk
	lsn     uint64 // of the newest group with long records
}

// longWriter decides which blocks bypass the journal.
type longWriter struct {
	reusableChunks
	super     *super
	minBlocks int   // Config.LongBlocks
	since     int64 // bytes written since the last checkpoint began
	buf       []byte
	parts     []longPart

	pieces int // how many more pieces region moves may split shards into; limited by the space in a checkpoint
}

// longPart is a run of neighbouring blocks of one region within a record.
type longPart struct {
	v     *volume
	r     *record
	e     *entry
	id    regionID
	first uint32 // in the region
	from  uint32 // in the record
	n     uint32
}

// bytes returns the part's blocks in one piece: in the record's buffer, or else copied to space.
func (p *longPart) bytes(space []byte) []byte {
	if all := p.r.buffer.Bytes; all != nil {
		return all[p.from*raid.BlockBytes:][:p.n*raid.BlockBytes]
	}
	for _, b := range p.r.Blocks[p.from : p.from+p.n] {
		space = append(space, b.Data...)
	}
	return space
}

// allowsLongWrites reports whether the volume's writes may bypass the journal. They may not during
// a resync, which also writes blocks in place.
func (v *volume) allowsLongWrites() bool {
	return !v.damaged && !v.wiping && !v.held.unfinished() && v.coverage.owed == 0
}

// split adds the parts of a record.
func (w *longWriter) split(out []longPart, v *volume, r *record, e *entry) []longPart {
	blocks := r.Blocks
	for i := 0; i < len(blocks); {
		b, n := &blocks[i], 1
		for ; i+n < len(blocks); n++ {
			next := &blocks[i+n]
			adjacent := next.Extent == b.Extent && next.Gen == b.Gen && next.No == b.No+uint32(n)
			if next.Lost() || !adjacent || next.No%raid.BlocksPerRegion == 0 {
				break
			}
		}
		if !b.Lost() {
			out = append(out, longPart{v, r, e, regionID{shardID{b.Extent, b.Gen}, b.No / raid.BlocksPerRegion},
				b.No % raid.BlocksPerRegion, uint32(i), uint32(n)})
		}
		i += n
	}
	return out
}

// long reports whether a group has long writes: it must be cheap, because it is called for every
// group.
func (g *group) long() bool {
	runs := 0
	for i := range g.entries {
		blocks := g.entries[i].data()
		for k := range blocks {
			if k == 0 || blocks[k].No != blocks[k-1].No+1 {
				runs++
			}
		}
	}
	return runs*longPartsMin <= g.blocks
}

// streaming reports whether some region is being filled with long writes.
func (vs *volumes) streaming() bool {
	return slices.ContainsFunc(vs.active, func(v *volume) bool { return len(v.long.targets) > 0 })
}

// plan chooses the blocks of a group that bypass the journal, and returns those writes. Their
// memory is reused for the next group.
func (w *longWriter) plan(g *group, vols *volumes, journal int64) (out []device.Write) {
	if w.quarantined == nil || (g.blocks < w.minBlocks && !vols.streaming()) || !g.long() {
		return nil
	}
	if w.since >= journal/2 { // recovery has to read all that was written since a checkpoint
		return nil
	}
	parts := w.parts[:0]
	defer func() { clear(w.parts) }() // they refer to records
	for i := range g.entries {
		e := &g.entries[i]
		if e.rec == nil || e.kind != entryRecord {
			continue
		}
		if v := vols.find(e.vol); v != nil && v.allowsLongWrites() {
			if r := v.find(e.rec.Epoch, e.rec.Seq, e.rec.BID); r != nil && r.Record == e.rec {
				parts = w.split(parts, v, r, e)
			}
		}
	}
	w.parts = parts
	slices.SortStableFunc(parts, func(a, b longPart) int {
		return cmp.Or(cmp.Compare(a.v.id, b.v.id), cmp.Compare(a.id.extent, b.id.extent),
			cmp.Compare(a.id.gen, b.id.gen), cmp.Compare(a.id.region, b.id.region),
			cmp.Compare(a.first, b.first))
	})
	if n := g.blocks * raid.BlockBytes; cap(w.buf) < n {
		w.buf = device.AlignedBytes(max(n, min(2*n, streamedBytes))) // the next group may be longer
	}
	data := w.buf[:0]
	if cap(w.buf) > streamedBytes {
		w.buf = nil
	}
	for len(parts) > 0 {
		n, twice := 1, false
		for ; n < len(parts) && parts[n].v == parts[0].v && parts[n].id == parts[0].id; n++ {
			twice = twice || parts[n].first < parts[n-1].first+parts[n-1].n
		}
		if !twice { // otherwise an older version of a block could be written last
			out, data = w.region(out, data, g, parts[:n])
		}
		parts = parts[n:]
	}
	for i := range g.entries {
		slices.SortFunc(g.entries[i].long, func(a, b longRun) int { return cmp.Compare(a.from, b.from) })
	}
	return out
}

// region plans the writes for the long runs among a region's parts.
func (w *longWriter) region(out []device.Write, data []byte, g *group, parts []longPart) ([]device.Write, []byte) {
	for len(parts) > 0 {
		n, end := 1, parts[0].first+parts[0].n
		for ; n < len(parts) && parts[n].first == end; n++ {
			end += parts[n].n
		}
		v, id, first := parts[0].v, parts[0].id, parts[0].first
		long := int(end-first) >= w.minBlocks || (end-first >= longPartsMin && v.streamsInto(id, first))
		if h := v.targetFor(id, first, end, long); h != nil || long {
			if h == nil {
				h = w.newTarget(v, id)
			}
			if h == nil {
				return out, data
			}
			at := len(data)
			var pieces [][]byte
			for i := range parts[:n] {
				p := &parts[i]
				piece := p.bytes(data[len(data):])
				data = data[:len(data)+len(piece)]
				pieces = raid.AppendJoined(pieces, piece)
				p.r.long = append(p.r.long, longRun{p.from, p.n, h.chunk, xxh3.Hash(piece)})
				p.e.long = p.r.long
				g.meta += longRunBytes
			}
			for b := first; b < end; b++ {
				h.has[b/8] |= 1 << (b % 8)
			}
			h.end = end
			out = append(out, device.Write{Off: w.super.blockOffset(h.chunk, first),
				Bytes: data[at:len(data):len(data)], Pieces: pieces})
			g.blocks -= int(end - first)
			w.since += int64(len(data) - at)
		}
		parts = parts[n:]
	}
	return out, data
}

// streamsInto reports whether a run that begins at a block of a region continues long writes, so
// that it is worth a write of its own even if it is short. A host with few frames in flight sends
// only short runs. Random writes seldom qualify, and so take no chunks that they would never fill.
func (v *volume) streamsInto(id regionID, first uint32) bool {
	if h := v.long.targets[id]; h != nil {
		return h.end <= first && first < h.end+longBlocks
	}
	id.region--
	h := v.long.targets[id]
	return h != nil && raid.BlocksPerRegion+first < h.end+longBlocks
}

// targetFor returns a region's target chunk if these blocks are still unwritten there, and are a
// long run or continue an earlier one; otherwise nil.
func (v *volume) targetFor(id regionID, first, end uint32, long bool) *targetChunk {
	h := v.long.targets[id]
	if h == nil || (!long && (first == 0 || h.has[(first-1)/8]&(1<<((first-1)%8)) == 0)) {
		return nil
	}
	for b := first; b < end; b++ {
		if h.has[b/8]&(1<<(b%8)) != 0 {
			return nil // a place is written once until the region has moved (S19)
		}
	}
	return h
}

// newTarget gives a region a chunk to which it may move; nil: none is free.
func (w *longWriter) newTarget(v *volume, id regionID) *targetChunk {
	near, stream := ^uint64(0), false
	if id.region > 0 {
		id.region--
		if h := v.long.targets[id]; h != nil {
			near, stream = h.chunk+1, true
		} else if s := v.shard(id.extent, id.gen); s != nil && id.region < s.Regions {
			near = s.at(id.region) + 1
		}
		id.region++
	}
	chunk, ok := w.take(near, w.super.regions, stream)
	if !ok {
		return nil
	}
	if v.long.targets == nil {
		v.long.targets = map[regionID]*targetChunk{}
	}
	h := &targetChunk{chunk: chunk}
	v.long.targets[id] = h
	return h
}

// due reports whether a checkpoint is wanted: it frees chunks, and bounds what recovery has to
// read.
func (w *longWriter) due(journal int64) bool { return w.since >= journal/4 }

// checkpointBegins notes that a checkpoint begins. Target chunks that no record uses any more are
// released.
func (w *longWriter) checkpointBegins(s *space) {
	if w.quarantined == nil {
		return
	}
	w.begin(w.names(s))
	w.since = 0
	size, pieces := int64(w.super.imageBytes), int64(0)
	for _, v := range s.vols.all {
		pieces += int64(shardsBytes(v.shards) - shardStateBytes*len(v.shards))
	}
	w.pieces = int(max(min(size/piecesShare-pieces, (size-int64(s.stateBytes(0, 0)))/2), 0) / pieceStateBytes)
}

// piecesShare is the part of an image that shards in pieces may take: the rest is for future
// volumes and a metadata backup.
const piecesShare = 32

// names returns the chunks that a new checkpoint names.
func (w *longWriter) names(s *space) chunkSet {
	out := newChunkSet(w.super.regions)
	var runs []run
	for _, v := range s.vols.all {
		for i := range v.shards {
			runs = v.shards[i].runs(runs[:0])
			for _, r := range runs {
				out.addRun(r)
			}
		}
		used := map[uint64]bool{}
		for _, r := range v.log {
			for i := range r.long {
				used[r.long[i].chunk] = true
				out.add(r.long[i].chunk)
			}
		}
		for id, h := range v.long.targets {
			if !used[h.chunk] {
				delete(v.long.targets, id)
			}
		}
	}
	return out
}

func (w *buf) longRuns(list []longRun) {
	w.u32(uint32(len(list)))
	for i := range list {
		w.u32(list[i].from)
		w.u32(list[i].n)
		w.u64(list[i].chunk)
		w.u64(list[i].hash)
	}
}

// longRuns reads the runs of a record with the given number of blocks.
func (r *view) longRuns(blocks int) (out []longRun) {
	end := uint32(0)
	for range r.count(longRunBytes) {
		x := longRun{r.u32(), r.u32(), r.u64(), r.u64()}
		r.bad = r.bad || x.from < end || x.n == 0 || x.n > raid.BlocksPerRegion ||
			uint64(x.from)+uint64(x.n) > uint64(blocks)
		if r.bad {
			return nil
		}
		end = x.from + x.n
		out = append(out, x)
	}
	return out
}

// inGroup iterates over the blocks that are in the journal.
func (e *entry) inGroup(yield func(*raid.Block) bool) {
	blocks := e.data()
	runs := e.long
	for i := 0; i < len(blocks); i++ {
		if len(runs) > 0 && runs[0].from == uint32(i) {
			i += int(runs[0].n) - 1
			runs = runs[1:]
		} else if !yield(&blocks[i]) {
			return
		}
	}
}

// readBeside reads the blocks of a group that are stored outside the journal. torn says that one of
// these writes does not match its hash: the power failed before it had ended, or the region has
// moved there and changed since. Then its blocks that do not fit their checksums are lost, or a
// later entry has them.
func (j *journal) readBeside(entries []entry) (torn bool, err error) {
	for i := range entries {
		e := &entries[i]
		for _, l := range e.long {
			blocks := e.rec.Blocks[l.from : l.from+l.n]
			if j.super == nil || l.chunk >= j.super.regions ||
				blocks[0].No%raid.BlocksPerRegion+l.n > raid.BlocksPerRegion {
				return true, nil
			}
			if err := j.memory.pages(len(blocks)); err != nil {
				return false, err
			}
			at := blocks[0].No % raid.BlocksPerRegion
			b := make([]byte, len(blocks)*raid.BlockBytes)
			bad := []bool(nil)
			if err := device.ReadFull(j.dev, b, j.super.blockOffset(l.chunk, at)); err != nil {
				if j.recovery.patient {
					return false, err
				}
				b, bad = j.super.readBlocks(j.dev, l.chunk, at, len(blocks))
			} else if xxh3.Hash(b) != l.hash {
				torn = true
				j.noteMismatch(blocks)
			}
			for k := range blocks {
				x := &blocks[k]
				x.Data = b[k*raid.BlockBytes : (k+1)*raid.BlockBytes : (k+1)*raid.BlockBytes]
				if (bad != nil && bad[k]) || raid.ChecksumOf(x.Data) != x.Sum {
					x.No, x.Sum = x.No|raid.LostBlock, 0
				}
			}
		}
	}
	return torn, nil
}

// begins reports whether a group was begun at p. Then all before it had ended (S1).
func (j *journal) begins(p position) bool {
	for _, off := range []int64{p.off, 0} {
		if h, whole, err := j.readHeader(off); err == nil && whole && h.lsn == p.lsn && h.chain == p.chain &&
			j.mine(h) {
			return true
		}
	}
	return false
}

// blockedByQuarantine reports whether shards would fit if no chunks were quarantined.
func (s *space) blockedByQuarantine(refs []raid.ShardRef) bool {
	if s.long.quarantined == nil {
		return false
	}
	all, free, need := uint64(0), uint64(0), uint64(0)
	for _, r := range s.unused() {
		all += r.n
	}
	for _, r := range s.freeRuns() {
		free += r.n
	}
	for _, ref := range refs {
		need += uint64(ref.Regions)
	}
	return free < need && need <= all
}

// prove makes sure that a later group shows that all long writes of a volume have ended. What a
// resync writes in place could otherwise make the last group look as if the power had failed within
// it. A checkpoint is no such proof: if it becomes corrupt, recovery judges the group again.
func (j *journal) prove(v *volume, flush func() error) error {
	for !j.followed(v.long.lsn) {
		if err := flush(); err != nil {
			return err
		}
		if !j.followed(v.long.lsn) {
			j.beginGroup()
		}
	}
	return nil
}

// followed reports whether a group after lsn is durable; 0 is no group.
func (j *journal) followed(lsn uint64) bool {
	durable := j.head.lsn - 1
	if j.inflight != nil {
		durable = j.inflight.lsn - 1
	}
	return lsn == 0 || lsn < durable
}

// drainLongWrites frees all chunks that long writes use and no region has moved to. Records that
// cannot be written in place yet go to the journal as a whole.
func (d *Disk) drainLongWrites() error {
	if err := d.reclaim(); err != nil {
		return err
	}
	for _, v := range d.vols.all {
		v.long.targets = nil
	}
	if err := d.jrn.copyWhile(d.vols.long); err != nil {
		return err
	}
	for range d.long.named {
		if err := d.saved.write(d.clockNs); err != nil {
			return err
		}
	}
	return nil
}

// long reports whether a record that is not in place is stored outside the journal.
func (vs *volumes) long() bool {
	return slices.ContainsFunc(vs.active, func(v *volume) bool {
		return slices.ContainsFunc(v.log, func(r *record) bool { return len(r.long) > 0 })
	})
}
