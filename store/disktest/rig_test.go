package disktest

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// rig asks one disk single things and fails the test when the answer is of another kind than expected.
type rig struct {
	longBlocks int           // Config.LongBlocks; 0: 4
	config     *store.Config // nil, or the whole configuration

	t     testing.TB
	dev   device.Device
	disk  *store.Disk
	epoch map[raid.VolumeID]raid.Epoch
	strm  map[raid.VolumeID]raid.Stream
	prev  map[raid.VolumeID]raid.Seq
	now   int64
	long  bool // the disk has format 4
	late  int  // Config.LateBytes
}

var rigShards = []raid.ShardRef{{Extent: 0, Gen: 1, Regions: 4}}

func newRig(t testing.TB, dev device.Device) *rig {
	t.Helper()
	r := &rig{t: t, dev: dev, epoch: map[raid.VolumeID]raid.Epoch{}, strm: map[raid.VolumeID]raid.Stream{}, prev: map[raid.VolumeID]raid.Seq{}}
	if err := store.Format(dev, ID, smallJournal); err != nil {
		t.Fatal(err)
	}
	r.open()
	return r
}

// rigWithVolume is newRig with volume 1.
func rigWithVolume(t testing.TB, dev device.Device) *rig {
	t.Helper()
	r := newRig(t, dev)
	r.create(1)
	return r
}

func (r *rig) open() {
	r.t.Helper()
	cfg := store.Config{Node: 1, BootID: raid.BootID{1}}
	if r.long {
		cfg.Format, cfg.LongBlocks, cfg.LateBytes = store.FormatLong, cmp.Or(r.longBlocks, 4), r.late
	}
	r.disk = r.opened(*cmp.Or(r.config, &cfg))
}

func (r *rig) opened(cfg store.Config) *store.Disk {
	r.t.Helper()
	d, err := store.Open(r.dev, cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	return d
}

// post hands a request over and returns what is answered without a sync.
func (r *rig) post(q raid.DiskRequest) []raid.DiskReply {
	e := q.Env()
	if e.Vol == 0 {
		e.Vol = 1
	}
	e.Disk, e.From = diskID, 1
	if e.Epoch == 0 {
		e.Epoch = r.epoch[e.Vol]
	}
	if _, fence := q.(*raid.ReqFence); e.Stream == 0 && !fence {
		e.Stream = r.strm[e.Vol]
	}
	r.now += 1000
	return r.disk.Step(r.now, []raid.DiskRequest{q})
}

func (r *rig) sync() []raid.DiskReply {
	var out []raid.DiskReply
	for r.disk.SyncWanted() {
		j := r.disk.BeginSync()
		out = append(out, r.disk.EndSync(j, j.Run())...)
	}
	return out
}

func (r *rig) all(q raid.DiskRequest) []raid.DiskReply { return append(r.post(q), r.sync()...) }

func (r *rig) want(q raid.DiskRequest, kind raid.ReplyKind) raid.DiskReply {
	r.t.Helper()
	out := r.all(q)
	for i := range out {
		if out[i].Kind == kind && out[i].Vol == q.Env().Vol {
			return out[i]
		}
	}
	r.t.Fatalf("%T of volume %d: no answer %d in %+v", q, q.Env().Vol, kind, out)
	return raid.DiskReply{}
}

func (r *rig) create(vol raid.VolumeID) {
	r.t.Helper()
	r.want(&raid.ReqShards{Envelope: raid.Envelope{Vol: vol}, Shards: rigShards}, raid.RepShards)
	r.takeover(vol, 0, nil, 0)
}

func (r *rig) takeover(vol raid.VolumeID, since raid.Epoch, hist []raid.HistRange, end raid.Seq) (*raid.Report, raid.DiskReply) {
	r.t.Helper()
	r.epoch[vol]++
	r.strm[vol] = 1
	rep := r.want(&raid.ReqFence{Envelope: raid.Envelope{Vol: vol}, Since: since, Shards: rigShards}, raid.RepReport)
	st := r.want(&raid.ReqStart{Envelope: raid.Envelope{Vol: vol}, Hist: hist, End: end}, raid.RepStarted)
	r.prev[vol] = st.EndSeq
	return rep.Report, st
}

func (r *rig) record(vol raid.VolumeID, n raid.Seq, first, count uint32) *raid.Record {
	rec := &raid.Record{Epoch: r.epoch[vol], Seq: n, Prev: r.prev[vol], BID: uint64(n) + 1000, Parts: raid.NewDiskSet(diskID)}
	for i := range count {
		rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: first + i, Data: data(vol, n, first+i)})
	}
	r.prev[vol] = n
	return rec
}

func data(vol raid.VolumeID, n raid.Seq, no uint32) []byte {
	return pattern(vol, blockID{0, no}, n, 77)
}

func (r *rig) write(vol raid.VolumeID, n raid.Seq, first, count uint32, commit raid.Seq) raid.DiskReply {
	r.t.Helper()
	return r.want(&raid.ReqPrepare{Envelope: raid.Envelope{Vol: vol}, Rec: r.record(vol, n, first, count), Commit: commit}, raid.RepAck)
}

func (r *rig) commit(vol raid.VolumeID, c raid.Seq) raid.DiskReply {
	r.t.Helper()
	return r.want(&raid.ReqCommit{Envelope: raid.Envelope{Vol: vol}, Commit: c}, raid.RepAck)
}

func fillOf(vol raid.VolumeID, s, n raid.Seq, region, first, count uint32) *raid.ReqFill {
	q := &raid.ReqFill{Envelope: raid.Envelope{Vol: vol}, S: s, R: n, Gen: 1, Region: region}
	for i := range count {
		no := region*raid.BlocksPerRegion + first + i
		q.Blocks = append(q.Blocks, raid.Block{Gen: 1, No: no, Data: data(vol, n, no)})
	}
	return q
}

// read returns one block as of s; nil is a BadBlock.
func (r *rig) read(vol raid.VolumeID, s raid.Seq, no uint32) []byte {
	r.t.Helper()
	return r.want(&raid.ReqRead{Envelope: raid.Envelope{Vol: vol}, S: s, Gen: 1, First: no, Count: 1}, raid.RepRead).Blocks[0]
}

func (r *rig) expect(vol raid.VolumeID, s raid.Seq, no uint32, n raid.Seq) {
	r.t.Helper()
	want := make([]byte, raid.BlockBytes)
	if n > 0 {
		want = data(vol, n, no)
	}
	switch b := r.read(vol, s, no); {
	case b == nil:
		r.t.Errorf("volume %d block %d as of %d is bad, want that of %d", vol, no, s, n)
	case !bytes.Equal(b, want):
		r.t.Errorf("volume %d block %d as of %d is not that of %d", vol, no, s, n)
	}
}

func (r *rig) expectBad(vol raid.VolumeID, s raid.Seq, no uint32) {
	r.t.Helper()
	if b := r.read(vol, s, no); b != nil {
		r.t.Errorf("volume %d block %d as of %d: %x... instead of BadBlock", vol, no, s, b[:8])
	}
}

// background runs one step of the disk's background work, and reports whether more is due.
func (r *rig) background() bool {
	r.t.Helper()
	more, err := r.disk.Background(r.now)
	if err != nil {
		r.t.Fatal(err)
	}
	return more
}

func (r *rig) areas() store.DiskAreas {
	r.t.Helper()
	areas, err := store.Areas(r.dev)
	if err != nil {
		r.t.Fatal(err)
	}
	return areas
}

func (r *rig) convert(format uint32) {
	r.t.Helper()
	if _, err := r.disk.Convert(format); err != nil {
		r.t.Fatal(err)
	}
}

// rest lets the disk apply all it may and checkpoint.
func (r *rig) rest() {
	r.t.Helper()
	for range 200 {
		r.now += 3_000_000_000
		r.background()
		r.sync()
	}
}

// rigWith returns a rig with volume 1, on a disk with a journal of 8 MiB and a configuration that
// also applies when the disk is reopened.
func rigWith(t testing.TB, dev device.Device, cfg store.Config) *rig {
	t.Helper()
	r := &rig{t: t, dev: dev, config: &cfg, epoch: map[raid.VolumeID]raid.Epoch{},
		strm: map[raid.VolumeID]raid.Stream{}, prev: map[raid.VolumeID]raid.Seq{}}
	if err := store.Format(dev, ID, smallJournal); err != nil {
		t.Fatal(err)
	}
	r.open()
	r.create(1)
	return r
}

// prepare returns the Prepare of a volume's next batch, which commits the previous one.
func (r *rig) prepare(vol raid.VolumeID, first, count uint32) *raid.ReqPrepare {
	commit := r.prev[vol]
	rec := r.record(vol, commit+1, first, count)
	return &raid.ReqPrepare{Envelope: raid.Envelope{Vol: vol}, Rec: rec, Commit: commit}
}

// committed writes and commits a volume's next batch.
func (r *rig) committed(vol raid.VolumeID, first, count uint32) {
	r.t.Helper()
	r.want(r.prepare(vol, first, count), raid.RepAck)
	r.all(&raid.ReqCommit{Envelope: raid.Envelope{Vol: vol}, Commit: r.prev[vol]})
}

// pass lets time pass in steps of 50 ms, as a node does, and returns the replies.
func (r *rig) pass(span time.Duration) (out []raid.DiskReply) {
	r.t.Helper()
	for range span / (50 * time.Millisecond) {
		r.now += int64(50 * time.Millisecond)
		r.background()
		out = slices.Concat(out, r.disk.Step(r.now, nil), r.sync())
	}
	return out
}

// refused expects a request to be refused with a message that contains a text.
func (r *rig) refused(q raid.DiskRequest, text string) {
	r.t.Helper()
	if rep := r.want(q, raid.RepNack); rep.Nack != raid.NackRefused || !strings.Contains(rep.Err, text) {
		r.t.Errorf("%T: %+v, want %q", q, rep, text)
	}
}

func countOf(replies []raid.DiskReply, kind raid.ReplyKind) (n int) {
	for i := range replies {
		if replies[i].Kind == kind {
			n++
		}
	}
	return n
}

// endedAt returns a history in which epoch 1 ended with a batch.
func endedAt(end raid.Seq) []raid.HistRange { return []raid.HistRange{{From: 1, To: 1, End: end}} }

// Two more shards for a volume: of another extent, and of a later generation.
var (
	otherExtent     = raid.ShardRef{Extent: 1, Gen: 1, Regions: 1}
	otherGeneration = raid.ShardRef{Extent: 0, Gen: 2, Regions: 1}
)

// shardsOf returns the request that leaves volume 1 with its first shard and some others.
func shardsOf(others ...raid.ShardRef) *raid.ReqShards {
	return &raid.ReqShards{Shards: slices.Concat(rigShards, others), Gen: 2}
}

// fillIn moves a Fill to another shard.
func fillIn(shard raid.ShardRef, q *raid.ReqFill) *raid.ReqFill {
	q.Extent, q.Gen = shard.Extent, shard.Gen
	for i := range q.Blocks {
		q.Blocks[i].Extent, q.Blocks[i].Gen = shard.Extent, shard.Gen
	}
	return q
}

// blockOffset returns where a block is stored, counted from the disk's first chunk.
func (r *rig) blockOffset(no int64) int64 { return r.areas().Data.Offset + no*raid.BlockBytes }

// lastGroup returns the offset of the newest group in a journal that holds less than a MiB.
func (r *rig) lastGroup() int64 {
	journal, b := r.areas().Journal, make([]byte, 1<<20)
	if err := device.ReadFull(r.dev, b, journal.Offset); err != nil {
		r.t.Fatal(err)
	}
	return journal.Offset + int64(bytes.LastIndex(b, []byte("CLGR")))
}
