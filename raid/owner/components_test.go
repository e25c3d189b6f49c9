package owner

import (
	"slices"
	"testing"

	"clade/raid"
)

// These tests exercise an owner's components in isolation, on a small volume whose disks are all
// readable.

type parts struct {
	*progress
	disks  disks
	shards shardMap
	queue  queue
	fx     Effects
	reads  reader
	form   forming
	locks  locks
}

func newParts(l raid.Layout) *parts {
	v := &raid.Volume{Layout: l, Extents: []raid.Extent{{Regions: 4}}}
	p := &parts{progress: &progress{clock: clock{now: second}},
		locks: locks{held: map[raid.RegionKey]*lock{}, inflight: map[raid.RegionKey]int{}}}
	for d := raid.DiskID(1); int(d) <= l.Width(); d++ {
		p.disks = append(p.disks, &disk{id: d, inW: true, inSync: true, link: diskLink{up: true, started: true}, chain: chain{known: true}})
		v.Extents[0].Shards = append(v.Extents[0].Shards, raid.Placement{Disk: d, Gen: 1})
	}
	g := raid.NewGeometry(v)
	p.shards = newShardMap(v, g, p.disks)
	memory, code := &raid.Blocks{}, raid.NewCoder(l)
	c := newCache(l, 1<<20, memory)
	p.queue = queue{geo: g, cache: c, scheduler: &Scheduler{}, claim: &claim{}, fx: &p.fx}
	p.reads = reader{progress: p.progress, shards: &p.shards, cache: c, code: code, locks: &p.locks, queue: &p.queue}
	p.form = forming{progress: p.progress, shards: &p.shards, queue: &p.queue, locks: &p.locks,
		encoder: encoder{&p.shards, code, memory, make([][]byte, l.K+l.Width())}}
	return p
}

// write admits a write of the given sectors.
func (p *parts) write(token, sector uint64, sectors int) *request {
	io := &raid.IO{Token: token, Offset: sector * raid.SectorBytes, Bytes: sectors * raid.SectorBytes, Data: make([]byte, sectors*raid.SectorBytes)}
	r := p.queue.admit(p.now, io, true)
	p.queue.addWrite(r, io)
	return r
}

func tokens(requests []*request) (out []uint64) {
	for _, r := range requests {
		out = append(out, r.token)
	}
	return out
}

const blockSectors = raid.BlockBytes / raid.SectorBytes

// A write waits if its rows are locked or need old data, and so do later writes to those rows.
// Other writes proceed.
func TestWritesOfOneRowKeepTheirOrder(t *testing.T) {
	p := newParts(raid.Layout{K: 1, M: 0, UnitBytes: 65536})
	p.write(1, 0, blockSectors)
	p.write(2, 1*blockSectors, 1) // the rest of the block is unknown
	p.write(3, 1*blockSectors+4, 12)
	p.write(4, 2*blockSectors, blockSectors) // behind 3
	p.write(5, 3*blockSectors, blockSectors)
	p.write(6, raid.BlocksPerRegion*blockSectors, blockSectors) // locked
	p.locks.lock(raid.RegionKey{Extent: 0, Region: 1}, func() {})
	if got := tokens(p.form.choose(&raid.Volume{}, p.queue.writes)); !slices.Equal(got, []uint64{1, 5}) {
		t.Errorf("chosen: %v, want 1 and 5", got)
	}
	if l := p.form.lacks; len(l) != 1 || l[0].key.Block != 1 || l[0].need != 1 {
		t.Errorf("old blocks are fetched of %d rows, want the one of row 1", len(l))
	}
	if got := tokens(p.queue.writes); !slices.Equal(got, []uint64{2, 3, 4, 6}) {
		t.Errorf("left in the queue: %v", got)
	}
}

// A batch takes writes from the front of the queue up to its limits, but at least one. The smallest
// quota applies, and a disk without credit blocks the batch.
func TestBatchSizeLimits(t *testing.T) {
	p := newParts(raid.Layout{K: 1, M: 1, UnitBytes: 65536})
	for n := range uint64(4) {
		p.write(n, 16*n, 2*blockSectors)
	}
	for _, c := range []struct{ rows, bytes, want int }{{1, 1, 1}, {5, 1 << 20, 2}, {8, 1 << 20, 4}, {8, 6 * raid.BlockBytes, 3}} {
		if got := len(p.queue.first(c.rows, c.bytes)); got != c.want {
			t.Errorf("%d rows and %d bytes have space for %d writes, want %d", c.rows, c.bytes, got, c.want)
		}
	}
	if rows, ok := batchCapacity(p.disks); rows != rowsPerBatchMax || !ok {
		t.Errorf("without quotas: %d rows, %v", rows, ok)
	}
	c := &p.disks[1].credit
	c.quota = 40 * (raid.BlockBytes + 64)
	if rows, ok := batchCapacity(p.disks); rows != 10 || !ok {
		t.Errorf("with a quota of 40 blocks: %d rows, %v", rows, ok)
	}
	c.used = 31 * (raid.BlockBytes + 64)
	if _, ok := batchCapacity(p.disks); ok {
		t.Error("a disk is sent more than its quota")
	}
}

// A read waits for the writes that were admitted before it, and for no later one.
func TestWhichWriteAReadPasses(t *testing.T) {
	p := newParts(raid.Layout{K: 1, M: 0, UnitBytes: 65536})
	read := func() *request { return p.queue.admit(p.now, &raid.IO{Bytes: raid.BlockBytes}, true) }
	before := read()
	w := p.write(1, 0, blockSectors)
	after := read()
	if !before.settle() || before.waitSeq != 0 || after.settle() {
		t.Fatalf("a write without a seq holds up the read before it (%d), or not the one after it", before.waitSeq)
	}
	w.leave()
	w.rows[0].pend[0], w.rows[0].pendSeq = make([]byte, raid.BlockBytes), 7
	if !after.settle() || after.waitSeq != 7 {
		t.Errorf("the read waits for %d, want the write's seq 7", after.waitSeq)
	}
}

// A block is read from its own disk, or else from k others, local disks first. The readable part of
// a row does not wait for the rest.
func TestWhereBlocksAreReadFrom(t *testing.T) {
	p := newParts(raid.Layout{K: 2, M: 2, UnitBytes: 65536})
	for _, x := range p.reads.shards.extent(0)[:3] {
		x.distance = Remote
	}
	f := &fetch{row: p.reads.cache.get(raid.RowKey{}), want: 0b0011}
	expect := func(when string, src raid.Roles, decode, ok bool) {
		t.Helper()
		if s, d, o := p.reads.sources(f); s != src || d != decode || o != ok {
			t.Errorf("%s: roles %04b, rebuilt %v, possible %v; want %04b, %v, %v", when, s, d, o, src, decode, ok)
		}
	}
	expect("all can be read", 0b0011, false, true)
	p.disks[0].readFailed = p.now + 1
	expect("the first disk is slow", 0b1010, true, true)
	f.bad = 0b0100
	p.disks[3].link.up = false
	expect("only one is left", 0b0010, false, false)
	if p.reads.exhausted(f) {
		t.Error("the row is declared lost although an in-sync disk has not answered")
	}
	f.bad = 0b1101
	if !p.reads.exhausted(f) {
		t.Error("a row of which three of four blocks are bad is not declared lost")
	}
}

// A batch commits when all remaining disks have it. A barrier completes when all earlier writes
// have.
func TestWhatCommitsWaitFor(t *testing.T) {
	p := newParts(raid.Layout{K: 1, M: 2, UnitBytes: 65536})
	b := &batch{seq: 5, disks: p.disks}
	p.disks[0].chain.acked, p.disks[1].chain.acked = 5, 9
	if _, all := b.acked(); all {
		t.Error("committed without the third disk")
	}
	p.disks[2].inW = false
	if n, all := b.acked(); n != 2 || !all {
		t.Errorf("waits for a disk that has left W: %d, %v", n, all)
	}
	w := p.write(1, 0, 1)
	p.queue.barriers = []barrier{{token: 2, order: w.order}}
	p.write(3, 0, 1)
	if p.queue.passBarriers(); len(p.fx.Done) != 0 {
		t.Error("a barrier passes a write")
	}
	p.queue.finish(w, raid.DoneWrite, nil)
	if p.queue.passBarriers(); len(p.fx.Done) != 2 || p.fx.Done[1].Token != 2 || p.fx.Done[1].Kind != raid.DoneBarrier {
		t.Errorf("a barrier waits for a later write: %+v", p.fx.Done)
	}
}

// The readahead window grows with a sequential stream, and advances when half of it is consumed.
func TestReadaheadWindow(t *testing.T) {
	q := sequences{}
	for n := range uint64(4) {
		q.follow(hostRange(&raid.IO{Offset: n * 100, Bytes: 100}), n+1)
		// Descending offsets are not sequential.
		q.follow(hostRange(&raid.IO{Offset: 5000 - n*100, Bytes: 100}), n+1)
	}
	if len(q.due) != 1 || q.due[0].length != 400 {
		t.Fatalf("sequences that got further: %+v", q.due)
	}
	s := q.due[0]
	for _, c := range []struct {
		ahead, size, from, to uint64
		due                   bool
	}{{0, 1000, 400, 600, true}, {500, 1000, 500, 600, true}, {501, 1000, 501, 600, false}, {0, 450, 400, 450, true}} {
		s.ahead = c.ahead
		if from, to, due := s.wants(200, c.size); from != c.from || to != c.to || due != c.due {
			t.Errorf("%+v: %d to %d, %v", c, from, to, due)
		}
	}
}
