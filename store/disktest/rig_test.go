package disktest

import (
	"bytes"
	"cmp"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// rig asks one disk single things and fails the test when the answer is of another kind than expected.
type rig struct {
	longBlocks int // Config.LongBlocks; 0: 4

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
	r.disk = r.opened(cfg)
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
