package runner

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/integration/need"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// diskUser gives a disk's runner what owners of several volumes would, and knows what each block has to be. One goroutine is the owners and the
// core; another one does what the core does when the bell rings.
type diskUser struct {
	t     *testing.T
	rng   *rand.Rand
	w     *Disk
	epoch raid.Epoch
	vols  []*modelVolume
	id    uint64
	reads map[uint64]modelRead
	waits map[uint64]bool // Starts and Fills that are not answered
	bad   int
	found int // blocks that were compared

	mu     sync.Mutex
	came   sync.Cond
	events []Event
}

const (
	modelRegions   = 16
	modelSentMax   = 64 // records that are not durable
	modelReadsMax  = 32
	modelBadMax    = 10
	modelSteps     = 4000 // of a life
	modelLives     = 3
	modelDiskBytes = 256 << 20
)

// modelVolume is what a volume's owner knows.
type modelVolume struct {
	id                  raid.VolumeID
	sent, acked, commit raid.Seq
	blocks              map[uint32][]modelBlock // by number, oldest first
}

// modelBlock is a version of a block; the zero one is of a block that was never written.
type modelBlock struct {
	seq  raid.Seq
	mark uint64
}

type modelRead struct {
	v *modelVolume
	s raid.Seq
}

// data ends with its own checksum, as what initiators write may: so all versions of a block have the same (B: C33).
// Its memory is new, so the race detector would spend much time here and find nothing.
//
//go:norace
func (b modelBlock) data() []byte {
	out := make([]byte, raid.BlockBytes)
	clear(out)
	if b.seq == 0 {
		return out
	}
	for i := 0; i < len(out); i += 8 {
		binary.LittleEndian.PutUint64(out[i:], b.mark*uint64(i+1))
	}
	end := len(out) - 4
	binary.LittleEndian.PutUint32(out[end:], raid.ChecksumOf(out[:end]))
	return out
}

// is reports whether data is this version.
func (b modelBlock) is(data []byte) bool { return bytes.Equal(data, b.data()) }

// version makes a block's next version.
func (v *modelVolume) version(no uint32) raid.Block {
	b := modelBlock{v.sent, uint64(v.id)<<48 | uint64(no)<<32 | uint64(v.sent)}
	v.blocks[no] = append(v.blocks[no], b)
	return v.block(no)
}

// block returns what a block has to be now, in memory that is overwritten when the disk is done with it.
func (v *modelVolume) block(no uint32) raid.Block {
	data := modelBlock{}.data()
	if all := v.blocks[no]; len(all) > 0 {
		data = all[len(all)-1].data()
	}
	return raid.Block{Gen: 1, No: no, Sum: raid.ChecksumOf(data), Data: data}
}

func spoilt(blocks []raid.Block) func() {
	return func() {
		for i := range blocks {
			copy(blocks[i].Data, garbage)
		}
	}
}

var garbage = bytes.Repeat([]byte{0xDB}, raid.BlockBytes)

// open begins a life of the disk; the returned function ends it.
func (u *diskUser) open(path string) (end func()) {
	u.t.Helper()
	dev, err := device.OpenFile(path)
	if err != nil {
		u.t.Fatal(err)
	}
	disk, err := store.Open(dev, store.Config{LateBytes: 4 << 20})
	if err != nil {
		u.t.Fatal(err)
	}
	bell, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		u.t.Fatal(err)
	}
	u.w = newRunner(path, disk, bell, u.posted)
	var wg sync.WaitGroup
	quiet := listen(u.t, bell, func() { u.w.CollectNow() })
	u.w.Start(&wg)
	return func() {
		u.w.Stop()
		wg.Wait()
		quiet()
	}
}

func (u *diskUser) posted(e *Event) {
	u.mu.Lock()
	defer u.mu.Unlock()
	c := *e
	c.Replies = slices.Clone(e.Replies)
	u.events = append(u.events, c)
	u.came.Broadcast()
}

// ask gives a request to the disk, partly to the core, partly to the runner.
func (u *diskUser) ask(v *modelVolume, r raid.DiskRequest) {
	u.id++
	r.Env().Vol, r.Env().Disk, r.Env().Epoch, r.Env().Stream, r.Env().ID = v.id, 3, u.epoch, 1, u.id
	switch r.(type) {
	case *raid.ReqFill, *raid.ReqStart:
		u.waits[r.Env().ID] = true
	}
	if rest, _ := u.w.StepNow([]raid.DiskRequest{r}); len(rest) > 0 {
		u.w.Enqueue(rest...)
	}
}

// until takes answers until done says yes.
func (u *diskUser) until(done func() bool) {
	u.t.Helper()
	for !done() {
		u.mu.Lock()
		for len(u.events) == 0 {
			u.came.Wait()
		}
		events := u.events
		u.events = nil
		u.mu.Unlock()
		for i := range events {
			if events[i].Failed != nil {
				u.t.Fatal(events[i].Failed)
			}
			for k := range events[i].Replies {
				u.answer(&events[i].Replies[k])
			}
		}
	}
}

func (u *diskUser) answer(r *raid.DiskReply) {
	u.t.Helper()
	v := u.vols[r.Vol-1]
	switch r.Kind {
	case raid.RepAck:
		v.acked = max(v.acked, r.Seq)
	case raid.RepFilled, raid.RepStarted:
		delete(u.waits, r.ID)
	case raid.RepRead:
		for i, data := range r.Blocks {
			u.compare(u.reads[r.ID], r, r.First+uint32(i), data)
		}
		delete(u.reads, r.ID)
		if r.Done != nil {
			r.Done()
		}
	case raid.RepNack:
		u.t.Fatalf("%+v", r)
	}
}

// compare judges a block that was read: it is the newest as of the read, or a later one that is committed, if the answer says so.
func (u *diskUser) compare(q modelRead, r *raid.DiskReply, no uint32, data []byte) {
	u.t.Helper()
	u.found++
	want, fits := modelBlock{}, false
	for _, b := range q.v.blocks[no] {
		if b.seq <= q.s {
			want = b
		} else {
			fits = fits || data != nil && b.seq <= q.v.commit && r.R > q.s && b.is(data)
		}
	}
	if fits || data != nil && want.is(data) {
		return
	}
	u.t.Errorf("volume %d block %d as of %d: not version %d (%q)", q.v.id, no, q.s, want.seq, r.Err)
	if u.bad++; u.bad == modelBadMax {
		u.t.FailNow()
	}
}

// write sends a record of a few neighbouring blocks.
func (u *diskUser) write(v *modelVolume, first, n uint32) {
	u.until(func() bool { return v.sent-v.acked < modelSentMax })
	v.sent++
	rec := &raid.Record{Epoch: u.epoch, Seq: v.sent, Prev: v.sent - 1, BID: uint64(v.sent), Parts: raid.DiskSet{3}}
	for i := range n {
		rec.Blocks = append(rec.Blocks, v.version(first+i))
	}
	u.ask(v, &raid.ReqPrepare{Rec: rec, Commit: v.commit, Touch: v.commit, Done: spoilt(rec.Blocks)})
}

func (u *diskUser) read(v *modelVolume, first, n uint32) {
	u.until(func() bool { return len(u.reads) < modelReadsMax })
	u.reads[u.id+1] = modelRead{v, v.commit}
	u.ask(v, &raid.ReqRead{Gen: 1, First: first, Count: n, S: v.commit, Touch: v.commit})
}

// settle waits for all answers, and commits.
func (u *diskUser) settle(v *modelVolume) {
	u.until(func() bool { return v.acked == v.sent && len(u.reads)+len(u.waits) == 0 })
	v.commit = v.sent
	u.ask(v, &raid.ReqCommit{Commit: v.commit, Touch: v.commit})
}

// fill replaces blocks of a region by what they have to be.
func (u *diskUser) fill(v *modelVolume, region, n uint32, resync bool) {
	r := &raid.ReqFill{Gen: 1, S: v.commit, R: v.commit, Region: region, Resync: resync}
	for i := range n {
		r.Blocks = append(r.Blocks, v.block(region*raid.BlocksPerRegion+i))
	}
	if resync {
		r.Done = spoilt(r.Blocks)
	}
	u.ask(v, r)
}

// takeover begins an epoch, after all that was asked in the last one. If the disk was away it has missed writes, of which a resync brings the regions.
func (u *diskUser) takeover(away bool) {
	u.epoch++
	for _, v := range u.vols {
		missed := map[uint32]bool{}
		for away && len(missed) < 3 {
			v.sent++
			no := u.rng.Uint32N(modelRegions * raid.BlocksPerRegion)
			v.version(no)
			missed[no/raid.BlocksPerRegion] = true
		}
		v.acked, v.commit = v.sent, v.sent
		u.ask(v, &raid.ReqFence{})
		u.ask(v, &raid.ReqStart{Hist: []raid.HistRange{{From: 1, To: u.epoch - 1, End: v.sent}}, End: v.sent, Acked: v.sent})
		u.until(func() bool { return len(u.waits) == 0 })
		if !away {
			continue
		}
		u.ask(v, &raid.ReqHeld{Gen: 1, Stale: 1})
		for region := range missed {
			u.fill(v, region, raid.BlocksPerRegion, true)
		}
		u.until(func() bool { return len(u.waits) == 0 })
		u.ask(v, &raid.ReqFill{S: v.sent, R: v.sent, Last: true, Resync: true})
		u.until(func() bool { return len(u.waits) == 0 })
	}
}

// step does one thing, mostly near where others were done.
func (u *diskUser) step(near uint32) {
	v := u.vols[u.rng.IntN(len(u.vols))]
	first, n := near*raid.BlocksPerRegion+u.rng.Uint32N(raid.BlocksPerRegion-16), 1+u.rng.Uint32N(16)
	switch k := u.rng.IntN(1000); {
	case k < 450:
		u.write(v, first, n)
	case k < 900:
		u.read(v, first, n)
	case k < 990:
		v.commit = v.acked
	case k < 994:
		u.read(v, near*raid.BlocksPerRegion, raid.BlocksPerRegion)
	case k < 997:
		time.Sleep(25 * time.Millisecond) // it is idle, and writes in place
	default:
		u.settle(v)
		u.fill(v, near, []uint32{1, 16, raid.BlocksPerRegion}[u.rng.IntN(3)], false)
		u.until(func() bool { return len(u.waits) == 0 })
	}
}

// life uses the disk from one opening to the next.
func (u *diskUser) life(path string) {
	end := u.open(path)
	defer end()
	for _, v := range u.vols {
		if u.epoch == 0 {
			u.ask(v, &raid.ReqShards{Shards: []raid.ShardRef{{Gen: 1, Regions: modelRegions}}})
		}
	}
	u.takeover(false)
	for n := range modelSteps {
		if n%(modelSteps/8) == modelSteps/8-1 {
			for _, v := range u.vols {
				u.settle(v)
			}
			u.takeover(u.rng.IntN(2) == 0)
		}
		u.step(uint32(n / 200 % modelRegions))
	}
	for _, v := range u.vols {
		u.settle(v)
		for region := range uint32(modelRegions) {
			u.read(v, region*raid.BlocksPerRegion, raid.BlocksPerRegion)
		}
		u.settle(v)
	}
}

// TestADiskHasWhatItWasGiven uses a disk as several owners would, through resyncs, repairs, takeovers and restarts: with the kernel's own
// asynchronous reads and writes, which no simulated device has, and in memory.
func TestADiskHasWhatItWasGiven(t *testing.T) {
	t.Run("file", func(t *testing.T) { useADisk(t, filepath.Join(t.TempDir(), "disk")) })
	t.Run("memory", func(t *testing.T) { useADisk(t, filepath.Join(need.Tmpfs(t, 1024), "disk")) })
}

func useADisk(t *testing.T, path string) {
	if err := device.CreateFile(path, modelDiskBytes); err != nil {
		t.Fatal(err)
	}
	dev, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	err = store.Format(dev, store.Identity{Disk: 3}, store.FormatOptions{JournalBytes: 32 << 20})
	if err := errors.Join(err, dev.Close()); err != nil {
		t.Fatal(err)
	}
	seed := need.Seed(t)
	u := &diskUser{t: t, rng: rand.New(rand.NewPCG(seed, 1)), reads: map[uint64]modelRead{}, waits: map[uint64]bool{}}
	u.came.L = &u.mu
	for i := range raid.VolumeID(2) {
		u.vols = append(u.vols, &modelVolume{id: i + 1, blocks: map[uint32][]modelBlock{}})
	}
	for range modelLives {
		u.life(path)
	}
	t.Logf("%d blocks compared", u.found)
}
