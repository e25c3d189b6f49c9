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

// cappedRig drives a cloud disk in virtual time.
type cappedRig struct {
	*hardRig
	caps         device.Caps
	offersPerJob int
}

var fastDisk = device.Caps{IOPS: 200_000, BytesPerSecond: 2e9}

func newCappedRig(t testing.TB, journalBytes int64, volumes raid.VolumeID) *cappedRig {
	c := &cappedRig{caps: fastDisk, offersPerJob: 4}
	c.hardRig = &hardRig{medium: New(2<<40, 1), owners: map[raid.VolumeID]*hardOwner{}, pacing: true}
	model := device.NewVirtualCapped(c.medium, func() device.Caps { return c.caps })
	c.model = model
	c.start(t, model, journalBytes, volumes)
	return c
}

func (c *cappedRig) run(job *store.SyncJob) {
	took := c.timed(func() { _ = job.Run() }) // the second Run returns the error
	if !job.Applies() {
		c.blocked = max(c.blocked, took)
	}
	c.now += int64(took)
	c.disk.Tick(c.now)
	c.holding(func() []raid.DiskReply { return c.disk.EndSync(job, job.Run()) })
}

// round writes several groups for each job of write-back, as a device with one queue does.
func (c *cappedRig) round(offer func()) {
	for range c.offersPerJob {
		offer()
		for i := 0; i < 2 && c.disk.SyncWanted(); i++ {
			c.run(c.disk.BeginSync())
		}
	}
	c.now += int64(time.Millisecond)
	var job *store.SyncJob
	c.holding(func() []raid.DiskReply {
		_, job, _ = c.disk.BeginBackground(c.now) // a failed disk refuses the next request
		return nil
	})
	if job != nil {
		c.run(job)
	}
}

// load runs rounds for a time, and returns the longest pause between two records of volume 1.
func (c *cappedRig) load(d time.Duration, offer func()) (pause time.Duration) {
	for endNs, lastNs := c.now+int64(d), c.now; c.now < endNs; {
		before := c.prev[1]
		c.round(offer)
		pause = max(pause, time.Duration(c.now-lastNs))
		if c.prev[1] > before {
			lastNs = c.now
		}
	}
	return pause
}

func (c *cappedRig) randomWriter(blocks int) func() {
	next := scattered()
	return func() { c.offer(1, blocks, next) }
}

func TestACappedDiskSlowsOwnersDown(t *testing.T) { cappedDiskSlowsOwnersDown(t) }

// The cap comes suddenly, when the journal holds a backlog, and is lifted again.
func cappedDiskSlowsOwnersDown(t testing.TB) {
	c := newCappedRig(t, 64<<20, 1)
	quota, next := c.owners[1].quota, scattered()
	light := func() { c.offer(1, 32, next) }
	expectFast := func() {
		if c.disk.Paced() || c.disk.Load().Saturated || c.owners[1].quota != quota {
			t.Fatalf("a fast disk has a quota of %d blocks, not %d: %+v", c.owners[1].quota, quota, c.disk.Load())
		}
	}
	c.load(50*time.Millisecond, light)
	expectFast()
	c.caps = device.Caps{IOPS: 375, BytesPerSecond: 16e6}
	before := len(c.owners[1].newest)
	pause := c.load(40*time.Second, func() { c.offer(1, 85, next) })
	rate := (len(c.owners[1].newest) - before) / 40
	t.Logf("%d blocks a second, longest pause %v, journal blocked for %v", rate, pause, c.blocked)
	if rate < 200 || pause > 2*time.Second || c.blocked > 250*time.Millisecond || !c.disk.Load().Saturated {
		t.Fatalf("the disk does not slow down evenly: %+v", c.disk.Load())
	}
	c.caps = fastDisk
	c.drain()
	c.now += int64(6 * time.Second)
	c.load(50*time.Millisecond, light)
	expectFast()
	c.reopen()
	c.verify()
}

func TestHostsContinueWhileAnExcessDrains(t *testing.T) { hostsContinueWhileAnExcessDrains(t) }

// A long write at the end of the backlog keeps it from being parked again.
func hostsContinueWhileAnExcessDrains(t testing.TB) {
	c, next := newCappedRig(t, 64<<20, 1), scattered()
	for range 2 { // chunks become reusable after two checkpoints
		c.offer(1, 1, next)
		c.drain()
	}
	c.caps = device.Caps{IOPS: 200}
	for range 30 {
		c.offer(1, 85, next)
		c.run(c.disk.BeginSync())
	}
	c.offer(1, raid.BlocksPerRegion/2, sequential())
	c.offersPerJob = 1 // with four, checksum pages add 0.8 s to the measured pause
	if pause := c.load(15*time.Second, func() { c.offer(1, 32, next) }); pause > 2*time.Second {
		t.Fatalf("writes pause for %v", pause)
	}
}

func TestANewCapIsNoticedSoon(t *testing.T) { newCapIsNoticedSoon(t) }

func newCapIsNoticedSoon(t testing.TB) {
	c := newCappedRig(t, 256<<20, 1)
	write := c.randomWriter(8)
	c.load(20*time.Millisecond, write)
	c.drain()
	c.caps = device.Caps{IOPS: 375}
	c.load(10*time.Second, write)
	if backlog := c.disk.Load().Backlog; backlog > 8<<20 {
		t.Fatalf("the disk has accepted %d MiB", backlog>>20)
	}
}

func TestACappedDiskStaysPacedAfterACrash(t *testing.T) {
	c := newCappedRig(t, 64<<20, 1)
	write := c.randomWriter(85)
	c.load(50*time.Millisecond, write)
	c.caps = device.Caps{IOPS: 375, BytesPerSecond: 16e6}
	for range 4 {
		c.blocked = 0
		if pause := c.load(5*time.Second, write); pause > 3*time.Second || c.blocked > time.Second {
			t.Errorf("writes pause for %v, and the journal is blocked for %v", pause, c.blocked)
		}
		c.reopen()
	}
	c.verify()
}

func TestUncommittedRecordsDoNotBlockACappedDisk(t *testing.T) { uncommittedRecordsDoNotBlock(t) }

func uncommittedRecordsDoNotBlock(t testing.TB) {
	c := newCappedRig(t, 64<<20, 2)
	c.caps = device.Caps{IOPS: 1000}
	write := c.randomWriter(64)
	c.load(5*time.Second, write)
	c.offer(2, 32, scattered()) // only its next offer would commit this record
	c.blocked = 0
	c.load(60*time.Second, write) // long enough for the journal to wrap around twice
	if c.blocked > 250*time.Millisecond {
		t.Fatalf("the journal is blocked for %v", c.blocked)
	}
	c.reopen()
	c.verify()
}

func TestACappedDiskRecoversQuickly(t *testing.T) { cappedDiskRecoversQuickly(t) }

// The disk accepts a large backlog before it knows its speed, after each recovery too. The more
// regions there are, the more checksum pages a recovery has to read and write.
func cappedDiskRecoversQuickly(t testing.TB) {
	for _, x := range []struct {
		iops    int64
		blocks  int // of each record
		regions uint32
	}{{200, 2, 100}, {400, 64, 100}, {100, 64, 400}, {100, 16, 100_000}, {400, 64, 100_000}} {
		c := newCappedRig(t, 1<<30, 1)
		c.caps = device.Caps{IOPS: x.iops}
		rng := rand.New(rand.NewPCG(1, 1))
		write := func() { c.offer(1, x.blocks, func() uint32 { return rng.Uint32N(x.regions * raid.BlocksPerRegion) }) }
		var longest time.Duration
		for _, seconds := range []time.Duration{23, 17, 11, 29} {
			c.load(seconds*time.Second, write)
			longest = max(longest, c.timed(c.reopen))
		}
		if t.Logf("%+v: the longest recovery takes %v", x, longest); longest > 15*time.Second {
			t.Fatal("that is too long")
		}
		c.verify()
	}
}

func TestACappedDiskStreams(t *testing.T) { cappedDiskStreams(t) }

// Under a cap on bytes, streams of different speeds are still written only once.
func cappedDiskStreams(t testing.TB) {
	c := newCappedRig(t, 64<<20, 6)
	c.caps = device.Caps{IOPS: 100, BytesPerSecond: 2e6}
	c.load(3*time.Second, c.randomWriter(32)) // so write-back is known to be slow
	c.drain()
	c.caps.IOPS = 0
	var next [6]uint32
	calls, blocks := 0, 0
	write := func() {
		calls++
		if i := calls / 8 % 9 % 6; calls%8 == 0 { // write-back has time for all that it wants to write
			c.offer(raid.VolumeID(i+1), 40, func() uint32 {
				blocks++
				next[i]++
				return next[i] - 1
			})
		}
	}
	took := c.timed(func() { c.load(30*time.Second, write) })
	if rate := float64(blocks*raid.BlockBytes) / took.Seconds(); rate < 1.8e6 {
		t.Fatalf("%.2f MB/s", rate/1e6)
	}
	c.reopen()
	c.verify()
}

func TestAStreamIsWrittenOnceDespitePauses(t *testing.T) { streamIsWrittenOnceDespitePauses(t) }

// The owner pauses while it waits for other disks.
func streamIsWrittenOnceDespitePauses(t testing.TB) {
	c, next := newCappedRig(t, 64<<20, 1), sequential()
	c.caps = device.Caps{BytesPerSecond: 8e6}
	for range 2 { // chunks become reusable after two checkpoints
		c.offer(1, 1, scattered())
		c.drain()
	}
	before := c.disk.Status().Moved
	for range 8 * 4 {
		c.offer(1, raid.BlocksPerRegion/4, next)
		c.load(100*time.Millisecond, func() {})
	}
	if c.drain(); c.disk.Status().Moved < before+6 { // two pass before the disk knows its speed
		t.Fatalf("only %d of 8 regions were written once", c.disk.Status().Moved-before)
	}
}

func TestACappedDiskKeepsGroupsShort(t *testing.T) { cappedDiskKeepsGroupsShort(t) }

func cappedDiskKeepsGroupsShort(t testing.TB) {
	c, next := newCappedRig(t, 64<<20, 1), sequential()
	c.caps = device.Caps{BytesPerSecond: 1e6}
	write := func() { c.offer(1, 256, next) }
	c.round(write)
	c.blocked = 0
	if c.load(3*time.Second, write); c.blocked > 500*time.Millisecond {
		t.Fatalf("a group takes up to %v", c.blocked)
	}
}

func TestHungWriteBackEndsKeepAlives(t *testing.T) { hungWriteBackEndsKeepAlives(t) }

func hungWriteBackEndsKeepAlives(t testing.TB) {
	c := newCappedRig(t, 16<<20, 1)
	c.caps = device.Caps{IOPS: 100}
	c.load(10*time.Second, c.randomWriter(64))
	acksInASecond := func() (acks int) {
		for range 20 {
			c.now += int64(50 * time.Millisecond)
			_, _, _ = c.disk.BeginBackground(c.now) // its job never runs
			if slices.ContainsFunc(c.sync(), func(r raid.DiskReply) bool { return r.First == raid.TraitPaced }) {
				acks++
			}
		}
		return acks
	}
	for second := range 12 {
		if acks := acksInASecond(); (second < 9 && acks < 4) || (second == 11 && acks > 0) {
			t.Fatalf("%d keep-alives in second %d", acks, second)
		}
	}
}

// queuedDevice ends each asynchronous read serviceNs after the previous one, plus latencyNs.
type queuedDevice struct {
	*Device
	rig                  *rig
	serviceNs, latencyNs int64
	idleNs               int64
	reads                []*device.Read
	endsNs               []int64
}

func (d *queuedDevice) ReadCached([]byte, int64) bool { return false }

func (d *queuedDevice) StartReads(list []*device.Read, _ int) int {
	for _, r := range list {
		d.idleNs = max(d.idleNs, d.rig.now) + d.serviceNs
		d.reads = append(d.reads, r)
		d.endsNs = append(d.endsNs, d.idleNs+d.latencyNs)
	}
	return len(list)
}

func (d *queuedDevice) EndedReads(out []*device.Read) []*device.Read {
	for ; len(d.reads) > 0 && d.endsNs[0] <= d.rig.now; d.reads, d.endsNs = d.reads[1:], d.endsNs[1:] {
		_, d.reads[0].Err = d.ReadAt(d.reads[0].P, d.reads[0].Off)
		out = append(out, d.reads[0])
	}
	return out
}

// withDeepQueue returns a disk with two volumes, of which the first has sent a thousand Reads.
func withDeepQueue(t testing.TB, service, latency time.Duration) *queuedDevice {
	d := &queuedDevice{Device: New(64<<20, 1), serviceNs: int64(service), latencyNs: int64(latency)}
	d.rig = newRig(t, d)
	for vol := raid.VolumeID(1); vol <= 2; vol++ {
		d.rig.create(vol)
		d.rig.write(vol, 1, 0, 8, 0)
		d.rig.commit(vol, 1)
	}
	d.rig.rest()
	d.rig.disk.ReadAsync(0)
	for i := range uint32(1000) {
		d.rig.post(readOf(1, i%8))
	}
	return d
}

// pass returns the number of each volume's replies within a time.
func (d *queuedDevice) pass(span time.Duration) map[raid.VolumeID]int {
	r, replies := d.rig, map[raid.VolumeID]int{}
	for range span / time.Millisecond {
		r.now += int64(time.Millisecond)
		r.disk.Tick(r.now)
		for _, reply := range r.disk.EndReads() {
			if reply.Seq != raid.ReadFromDevice || !slices.Equal(reply.Blocks[0], data(reply.Vol, 1, reply.First)) {
				r.t.Fatalf("wrong reply for block %d", reply.First)
			}
			replies[reply.Vol]++
		}
	}
	return replies
}

func TestVolumesTakeTurnsReading(t *testing.T) { volumesTakeTurnsReading(t) }

func volumesTakeTurnsReading(t testing.TB) {
	d := withDeepQueue(t, 10*time.Millisecond, 0)
	if replies := d.pass(2 * time.Second); replies[1] != 200 {
		t.Fatalf("replies in two seconds: %v", replies)
	}
	d.rig.post(&raid.ReqRead{Envelope: raid.Envelope{Vol: 2}, S: 1, Gen: 1, Count: 1})
	if d.pass(120 * time.Millisecond)[2] != 1 || !d.rig.disk.Load().Saturated {
		t.Fatalf("a quiet volume waits behind %d reads: %+v", len(d.reads), d.rig.disk.Load())
	}
	d.pass(11 * time.Second)
	l := d.rig.disk.Load()
	if l.Saturated || l.QueuedReads > 0 || time.Duration(l.ReadWaitNs/l.Reads).Round(time.Second) != 5*time.Second {
		t.Fatalf("afterwards: %+v", l)
	}
}

func TestADistantDeviceGetsADeepQueue(t *testing.T) { distantDeviceGetsADeepQueue(t) }

func distantDeviceGetsADeepQueue(t testing.TB) {
	d := withDeepQueue(t, 0, 50*time.Millisecond)
	if d.pass(200 * time.Millisecond); len(d.reads) != device.AsyncReadsMax {
		t.Fatalf("%d reads are in flight", len(d.reads))
	}
}

// While one read fetches checksums, the others that need them can outnumber the device's depth.
func TestAllReadsThatWaitForChecksumsAreAnswered(t *testing.T) {
	const reads = 200
	d := &queuedDevice{Device: New(64<<20, 1), latencyNs: int64(5 * time.Millisecond)}
	r := newRig(t, d)
	d.rig = r
	r.create(1)
	r.write(1, 1, 0, 8, 0)
	r.commit(1, 1)
	r.rest()
	r.disk = r.opened(store.Config{}) // with no checksums cached
	r.disk.ReadAsync(0)
	r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 1}}, 1)
	for i := range uint32(reads) {
		r.post(readOf(1, i%8))
	}
	if replies := d.pass(time.Second)[1]; replies != reads {
		t.Errorf("%d of %d reads were answered", replies, reads)
	}
}

func TestTheReadQueueIsBounded(t *testing.T) {
	r := withDeepQueue(t, time.Hour, 0).rig
	for r.disk.Load().QueuedReads < 1<<16 {
		if out := r.post(readOf(1, 0)); len(out) > 0 {
			t.Fatalf("below the limit: %+v", out)
		}
	}
	r.want(readOf(1, 0), raid.RepNack)
}

// Pacing changes nothing that an owner can see, also with long writes and power cuts.
func TestPacedHistories(t *testing.T) {
	paced := 0
	for seed := range max(*manySeeds, 6) {
		h, _ := newHistory(seed)
		if seed%2 == 0 {
			h, _ = longHistory(seed)
		}
		h.Slow = true
		if err := run(h, 900); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		paced += h.Counts["paced"]
	}
	t.Logf("%d steps were paced", paced)
	if paced < 100 {
		t.Error("the histories hardly test pacing")
	}
}
