package disktest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

func TestWhatAnIdleDiskDoesWhen(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	r.committed(1, 5, 1)
	r.rest()
	r.committed(1, 5, 1)
	r.pass(100 * time.Millisecond)
	r.committed(1, 6, 1)
	before := r.disk.Status()
	for _, step := range []struct {
		what                         string
		after                        time.Duration
		applied, groups, checkpoints uint64
	}{
		{"it may still be busy", 50 * time.Millisecond, 0, 0, 0},
		{"it writes the record in place", 50 * time.Millisecond, 1, 0, 0},
		{"it waits for further writes", 300 * time.Millisecond, 1, 0, 0},
		{"it proves that the last group was durable", 200 * time.Millisecond, 1, 1, 0},
		{"it waits again", time.Second, 1, 1, 0},
		{"it makes a checkpoint", time.Second, 1, 1, 1},
		{"it has nothing more to do", 5 * time.Second, 1, 1, 1},
	} {
		r.pass(step.after)
		now := r.disk.Status()
		if now.Applied-before.Applied != step.applied || now.Groups-before.Groups != step.groups ||
			now.Checkpoints-before.Checkpoints != step.checkpoints {
			t.Fatalf("%s: %+v, before %+v", step.what, now, before)
		}
	}
}

func TestADiskThatWaitsForItsJournalIsNotIdle(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	r.committed(1, 5, 1)
	r.post(r.prepare(1, 6, 1))
	job := r.disk.BeginSync()
	for range 3 {
		r.now += 1e9
		r.background()
	}
	if r.finishAfter(job, 100*time.Millisecond); r.disk.SyncWanted() {
		t.Error("an empty group is wanted")
	}
	if r.nextJob() != nil {
		t.Error("it is idle although its write has just ended")
	}
	if applied := r.disk.Status().Applied; applied > 0 {
		t.Errorf("%d records were applied", applied)
	}
}

func TestNoCheckpointBeginsWhileAnEntryIsNotDurable(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	r.post(r.prepare(1, 5, 1))
	before := r.disk.Status().Checkpoints
	for range 3 {
		r.now += 3e9
		r.background()
	}
	if made := r.disk.Status().Checkpoints - before; made > 0 {
		t.Errorf("%d checkpoints", made)
	}
}

func TestAConversionEndsWhenTheSuperblocksShowIt(t *testing.T) {
	r := rigWith(t, memory(), longFormat)
	before := r.disk.Status().Checkpoints
	if r.convert(store.FormatLong); r.disk.Status().Checkpoints != before {
		t.Error("a disk is converted twice")
	}
	dev := device.NewFaultDevice(memory())
	r = rigWith(t, dev, store.Config{})
	dev.Set(device.Faults{Read: errFlaky})
	if done, err := r.disk.Convert(store.FormatLong); done || !errors.Is(err, errFlaky) {
		t.Errorf("the superblocks cannot be read: %v", err)
	}
}

func TestSealWritesAnEmptyGroup(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	before := r.disk.Status().Groups
	r.disk.Seal()
	if r.sync(); r.disk.Status().Groups != before+1 {
		t.Errorf("%d groups were written", r.disk.Status().Groups-before)
	}
}

func TestBackgroundSaysWhetherWorkIsLeft(t *testing.T) {
	for name, c := range map[string]struct {
		request raid.DiskRequest
		reply   raid.ReplyKind
	}{
		"pages of a shard":  {shardsOf(largerShard), raid.RepShards},
		"a wipe":            {&raid.ReqWipe{Shards: rigShards}, raid.RepWiped},
		"a scan of regions": {&raid.ReqRegions{Gen: 1}, raid.RepRegions},
	} {
		r := rigWith(t, memory(), store.Config{})
		r.config.AtOnce = 2
		r.reopen()
		out := r.all(c.request)
		for r.background() {
		}
		if len(out) > 0 || countOf(append(r.disk.Step(r.now, nil), r.sync()...), c.reply) != 1 {
			t.Errorf("%s is answered immediately, or not when the work has ended", name)
		}
	}
}

func TestADiskInMemoryNeedsNoJobs(t *testing.T) {
	dev := memory()
	dev.Memory = true
	r := rigWith(t, dev, store.Config{})
	r.committed(1, 0, 4)
	r.post(r.prepare(1, 9, 1))
	job := r.disk.BeginSync()
	if !job.Quick() || !job.Group() {
		t.Error("a short group is not quick")
	}
	r.disk.EndSync(job, job.Run())
	r.background()
	if more, job, err := r.disk.BeginBackground(r.now + 1e9); !more || job != nil || r.disk.Status().Applied != 1 {
		t.Errorf("more: %t, job %v, %v: %+v", more, job, err, r.disk.Status())
	}
	r.post(r.prepare(1, 0, 100))
	if job = r.disk.BeginSync(); job.Quick() {
		t.Error("a long group is quick")
	}
	r.disk.EndSync(job, job.Run())
	r.commit(1, 3)
	if r.post(&raid.ReqVerify{}); r.disk.Load().Backlog > 0 {
		t.Errorf("requests leave a backlog to others: %+v", r.disk.Load())
	}
	r.post(refillOf(1, 3, 1))
	if r.disk.BeginSync().Quick() {
		t.Error("writing a region in place is quick")
	}
}

func TestAnIdleCheckpointLeavesLongSyncsToAJob(t *testing.T) {
	for _, hardDisk := range []bool{false, true} {
		dev := memory()
		r := rigWith(t, dev, store.Config{HardDisk: hardDisk})
		r.want(refillOf(1, 1, 0), raid.RepFilled)
		r.want(refillOf(1, 1, 1), raid.RepFilled)
		before, jobs := r.disk.Status().Checkpoints, 0
		for ; r.disk.Status().Checkpoints == before && jobs < 10; jobs++ {
			r.now += 3e9
			syncs := dev.Syncs()
			r.background()
			if !r.disk.SyncWanted() {
				continue
			}
			job := r.disk.BeginSync()
			if r.background(); dev.Syncs() > syncs {
				t.Fatalf("hard disk: %t; the holder of the disk waits for a sync", hardDisk)
			}
			r.disk.EndSync(job, job.Run())
		}
		if jobs < 2 || jobs == 10 {
			t.Errorf("hard disk: %t; the checkpoint has taken %d turns", hardDisk, jobs)
		}
	}
}

// S4: each step of a checkpoint counts only after a sync that began after it.
func TestACheckpointUnderLoadWaitsForItsOwnSyncs(t *testing.T) {
	dev := memory()
	r := rigWith(t, dev, store.Config{})
	r.committed(1, 5, 1)
	r.apply()
	r.disk.SetHardDisk(true)
	r.disk.SetHardDisk(false)
	before, syncs := r.disk.Status().Checkpoints, dev.Syncs()
	for turn := 0; r.disk.Status().Checkpoints == before; turn++ {
		if turn > 10 {
			t.Fatal("the checkpoint does not end")
		}
		for range 3 {
			r.post(r.prepare(1, 6, 1))
			job := r.disk.BeginSync()
			if r.disk.SyncWanted() && r.prev[1] == 2 {
				t.Fatal("it wants a sync before its pages are written")
			}
			r.disk.EndSync(job, job.Run())
		}
		if r.disk.Status().Checkpoints == before {
			job := r.disk.BeginSync()
			r.disk.EndSync(job, job.Run())
		}
	}
	if dev.Syncs() != syncs+2 {
		t.Errorf("the checkpoint has ended after %d syncs", dev.Syncs()-syncs)
	}
}

// With a single valid checkpoint, a power cut during the next one would cost the disk.
func TestACorruptCheckpointIsReplacedBeforeTheValidOne(t *testing.T) {
	for name, harm := range map[string]func(r *rig, dev *Device){
		"nothing":        func(*rig, *Device) {},
		"its superblock": func(r *rig, dev *Device) { eraseNewest(r.t, dev) },
		"its image":      func(r *rig, dev *Device) { dev.Rot(r.areas().Image.Offset+r.areas().Image.Bytes/2, 512*8) },
	} {
		dev := memory()
		r := rigWith(t, dev, store.Config{})
		r.committed(1, 5, 1)
		r.rest()
		r.committed(1, 6, 1)
		r.rest()
		harm(r, dev)
		r.committed(1, 7, 1)
		r.checkpoint()
		eraseNewest(t, dev)
		if _, err := store.Check(dev, nil); err != nil {
			t.Fatalf("%s is corrupt: the checkpoint before the newest is lost: %v", name, err)
		}
		r.reopen()
		r.expect(1, 3, 7, 3)
	}
}

func TestWhatANonBlockingHolderLeavesOfASync(t *testing.T) {
	for name, c := range map[string]struct {
		request func(r *rig) raid.DiskRequest
		left    bool
	}{
		"a record": {func(r *rig) raid.DiskRequest { return r.prepare(1, 5, 1) }, false},
		"a repair": {func(*rig) raid.DiskRequest { return fillOf(1, 0, 0, 0, 5, 1) }, true},
		"a resync": {func(*rig) raid.DiskRequest { return refillOf(1, 1, 0) }, true},
		"the first group of a checkpoint": {func(r *rig) raid.DiskRequest {
			r.committed(1, 5, 1)
			r.apply()
			r.disk.SetHardDisk(true)
			return r.prepare(1, 6, 1)
		}, true},
	} {
		dev := memory()
		r := rigWith(t, dev, store.Config{})
		r.post(c.request(r))
		r.disk.Hurry(true)
		job := r.disk.BeginSync()
		err := job.Run()
		writes := dev.Ops()
		out := r.disk.EndSync(job, err)
		if out = append(out, r.disk.Step(r.now, nil)...); r.disk.Left() != c.left || dev.Ops() > writes {
			t.Errorf("%s: work is left: %t, after %d writes", name, r.disk.Left(), dev.Ops()-writes)
		}
		r.disk.Hurry(false)
		if out = append(out, r.disk.Step(r.now, nil)...); len(out) != 1 || r.disk.Left() {
			t.Errorf("%s: %+v", name, out)
		}
	}
}

func TestANonBlockingHolderKeepsTheOrderOfRequests(t *testing.T) {
	dev := memory()
	r := rigWith(t, dev, store.Config{})
	r.disk.Hurry(true)
	writes := dev.Ops()
	for i, wantLeft := range []int{0, 1, 2} { // the second does not fit into the group
		r.post(r.prepare(1, 0, []uint32{200, 200, 1}[i]))
		if left := r.disk.RequestsLeft(); left != wantLeft || dev.Ops() > writes {
			t.Fatalf("record %d: %d requests are left, after %d writes", i+1, left, dev.Ops()-writes)
		}
	}
	r.disk.Hurry(false)
	r.all(&raid.ReqVerify{})
	r.expect(1, 3, 0, 3)
}

func TestAnOutageIsProbedOnceASecondUntilItEnds(t *testing.T) {
	watched := &watchedDevice{Device: memory()}
	dev := device.NewFaultDevice(watched)
	r := rigWith(t, dev, store.Config{})
	r.committed(1, 5, 1)
	r.rest()
	dev.Set(device.Faults{Read: errFlaky})
	r.refused(readOf(1, 5), "nothing can be read")
	dev.Set(device.Faults{})
	for _, period := range []struct {
		length time.Duration
		reads  int
	}{{900 * time.Millisecond, 0}, {200 * time.Millisecond, 1}, {5 * time.Second, 0}} {
		watched.blocking = 0
		if r.pass(period.length); watched.blocking != period.reads {
			t.Errorf("%d reads in the period of %v", watched.blocking, period.length)
		}
	}
}

func TestADiskSaysWhyLongWritesAreWrittenTwice(t *testing.T) {
	for name, c := range map[string]struct {
		config store.Config
		memory bool
		says   string
		pieces int
	}{
		"the newest format": {longFormat, false, "", 0},
		"in memory":         {longFormat, true, "in memory", 0},
		"a hard disk":       {store.Config{HardDisk: true}, false, "", 1},
		"the first format":  {store.Config{}, false, "earlier release", 1},
		"the second format": {store.Config{Format: store.FormatBlank}, false, "earlier release", 0},
	} {
		dev := memory()
		dev.Memory = c.memory
		usage := rigWith(t, dev, c.config).disk.Usage()
		if !strings.Contains(usage.Twice, c.says) || (usage.Twice == "") != (c.says == "") ||
			len(usage.Pieces) != c.pieces {
			t.Errorf("%s: %+v", name, usage)
		}
	}
}

func TestADiskKnowsItsOwnDevice(t *testing.T) {
	dev := memory()
	r := rigWith(t, dev, store.Config{})
	if err := r.disk.Answers(); err != nil {
		t.Fatal(err)
	}
	if err := store.Format(dev, store.Identity{UUID: [16]byte{9}}, store.FormatOptions{Force: true}); err != nil {
		t.Fatal(err)
	}
	if err := store.SetIdentity(dev, store.Identity{UUID: [16]byte{9}}); err != nil {
		t.Fatal(err)
	}
	if err := r.disk.Answers(); !errors.Is(err, store.ErrForeign) {
		t.Errorf("another disk is in its place: %v", err)
	}
}

// Beginning a checkpoint, and assigning its pages, each go through all chunks of the disk.
func TestANonBlockingHolderLeavesOnlyCheckpointsOfLargeDisks(t *testing.T) {
	for name, c := range map[string]struct {
		size                     int64
		checkpoint, memory, left bool
	}{
		"a group of a large disk":      {20 << 30, false, false, false},
		"a checkpoint of a large disk": {20 << 30, true, false, true},
		"a checkpoint of a small disk": {testBytes, true, false, false},
		"a checkpoint in memory":       {testBytes, true, true, false},
	} {
		dev := New(c.size, 1)
		dev.Memory = c.memory
		r := rigWith(t, dev, store.Config{})
		if c.checkpoint {
			r.disk.SetHardDisk(true)
			r.disk.SetHardDisk(false)
		}
		for i := range 2 { // only the first group begins the checkpoint
			left := c.left && i == 0
			r.disk.Hurry(true)
			if r.post(r.prepare(1, 5, 1)); r.disk.SyncWanted() == left || r.disk.Left() != left {
				t.Errorf("%s: group %d is left: %t", name, i, r.disk.Left())
			}
			r.disk.Hurry(!left)
			job := r.disk.BeginSync()
			r.disk.Hurry(true)
			out := r.disk.EndSync(job, job.Run())
			if (len(out) == 0) != left || (i == 0 && r.disk.Left() != (c.checkpoint && !c.memory)) {
				t.Errorf("%s: group %d brings %d replies; work is left: %t", name, i, len(out), r.disk.Left())
			}
			r.disk.Hurry(false)
			r.disk.Step(r.now, nil)
			if r.disk.SyncWanted() {
				r.disk.BeginSync() // a flush, which takes its time
			}
		}
	}
}

// Each sync of a hard disk holds up the journal for a seek for each page.
func TestAHardDiskWritesACheckpointInSortedSteps(t *testing.T) {
	dev := &orderedDevice{Device: New(8<<30, 1)}
	r := rigWith(t, dev, store.Config{Format: store.FormatBlank, HardDisk: true})
	r.all(shardsOf(extents(1, 8000)...))
	r.rest()
	for region := uint32(40); region > 0; region-- {
		r.all(fillIn(otherExtent, partOf(1, 5, (region-1)*200)))
	}
	dev.pages, dev.chunks = r.areas().Pages, nil
	r.disk.SetHardDisk(false)
	r.disk.SetHardDisk(true)
	group := func() {
		r.post(r.prepare(1, 5, 1))
		r.finishAfter(r.disk.BeginSync(), 0)
	}
	group()
	step := len(dev.chunks)
	group() // while the sync is wanted
	flush := r.disk.BeginSync()
	group() // while it runs
	if step == 0 || step >= 80 || len(dev.chunks) != step {
		t.Fatalf("%d pages in the first step, %d before its sync has ended", step, len(dev.chunks))
	}
	r.finishAfter(flush, 0)
	if r.sync(); len(dev.chunks) != 80 || !slices.IsSorted(dev.chunks) {
		t.Errorf("it writes the pages of the chunks %v", dev.chunks)
	}
}

// orderedDevice records the chunks whose checksum pages are written.
type orderedDevice struct {
	*Device
	pages  store.Area
	chunks []int64
}

func (d *orderedDevice) WriteAt(p []byte, off int64) (int, error) {
	if at := off - d.pages.Offset; at >= 0 && at < d.pages.Bytes {
		d.chunks = append(d.chunks, at/8192)
	}
	return d.Device.WriteAt(p, off)
}

// S3: the owner's commit point may be ahead of what this disk has made durable.
func TestACommittedRecordIsNotWrittenInPlaceBeforeItIsDurable(t *testing.T) {
	r := rigWith(t, memory(), store.Config{LateBytes: 1})
	r.commit(1, 9)
	r.post(r.prepare(1, 5, 1))
	if r.nextJob() != nil {
		t.Error("a job has begun")
	}
	if r.sync(); r.nextJob() == nil {
		t.Error("no job begins when the record is durable")
	}
}

func TestUncommittedRecordsDoNotHastenWriteBack(t *testing.T) {
	r := rigWith(t, memory(), store.Config{LateBytes: 64 << 10})
	r.committed(1, 5, 1)
	if r.backlog(1, 4, false); r.nextJob() != nil {
		t.Error("a job has begun")
	}
}

func TestOnlyAHardDiskSyncsAfterWriteBack(t *testing.T) {
	for _, hardDisk := range []bool{false, true} {
		dev := memory()
		r := rigWith(t, dev, store.Config{HardDisk: hardDisk})
		r.committed(1, 5, 1)
		job, syncs := r.aside(), dev.Syncs()
		if err := job.Run(); err != nil || (dev.Syncs() > syncs) != hardDisk {
			t.Errorf("hard disk: %t; %d syncs, %v", hardDisk, dev.Syncs()-syncs, err)
		}
	}
}

func TestOpenReportsProgressWhileItWrites(t *testing.T) {
	r, last := rigWith(t, memory(), store.Config{}), 0
	r.committed(1, 5, 1)
	r.config.Progress = func(percent int) { last = percent }
	if r.open(); last != 99 {
		t.Errorf("it ends at %d %%", last)
	}
}

func TestANonBlockingHolderLeavesLongCopies(t *testing.T) {
	r, _ := longRigOf(t, 160<<20, 128<<20)
	var reqs []raid.DiskRequest
	for range 5 {
		stream := raid.Envelope{Vol: 1, Epoch: r.epoch[1], Stream: 1}
		reqs = append(reqs, &raid.ReqPrepare{Envelope: stream, Rec: blankRecord(r, 0, whole)})
	}
	r.disk.Hurry(true)
	if r.disk.Step(r.now, reqs); r.disk.RequestsLeft() != 1 || r.disk.SyncWanted() {
		t.Errorf("%d requests are left; it is to form the group: %t", r.disk.RequestsLeft(), r.disk.SyncWanted())
	}
}
