package disktest

import (
	"bytes"
	"cmp"
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// blockRun is a run of neighbouring blocks. The defaults are volume 1 and its first shard.
type blockRun struct {
	first, count uint32
	vol          raid.VolumeID
	shard        raid.ShardRef
	lost         bool
	sameRecord   bool // as the previous run
}

// group writes runs in one group, and returns how many of their blocks go through the journal.
func (r *rig) group(runs ...blockRun) int {
	var prepares []*raid.ReqPrepare
	for _, run := range runs {
		if !run.sameRecord {
			prepares = append(prepares, r.prepare(cmp.Or(run.vol, 1), 0, 0))
		}
		q := prepares[len(prepares)-1]
		for no := run.first; no < run.first+run.count; no++ {
			b := raid.Block{Extent: run.shard.Extent, Gen: cmp.Or(run.shard.Gen, 1), No: no}
			b.Data = data(q.Vol, q.Rec.Seq, no)
			if run.lost {
				b.No |= raid.LostBlock
			}
			q.Rec.Blocks = append(q.Rec.Blocks, b)
		}
	}
	for _, q := range prepares {
		r.post(q)
	}
	job := r.disk.BeginSync()
	blocks := job.Blocks()
	r.disk.EndSync(job, job.Run())
	return blocks
}

// ends returns the first and the last block of each run.
func (r *rig) ends(runs []blockRun) (blocks [][]byte) {
	for _, run := range runs {
		for _, no := range []uint32{run.first, run.first + run.count - 1} {
			q := &raid.ReqRead{Envelope: raid.Envelope{Vol: run.vol}, S: 99, Extent: run.shard.Extent,
				Gen: cmp.Or(run.shard.Gen, 1), First: no, Count: 1}
			blocks = append(blocks, r.want(q, raid.RepRead).Blocks[0])
		}
	}
	return blocks
}

func runOf(first, count uint32) blockRun { return blockRun{first: first, count: count} }

var longWriteChoices = map[string]struct {
	before    []blockRun
	runs      []blockRun
	inJournal int
}{
	"a long run":             {nil, []blockRun{runOf(0, 32)}, 0},
	"a shorter run":          {nil, []blockRun{runOf(0, 31)}, 31},
	"adjacent records":       {nil, []blockRun{runOf(16, 16), runOf(0, 16)}, 0},
	"records with a gap":     {nil, []blockRun{runOf(0, 16), runOf(17, 16)}, 32},
	"a record with a gap":    {nil, []blockRun{runOf(0, 16), {first: 17, count: 16, sameRecord: true}}, 32},
	"across a region's end":  {nil, []blockRun{runOf(whole-16, 32)}, 32},
	"halves in two regions":  {nil, []blockRun{runOf(0, 16), runOf(whole+16, 16)}, 32},
	"halves in two volumes":  {nil, []blockRun{runOf(0, 16), {first: 16, count: 16, vol: 2}}, 32},
	"halves in two extents":  {nil, []blockRun{runOf(0, 16), {16, 16, 1, otherExtent, false, true}}, 32},
	"two generations":        {nil, []blockRun{runOf(0, 16), {16, 16, 1, otherGeneration, false, true}}, 32},
	"a lost block after it":  {nil, []blockRun{runOf(0, 32), {first: 32, count: 1, lost: true, sameRecord: true}}, 1},
	"a block before it":      {nil, []blockRun{runOf(0, 1), {first: 9, count: 32, sameRecord: true}}, 1},
	"lost blocks":            {nil, []blockRun{{count: 32, lost: true}}, 32},
	"overlapping records":    {nil, []blockRun{runOf(0, 40), runOf(8, 8), runOf(100, 40)}, 88},
	"the same place again":   {[]blockRun{runOf(0, 32)}, []blockRun{runOf(0, 32)}, 0},
	"a second long run":      {[]blockRun{runOf(0, 32)}, []blockRun{runOf(100, 32)}, 0},
	"a stream continues":     {[]blockRun{runOf(0, 32)}, []blockRun{runOf(32, 4)}, 0},
	"it skips a few blocks":  {[]blockRun{runOf(0, 32)}, []blockRun{runOf(40, 4)}, 0},
	"a write far ahead":      {[]blockRun{runOf(0, 32)}, []blockRun{runOf(100, 4)}, 4},
	"a write behind it":      {[]blockRun{runOf(64, 32)}, []blockRun{runOf(8, 4)}, 4},
	"at the region's start":  {[]blockRun{runOf(64, 32)}, []blockRun{runOf(0, 4)}, 4},
	"into the next region":   {[]blockRun{runOf(whole-32, 32)}, []blockRun{runOf(whole, 4)}, 0},
	"the next region, early": {[]blockRun{runOf(0, 32)}, []blockRun{runOf(whole, 4)}, 4},
	"a single next block":    {[]blockRun{runOf(0, 32)}, []blockRun{runOf(32, 1), runOf(600, 32)}, 0},
	"a single later block":   {[]blockRun{runOf(0, 32)}, []blockRun{runOf(40, 1), runOf(600, 32)}, 1},
}

func TestWhichWritesBypassTheJournal(t *testing.T) {
	for name, c := range longWriteChoices {
		t.Run(name, func(t *testing.T) {
			dev := New(26<<20, 1)
			r := rigWith(t, dev, store.Config{Format: store.FormatLong})
			r.create(2)
			r.want(shardsOf(otherExtent, otherGeneration), raid.RepShards)
			if c.before != nil {
				r.group(c.before...)
			}
			if got := r.group(c.runs...); got != c.inJournal {
				t.Errorf("%d blocks go through the journal, want %d", got, c.inJournal)
			}
			before := r.ends(c.runs)
			r.all(&raid.ReqCommit{Commit: r.prev[1]})
			r.crash(dev)
			for i, block := range r.ends(c.runs) {
				if !bytes.Equal(block, before[i]) || (block == nil) != c.runs[i/2].lost {
					t.Errorf("run %d has changed with a power cut", i/2)
				}
			}
		})
	}
}

func TestWhenALongRunGoesThroughTheJournal(t *testing.T) {
	for name, before := range map[string]func(r *rig, dev *Device){
		"on a hard disk":  func(r *rig, _ *Device) { r.disk.SetHardDisk(true) },
		"in memory":       func(_ *rig, dev *Device) { dev.Memory = true },
		"during a resync": func(r *rig, _ *Device) { r.all(&raid.ReqHeld{Gen: 1, Stale: 1}) },
		"until checkpoints cover a resync": func(r *rig, _ *Device) {
			fill := fillOf(1, 0, 0, 2, 0, 1)
			fill.Resync = true
			r.all(fill)
		},
		"on a damaged disk": func(r *rig, _ *Device) { r.takeover(1, 2, endedAt(0), 0) },
		"on a full disk": func(r *rig, _ *Device) {
			r.all(shardsOf(raid.ShardRef{Extent: 1, Gen: 1, Regions: uint32(r.disk.Status().Regions - 4)}))
		},
		"among scattered writes": func(r *rig, _ *Device) {
			q := r.prepare(1, 600, 20)
			for i := range q.Rec.Blocks {
				q.Rec.Blocks[i].No += uint32(i)
			}
			r.post(q)
		},
		"while a checkpoint is overdue": func(r *rig, _ *Device) {
			r.create(2)
			for region := range uint32(6) {
				r.group(blockRun{first: (1 + region/2) * whole, count: whole, vol: raid.VolumeID(1 + region%2)})
				r.apply()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			dev := memory()
			r := rigWith(t, dev, store.Config{Format: store.FormatLong})
			before(r, dev)
			if got := r.group(runOf(0, 32)); got < 32 {
				t.Errorf("%d blocks go through the journal", got)
			}
		})
	}
}

func TestOnlyAShardThatNeedsThemReclaimsTheChunksOfLongWrites(t *testing.T) {
	for name, c := range map[string]struct {
		spare   int
		want    raid.ReplyKind
		reclaim bool
	}{
		"it fits beside them":    {1, raid.RepShards, false},
		"it needs them":          {0, raid.RepShards, true},
		"it does not fit at all": {-1, raid.RepNack, false},
	} {
		dev := memory()
		r := rigWith(t, dev, longFormat)
		r.all(r.prepare(1, 0, 8))
		before := r.disk.Status()
		r.want(shardsOf(raid.ShardRef{Extent: 1, Gen: 1, Regions: uint32(int(before.Regions) - 4 - c.spare)}), c.want)
		if reclaimed := r.disk.Status().Checkpoints > before.Checkpoints; reclaimed != c.reclaim {
			t.Errorf("%s: chunks were reclaimed: %t", name, reclaimed)
		}
		r.crash(dev)
		r.expect(1, 1, 7, 1)
	}
}

func TestWhenARegionMovesToItsLongWrites(t *testing.T) {
	all := runOf(0, whole)
	for name, c := range map[string]struct {
		runs  []blockRun // one group each
		then  func(r *rig)
		moved uint64
		want  map[uint32]raid.Seq
	}{
		"half of it": {[]blockRun{runOf(0, 128)}, nil, 0, map[uint32]raid.Seq{0: 1, 128: 0}},
		"completed in the journal": {[]blockRun{runOf(2, whole-2), runOf(0, 1), runOf(1, 1)}, nil, 1,
			map[uint32]raid.Seq{0: 2, 1: 3, 2: 1}},
		"overwritten in the journal": {[]blockRun{all, runOf(9, 1)}, nil, 1, map[uint32]raid.Seq{8: 1, 9: 2}},
		"partly in an abandoned chunk": {[]blockRun{runOf(0, 128), runOf(0, 4), runOf(128, 128)}, nil, 1,
			map[uint32]raid.Seq{0: 2, 4: 1, 128: 3}},
		"beside writes to other regions": {[]blockRun{all, runOf(whole, 1), {count: 1, vol: 2}}, nil, 1,
			map[uint32]raid.Seq{0: 1, whole: 2}},
		"the shard's last region": {[]blockRun{runOf(3*whole, whole)}, nil, 1, map[uint32]raid.Seq{3 * whole: 1}},
		"with a lost block": {
			[]blockRun{all, {first: 9, count: 1, lost: true}}, nil, 0, map[uint32]raid.Seq{8: 1}},
		"with an uncommitted write": {[]blockRun{all}, func(r *rig) { r.all(r.prepare(1, 9, 1)) }, 0,
			map[uint32]raid.Seq{8: 1, 9: 2}},
		"after a repair": {[]blockRun{all}, func(r *rig) { r.all(fillOf(1, 7, 7, 0, 9, 1)) }, 0,
			map[uint32]raid.Seq{8: 1, 9: 7}},
		"during a resync": {[]blockRun{all}, func(r *rig) { r.held(1) }, 0, map[uint32]raid.Seq{8: 1}},
		"in a deleted shard": {[]blockRun{{count: whole, shard: otherExtent}}, func(r *rig) { r.all(shardsOf()) }, 0,
			map[uint32]raid.Seq{0: 0}},
	} {
		t.Run(name, func(t *testing.T) {
			dev := New(26<<20, 1)
			r := rigWith(t, dev, longFormat)
			r.create(2)
			r.all(shardsOf(otherExtent))
			for _, run := range c.runs {
				r.group(run)
			}
			r.all(&raid.ReqCommit{Commit: r.prev[1]})
			r.all(&raid.ReqCommit{Envelope: raid.Envelope{Vol: 2}, Commit: r.prev[2]})
			if c.then != nil {
				c.then(r)
			}
			r.apply()
			r.moved(c.moved)
			r.rest()
			r.crash(dev)
			r.expect(2, 9, 0, r.prev[2])
			for no, seq := range c.want {
				r.expect(1, 9, no, seq)
			}
		})
	}
}

// S18: checkpoints no longer name the chunk, so it may have another use by now.
func TestAnAbandonedStreamLosesItsChunk(t *testing.T) {
	r := rigWith(t, memory(), store.Config{Format: store.FormatLong})
	r.committed(1, 0, 32)
	r.rest()
	if got := r.group(runOf(32, 4)); got != 4 {
		t.Errorf("%d blocks go through the journal", got)
	}
}

func TestAStreamIsNotCopiedAndCausesCheckpoints(t *testing.T) {
	dev := memory()
	r := rigWith(t, dev, longFormat)
	before := r.disk.Status().Checkpoints
	for region := range uint32(3) {
		r.committed(1, region*whole+128, 128)
		r.committed(1, region*whole, 128)
		writes := dev.Ops()
		if r.apply(); dev.Ops() > writes {
			t.Errorf("region %d takes %d more writes", region, dev.Ops()-writes)
		}
	}
	if r.moved(3); r.disk.Status().Checkpoints != before+1 {
		t.Errorf("%d checkpoints bound what a recovery reads", r.disk.Status().Checkpoints-before)
	}
}

// startingDevice writes a group and its long writes asynchronously, if it is willing to.
type startingDevice struct {
	*Device
	willing bool
	writes  []device.Write
}

func (d *startingDevice) StartThrough([]byte, int64, int) bool { return false }

func (d *startingDevice) StartTogether(writes []device.Write, _ int) bool {
	d.writes = writes
	return d.willing
}

func (d *startingDevice) EndThrough(bool) (int, error) {
	for _, w := range d.writes {
		if w.Pieces != nil {
			w.Bytes = slices.Concat(w.Pieces...)
		}
		_, _ = d.WriteThrough(w.Bytes, w.Off)
	}
	return len(d.writes[len(d.writes)-1].Bytes), nil
}

func TestAGroupIsStartedOnlyTogetherWithItsLongWrites(t *testing.T) {
	for name, c := range map[string]struct {
		blocks                   uint32
		able, willing, isStarted bool
	}{
		"the device starts both": {8, true, true, true},
		"it declines":            {8, true, false, false},
		"it declines a group":    {1, true, true, false},
		"it cannot start both":   {8, false, false, false},
		"it cannot start any":    {1, false, false, false},
	} {
		medium := memory()
		var dev device.Device = medium
		if c.able {
			dev = &startingDevice{Device: medium, willing: c.willing}
		}
		r := rigWith(t, dev, longFormat)
		r.post(r.prepare(1, 0, c.blocks))
		job := r.disk.BeginSync()
		if job.Quick() || job.Start(0) != c.isStarted {
			t.Errorf("%s: the job is quick, or started: %t", name, !c.isStarted)
		}
		r.disk.EndSync(job, job.Run())
		r.crash(medium)
		r.expect(1, 1, c.blocks-1, 1)
	}
}
