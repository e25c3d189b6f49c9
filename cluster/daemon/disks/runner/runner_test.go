package runner

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"clade/cluster/local/clock"
	"clade/integration/need"
	"clade/integration/wait"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// testRunner is a disk's runner and what it has posted.
type testRunner struct {
	*Disk
	faults *device.FaultDevice
	wg     sync.WaitGroup
	rung   atomic.Int64

	mu      sync.Mutex
	events  []Event
	arrived *sync.Cond
}

// newFormatted returns the device of a new disk, and its path.
func newFormatted(t *testing.T) (string, device.Device) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "disk")
	if err := device.CreateFile(path, 64<<20); err != nil {
		t.Fatal(err)
	}
	dev, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Format(dev, store.Identity{Disk: 3}, store.FormatOptions{JournalBytes: 8 << 20}); err != nil {
		t.Fatal(err)
	}
	return path, dev
}

// newRunner returns the runner of disk 3, which posts to one place from all goroutines.
func newRunner(path string, disk *store.Disk, bell int, post func(*Event)) *Disk {
	took := func() prometheus.Observer { return prometheus.NewHistogram(prometheus.HistogramOpts{}) }
	return New(disk, Options{ID: 3, Path: path, Bell: bell, Post: post, PostNow: post, Stats: Stats{took(), took(), prometheus.NewCounter(prometheus.CounterOpts{})}})
}

// newTestRunner returns a runner of a new disk. bell: the disk may do writes by itself.
func newTestRunner(t *testing.T, bell bool) *testRunner {
	t.Helper()
	path, dev := newFormatted(t)
	w := &testRunner{faults: device.NewFaultDevice(dev)}
	w.arrived = sync.NewCond(&w.mu)
	disk, err := store.Open(w.faults, store.Config{})
	if err != nil {
		t.Fatal(err)
	}
	fd := -1
	if bell {
		if fd, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err != nil {
			t.Fatal(err)
		}
	}
	w.Disk = newRunner(path, disk, fd, w.posted)
	if bell {
		t.Cleanup(listen(t, fd, func() {
			w.rung.Add(1)
			w.CollectNow()
		}))
	}
	w.Start(&w.wg)
	t.Cleanup(func() {
		w.Stop()
		w.wg.Wait()
	})
	for _, r := range []raid.DiskRequest{&raid.ReqShards{Shards: []raid.ShardRef{{Gen: 1, Regions: 2}}}, &raid.ReqFence{}, &raid.ReqStart{Envelope: raid.Envelope{Stream: 1}}} {
		w.give(r)
	}
	w.wait(3)
	return w
}

// listen has ring called when the bell rings, as the core does, until the returned function is called.
func listen(t *testing.T, bell int, ring func()) (end func()) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		var count [8]byte
		for {
			if _, err := unix.Read(bell, count[:]); err != nil || count[7] != 0 {
				return
			}
			ring()
		}
	}()
	return func() {
		last := [8]byte{7: 1}
		if _, err := unix.Write(bell, last[:]); err != nil {
			t.Error(err)
		}
		<-ended
		_ = unix.Close(bell) // of a test
	}
}

func (w *testRunner) posted(e *Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, *e)
	w.arrived.Broadcast()
}

// give does what the core does with requests. It reports whether the core has executed some of them.
func (w *testRunner) give(reqs ...raid.DiskRequest) bool {
	address(reqs)
	n := len(reqs)
	if reqs, _ = w.StepNow(reqs); len(reqs) > 0 {
		w.Enqueue(reqs...)
	}
	return len(reqs) < n
}

// giveCore waits until the core has executed r: the runner's goroutine may hold an idle disk for a moment.
func (w *testRunner) giveCore(r raid.DiskRequest) {
	reqs := []raid.DiskRequest{r}
	address(reqs)
	for len(reqs) > 0 {
		reqs, _ = w.StepNow(reqs)
		time.Sleep(time.Millisecond)
	}
}

func address(reqs []raid.DiskRequest) {
	for _, r := range reqs {
		r.Env().Vol, r.Env().Epoch, r.Env().Disk = 1, 1, 3
	}
}

// replies returns the answers so far. Under mu.
func (w *testRunner) replies() []raid.DiskReply {
	var out []raid.DiskReply
	for _, e := range w.events {
		out = append(out, e.Replies...)
	}
	return out
}

func (w *testRunner) until(done func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for !done() {
		w.arrived.Wait()
	}
}

func (w *testRunner) wait(replies int) { w.until(func() bool { return len(w.replies()) >= replies }) }

// TestCoreAndRunnerShareADisk gives a stream of records and reads to a disk, partly to the core, partly to the runner: each record must find the
// one before it, and each read what was written before it, or is refused for no reason.
func TestCoreAndRunnerShareADisk(t *testing.T) {
	t.Run("goroutines wait", func(t *testing.T) { shareADisk(t, newTestRunner(t, false)) })
	t.Run("the disk rings", func(t *testing.T) {
		w := newTestRunner(t, true)
		shareADisk(t, w)
		if w.rung.Load() == 0 {
			needDirect(t)
		}
	})
}

func shareADisk(t *testing.T, w *testRunner) {
	t.Helper()
	rng := rand.New(rand.NewPCG(1, 1))
	const records = 1500
	byCore, byRunner, id := 0, 0, uint64(0)
	var converted chan bool // meanwhile the disk gets another format
	for seq := raid.Seq(1); seq <= records; {
		var reqs []raid.DiskRequest
		for range rng.IntN(stepNowMax+4) + 1 { // sometimes too many for the core
			b := make([]byte, raid.BlockBytes)
			b[0], b[1] = byte(seq), byte(seq>>8)
			rec := &raid.Record{Epoch: 1, Seq: seq, Prev: seq - 1, BID: uint64(seq), Parts: raid.DiskSet{3}, Blocks: []raid.Block{{Gen: 1, No: uint32(seq % 500), Data: b}}}
			id++
			reqs = append(reqs, &raid.ReqPrepare{Envelope: raid.Envelope{Stream: 1}, Rec: rec, Commit: seq - 1, Touch: seq - 1},
				&raid.ReqRead{Envelope: raid.Envelope{Stream: 1, ID: id}, Gen: 1, First: uint32(seq % 500), Count: 1, S: seq})
			seq++
		}
		if converted == nil && seq > records/2 {
			converted = make(chan bool, 1)
			go func() { converted <- w.Convert(store.FormatLong) }()
		}
		if w.give(reqs...) {
			byCore++
		} else {
			byRunner++
		}
		if rng.IntN(4) == 0 {
			w.until(func() bool { return acked(w.replies()) >= seq-1 })
		}
	}
	if !<-converted {
		t.Error("the disk was not converted")
	}
	last := id
	w.until(func() bool { rs := w.replies(); return acked(rs) >= records && reads(rs) == last }) // those that the device does end in any order
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.replies()[3:] {
		if r.Kind == raid.RepAck {
			continue
		}
		if r.Kind != raid.RepRead {
			t.Fatalf("%+v", r)
		}
		found := uint64(r.Blocks[0][0]) | uint64(r.Blocks[0][1])<<8
		if late := uint64(r.R) > r.ID && found > r.ID && (found-r.ID)%500 == 0; found != r.ID && !late {
			t.Fatalf("read %d finds %d, of a region that changed at %d", r.ID, found, r.R)
		}
	}
	if byCore == 0 || byRunner == 0 {
		t.Errorf("%d times the core, %d times the runner: one of the two is not tried", byCore, byRunner)
	}
}

// acked returns what the newest acknowledgement says.
func acked(rs []raid.DiskReply) (seq raid.Seq) {
	for _, r := range rs {
		if r.Kind == raid.RepAck {
			seq = max(seq, r.Seq)
		}
	}
	return seq
}

// reads returns how many reads were answered.
func reads(rs []raid.DiskReply) (n uint64) {
	for _, r := range rs {
		if r.Kind == raid.RepRead {
			n++
		}
	}
	return n
}

// What the disk has to read the device reads by itself, and the core answers it when the bell rings; if it cannot, somebody else reads.
func TestTheDeviceReads(t *testing.T) {
	w := newTestRunner(t, true)
	const blocks = 100
	rec := &raid.Record{Epoch: 1, Seq: 1, BID: 1, Parts: raid.DiskSet{3}}
	for no := range uint32(blocks) {
		b := make([]byte, raid.BlockBytes)
		b[0] = byte(no)
		rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: no, Data: b})
	}
	w.give(&raid.ReqPrepare{Envelope: raid.Envelope{Stream: 1}, Rec: rec}, &raid.ReqCommit{Envelope: raid.Envelope{Stream: 1}, Commit: 1, Touch: 1})
	applied := func() bool {
		w.own.Lock()
		defer w.own.Unlock()
		return w.disk.Status().Applied > 0
	}
	wait.Until(t, "the records are applied", applied)
	rung := w.rung.Load()
	for round := range uint64(3) {
		for no := range uint64(blocks) {
			w.give(&raid.ReqRead{Envelope: raid.Envelope{Stream: 1, ID: round*blocks + no + 1}, Gen: 1, First: uint32(no), Count: 1, S: 1})
		}
		w.until(func() bool { return reads(w.replies()) == (round+1)*blocks })
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.replies() {
		if r.Kind == raid.RepRead && (r.Blocks[0] == nil || r.Blocks[0][0] != byte((r.ID-1)%blocks)) {
			t.Fatalf("read %d finds something else", r.ID)
		}
	}
	if w.rung.Load() == rung {
		needDirect(t)
	}
}

// needDirect ends a test in which the disk has done nothing by itself.
func needDirect(t *testing.T) {
	t.Helper()
	need.Missing(t, "a temporary directory on a file system with O_DIRECT: the disk has done nothing by itself")
}

func TestADiskFailsWhileTheCoreUsesIt(t *testing.T) {
	for _, bell := range []bool{false, true} {
		failWhileUsed(t, newTestRunner(t, bell))
	}
}

func failWhileUsed(t *testing.T, w *testRunner) {
	t.Helper()
	w.faults.Set(device.Faults{Sync: unix.EIO})
	rec := &raid.Record{Epoch: 1, Seq: 1, BID: 1, Parts: raid.DiskSet{3}, Blocks: []raid.Block{{Gen: 1, Data: make([]byte, raid.BlockBytes)}}}
	w.giveCore(&raid.ReqPrepare{Envelope: raid.Envelope{Stream: 1}, Rec: rec})
	<-w.done
	w.until(func() bool { return w.events[len(w.events)-1].Failed != nil })
	if w.give(&raid.ReqCommit{Envelope: raid.Envelope{Stream: 1}, Commit: 1, Touch: 1}) {
		t.Error("the core still uses a disk that has failed")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.replies()[3:] {
		if r.Kind == raid.RepAck {
			t.Errorf("acknowledged what the disk could not write: %+v", r)
		}
	}
	if err := w.events[len(w.events)-1].Failed; !errors.Is(err, unix.EIO) {
		t.Errorf("it is said to have failed by %v", err)
	}
}

// What the device has begun is not forgotten for a later job: its outcome may have been taken by a flush in another call, but it counts until
// it is ended, and a runner does not stop before.
func TestAStartedJobIsKept(t *testing.T) {
	w := newTestRunner(t, true)
	w.own.Lock()
	defer w.own.Unlock()
	w.await()
	r := &raid.ReqPrepare{Envelope: raid.Envelope{Stream: 1}, Rec: &raid.Record{Epoch: 1, Seq: 1, BID: 1, Parts: raid.DiskSet{3},
		Blocks: []raid.Block{{Gen: 1, Data: make([]byte, raid.BlockBytes)}}}}
	address([]raid.DiskRequest{r})
	w.disk.Step(clock.NearBootNs(), []raid.DiskRequest{r})
	first, next := &store.SyncJob{}, w.disk.BeginSync()
	w.started.job = first
	w.syncing++
	if launched := w.launch(next, w.posted); launched || w.started.job != first {
		t.Errorf("launched %v, and the first one is forgotten", launched)
	}
	w.started.job = nil
	w.end(next, next.Run(), clock.NearBootNs(), w.posted)
}

// The goroutine that has written records in place goes on with the next ones: else a disk that is far behind gets on by one piece each time that its runner
// happens to wake.
func TestWhoWritesInPlaceGoesOn(t *testing.T) {
	path, dev := newFormatted(t)
	disk, err := store.Open(dev, store.Config{LateBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	w := newRunner(path, disk, -1, func(*Event) {}) // without goroutines: the test is the one that writes
	const records, blocks = 10, 50
	reqs := []raid.DiskRequest{&raid.ReqShards{Shards: []raid.ShardRef{{Gen: 1, Regions: 2}}}, &raid.ReqFence{}, &raid.ReqStart{Envelope: raid.Envelope{Stream: 1}}}
	for seq := range raid.Seq(records) {
		rec := &raid.Record{Epoch: 1, Seq: seq + 1, Prev: seq, BID: 1, Parts: raid.DiskSet{3}}
		for i := range uint32(blocks) {
			rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: uint32(seq)*blocks + i, Data: make([]byte, raid.BlockBytes)})
		}
		reqs = append(reqs, &raid.ReqPrepare{Envelope: raid.Envelope{Stream: 1}, Rec: rec})
	}
	reqs = append(reqs, &raid.ReqCommit{Envelope: raid.Envelope{Stream: 1}, Commit: records, Touch: records})
	address(reqs)
	disk.Step(clock.NearBootNs(), reqs)
	for disk.SyncWanted() {
		job := disk.BeginSync()
		disk.EndSync(job, job.Run())
	}
	_, job := w.background(clock.NearBootNs())
	for job != nil {
		job = w.ended(job, job.Run(), clock.NearBootNs())
	}
	if n := disk.Status().Applied; n < records {
		t.Errorf("%d of %d records are in place, and nobody goes on", n, records)
	}
}

// A disk that the core gives requests to has no longer a queue than one that it does not: what the core has to leave counts.
func TestTheCoreLeavesNoMoreThanTheQueueTakes(t *testing.T) {
	path, dev := newFormatted(t)
	disk, err := store.Open(dev, store.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	w := newRunner(path, disk, -1, func(*Event) {}) // run does not get the processor
	var reqs []raid.DiskRequest
	for range stepNowMax {
		reqs = append(reqs, &raid.ReqVerify{})
	}
	for given := 0; given <= QueueMax+stepNowMax; given += len(reqs) {
		if rest, _ := w.StepNow(reqs); len(rest) > 0 && !w.Enqueue(rest...) {
			return
		}
	}
	t.Errorf("more than %d requests wait, %d of them in the queue", QueueMax, w.Depth())
}

// slowClose is a block device whose last user has to wait until what is in its cache is written, or given up: until end is closed.
type slowClose struct {
	device.Device
	end chan struct{}
}

func (d *slowClose) Close() error {
	<-d.end
	return d.Device.Close()
}

// A disk's error is told when it happens, not when its device has been closed.
func TestADiskThatIsSlowToCloseHasFailedAtOnce(t *testing.T) {
	path, dev := newFormatted(t)
	closes := make(chan struct{})
	f := device.NewFaultDevice(&slowClose{dev, closes})
	disk, err := store.Open(f, store.Config{})
	if err != nil {
		t.Fatal(err)
	}
	failed := make(chan error, 1)
	w := newRunner(path, disk, -1, func(e *Event) {
		if e.Failed != nil {
			failed <- e.Failed
		}
	})
	w.Start(new(sync.WaitGroup))
	defer func() {
		close(closes)
		<-w.done
	}()
	f.Set(device.Faults{Sync: unix.EIO})
	reqs := []raid.DiskRequest{&raid.ReqShards{Shards: []raid.ShardRef{{Gen: 1, Regions: 2}}}}
	address(reqs)
	w.Enqueue(reqs...)
	select {
	case <-failed:
	case <-time.After(2 * time.Minute):
		t.Error("the core does not hear of it while the device is being closed")
	}
}
