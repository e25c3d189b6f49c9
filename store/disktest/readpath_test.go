package disktest

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// watchedDevice records how it is read. An asynchronous read gets its data when it starts.
type watchedDevice struct {
	*Device
	cached   bool // the page cache has everything
	slots    int  // for asynchronous reads
	inFlight []*device.Read

	started, prefetched    []int64
	blocking, probed, past int
}

func (d *watchedDevice) ReadAt(p []byte, off int64) (int, error) {
	d.blocking++
	return d.Device.ReadAt(p, off)
}

func (d *watchedDevice) ReadPast(p []byte, off int64) error {
	d.past++
	return device.ReadFull(d, p, off)
}

func (d *watchedDevice) ReadCached(p []byte, off int64) bool {
	d.probed++
	return d.cached && device.ReadFull(d.Device, p, off) == nil
}

func (d *watchedDevice) Prefetch(off, _ int64) { d.prefetched = append(d.prefetched, off) }

func (d *watchedDevice) StartReads(list []*device.Read, _ int) int {
	n := min(len(list), d.slots-len(d.inFlight))
	for _, read := range list[:n] {
		read.Err = device.ReadFull(d.Device, read.P, read.Off)
		d.inFlight, d.started = append(d.inFlight, read), append(d.started, read.Off)
	}
	return n
}

func (d *watchedDevice) EndedReads(out []*device.Read) []*device.Read {
	out = append(out, d.inFlight...)
	d.inFlight = nil
	return out
}

// readRig is a disk that was just opened. Batches 1 to 4 have each written the beginning of a
// region, and only the checksums of the last region are in memory.
type readRig struct {
	*rig
	*watchedDevice
}

const lastRegion = 3 * whole

func newReadRig(t *testing.T, cfg store.Config) readRig {
	cfg.Format = store.FormatBlank
	dev := &watchedDevice{Device: memory(), slots: 100}
	r := readRig{rigWith(t, dev, cfg), dev}
	for region := range uint32(3) {
		r.committed(1, region*whole, 20)
	}
	r.rest()
	r.committed(1, lastRegion, 40)
	r.want(fillOf(1, 4, 4, 3, whole-1, 1), raid.RepFilled)
	r.rest()
	r.reopen()
	r.forget()
	return r
}

func asyncReadRig(t *testing.T, cfg store.Config) readRig {
	r := newReadRig(t, cfg)
	r.disk.ReadAsync(0)
	return r
}

func (r readRig) forget() { r.started, r.prefetched, r.blocking, r.probed, r.past = nil, nil, 0, 0, 0 }

// reading returns a Read as of batch 4.
func (r readRig) reading(first, count uint32) *raid.ReqRead {
	envelope := raid.Envelope{Vol: 1, Epoch: 1, Stream: r.strm[1]}
	return &raid.ReqRead{Envelope: envelope, S: 4, Gen: 1, First: first, Count: count}
}

func (r readRig) step(reqs ...raid.DiskRequest) []raid.DiskReply { return r.disk.Step(r.now, reqs) }

// finish returns the replies of all reads that are under way.
func (r readRig) finish() (out []raid.DiskReply) {
	for out = slices.Clone(r.disk.EndReads()); r.disk.Reading(); {
		out = append(out, r.disk.EndReads()...)
	}
	return out
}

// answered expects replies that begin with the blocks that the rig has written.
func (r readRig) answered(out []raid.DiskReply, n int) {
	r.t.Helper()
	if len(out) != n {
		r.t.Fatalf("%d replies, want %d", len(out), n)
	}
	for _, rep := range out {
		if !bytes.Equal(rep.Blocks[0], data(1, raid.Seq(1+rep.First/whole), rep.First)) {
			r.t.Errorf("block %d is wrong: %s", rep.First, rep.Err)
		}
	}
}

func TestChecksumsAreReadOnceForAllReadsOfARegion(t *testing.T) {
	for name, c := range map[string]struct {
		steps [][]uint32
		pages int
	}{
		"one region in one step":  {[][]uint32{{1, 2}}, 1},
		"one region in two steps": {[][]uint32{{1}, {2}}, 1},
		"ascending regions":       {[][]uint32{{1}, {whole}}, 2},
		"descending regions":      {[][]uint32{{whole}, {1}}, 2},
	} {
		r := asyncReadRig(t, store.Config{})
		for _, blocks := range c.steps {
			var reqs []raid.DiskRequest
			for _, no := range blocks {
				reqs = append(reqs, r.reading(no, 1))
			}
			r.step(reqs...)
		}
		pages, out := len(r.started), r.finish()
		r.answered(out, 2)
		if pages != c.pages || len(r.started) != pages+2 || r.blocking+r.probed+len(r.prefetched) > 0 {
			t.Errorf("%s: %d pages first, then %+v", name, pages, *r.watchedDevice)
		}
		if load := r.disk.Load(); load.Reads != 2 || load.Saturated || out[0].Seq != raid.ReadFromDevice {
			t.Errorf("%s: %+v, reply with seq %d", name, load, out[0].Seq)
		}
	}
}

func TestOnlyRepeatedRandomReadsUseThePageCache(t *testing.T) {
	type span struct{ first, count uint32 }
	for name, c := range map[string]struct {
		keptBytes int64
		before    []span
		fromCache bool
	}{
		"the first read":              {0, []span{{lastRegion + 1, 1}}, false},
		"the second read":             {0, []span{{lastRegion, 1}}, true},
		"after a stream elsewhere":    {0, []span{{lastRegion, 1}, {0, 16}}, true},
		"within a stream":             {0, []span{{lastRegion, 1}, {lastRegion + 8, 16}}, false},
		"where a stream continues":    {0, []span{{lastRegion, 1}, {2 * whole, 16}}, false},
		"after more than it can hold": {4096, []span{{lastRegion, 1}, {lastRegion + 1, 1}}, false},
		"beside a busy stream": {0,
			append([]span{{lastRegion, 1}, {lastRegion + 8, 16}}, slices.Repeat([]span{{0, 16}}, 8)...), false},
	} {
		r := asyncReadRig(t, store.Config{KeptBytes: c.keptBytes})
		for _, s := range c.before {
			r.answered(append(r.step(r.reading(s.first, s.count)), r.finish()...), 1)
		}
		r.cached = true
		out := r.step(r.reading(lastRegion, 1))
		if (len(out) > 0) != c.fromCache || (c.fromCache && out[0].Seq == raid.ReadFromDevice) {
			t.Errorf("%s: %d replies come from the cache", name, len(out))
		}
		r.answered(append(out, r.finish()...), 1)
	}
}

func TestReadsThatTheDeviceDoesNotTakeAreAnsweredAnyway(t *testing.T) {
	for name, c := range map[string]struct {
		slots      int
		together   bool
		staysAsync bool
	}{
		"it takes none":           {0, true, false},
		"it takes one of two":     {1, true, true},
		"it is busy with another": {1, false, true},
	} {
		r := asyncReadRig(t, store.Config{})
		r.slots = c.slots
		first, second := r.reading(lastRegion, 1), r.reading(lastRegion+1, 1)
		if c.together {
			r.step(first, second)
		} else {
			r.step(first)
			r.step(second)
		}
		if !r.disk.Left() {
			t.Errorf("%s: the disk asks for no holder that may block", name)
		}
		repeated := slices.Clone(r.step())
		if r.answered(append(repeated, r.finish()...), 2); len(repeated) != 2-c.slots {
			t.Errorf("%s: the next holder answers %d reads", name, len(repeated))
		}
		r.slots = 100
		if r.step(r.reading(lastRegion+2, 1)); r.disk.Reading() != c.staysAsync {
			t.Errorf("%s: the next read is asynchronous: %t", name, r.disk.Reading())
		}
	}
}

func TestADeviceInMemoryIsReadImmediately(t *testing.T) {
	r := newReadRig(t, store.Config{})
	r.Memory = true
	r.disk.ReadAsync(0)
	r.answered(r.step(r.reading(0, 1)), 1)
	r.dev = struct{ device.Device }{r.Device} // so is one without asynchronous reads
	r.reopen()
	r.disk.ReadAsync(0)
	r.answered(r.step(r.reading(0, 1)), 1)
}

func TestHowManyLongReadsADeviceGets(t *testing.T) {
	for hardDisk, want := range map[bool]int{false: 4, true: 16} {
		r := asyncReadRig(t, store.Config{HardDisk: hardDisk})
		for range 20 {
			r.step(r.reading(lastRegion, whole))
		}
		r.step(r.reading(0, 1))
		if len(r.inFlight) != want || r.disk.Load().QueuedReads != 21-want || r.disk.Left() {
			t.Errorf("hard disk: %t; %d reads are in flight, want %d", hardDisk, len(r.inFlight), want)
		}
		r.answered(r.finish(), 21)
		if r.disk.Load().Saturated {
			t.Errorf("hard disk: %t; fast reads saturate it", hardDisk)
		}
	}
}

func TestSlowReadsSaturateADiskOnlyIfOthersWait(t *testing.T) {
	for reads, want := range map[int]bool{2: false, 40: true} {
		r := asyncReadRig(t, store.Config{})
		r.step(r.reading(lastRegion, 1))
		r.finish()
		r.step(r.reading(lastRegion+1, 1))
		for range reads - 1 {
			r.step(r.reading(lastRegion+2, 1))
		}
		slices.Reverse(r.inFlight)
		r.disk.Tick(r.now + 1e9)
		if r.finish(); r.disk.Load().Saturated != want {
			t.Errorf("%d reads: %+v", reads, r.disk.Load())
		}
	}
}

func TestAHardDiskReadsInOrderOfPlace(t *testing.T) {
	r := asyncReadRig(t, store.Config{HardDisk: true})
	r.step(r.reading(lastRegion+9, 1), r.reading(lastRegion+3, 1), r.reading(0, 1))
	if len(r.started) != 3 || !slices.IsSorted(r.started) || len(r.inFlight[0].P) != 2*4096 {
		t.Errorf("it reads at %v, first %d bytes", r.started, len(r.inFlight[0].P))
	}
	r.answered(r.finish(), 3)
	r.step(r.reading(whole, 16))
	r.answered(r.finish(), 1)
	r.forget()
	if r.step(r.reading(2*whole, 16)); r.started[0] < r.blockOffset(0) {
		t.Error("a stream needs a seek for the checksums of its next region")
	}
}

// B: C33. All versions of the rig's blocks have the same checksum.
func TestAReadIsRepeatedOnlyIfItsBlocksWereOverwritten(t *testing.T) {
	for name, c := range map[string]struct {
		repairs  []uint32
		repeated bool
	}{
		"an earlier block":        {[]uint32{4}, false},
		"a later block":           {[]uint32{6}, false},
		"its block":               {[]uint32{5}, true},
		"its block, then another": {[]uint32{5, 6}, true},
	} {
		r := asyncReadRig(t, store.Config{})
		r.step(r.reading(lastRegion+5, 1))
		for _, no := range c.repairs {
			r.want(fillOf(1, 5, 5, 3, no, 1), raid.RepFilled)
		}
		out := r.finish()
		isNew := bytes.Equal(out[0].Blocks[0], data(1, 5, lastRegion+5))
		if isNew != c.repeated || (r.blocking > 0) != c.repeated || len(r.started) != 1 {
			t.Errorf("%s: the new version: %t, after %+v", name, isNew, *r.watchedDevice)
		}
	}
}

// S13: the reply to a Read that was left to the device says how new its blocks may be.
func TestALateReplyTellsOfLaterChanges(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(r readRig)
		changed   raid.Seq
		version   raid.Seq
	}{
		"none":                 {func(readRig) {}, 4, 4},
		"a committed write":    {func(r readRig) { r.committed(1, lastRegion, 1) }, 5, 5},
		"an uncommitted write": {func(r readRig) { r.all(r.prepare(1, lastRegion, 1)) }, 4, 4},
		"a repair":             {func(r readRig) { r.post(fillOf(1, 6, 6, 0, 0, 1)) }, 6, 4},
	} {
		r := asyncReadRig(t, store.Config{})
		r.step(r.reading(lastRegion, 2))
		c.meanwhile(r)
		if rep := r.finish()[0]; rep.R != c.changed || !bytes.Equal(rep.Blocks[0], data(1, c.version, lastRegion)) {
			t.Errorf("%s: changed at %d, or not the version of batch %d", name, rep.R, c.version)
		}
	}
}

func TestWhichReadsOfAStepArePrefetched(t *testing.T) {
	r := newReadRig(t, store.Config{})
	r.committed(1, lastRegion+9, 1)
	changed := func(change func(q *raid.ReqRead)) *raid.ReqRead {
		q := r.reading(lastRegion, 1)
		change(q)
		return q
	}
	for name, c := range map[string]struct {
		read *raid.ReqRead
		want int
	}{
		"a block in place":        {r.reading(lastRegion, 1), 1},
		"a block in the journal":  {changed(func(q *raid.ReqRead) { q.First, q.S = lastRegion+9, 5 }), 0},
		"an unwritten block":      {r.reading(lastRegion+99, 1), 0},
		"checksums on the device": {r.reading(0, 1), 0},
		"a region that is copied": {r.reading(lastRegion, whole), 0},
		"beyond the region's end": {r.reading(lastRegion+1, 2*whole), 0},
		"an unknown volume":       {changed(func(q *raid.ReqRead) { q.Vol = 9 }), 0},
	} {
		r.forget()
		if r.step(c.read, &raid.ReqVerify{}); len(r.prefetched) != c.want {
			t.Errorf("%s: %d prefetches", name, len(r.prefetched))
		}
	}
	r.forget()
	r.step(r.reading(lastRegion, 1))
	r.disk.Hurry(true)
	if r.step(r.reading(lastRegion, 1), r.reading(lastRegion+1, 1)); len(r.prefetched) > 0 {
		t.Error("a single read is prefetched, or a holder that must not block prefetches")
	}
}

func TestWhichReadsANonBlockingHolderLeaves(t *testing.T) {
	for name, c := range map[string]struct {
		first, count uint32
		before       func(r readRig)
		left         bool
	}{
		"cached":                  {lastRegion, 1, func(readRig) {}, false},
		"not cached":              {lastRegion, 1, func(r readRig) { r.cached = false }, true},
		"checksums on the device": {0, 1, func(readRig) {}, true},
		"a region that is copied": {lastRegion, whole, func(readRig) {}, true},
		"a corrupt block":         {lastRegion, 2, func(r readRig) { r.Rot(r.blockOffset(lastRegion+1), 1) }, true},
		"lost checksums": {1, 1, func(r readRig) {
			r.Rot(r.pageOf(0), 1)
			r.step(r.reading(0, 1))
		}, true},
		"a block that is being overwritten": {lastRegion, 1, func(r readRig) {
			r.committed(1, lastRegion, 1)
			r.aside()
		}, true},
	} {
		r := newReadRig(t, store.Config{})
		r.cached = true
		c.before(r)
		r.forget()
		r.disk.Hurry(true)
		q, returned, writes := r.reading(c.first, c.count), 0, r.Ops()
		q.Done = func() { returned++ }
		out := slices.Clone(r.step(q))
		if r.disk.Left() != c.left || (len(out) == 0) != c.left || r.blocking > 0 || r.Ops() > writes {
			t.Errorf("%s: %d replies, after %d blocking reads", name, len(out), r.blocking)
		}
		r.disk.Hurry(false)
		if out = append(out, r.step()...); countOf(out, raid.RepRead) != 1 || returned != 1 || r.disk.Left() {
			t.Errorf("%s: %d replies in the end; the request was returned %d times", name, len(out), returned)
		}
	}
}

func TestANonBlockingHolderEndsOnlyShortReads(t *testing.T) {
	for name, c := range map[string]struct {
		hurried bool
		count   uint32
		reads   int
		answers int
	}{
		"short reads":             {true, 16, 32, 32},
		"long reads":              {true, 40, 20, 12},
		"a region that is copied": {true, whole, 1, 0},
		"a holder that may block": {false, whole, 3, 3},
	} {
		r := asyncReadRig(t, store.Config{})
		for range c.reads {
			r.step(r.reading(lastRegion, c.count))
		}
		r.disk.Hurry(c.hurried)
		if out := r.disk.EndReads(); len(out) != c.answers || r.disk.Left() != (c.answers < c.reads) {
			t.Errorf("%s: %d replies, want %d", name, len(out), c.answers)
		}
	}
}

func TestLongReadsDoNotHoldUpShortOnes(t *testing.T) {
	r := asyncReadRig(t, store.Config{})
	for i := range uint32(20) {
		r.step(r.reading(lastRegion, 40-i/13*24), r.reading(lastRegion+99, 1))
	}
	r.disk.Hurry(true)
	if out := r.disk.EndReads(); len(out) != 19 || len(r.prefetched) > 0 {
		t.Errorf("%d replies, after %d prefetches", len(out), len(r.prefetched))
	}
}

func TestAReplyReusesTheMemoryOfEarlierOnes(t *testing.T) {
	r := newReadRig(t, store.Config{})
	first := r.step(r.reading(0, 1))
	r.disk.Reuse(first)
	r.step(&raid.ReqCommit{})
	r.disk.EndReads()
	if second := r.step(r.reading(1, 1)); &second[0] != &first[0] {
		t.Error("the reply has new memory")
	}
}

func TestAFailedAsynchronousReadIsRepeatedBlockByBlock(t *testing.T) {
	r := asyncReadRig(t, store.Config{})
	r.Latent(r.blockOffset(lastRegion+1), 1)
	r.forget()
	r.step(r.reading(lastRegion, 3))
	r.disk.Hurry(true)
	if out := r.disk.EndReads(); len(out) > 0 || r.blocking > 0 {
		t.Fatalf("a holder that must not block gets %d replies", len(out))
	}
	r.disk.Hurry(false)
	out := r.finish()
	r.answered(out, 1)
	if rep := out[0]; rep.Blocks[1] != nil || rep.Blocks[2] == nil || rep.Err != "block 769 cannot be read" {
		t.Errorf("the reply says %q", rep.Err)
	}
}

func TestAReplyKeepsBlocksThatAreWrittenInPlaceLater(t *testing.T) {
	for name, first := range map[string]uint32{"alone": 100, "before stored blocks": 0, "between them": 1} {
		r := newReadRig(t, store.Config{})
		r.committed(1, first, 1)
		q := r.reading(first/100*100, 3)
		q.S = 5
		rep := r.step(q)[0]
		r.rest()
		r.committed(1, 500, 1) // reuses the memory of the applied record
		if !bytes.Equal(rep.Blocks[first-q.First], data(1, 5, first)) {
			t.Errorf("%s: the block has changed in the reply", name)
		}
	}
}

func TestAReadLacksOnlyItsBadBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		count uint32
		harm  func(r readRig)
		bad   []int
		says  string
		seq   raid.Seq
	}{
		"lost in the journal": {50, func(r readRig) {
			r.group(blockRun{first: lastRegion + 1, count: 1, lost: true}, runOf(lastRegion+45, 1))
		}, []int{1}, "block 769 is lost", raid.ReadCorrupt},
		"a bad sector in a region": {whole, func(r readRig) {
			r.Latent(r.blockOffset(lastRegion+1), 1)
		}, []int{1}, "block 769 cannot be read", 0},
		"corrupt, before a bad sector": {4, func(r readRig) {
			r.Rot(r.blockOffset(lastRegion+1), 1)
			r.Latent(r.blockOffset(lastRegion+2), 1)
		}, []int{1, 2}, "block 769 has checksum", 0},
		"corrupt, but newer in the journal": {4, func(r readRig) {
			r.Rot(r.blockOffset(lastRegion+1), 1)
			r.group(runOf(lastRegion+1, 1))
		}, nil, "", 0},
	} {
		r := newReadRig(t, store.Config{})
		c.harm(r)
		q := r.reading(lastRegion, c.count)
		q.S = 9
		rep := r.step(q)[0]
		for i, block := range rep.Blocks {
			if (block == nil) != slices.Contains(c.bad, i) || !strings.HasPrefix(rep.Err, c.says) || rep.Seq != c.seq {
				t.Fatalf("%s: block %d is missing: %t; the reply says %q", name, i, block == nil, rep.Err)
			}
		}
	}
}
