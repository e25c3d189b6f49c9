package disktest

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// hardRig drives a 2 TiB hard disk in virtual time, as owners that stay within their credit.
type hardRig struct {
	*rig
	medium   *Device
	model    interface{ Used() device.DiskTime }
	pacing   bool // the disk is a capped SSD instead
	owners   map[raid.VolumeID]*hardOwner
	replies  []raid.DiskReply // other than acknowledgements
	progress []int            // of the last Open
	blocked  time.Duration    // the longest time that the disk's holder, or a sync, kept the device busy
}

type hardOwner struct {
	quota  int // in blocks
	owed   []*raid.Record
	hist   []raid.HistRange
	newest map[uint32]raid.Seq
}

const hardRegions = 256 << 10

func newHardRig(t testing.TB, journalBytes int64, volumes raid.VolumeID) *hardRig {
	h := &hardRig{medium: New(2<<40, 1), owners: map[raid.VolumeID]*hardOwner{}}
	model := device.NewVirtualHardDisk(h.medium)
	h.model = model
	h.start(t, model, journalBytes, volumes)
	return h
}

func (h *hardRig) start(t testing.TB, dev device.Device, journalBytes int64, volumes raid.VolumeID) {
	h.rig = &rig{t: t, dev: dev, epoch: map[raid.VolumeID]raid.Epoch{}, strm: map[raid.VolumeID]raid.Stream{},
		prev: map[raid.VolumeID]raid.Seq{}}
	if err := store.Format(h.dev, ID, store.FormatOptions{JournalBytes: journalBytes}); err != nil {
		t.Fatal(err)
	}
	h.reopen()
	for vol := raid.VolumeID(1); vol <= volumes; vol++ {
		shards := []raid.ShardRef{{Gen: 1, Regions: hardRegions}}
		h.want(&raid.ReqShards{Envelope: raid.Envelope{Vol: vol}, Shards: shards}, raid.RepShards)
		h.owners[vol] = &hardOwner{newest: map[uint32]raid.Seq{}}
		h.failOver(vol)
	}
}

// reopen cuts the power, opens the disk, and lets new owners take over.
func (h *hardRig) reopen() {
	h.medium.Crash()
	h.progress = nil
	var before []store.VolumeView
	if h.disk != nil {
		before = h.disk.Inspect(nil)
	}
	h.disk = h.opened(store.Config{HardDisk: !h.pacing, Pacing: h.pacing, Format: store.FormatLong,
		Clock:    func() int64 { return int64(h.model.Used().Busy) },
		Progress: func(percent int) { h.progress = append(h.progress, percent) }})
	for i, v := range h.disk.Inspect(nil) {
		if v.Applied < before[i].Applied {
			h.t.Fatalf("records up to %d may be torn, and only %d were replayed", before[i].Applied, v.Applied)
		}
		h.failOver(v.Vol)
	}
}

func (h *hardRig) failOver(vol raid.VolumeID) {
	o, end := h.owners[vol], h.prev[vol]
	o.hist = append(o.hist, raid.HistRange{From: h.epoch[vol], To: h.epoch[vol], End: end})
	_, started := h.takeover(vol, h.epoch[vol], o.hist, end)
	if started.Damaged || started.EndSeq != end || (started.First == raid.TraitHardDisk) == h.pacing {
		h.t.Fatalf("volume %d ends at %d, but starts with %+v", vol, end, started)
	}
	o.quota = int(started.Quota / raid.BlockBytes)
	o.owed = nil
}

// timed returns the disk time of f.
func (h *hardRig) timed(f func()) time.Duration {
	before := h.model.Used().Busy
	f()
	return h.model.Used().Busy - before
}

// holding runs something that keeps the next journal write waiting, and takes its replies.
func (h *hardRig) holding(f func() []raid.DiskReply) {
	var replies []raid.DiskReply
	h.blocked = max(h.blocked, h.timed(func() { replies = f() }))
	for _, r := range replies {
		if r.Kind == raid.RepNack {
			h.t.Fatalf("refused: %+v", r)
		}
		if r.Kind != raid.RepAck {
			h.replies = append(h.replies, r)
			continue
		}
		o := h.owners[r.Vol]
		o.owed = slices.DeleteFunc(o.owed, func(rec *raid.Record) bool { return rec.Seq <= r.Commit })
		if r.Quota > 0 {
			o.quota = int(r.Quota / raid.BlockBytes)
		}
	}
}

func (h *hardRig) send(q raid.DiskRequest) { h.holding(func() []raid.DiskReply { return h.post(q) }) }

// offer writes n blocks if the owner has credit for them, and otherwise sends the commit point.
func (h *hardRig) offer(vol raid.VolumeID, n int, next func() uint32) {
	o, commit, used := h.owners[vol], h.prev[vol], 0
	for _, rec := range o.owed {
		used += len(rec.Blocks)
	}
	if n = min(n, o.quota/4); used+n > o.quota {
		h.send(&raid.ReqCommit{Envelope: raid.Envelope{Vol: vol}, Commit: commit})
		return
	}
	rec := h.record(vol, commit+1, 0, 0)
	for range n {
		if no := next(); o.newest[no] != rec.Seq {
			rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: no, Data: data(vol, rec.Seq, no)})
			o.newest[no] = rec.Seq
		}
	}
	o.owed = append(o.owed, rec)
	h.send(&raid.ReqPrepare{Envelope: raid.Envelope{Vol: vol}, Rec: rec, Commit: commit})
}

// turn runs a group, a step of a checkpoint, and a job of write-back, as far as they are wanted.
func (h *hardRig) turn() {
	run := func(job *store.SyncJob) {
		if job.Applies() {
			_ = job.Run() // other accesses come between its steps; the second Run returns the error
		}
		h.holding(func() []raid.DiskReply { return h.disk.EndSync(job, job.Run()) })
	}
	h.now += int64(time.Millisecond + h.timed(func() {
		for i := 0; i < 2 && h.disk.SyncWanted(); i++ {
			run(h.disk.BeginSync())
		}
		var job *store.SyncJob
		h.holding(func() []raid.DiskReply {
			_, job, _ = h.disk.BeginBackground(h.now) // a failed disk refuses the next request
			return h.disk.Step(h.now, nil)
		})
		if job != nil {
			run(job)
		}
	}))
}

// drain commits all records, and lets the disk write them in place and checkpoint.
func (h *hardRig) drain() {
	for vol := range raid.VolumeID(len(h.owners)) {
		h.send(&raid.ReqCommit{Envelope: raid.Envelope{Vol: vol + 1}, Commit: h.prev[vol+1]})
	}
	for i := 0; h.disk.Status().JournalBytes > 0; i++ {
		if i > 10_000 {
			h.t.Fatalf("the journal does not drain: %+v", h.disk.Status())
		}
		h.now += int64(100 * time.Millisecond)
		h.turn()
	}
}

func (h *hardRig) verify() {
	for vol, o := range h.owners {
		for no, seq := range o.newest {
			h.expect(vol, h.prev[vol], no, seq)
		}
	}
}

// scattered returns random blocks of 1,000 regions whose checksum pages are far apart.
func scattered() func() uint32 {
	rng := rand.New(rand.NewPCG(1, 1))
	return func() uint32 { return rng.Uint32N(1000)*256*raid.BlocksPerRegion + rng.Uint32N(raid.BlocksPerRegion) }
}

func sequential() func() uint32 {
	no := uint32(0)
	return func() uint32 { no++; return no - 1 }
}

func TestHardDiskRecoversQuickly(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	recoversQuickly(t)
}

func recoversQuickly(t testing.TB) {
	h, next := newHardRig(t, 0, 2), scattered()
	var longest time.Duration
	for _, turns := range []int{150, 0, 31, 17, 43} {
		for range turns {
			h.offer(1, 64, next)
			h.offer(2, 256, next)
			h.turn()
		}
		longest = max(longest, h.timed(h.reopen))
		if longest > 15*time.Second {
			t.Fatalf("recovery takes %v", longest)
		}
		if !slices.IsSorted(h.progress) || !slices.Contains(h.progress, 50) || slices.Max(h.progress) > 99 {
			t.Fatalf("progress: %v", slices.Compact(h.progress))
		}
	}
	h.verify()
	h.drain()
	h.verify()
	t.Logf("longest recovery %v, longest wait of the journal %v", longest, h.blocked)
	if h.blocked > 200*time.Millisecond {
		t.Errorf("a journal write may wait for %v", h.blocked)
	}
	if took := h.timed(func() { h.rest() }); took > 0 {
		t.Errorf("an idle disk works for %v", took)
	}
}

// The backlog stays near one quota, although each new owner begins with full credit.
func TestHardDiskSlowsOwnersDown(t *testing.T) { slowsOwnersDown(t) }

func slowsOwnersDown(t testing.TB) {
	h, next := newHardRig(t, 0, 1), scattered()
	quota := h.owners[1].quota
	for range 8 {
		before := h.prev[1]
		for range 60 {
			h.offer(1, 256, next)
			h.turn()
		}
		applied, backlog := h.disk.Inspect(nil)[0].Applied, 0
		for _, seq := range h.owners[1].newest {
			if seq > applied {
				backlog++
			}
		}
		if backlog > quota*3/2 || h.prev[1] < before+5 {
			t.Fatalf("%d blocks wait with a quota of %d, after %d more records", backlog, quota, h.prev[1]-before)
		}
		h.failOver(1)
	}
	h.drain()
	if h.owners[1].quota != quota {
		t.Errorf("the quota ends as %d blocks, not %d", h.owners[1].quota, quota)
	}
}

// A stream continues beside scattered writes, whose parked records it overtakes in the journal.
func TestHardDiskSharesItsTime(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	h, random, stream := newHardRig(t, 128<<20, 2), scattered(), sequential()
	took := h.timed(func() {
		for len(h.owners[2].newest) < 80*raid.BlocksPerRegion {
			h.offer(1, 32, random)
			h.offer(2, 128, stream)
			h.turn()
		}
	})
	if took > time.Minute || h.blocked > 300*time.Millisecond {
		t.Errorf("80 MiB take %v, and the journal waits for up to %v", took, h.blocked)
	}
	h.reopen()
	h.verify()
}

// readAll reads regions in pieces of count blocks, of which depth are requested at a time.
func (h *hardRig) readAll(regions, count, depth uint32) {
	h.disk.ReadAsync(0)
	for first := uint32(0); first < regions*raid.BlocksPerRegion; {
		h.replies = nil
		for range depth {
			h.send(&raid.ReqRead{S: h.prev[1], Gen: 1, First: first, Count: count})
			first += count
		}
		for len(h.replies) < int(depth) {
			h.holding(h.disk.EndReads)
		}
		for _, r := range h.replies {
			if !slices.Equal(r.Blocks[0], data(1, h.owners[1].newest[r.First], r.First)) {
				h.t.Fatalf("block %d is wrong", r.First)
			}
		}
	}
}

// The rates are those of one disk, always with cold checksums. A 2+1 volume streams twice as fast.
func TestHardDiskStreams(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	const regions = 64
	h, next := newHardRig(t, 0, 1), sequential()
	for _, c := range []struct {
		name string
		goal float64
		run  func()
	}{
		{"write, 2 MiB per group", 50, func() {
			for len(h.owners[1].newest) < regions*raid.BlocksPerRegion {
				h.offer(1, 256, next)
				h.offer(1, 256, next)
				h.turn()
			}
			h.drain()
		}},
		{"read", 120, func() { h.readAll(regions, 32, 64) }},
		{"scrub", 120, func() { h.readAll(regions, raid.BlocksPerRegion, 1) }},
		{"rebuild, source", 120, func() { h.readAll(regions, raid.BlocksPerRegion, 16) }},
		{"rebuild, destination", 120, func() {
			for region := range uint32(regions) {
				fill := fillOf(1, h.prev[1], h.prev[1], region, 0, raid.BlocksPerRegion)
				fill.Resync = true
				h.send(fill)
				if region%8 == 7 { // half of the owner's window
					h.turn()
				}
			}
		}},
	} {
		rate := regions * raid.RegionBytes / 1e6 / h.timed(c.run).Seconds()
		t.Logf("%s: %.0f MB/s", c.name, rate)
		if rate < c.goal || rate > device.BytesPerSecond/1e6 {
			t.Errorf("%s: the goal is %.0f MB/s", c.name, c.goal)
		}
		h.reopen()
	}
}

// However many reads arrive, few are queued on the device before the next journal write.
func TestHardDiskQueuesReads(t *testing.T) {
	h := newHardRig(t, 64<<20, 1)
	h.offer(1, 256, scattered())
	h.drain()
	h.reopen()
	h.disk.ReadAsync(0)
	queued := h.timed(func() {
		for no := range h.owners[1].newest {
			h.send(readOf(1, no))
		}
	})
	for range 100 {
		h.holding(h.disk.EndReads)
	}
	if len(h.replies) != len(h.owners[1].newest) || max(queued, h.blocked) > 150*time.Millisecond {
		t.Fatalf("%d replies; a write waits for %v, later for %v", len(h.replies), queued, h.blocked)
	}
	for _, r := range h.replies {
		if !slices.Equal(r.Blocks[0], data(1, 1, r.First)) {
			t.Errorf("block %d is wrong", r.First)
		}
	}
}

func hardHistory(seed uint64) (*History, *Device) {
	h, dev := newHistory(seed)
	if seed%5 == 2 {
		h, dev = longHistory(seed)
	}
	h.HardDisk = true
	return h, dev
}

// Parked records change nothing that an owner can see, wherever the power fails.
func TestHardDiskHistories(t *testing.T) {
	if testing.Short() {
		t.Skip("takes many seconds")
	}
	for seed := range max(*manySeeds, 3) {
		h, _ := hardHistory(seed)
		if err := run(h, 900); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		whole, dev := hardHistory(seed)
		whole.Crashes = false
		if err := run(whole, 150); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for n, last := formatOps+1+int(seed%7), dev.Ops(); n < last; n += 7 {
			h, dev := hardHistory(seed)
			if err := cutOf(h, dev, 150, n); err != nil {
				t.Fatalf("seed %d, crash at operation %d of %d: %v", seed, n, last, err)
			}
		}
	}
}
