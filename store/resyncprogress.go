package store

import (
	"cmp"
	"encoding/binary"
	"slices"

	"clade/raid"
	"clade/store/device"
)

// held is what an unfinished resync has filled, and as of which seq. So a resync goes on after its owner, its connection or the disk's process has
// ended. Checkpoints store it (keepHeld), and the journal has the writes since, and where streams end. Regions that were filled after the last
// checkpoint are filled again after a power cut.
type held struct {
	wiped  bool // the resync began with a Wipe
	ended  bool // the last Fill has come. The owner may have given the disk up anyway, and start again
	newest raid.Seq
	shards map[shardID][]raid.Seq // by region, 0: not filled
	first  raid.Seq               // the first Fill on the present stream was as of this seq; 0: there was none
	given  map[regionID]*given    // nil: no resync has begun
	from   raid.Seq               // records after this seq came on the present stream
}

// given says which blocks of an incomplete region have arrived, by records or a Fill. If a source has become corrupt since, these may be their only
// copies. An owner knows that for the present stream, but not for earlier ones.
type given struct {
	now  [raid.BlocksPerRegion / 8]byte // on the present stream
	old  [raid.BlocksPerRegion / 8]byte // on the last stream that changed the region
	upto raid.Seq                       // that stream has brought everything for this disk up to here
}

// givenMax bounds the regions of a volume for which that is remembered: 8 MiB. In further regions, blocks that the owner calls lost are lost.
const givenMax = 1 << 16

type regionID struct {
	shardID
	region uint32
}

type shardID struct {
	extent uint32
	gen    uint64
}

// asOf returns up to which seq a region is complete that was filled as of s, if everything on the present stream has arrived up to upto.
func (h *held) asOf(s, upto raid.Seq) raid.Seq {
	if h.first > 0 && s >= h.first {
		return max(s, upto)
	}
	return s
}

// note adds a Fill that is in place. If it has called blocks lost, or left some out, its other blocks are remembered like those of records: their
// sources may become corrupt before the resync has ended.
func (h *held) note(v *volume, f *resyncFill) {
	e := &f.e
	sh := v.shard(e.extent, e.gen)
	id := regionID{shardID{e.extent, e.gen}, e.region}
	switch {
	case sh == nil:
	case len(e.blocks) == raid.BlocksPerRegion && !slices.ContainsFunc(e.blocks, func(b raid.Block) bool { return b.Lost() }):
		h.of(sh)[e.region] = e.seq
		h.newest = max(h.newest, e.seq)
		if h.whole(id) {
			delete(h.given, id)
		}
	case f.req.Epoch == v.start && f.req.Stream == v.stream: // otherwise it may have missed something since
		for _, b := range f.req.Blocks {
			if !b.Lost() || !slices.ContainsFunc(e.blocks, func(x raid.Block) bool { return x.No == b.No }) { // unlost has kept the block
				h.has(id, b.No)
			}
		}
	}
}

// givenUp reports whether the Start of a later epoch knows of an epoch, since the last that the
// disk has heard of, that ended below what was committed here. Then the volume was forced, and the
// data in place may exist nowhere else. Void epochs that the disk has not started say nothing. If
// the history was trimmed, and does not go back to what the disk has heard of last, there may have
// been such an epoch.
func (v *volume) givenUp(e *entry) bool {
	has := max(v.commit, v.held.newest)
	historyTrimmed := len(e.hist) > 0 && e.hist[0].From > max(v.start, 1)
	endsEarlier := func(h raid.HistRange) bool {
		return h.To >= v.start && h.End < has && (h.End > 0 || h.From <= v.start)
	}
	return e.seq < has || historyTrimmed || slices.ContainsFunc(e.hist, endsEarlier)
}

// strayed reports whether the disk has something from an epoch that does not count (A.4 Unsure). Nobody knows which regions that has changed.
func (v *volume) strayed(r *raid.ReqStart) bool {
	return r.Epoch > v.start && (v.commit > 0 || v.held.unfinished()) && raid.Void(r.Hist, v.start)
}

// whole reports whether a region is complete, and will stay so as long as the stream lasts. No Fill is as of a time before the disk joined. So a
// region that is complete as of the stream's first Fill has missed nothing, and all later writes arrive here.
func (h *held) whole(id regionID) bool {
	list := h.shards[id.shardID]
	return h.first > 0 && list != nil && list[id.region] >= h.first
}

// bring notes the blocks that a committed record has brought.
func (h *held) bring(r *record) {
	if h.given == nil || r.Seq <= h.from {
		return
	}
	for i := range r.Blocks {
		b := &r.Blocks[i]
		if id := (regionID{shardID{b.Extent, b.Gen}, b.No / raid.BlocksPerRegion}); !b.Lost() && !h.whole(id) {
			h.has(id, b.No)
		}
	}
}

// has notes that a block arrived on the present stream.
func (h *held) has(id regionID, no uint32) {
	g := h.given[id]
	if g == nil {
		if h.given == nil || len(h.given) >= givenMax {
			return
		}
		g = &given{}
		h.given[id] = g
	}
	at := no % raid.BlocksPerRegion
	g.now[at/8] |= 1 << (at % 8)
}

// streamEnds is called when a stream has ended. It has brought everything for this disk up to upto, which is committed. Later changes may be missing.
func (h *held) streamEnds(v *volume, upto raid.Seq) {
	for _, r := range v.log {
		if r.Seq <= upto {
			h.bring(r)
		}
	}
	for _, list := range h.shards {
		for i, s := range list {
			list[i] = h.asOf(s, upto)
		}
	}
	for _, g := range h.given {
		if g.now != [len(g.now)]byte{} {
			*g = given{old: g.now, upto: upto}
		}
	}
	h.first, h.from = 0, max(upto, v.endseq())
}

// begin notes that a resync begins or continues.
func (h *held) begin() {
	if h.ended = false; h.given == nil {
		h.given = map[regionID]*given{}
	}
}

// unfinished reports whether there is anything to remember.
func (h *held) unfinished() bool { return !h.ended && (h.given != nil || len(h.shards) > 0) }

// emptied reports whether the disk was wiped and has not been filled since: it is complete up to nowhere.
func (h *held) emptied() bool { return h.wiped && h.unfinished() }

// streamEntry returns a journal entry which says that a resync continues on a new stream, so that writes before it may be missing. It has the form of
// a Start of the present epoch, which older releases ignore.
func (v *volume) streamEntry() entry {
	return entry{kind: entryStart, vol: v.id, epoch: v.start, seq: v.commit, damaged: v.damaged}
}

// unlost returns the blocks of a Fill, without those that it calls lost and that are here. If the region has changed between the stream that brought
// them and this one, it is unknown which blocks changed, and none are kept.
func (h *held) unlost(r *raid.ReqFill) []raid.Block {
	g := h.given[regionID{shardID{r.Extent, r.Gen}, r.Region}]
	if g == nil || r.Touch == 0 || r.Touch > g.upto || !slices.ContainsFunc(r.Blocks, func(b raid.Block) bool { return b.Lost() }) {
		return r.Blocks
	}
	return slices.DeleteFunc(slices.Clone(r.Blocks), func(b raid.Block) bool {
		at := b.No % raid.BlocksPerRegion
		return b.Lost() && g.old[at/8]&(1<<(at%8)) != 0
	})
}

// regions returns as of which seq each region of a shard was filled, for a disk that is stale as of s. Data from before the resync count too, so a
// resync from 0 continues only if it began with a Wipe. If all values were 0 the disk would be wiped again, and lose what writes have brought. So
// those regions are reported as of 1. They are copied anyway, because they changed later, or their only change was the first batch's, which is here.
func (h *held) regions(sh *shard, s raid.Seq) []raid.Seq {
	out, id := make([]raid.Seq, sh.Regions), shardID{sh.Extent, sh.Gen}
	if h.wiped != (s == 0) {
		return out
	}
	copy(out, h.shards[id])
	if !h.wiped || len(h.shards) > 0 {
		return out
	}
	for r := range h.given {
		if r.shardID == id {
			out[r.region] = 1
		}
	}
	return out
}

// of returns a shard's regions.
func (h *held) of(sh *shard) []raid.Seq {
	id := shardID{sh.Extent, sh.Gen}
	if h.shards == nil {
		h.shards = map[shardID][]raid.Seq{}
	}
	if h.shards[id] == nil {
		h.shards[id] = make([]raid.Seq, sh.Regions)
	}
	return h.shards[id]
}

// heldRun says that n regions of a shard, starting with first, have all changes up to seq.
type heldRun struct {
	vol   raid.VolumeID
	shard shardID
	first uint32
	n     uint32
	seq   raid.Seq
	wiped bool
}

// heldBlocks says which blocks of a region were brought by records up to seq, for a disk that is being resynced.
type heldBlocks struct {
	vol    raid.VolumeID
	region regionID
	seq    raid.Seq
	wiped  bool
	has    [raid.BlocksPerRegion / 8]byte
}

// heldStream describes the stream of an unfinished resync: it has brought all records for the disk after from, and Fills as of first or later.
// Regions that a checkpoint lists as complete as of first or later stay complete with what the journal adds.
type heldStream struct {
	vol         raid.VolumeID
	first, from raid.Seq
	wiped       bool
}

// noSeq is larger than every seq.
const noSeq raid.Seq = 1<<64 - 1

// Behind a checkpoint's image there is a list of runs, then one of blocks, and one of streams, as far as there is room. Releases that do not know
// them do not read there. If the last list is missing, the journal does not say where streams end either.
//
//	 0  crc u32 of all that follows     20  a run: volume u64, extent u32, generation u64,
//	 4  seq u64 of its superblock           first u32, n u32, seq u64, wiped u8;
//	12  crc u32 of the image                or blocks: volume u64, extent u32, generation u64,
//	16  how many u32                        region u32, seq u64, wiped u8, a bit for each;
//	                                        or a stream: volume u64, first u64, from u64, wiped u8;
//	                                        or a name in an in-sync list: volume u64, epoch u64,
//	                                        number u64, disk u32
const (
	heldHeaderBytes = 20
	heldRunBytes    = 37
	heldBlocksBytes = 33 + raid.BlocksPerRegion/8
	heldStreamBytes = 25
)

// heldState is what a checkpoint stores about unfinished resyncs.
type heldState struct {
	runs    []heldRun
	blocks  []heldBlocks
	streams []heldStream // nil: not known
	names   []listEntry
}

// heldRunsMax bounds the runs in a checkpoint, because everything on the disk waits while they are collected. Further regions are simply filled
// again.
const heldRunsMax = 1 << 16

// heldBlocksMax does the same for regions that are only partly there.
const heldBlocksMax = 1 << 14

func (vs *volumes) heldState() heldState {
	return heldState{vs.heldRuns(), vs.heldBlocks(), vs.heldStreams(), vs.listEntries()}
}

// bytes returns the length of the lists that must be complete. There is always room for them: an image reserves room for a journal full of records
// that are not applied, and such records need as much again to be copied forward.
func (h *heldState) bytes() int {
	return 4*heldHeaderBytes + heldStreamBytes*len(h.streams) + listEntryBytes*len(h.names)
}

func (vs *volumes) heldStreams() (out []heldStream) {
	for _, v := range vs.all {
		if v.held.unfinished() {
			out = append(out, heldStream{v.id, v.held.first, v.held.from, v.held.wiped})
		}
	}
	return out
}

// heldBlocks returns the blocks that records have brought during unfinished resyncs, as far as they are in place.
func (vs *volumes) heldBlocks() (out []heldBlocks) {
	for _, v := range vs.all {
		if v.held.ended {
			continue
		}
		from := len(out)
		for r, g := range v.held.given {
			if len(out) == heldBlocksMax {
				break
			}
			b := heldBlocks{v.id, r, g.upto, v.held.wiped, g.old}
			if g.now != [len(g.now)]byte{} {
				b.seq, b.has = v.logged, g.now
			}
			out = append(out, b)
		}
		slices.SortFunc(out[from:], func(a, b heldBlocks) int { // keep the output deterministic
			return cmp.Or(cmp.Compare(a.region.extent, b.region.extent), cmp.Compare(a.region.gen, b.region.gen), cmp.Compare(a.region.region, b.region.region))
		})
	}
	return out
}

// heldRuns returns the regions that unfinished resyncs have filled, as of the last group that was formed.
func (vs *volumes) heldRuns() (out []heldRun) {
	for _, v := range vs.all {
		if v.held.ended || len(v.held.shards) == 0 {
			continue
		}
		for i := range v.shards {
			id := shardID{v.shards[i].Extent, v.shards[i].Gen}
			list := v.held.shards[id]
			for from, to := 0, 0; from < len(list); from = to {
				s := v.held.asOf(list[from], v.logged)
				for to = from + 1; to < len(list) &&
					(list[to] == list[from] || (list[to] > 0 && v.held.asOf(list[to], v.logged) == s)); to++ {
				}
				if list[from] == 0 {
					continue
				}
				if len(out) == heldRunsMax {
					return out
				}
				out = append(out, heldRun{v.id, id, uint32(from), uint32(to - from), s, v.held.wiped})
			}
		}
	}
	return out
}

// encodeHeld returns the lists behind an image, as far as there is space: streams and in-sync lists
// completely or not at all.
func encodeHeld(h heldState, s *super, space int) []byte {
	if space < h.bytes() {
		return nil
	}
	last := h.bytes() - 2*heldHeaderBytes
	out := encodeHeldList(h.runs, heldRunBytes, s, space-heldHeaderBytes-last, func(w *buf, r *heldRun) {
		w.u64(uint64(r.vol))
		w.u32(r.shard.extent)
		w.u64(r.shard.gen)
		w.u32(r.first)
		w.u32(r.n)
		w.u64(uint64(r.seq))
		w.flag(r.wiped)
	})
	out = append(out, encodeHeldList(h.blocks, heldBlocksBytes, s, space-len(out)-last, func(w *buf, b *heldBlocks) {
		w.u64(uint64(b.vol))
		w.u32(b.region.extent)
		w.u64(b.region.gen)
		w.u32(b.region.region)
		w.u64(uint64(b.seq))
		w.flag(b.wiped)
		w.b = append(w.b, b.has[:]...)
	})...)
	out = append(out, encodeHeldList(h.streams, heldStreamBytes, s, last, func(w *buf, t *heldStream) {
		w.u64(uint64(t.vol))
		w.u64(uint64(t.first))
		w.u64(uint64(t.from))
		w.flag(t.wiped)
	})...)
	if len(h.names) == 0 {
		return out
	}
	return append(out, encodeHeldList(h.names, listEntryBytes, s, last, func(w *buf, n *listEntry) {
		w.u64(uint64(n.vol))
		w.u64(uint64(n.epoch))
		w.u64(n.no)
		w.u32(uint32(n.disk))
	})...)
}

// encodeHeldList returns a header and as many entries of a list as there is room for.
func encodeHeldList[T any](list []T, bytes int, s *super, space int, put func(*buf, *T)) []byte {
	n := min(len(list), (space-heldHeaderBytes)/bytes)
	w := buf{make([]byte, 4, heldHeaderBytes+n*bytes)}
	w.u64(s.seq)
	w.u32(s.imageCRC)
	w.u32(uint32(n))
	for i := range list[:n] {
		put(&w, &list[i])
	}
	binary.LittleEndian.PutUint32(w.b, raid.ChecksumOf(w.b[4:]))
	return w.b
}

// readHeld returns the lists behind an image. Errors are ignored: without the lists a resync only begins anew.
func readHeld(dev device.Device, s *super) (out heldState) {
	at := s.imageAt(s.image)
	out.runs, at = readHeldList(dev, s, at+int64(s.imageLen), heldRunBytes, func(r *view) heldRun {
		return heldRun{raid.VolumeID(r.u64()), shardID{r.u32(), r.u64()}, r.u32(), r.u32(), raid.Seq(r.u64()), r.flag()}
	})
	out.blocks, at = readHeldList(dev, s, at, heldBlocksBytes, func(r *view) heldBlocks {
		b := heldBlocks{vol: raid.VolumeID(r.u64()), region: regionID{shardID{r.u32(), r.u64()}, r.u32()}, seq: raid.Seq(r.u64()), wiped: r.flag()}
		copy(b.has[:], r.take(len(b.has)))
		return b
	})
	out.streams, at = readHeldList(dev, s, at, heldStreamBytes, func(r *view) heldStream {
		return heldStream{raid.VolumeID(r.u64()), raid.Seq(r.u64()), raid.Seq(r.u64()), r.flag()}
	})
	out.names, _ = readHeldList(dev, s, at, listEntryBytes, func(r *view) listEntry {
		return listEntry{raid.VolumeID(r.u64()), raid.Epoch(r.u64()), r.u64(), raid.DiskID(r.u32())}
	})
	return out
}

// readHeldList returns the entries of a list, and where it ends. An invalid list is nil, and then nothing follows.
func readHeldList[T any](dev device.Device, s *super, at, bytes int64, get func(*view) T) (out []T, end int64) {
	end = s.imageAt(s.image) + int64(s.imageBytes)
	space := end - at - heldHeaderBytes
	b := make([]byte, heldHeaderBytes)
	if space < 0 || device.ReadFull(dev, b, at) != nil {
		return nil, end
	}
	r := view{b: b}
	crc := r.u32()
	seq := r.u64()
	imageCRC := r.u32()
	n := int64(r.u32())
	if seq != s.seq || imageCRC != s.imageCRC || n > space/bytes {
		return nil, end
	}
	b = make([]byte, heldHeaderBytes+n*bytes)
	if device.ReadFull(dev, b, at) != nil || raid.ChecksumOf(b[4:]) != crc {
		return nil, end
	}
	r, out = view{b: b[heldHeaderBytes:]}, make([]T, 0, n)
	for range n {
		out = append(out, get(&r))
	}
	return out, at + int64(len(b))
}

// keepHeld restores unfinished resyncs from a checkpoint. streamless: the journal does not say where streams end, because an older release wrote it.
func (vs *volumes) keepHeld(h heldState) (streamless bool) {
	vs.restoreLists(h.names)
	for _, v := range vs.all {
		v.held.from = noSeq
	}
	for _, t := range h.streams {
		if v := vs.find(t.vol); v != nil {
			v.held = held{first: t.first, from: t.from, wiped: t.wiped, given: map[regionID]*given{}}
		}
	}
	for _, b := range h.blocks {
		v := vs.find(b.vol)
		if v == nil || v.shard(b.region.extent, b.region.gen) == nil {
			continue
		}
		if v.held.given == nil {
			v.held.given = map[regionID]*given{}
		}
		if v.held.wiped = b.wiped; b.seq > v.held.from {
			v.held.given[b.region] = &given{now: b.has}
		} else {
			v.held.given[b.region] = &given{old: b.has, upto: b.seq}
		}
	}
	for _, r := range h.runs {
		v := vs.find(r.vol)
		if v == nil {
			continue
		}
		sh := v.shard(r.shard.extent, r.shard.gen)
		if sh == nil || uint64(r.first)+uint64(r.n) > uint64(sh.Regions) {
			continue
		}
		list := v.held.of(sh)
		for i := range r.n {
			list[r.first+i] = r.seq
		}
		v.held.wiped, v.held.newest = r.wiped, max(v.held.newest, r.seq)
	}
	return h.streams == nil
}
