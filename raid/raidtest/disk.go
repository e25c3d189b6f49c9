// Package raidtest has a disk that keeps the rules of A.3 in their plainest form, to test owners and nodes against.
package raidtest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// Disk is A.3 in its plainest form: everything it accepts is durable at once. It is what the owner is tested against
// here; package store is the real one.
type Disk struct {
	id                    raid.DiskID
	fence, start          raid.Epoch
	stream                raid.Stream
	damaged               bool
	commit, applied, base raid.Seq
	log                   []*raid.Record
	dead                  map[deadKey]bool
	place                 map[blockKey][]byte
	rseq                  map[regionAt]raid.Seq
	boots, bootStart      byte
	trusting              bool
	held                  map[regionAt]raid.Seq // filled by a resync that has not ended
	wiped                 bool
	resync                resyncProgress
	shards                []raid.ShardRef // as the last Start named them
	inSyncList            *raid.InSyncList
	peerAcks              []raid.PeerAck
	lostInPlace           []blockKey // see LoseInPlace
	flaws                 flaws
}

// flaws are the places that a disk cannot return.
type flaws struct {
	bad    map[blockKey]bool
	noPage map[regionAt]bool // its checksums are lost, and when it changed last

	corrupt bool // the bad blocks are corrupt; otherwise the device cannot read them
}

// resyncProgress is what a disk has received since its resync began.
type resyncProgress struct {
	first raid.Seq              // as of which the first Fill of this stream was
	came  []*raid.Record        // on this stream; a Fill that does not bring a whole region is one, too
	kept  map[blockKey]raid.Seq // what came on previous streams, and as of when; nil: no resync
}

type regionAt struct{ ext, region uint32 }

type blockKey struct {
	ext, no uint32
	gen     uint64
}

type deadKey struct {
	seq raid.Seq
	blk blockKey
}

// New returns an empty disk: one volume's part of it.
func New(id raid.DiskID) *Disk {
	return &Disk{id: id, dead: map[deadKey]bool{}, place: map[blockKey][]byte{}, rseq: map[regionAt]raid.Seq{},
		flaws: flaws{bad: map[blockKey]bool{}, noPage: map[regionAt]bool{}}}
}

// NewFenced returns a disk that comes to a volume during this epoch: former owners must not take its word.
func NewFenced(id raid.DiskID, e raid.Epoch) *Disk {
	m := New(id)
	m.fence = e
	return m
}

func keyOf(b raid.Block) blockKey   { return blockKey{b.Extent, b.No &^ raid.LostBlock, b.Gen} }
func (k blockKey) region() regionAt { return regionAt{k.ext, k.no / raid.BlocksPerRegion} }
func (m *Disk) endseq() raid.Seq {
	e := max(m.applied, m.base)
	if n := len(m.log); n > 0 {
		e = max(e, m.log[n-1].Seq)
	}
	return e
}

// Handle answers one request at once; nil is silence. Everything accepted is durable.
func (m *Disk) Handle(q raid.DiskRequest) *raid.DiskReply {
	e := q.Env()
	rep := &raid.DiskReply{Vol: e.Vol, Disk: m.id, Epoch: e.Epoch, Stream: e.Stream, ID: e.ID, To: e.From}
	if e.Epoch < m.fence {
		rep.Kind, rep.Nack, rep.Fence = raid.RepNack, raid.NackFence, m.fence
		return rep
	}
	switch r := q.(type) {
	case *raid.ReqFence:
		if r.Epoch > m.fence {
			m.damaged = m.damaged || m.fence < r.Since
			m.fence = r.Epoch
		}
		rep.Kind, rep.Report = raid.RepReport, m.report()
		return rep
	case *raid.ReqStart:
		return m.doStart(r, rep)
	}
	if e.Epoch != m.fence || e.Epoch != m.start || e.Stream != m.stream {
		return nil
	}
	switch r := q.(type) {
	case *raid.ReqVerify:
		rep.Kind = raid.RepVerified
	case *raid.ReqPrepare:
		return m.prepare(r, rep)
	case *raid.ReqCommit:
		m.learn(r.Commit, r.Touch, r.PeerAcks)
		rep.Kind, rep.Seq, rep.Commit = raid.RepAck, m.endseq(), m.commit
	case *raid.ReqFill:
		return m.fill(r, rep)
	case *raid.ReqInSyncList:
		m.LearnInSyncList(r.InSyncList)
		rep.Kind = raid.RepFilled
	case *raid.ReqRegions:
		m.regions(r, rep)
	case *raid.ReqHeld:
		if r.Stale > 0 && m.wiped {
			m.damaged = true
			rep.Kind, rep.Nack, rep.EndSeq = raid.RepNack, raid.NackGap, m.endseq()
			return rep
		}
		m.heldRegions(r, rep)
	case *raid.ReqWipe:
		was := *m
		*m = *New(m.id)
		m.fence, m.start, m.stream = r.Epoch, r.Epoch, r.Stream
		m.shards = r.Shards
		m.boots, m.bootStart, m.trusting = was.boots, was.bootStart, was.trusting
		m.inSyncList, m.wiped = was.inSyncList, true
		m.resync.kept = map[blockKey]raid.Seq{}
		rep.Kind = raid.RepWiped
	case *raid.ReqRead:
		return m.read(r, rep)
	}
	return rep
}

func (m *Disk) report() *raid.Report {
	out := &raid.Report{InSyncList: m.inSyncList, Start: m.start, Commit: m.commit, Applied: m.applied,
		EndSeq: m.endseq(), Base: m.base, Damaged: m.damaged || m.wiped && !m.trusting,
		BootStart: raid.BootID{m.bootStart}, BootNow: raid.BootID{m.boots},
		PeerAcks: m.peerAcks, BadBlocks: len(m.badRuns()) > 0}
	for _, rec := range m.log {
		if rec.Seq > m.applied {
			out.Records = append(out.Records, raid.RecordID{Epoch: rec.Epoch, Seq: rec.Seq, BID: rec.BID, Parts: rec.Parts, Reqs: rec.Reqs})
		}
	}
	return out
}

func (m *Disk) doStart(r *raid.ReqStart, rep *raid.DiskReply) *raid.DiskReply {
	if r.Protection().Covers(raid.Fork{Disk: m.id, Epoch: m.start, Commit: m.commit}, m.inSyncList) &&
		!raid.AwaitsWipe(m.id, m.start, m.damaged, m.inSyncList) {
		rep.Kind, rep.Nack, rep.Fence, rep.Commit = raid.RepNack, raid.NackNewer, m.start, m.commit
		return rep
	}
	upto := m.commit
	m.damaged = m.damaged || raid.Discarded(r.Hist, m.start, m.commit)
	m.damaged = m.damaged || m.inSyncList.Forgotten(m.id, r.Since) || r.Watermark.Above(m.endseq(), m.inSyncList)
	switch {
	case r.Epoch > m.start:
		holdsVoid := (m.commit > 0 || m.resync.kept != nil) && raid.Void(r.Hist, m.start)
		m.damaged = (m.damaged || m.fence < r.Since || r.Acked > 0 || holdsVoid) && !r.Forced
		m.log = slices.DeleteFunc(m.log, func(rec *raid.Record) bool {
			end, closed := EpochEnd(r.Hist, rec.Epoch)
			if rec.Epoch >= m.start && !closed {
				m.damaged = true
			}
			return rec.Epoch >= m.start && closed && rec.Seq > end
		})
		upto = max(upto, m.endseq())
		m.commit = max(m.commit, r.End)
		m.fence, m.start, m.bootStart = r.Epoch, r.Epoch, m.boots
		m.peerAcks = nil
	case r.Stream > m.stream:
		m.damaged = m.damaged || m.endseq() < r.Acked
		m.bootStart = m.boots
	default:
		return nil
	}
	for _, rec := range m.resync.came {
		for _, b := range rec.Blocks {
			if rec.Seq <= upto && !b.Lost() {
				m.resync.kept[keyOf(b)] = upto
			}
		}
	}
	for k, s := range m.held {
		if m.resync.first > 0 && s >= m.resync.first {
			m.held[k] = max(s, upto)
		}
	}
	m.stream, m.shards, m.resync.came, m.resync.first = r.Stream, r.Shards, nil, 0
	m.LearnInSyncList(r.InSyncList)
	rep.Kind, rep.EndSeq, rep.Damaged, rep.Commit, rep.Quota = raid.RepStarted, m.endseq(), m.damaged, m.commit, 1<<20
	for _, run := range m.badRuns() {
		rep.AddBadRun(run)
	}
	return rep
}

func (m *Disk) prepare(r *raid.ReqPrepare, rep *raid.DiskReply) *raid.DiskReply {
	rec := copied(r.Rec) // once that is acknowledged, its memory is the owner's again
	known := slices.ContainsFunc(m.log, func(x *raid.Record) bool { return x.Seq == rec.Seq && x.Epoch == rec.Epoch && x.BID == rec.BID })
	switch {
	case rec.Prev == m.endseq():
		m.log = append(m.log, rec)
		if m.resync.kept != nil {
			m.resync.came = append(m.resync.came, rec)
		}
		slices.SortFunc(m.log, func(a, b *raid.Record) int { return int(a.Seq) - int(b.Seq) })
	case known || rec.Seq <= max(m.applied, m.base):
	default:
		rep.Kind, rep.Nack, rep.EndSeq = raid.RepNack, raid.NackGap, m.endseq()
		return rep
	}
	m.learn(r.Commit, r.Touch, r.PeerAcks)
	rep.Kind, rep.Seq, rep.Commit = raid.RepAck, m.endseq(), m.commit
	return rep
}

func (m *Disk) learn(c, touch raid.Seq, acks []raid.PeerAck) {
	m.peerAcks, _ = raid.MergeAcks(slices.Clone(m.peerAcks), acks)
	if m.endseq() >= touch {
		m.commit = max(m.commit, c)
	}
}

// ApplyOne writes the oldest committed record in place.
func (m *Disk) ApplyOne() {
	if len(m.log) == 0 || m.log[0].Seq > m.commit {
		return
	}
	rec := m.log[0]
	m.log = m.log[1:]
	for _, b := range rec.Blocks {
		if k := keyOf(b); !m.dead[deadKey{rec.Seq, k}] {
			m.distrust(k)
			m.place[k] = slices.Clone(b.Data)
			if delete(m.flaws.bad, k); b.Lost() {
				m.flaws.bad[k] = true
			}
			m.rseq[k.region()] = max(m.rseq[k.region()], rec.Seq)
		}
	}
	m.applied = max(m.applied, rec.Seq)
}

// LearnInSyncList makes the disk store an in-sync list, if it is newer than the stored one.
func (m *Disk) LearnInSyncList(r *raid.InSyncList) {
	if r.Compare(m.inSyncList) > 0 {
		m.inSyncList = r
	}
}

// InSyncList returns the newest in-sync list that the disk has received.
func (m *Disk) InSyncList() *raid.InSyncList { return m.inSyncList }

func (m *Disk) fill(r *raid.ReqFill, rep *raid.DiskReply) *raid.DiskReply {
	reg := regionAt{r.Extent, r.Region}
	if len(r.Blocks) > 0 {
		newer := m.rseq[reg] > r.S
		for _, rec := range m.log {
			for _, b := range rec.Blocks {
				newer = newer || rec.Seq > r.S && keyOf(b).region() == reg
			}
		}
		if newer && !m.trusting {
			rep.Kind, rep.Nack, rep.Err = raid.RepNack, raid.NackRefused, "newer"
			return rep
		}
	}
	var here []raid.Block
	for _, b := range r.Blocks {
		k := keyOf(b)
		keeps := b.Lost() && r.Touch > 0 && m.resync.kept[k] >= r.Touch
		if keeps || !b.Lost() {
			here = append(here, b)
		}
		if keeps {
			continue
		}
		m.distrust(k)
		if delete(m.flaws.bad, k); b.Lost() {
			m.flaws.bad[k] = true
		} else {
			m.place[k] = slices.Clone(b.Data)
		}
		for _, rec := range m.log {
			if rec.Seq <= r.S {
				m.dead[deadKey{rec.Seq, k}] = true
			}
		}
		m.rseq[reg] = max(m.rseq[reg], r.R)
	}
	if whole := len(r.Blocks) == raid.BlocksPerRegion && !slices.ContainsFunc(r.Blocks, func(b raid.Block) bool { return b.Lost() }); r.Resync && !whole {
		if m.resync.kept != nil {
			m.resync.came = append(m.resync.came, &raid.Record{Blocks: here})
		}
	} else if r.Resync {
		if m.held == nil {
			m.held = map[regionAt]raid.Seq{}
		}
		if m.resync.first == 0 {
			m.resync.first = r.S
		}
		m.held[reg] = r.S
	}
	if r.Last {
		m.held, m.wiped, m.resync.came, m.resync.kept = nil, false, nil, nil
		m.base = max(m.base, r.S)
		m.commit = max(m.commit, r.S)
	}
	rep.Kind, rep.Seq = raid.RepFilled, r.S
	return rep
}

// noRegions prepares a reply about the regions of an extent's shard.
func (m *Disk) noRegions(extent uint32, gen uint64, rep *raid.DiskReply) {
	rep.Kind, rep.Extent = raid.RepRegions, extent
	for _, s := range m.shards {
		if s.Extent == extent && s.Gen == gen {
			rep.Regions = make([]raid.Seq, s.Regions)
		}
	}
}

func (m *Disk) heldRegions(r *raid.ReqHeld, rep *raid.DiskReply) {
	m.noRegions(r.Extent, r.Gen, rep)
	if m.resync.kept == nil {
		m.resync.kept = map[blockKey]raid.Seq{}
	}
	for k, s := range m.held {
		if k.ext == r.Extent && m.wiped == (r.Stale == 0) {
			rep.Regions[k.region] = s
		}
	}
	for k := range m.resync.kept {
		if m.wiped && r.Stale == 0 && k.ext == r.Extent {
			rep.Regions[k.region().region] = max(rep.Regions[k.region().region], 1)
		}
	}
}

func (m *Disk) regions(r *raid.ReqRegions, rep *raid.DiskReply) {
	m.noRegions(r.Extent, r.Gen, rep)
	note := func(k regionAt, s raid.Seq) {
		if k.ext != r.Extent || !r.Wants(k.region) {
			return
		}
		rep.Regions[k.region] = max(rep.Regions[k.region], min(s, r.S))
	}
	for k, s := range m.rseq {
		note(k, s)
	}
	for k := range m.flaws.noPage {
		note(k, r.S)
	}
	for _, rec := range m.log {
		for _, b := range rec.Blocks {
			if rec.Seq <= r.S {
				note(keyOf(b).region(), rec.Seq)
			}
		}
	}
}

func (m *Disk) read(r *raid.ReqRead, rep *raid.DiskReply) *raid.DiskReply {
	if m.endseq() < r.Touch {
		return nil
	}
	rep.Kind, rep.Extent, rep.First = raid.RepRead, r.Extent, r.First
	logged := map[uint32][]*raid.Record{} // searching the whole log for each block is too slow
	for _, rec := range m.log {
		for i := range rec.Blocks {
			if no := keyOf(rec.Blocks[i]).no; r.First <= no && no < r.First+r.Count {
				logged[no] = append(logged[no], rec)
			}
		}
	}
	for no := r.First; no < r.First+r.Count; no++ {
		b := slices.Clone(m.block(logged[no], blockKey{r.Extent, no, r.Gen}, r.S))
		if rep.Blocks = append(rep.Blocks, b); b == nil {
			rep.Err = "it has rotted"
		}
	}
	if rep.Err != "" && m.flaws.corrupt {
		rep.Seq = raid.ReadCorrupt
	}
	rep.Done = func() {
		for _, b := range rep.Blocks {
			raid.Spoil(b)
		}
	}
	rep.R = m.rseq[regionAt{r.Extent, r.First / raid.BlocksPerRegion}]
	return rep
}

// block returns a block as of s. log must include all of the disk's records that contain the block.
func (m *Disk) block(log []*raid.Record, k blockKey, s raid.Seq) []byte {
	for i := len(log) - 1; i >= 0; i-- {
		if rec := log[i]; rec.Seq <= s {
			for j := range rec.Blocks {
				if b := &rec.Blocks[j]; keyOf(*b) == k && !m.dead[deadKey{rec.Seq, k}] {
					if b.Lost() {
						return nil
					}
					return b.Data
				}
			}
		}
	}
	switch {
	case m.flaws.bad[k] || m.flaws.noPage[k.region()]:
		return nil
	case m.place[k] == nil:
		return make([]byte, raid.BlockBytes)
	}
	return m.place[k]
}

// Damage makes the disk know that what it has said was durable may be gone.
func (m *Disk) Damage() { m.damaged = true }

// String describes the disk's state in one line.
func (m *Disk) String() string {
	return fmt.Sprintf("d%d fence %d start %d commit %d applied %d end %d", m.id, m.fence, m.start, m.commit, m.applied, m.endseq())
}

// ID returns the disk's id.
func (m *Disk) ID() raid.DiskID { return m.id }

// Spoil makes the i-th block in place (in order of extent and number) unreadable; it reports whether there is one.
func (m *Disk) Spoil(i int) bool {
	keys := m.placed()
	if len(keys) == 0 {
		return false
	}
	m.flaws.bad[keys[i%len(keys)]] = true
	return true
}

// Corrupt is like Spoil, but from now on the disk reports its bad blocks as corrupt.
func (m *Disk) Corrupt(i int) { m.flaws.corrupt = m.Spoil(i) }

// Block returns what the disk has in place of a row, or nil. gen is that of its shard.
func (m *Disk) Block(row raid.RowKey, gen uint64) []byte {
	return m.place[blockKey{row.Extent, row.Block, gen}]
}

// SpoilRow makes the disk's block of a row unreadable.
func (m *Disk) SpoilRow(row raid.RowKey, gen uint64) {
	m.flaws.bad[blockKey{row.Extent, row.Block, gen}] = true
}

// SpoilPage makes the checksums of a region unreadable: all its blocks are bad, and nobody knows when it changed last.
func (m *Disk) SpoilPage(extent, region uint32) { m.flaws.noPage[regionAt{extent, region}] = true }

// distrust makes a page anew in which something is to be written.
func (m *Disk) distrust(k blockKey) {
	at := k.region()
	if !m.flaws.noPage[at] {
		return
	}
	delete(m.flaws.noPage, at)
	m.rseq[at] = max(m.rseq[at], m.applied, m.base)
	for i := range uint32(raid.BlocksPerRegion) {
		m.flaws.bad[blockKey{k.ext, at.region*raid.BlocksPerRegion + i, k.gen}] = true
	}
}

// Forge changes the i-th block in place, and nobody notices: as only a defect of software could.
func (m *Disk) Forge(i int) { m.place[m.placed()[i]] = slices.Repeat([]byte{0xF0}, raid.BlockBytes) }

func (m *Disk) placed() []blockKey {
	return slices.SortedFunc(maps.Keys(m.place), func(a, b blockKey) int {
		return cmp.Or(cmp.Compare(a.ext, b.ext), cmp.Compare(a.no, b.no), cmp.Compare(a.gen, b.gen))
	})
}

// Spoilt reports whether a block is unreadable; Mend makes all readable.
func (m *Disk) Spoilt() bool { return len(m.flaws.bad) > 0 }

// Mend makes every block readable again.
func (m *Disk) Mend() { clear(m.flaws.bad) }

// ApplyAll writes every record up to commit in place.
func (m *Disk) ApplyAll(commit raid.Seq) {
	m.commit = max(m.commit, commit)
	for len(m.log) > 0 {
		m.ApplyOne()
	}
}

// BlockNow returns a block's newest bytes, nil if it is unreadable.
func (m *Disk) BlockNow(extent, no uint32, gen uint64) []byte {
	return m.block(m.log, blockKey{extent, no, gen}, 1<<62)
}

// Trust makes the disk take every Fill, also one that is older than what it holds, and never say that it was emptied: the owner's order has to suffice.
func (m *Disk) Trust() { m.trusting = true }

// LoseTail is a power loss after which the drive has lost what it said was durable: records from seq n on, and the commit
// point with them.
func (m *Disk) LoseTail(n raid.Seq) {
	m.boots++
	m.stream, m.held, m.wiped, m.resync.came, m.resync.kept = 0, nil, false, nil, nil
	m.commit = min(m.commit, n-1)
	m.log = slices.DeleteFunc(m.log, func(r *raid.Record) bool { return r.Seq >= n })
}

// LoseInPlace is a power cut that takes a block from the drive's cache after a checkpoint has
// covered it. The disk notices that when it is opened.
func (m *Disk) LoseInPlace(row raid.RowKey, gen uint64) {
	m.boots++
	m.stream = 0
	m.SpoilRow(row, gen)
	m.lostInPlace = append(m.lostInPlace, blockKey{row.Extent, row.Block, gen})
}

func (m *Disk) badRuns() (out []raid.BadRun) {
	for _, k := range m.lostInPlace {
		if m.flaws.bad[k] {
			out = append(out, raid.BadRun{Extent: k.ext, Gen: k.gen, First: k.no, Count: 1})
		}
	}
	return out
}

// Copy returns the disk as it is now, for it to fall back to.
func (m *Disk) Copy() *Disk {
	c := *m
	c.log = slices.Clone(m.log)
	c.dead, c.place, c.rseq = maps.Clone(m.dead), maps.Clone(m.place), maps.Clone(m.rseq)
	c.flaws.bad = maps.Clone(m.flaws.bad)
	c.resync.kept = maps.Clone(m.resync.kept)
	c.flaws.noPage = maps.Clone(m.flaws.noPage)
	return &c
}

func copied(rec *raid.Record) *raid.Record {
	c := *rec
	c.Reqs, c.Blocks = slices.Clone(rec.Reqs), slices.Clone(rec.Blocks)
	for i := range c.Blocks {
		c.Blocks[i].Data = slices.Clone(c.Blocks[i].Data)
	}
	return &c
}

// ForgetPeerAcks drops what the disk knows of the other disks' acknowledgements.
func (m *Disk) ForgetPeerAcks() { m.peerAcks = nil }

// Commit returns the commit point that the disk knows.
func (m *Disk) Commit() raid.Seq { return m.commit }

// Fence returns the epoch that the disk has promised last.
func (m *Disk) Fence() raid.Epoch { return m.fence }
