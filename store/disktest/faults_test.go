package disktest

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
)

var errFlaky = errors.New("a transient error")

// flakyDevice fails a single write or sync. Later ones would succeed.
type flakyDevice struct {
	*Device
	left int // operations until the failure; negative: those since
}

func (d *flakyDevice) failed() bool { return d.left <= 0 }

func (d *flakyDevice) fails() bool {
	d.left--
	return d.left == 0
}

func (d *flakyDevice) WriteAt(p []byte, off int64) (int, error) {
	if d.fails() {
		return 0, errFlaky
	}
	return d.Device.WriteAt(p, off)
}

func (d *flakyDevice) WriteThrough(p []byte, off int64) (int, error) {
	if d.fails() {
		return 0, errFlaky
	}
	return d.Device.WriteThrough(p, off)
}

func (d *flakyDevice) Prewrite(int64, int64) error { return d.Sync() }

func (d *flakyDevice) Sync() error {
	if d.fails() {
		return errFlaky
	}
	return d.Device.Sync()
}

// flakyRig checks after each call that the disk knows of a failure.
type flakyRig struct {
	*rig
	flaky   *flakyDevice
	failing int
}

func (r *flakyRig) expectFailure(err error) {
	r.t.Helper()
	if errors.Is(err, errFlaky) != r.flaky.failed() || errors.Is(err, store.ErrFailed) != r.flaky.failed() {
		r.t.Fatalf("operation %d has failed: %t; the disk says %v", r.failing, r.flaky.failed(), err)
	}
}

func (r *flakyRig) queue(q raid.DiskRequest) {
	r.t.Helper()
	out := r.post(q)
	gone := slices.ContainsFunc(out, func(rep raid.DiskReply) bool { return rep.Nack == raid.NackGone })
	if gone != r.flaky.failed() && !r.flaky.Memory { // in memory, write-back follows the request
		r.t.Fatalf("operation %d has failed: %t; %T is answered with %+v", r.failing, r.flaky.failed(), q, out)
	}
	r.expectFailure(r.disk.Failed())
}

func (r *flakyRig) send(q raid.DiskRequest) {
	r.t.Helper()
	r.queue(q)
	r.sync()
	r.expectFailure(r.disk.Failed())
}

func (r *flakyRig) idle() {
	r.t.Helper()
	for range 8 {
		r.now += 3e9
		_, err := r.disk.Background(r.now)
		r.expectFailure(err)
		r.sync()
	}
}

func (r *flakyRig) writeBack() {
	r.t.Helper()
	r.send(r.prepare(1, 300, 20))
	r.send(&raid.ReqCommit{Commit: r.prev[1]})
	r.idle()
}

func (r *flakyRig) upgrade() {
	r.t.Helper()
	_, err := r.disk.Convert(store.FormatLong)
	r.expectFailure(err)
}

// writeUntilCheckpoint begins a checkpoint under load, and leaves it in progress.
func (r *flakyRig) writeUntilCheckpoint() {
	r.t.Helper()
	r.disk.SetHardDisk(true)
	r.disk.SetHardDisk(false)
	r.queue(r.prepare(1, 300, 1))
	job := r.disk.BeginSync()
	r.disk.EndSync(job, job.Run())
}

var (
	longFormat  = store.Config{Format: store.FormatLong, LongBlocks: 4}
	largerShard = raid.ShardRef{Extent: 1, Gen: 1, Regions: 5}
)

var flakyStories = map[string]struct {
	config store.Config
	memory bool
	tell   func(r *flakyRig)
}{
	"write-back":                {longFormat, false, (*flakyRig).writeBack},
	"write-back of a hard disk": {store.Config{HardDisk: true}, false, (*flakyRig).writeBack},
	"write-back in memory": {store.Config{LateBytes: 1}, true, func(r *flakyRig) {
		r.send(r.prepare(1, 300, 20))
		r.send(r.prepare(1, 400, 1))
		r.writeBack()
	}},
	"a conversion during a repair": {store.Config{}, false, func(r *flakyRig) {
		r.queue(fillOf(1, 1, 1, 0, 5, 1))
		r.upgrade()
	}},
	"a conversion during a checkpoint": {store.Config{}, false, func(r *flakyRig) {
		r.writeUntilCheckpoint()
		r.upgrade()
	}},
	"a conversion at the end of a checkpoint": {store.Config{}, false, func(r *flakyRig) {
		r.writeUntilCheckpoint()
		job := r.disk.BeginSync()
		r.disk.EndSync(job, job.Run())
		r.upgrade()
	}},
	"copying a hard disk's oldest record": {store.Config{HardDisk: true}, false, func(r *flakyRig) {
		r.send(r.prepare(2, 0, 1))
		for range 3 {
			r.send(&raid.ReqPrepare{Rec: blankRecord(r.rig, 256, 180), Commit: r.prev[1]})
		}
		r.idle()
	}},
	"new shards": {store.Config{}, false, func(r *flakyRig) {
		r.send(shardsOf(otherExtent))
		r.send(&raid.ReqMake{Shards: []raid.ShardRef{otherGeneration}})
	}},
	"a large shard": {store.Config{AtOnce: 4}, false, func(r *flakyRig) {
		r.send(shardsOf(largerShard))
		r.idle()
	}},
	"a wipe": {store.Config{}, false, func(r *flakyRig) {
		r.send(&raid.ReqWipe{Envelope: raid.Envelope{Vol: 2}, Shards: rigShards})
	}},
	"a resync after a long write": {longFormat, false, func(r *flakyRig) {
		r.queue(r.prepare(2, 0, 8))
		r.sync()
		fill := fillOf(2, 1, 1, 1, 0, 1)
		fill.Resync = true
		r.queue(fill)
		r.send(&raid.ReqFill{Envelope: raid.Envelope{Vol: 2}, S: 1, Last: true})
		r.idle()
	}},
	"a shard that needs the chunk of a long write": {longFormat, false, func(r *flakyRig) {
		r.send(r.prepare(1, 256, 8))
		r.writeUntilCheckpoint()
		status := r.disk.Status()
		r.send(shardsOf(raid.ShardRef{Extent: 1, Gen: 1, Regions: uint32(status.Regions - status.RegionsUsed)}))
	}},
	"a full journal": {store.Config{}, false, func(r *flakyRig) {
		r.send(r.prepare(2, 0, 1)) // it never commits, and has to be copied forward
		for range 6 {
			r.queue(&raid.ReqPrepare{Rec: blankRecord(r.rig, 256, whole), Commit: r.prev[1] - 1})
		}
	}},
}

// blankRecord returns the next record of volume 1, with blocks that are cheap to produce.
func blankRecord(r *rig, first, count uint32) *raid.Record {
	rec, zeros := r.record(1, r.prev[1]+1, 0, 0), make([]byte, raid.BlockBytes)
	for i := range count {
		rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: first + i, Data: zeros})
	}
	return rec
}

// S7: whichever write or sync fails, the disk says so, writes nothing more, and keeps its data.
func TestNoFailedWriteGoesUnnoticed(t *testing.T) {
	for name, story := range flakyStories {
		t.Run(name, func(t *testing.T) {
			medium := memory()
			before := rigWith(t, medium, story.config)
			before.create(2)
			before.committed(1, 5, 1)
			before.rest()
			for failing := 1; ; failing++ {
				r := &flakyRig{new(*before), &flakyDevice{medium.Clone(1), 1 << 30}, failing}
				r.dev = r.flaky
				r.epoch, r.strm, r.prev = maps.Clone(r.epoch), maps.Clone(r.strm), maps.Clone(r.prev)
				r.flaky.Memory = story.memory
				r.reopen()
				r.flaky.left = failing
				story.tell(r)
				if !r.flaky.failed() {
					return
				}
				r.upgrade()
				r.disk.Seal()
				r.idle()
				r.send(r.prepare(1, 0, 1))
				if job := r.disk.BeginSync(); job.Run() != nil || r.flaky.left < 0 {
					t.Errorf("%d operations have followed the failure of operation %d", -r.flaky.left, failing)
				}
				r.flaky.Crash()
				r.open()
				r.takeover(1, 1, endedAt(9), 9)
				r.expect(1, 9, 5, 1)
			}
		})
	}
}

// A repair voids the journal's version of its block. If it cannot be written in place, a checkpoint
// would drop it too, and the block's previous version would come back with a valid checksum.
func TestNoCheckpointFollowsARepairThatHasFailed(t *testing.T) {
	dev := &flakyDevice{memory(), 1 << 30}
	r := rigWith(t, dev, store.Config{})
	r.committed(1, 5, 1)
	r.rest()
	r.committed(1, 5, 1)
	r.post(fillOf(1, 2, 2, 0, 5, 1))
	dev.left = 2 // the write after the group
	if _, err := r.disk.Convert(store.FormatLong); !errors.Is(err, errFlaky) {
		t.Errorf("the conversion returns %v", err)
	}
	r.reopen()
	r.expect(1, 2, 5, 2)
}

func TestToolsReportEveryFailedWrite(t *testing.T) {
	backupTable := func(dev *Device) { _, _ = dev.WriteAt([]byte("EFI PART"), dev.Size()-512) }
	for name, c := range map[string]struct {
		damage func(dev *Device)
		tool   func(dev *flakyDevice) error
	}{
		"format": {backupTable, func(dev *flakyDevice) error {
			return store.Format(dev, ID, store.FormatOptions{Force: true})
		}},
		"wipe": {backupTable, func(dev *flakyDevice) error { return store.Wipe(dev) }},
		"open": {backupTable, func(dev *flakyDevice) error { return store.SetIdentity(dev, ID) }},
		"replay": {func(dev *Device) {
			_ = store.Wipe(dev)
			rigWith(t, dev, store.Config{}).committed(1, 5, 1)
		}, func(dev *flakyDevice) error { return store.SetIdentity(dev, ID) }},
		"repair": {func(dev *Device) { dev.Erase(0, 8192) }, func(dev *flakyDevice) error {
			repair, err := store.FindRemains(dev).Plan(dev, ID)
			if err != nil {
				return err
			}
			return repair.Write(dev)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			medium := memory()
			if err := store.Format(medium, ID, store.FormatOptions{}); err != nil {
				t.Fatal(err)
			}
			c.damage(medium)
			for failing, failed := 1, true; failed; failing++ {
				dev := &flakyDevice{medium.Clone(1), failing}
				err := c.tool(dev)
				if failed = dev.failed(); errors.Is(err, errFlaky) != failed || dev.left < 0 {
					t.Errorf("operation %d has failed: %t; %d have followed: %v", failing, failed, -dev.left, err)
				}
			}
		})
	}
}
