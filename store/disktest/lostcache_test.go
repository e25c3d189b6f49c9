package disktest

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// lyingDevice acknowledges flushes, but may lose everything that was written since begin.
type lyingDevice struct {
	device.Device
	before map[int64][]byte // by page; nil: it is still honest
	writes []pageWrite
}

type pageWrite struct {
	off  int64
	data []byte
}

func (d *lyingDevice) begin() { d.before = map[int64][]byte{} }

func (d *lyingDevice) WriteThrough(p []byte, off int64) (int, error) { return d.WriteAt(p, off) }

func (d *lyingDevice) WriteAt(p []byte, off int64) (int, error) {
	for at := 0; at < len(p) && d.before != nil; at += device.PageBytes {
		page := off + int64(at)
		if d.before[page] == nil {
			d.before[page] = make([]byte, device.PageBytes)
			_, _ = d.ReadAt(d.before[page], page)
		}
		d.writes = append(d.writes, pageWrite{page, slices.Clone(p[at:min(at+device.PageBytes, len(p))])})
	}
	return d.Device.WriteAt(p, off)
}

// cut is a power cut that takes the pages for which lost is true.
func (d *lyingDevice) cut(lost func(off int64) bool) {
	for off, b := range d.before {
		_, _ = d.Device.WriteAt(b, off)
	}
	for _, w := range d.writes {
		if !lost(w.off) {
			_, _ = d.Device.WriteAt(w.data, w.off)
		}
	}
	d.before, d.writes = nil, nil
}

// cacheRig is a disk with volume 1 on a lyingDevice, and a model of the volume's blocks.
type cacheRig struct {
	*rig
	cache *lyingDevice
	seq   raid.Seq
	last  map[uint32][]byte // the contents of each written block

	sameSums bool // long writes have blocks with equal checksums too, as short ones always do
}

func newCacheRig(t testing.TB) *cacheRig {
	r := &cacheRig{cache: &lyingDevice{Device: New(32<<20, 1)}, last: map[uint32][]byte{}}
	r.rig = newRig(t, r.cache)
	r.long = true
	r.open()
	r.create(1)
	r.put(0, 3)
	r.put(300, 1)
	r.rest()
	r.cache.begin()
	return r
}

func (r *cacheRig) put(first, count uint32) {
	r.seq++
	rec := r.record(1, r.seq, first, count)
	for _, b := range rec.Blocks {
		if count >= 4 && !r.sameSums {
			b.Data[raid.BlockBytes-1] ^= byte(r.seq)
		}
		r.last[b.No] = slices.Clone(b.Data)
	}
	r.want(&raid.ReqPrepare{Rec: rec, Commit: r.seq - 1}, raid.RepAck)
	r.commit(1, r.seq)
}

// idle lets the disk work for a while. It makes a checkpoint 2 s after its last write.
func (r *cacheRig) idle(ms int) {
	for range ms / 50 {
		r.now += 50_000_000
		for r.background() {
		}
		r.sync()
	}
}

// reopen checks that the disk returns no wrong block, and lacks none that it has not reported. It
// returns whether a takeover would leave the disk out instead, and the number of reported blocks.
func (r *cacheRig) reopen() (leftOut bool, reported int) {
	r.open()
	hist := []raid.HistRange{{From: 1, To: r.epoch[1], End: r.seq}}
	report, started := r.takeover(1, r.epoch[1], hist, r.seq)
	if report.Damaged || report.EndSeq < r.seq {
		return true, 0
	}
	r.rest()
	bad := map[uint32]bool{}
	for _, run := range started.BadRuns() {
		for i := range run.Count {
			bad[run.First+i] = true
		}
	}
	if report.BadBlocks != (len(bad) > 0) {
		r.t.Fatalf("the report says %v, but %d blocks are bad", report.BadBlocks, len(bad))
	}
	for no := range uint32(4 * raid.BlocksPerRegion) {
		want := make([]byte, raid.BlockBytes)
		copy(want, r.last[no])
		if got := r.read(1, r.seq, no); !bytes.Equal(got, want) && (got != nil || !bad[no]) {
			r.t.Fatalf("block %d: unreadable %v, reported %v", no, got == nil, bad[no])
		}
	}
	return false, len(bad)
}

func (r *cacheRig) mustReport(blocks int) {
	if leftOut, reported := r.reopen(); leftOut || reported != blocks {
		r.t.Fatalf("left out: %v; %d blocks are reported, want %d", leftOut, reported, blocks)
	}
}

func (r *cacheRig) mustBeDamaged() {
	if leftOut, _ := r.reopen(); !leftOut {
		r.t.Fatal("the disk is trusted")
	}
}

var lostCacheStories = map[string]func(testing.TB){
	"RECENT_PAGES": restoresLostPages,
	"page and block": func(t testing.TB) { // the old page would vouch for the old block
		r := newCacheRig(t)
		r.put(1, 1)
		r.idle(2500)
		from := r.areas().Pages.Offset
		r.cache.cut(func(off int64) bool { return off >= from })
		r.mustReport(1)
	},
	"RECENT_BLOCKS": func(t testing.TB) {
		r := newCacheRig(t)
		r.put(1, 1)
		r.idle(2200)
		r.put(600, 2) // the next checkpoint lists the pages of both
		r.idle(2700)
		from := r.areas().Data.Offset
		r.cache.cut(func(off int64) bool { return off >= from })
		r.mustReport(3)
	},
	"LONG_LOST": func(t testing.TB) {
		r := newCacheRig(t)
		r.put(512, 8)
		from := r.areas().Data.Offset
		r.cache.cut(func(off int64) bool { return off >= from })
		r.mustReport(8)
	},
	"BAD_AGAIN": func(t testing.TB) { // the replay stores the lost blocks, and the power fails again
		r := newCacheRig(t)
		r.put(512, 8)
		from := r.areas().Data.Offset
		r.cache.cut(func(off int64) bool { return off >= from })
		r.mustReport(8)
		r.idle(2500)
		r.mustReport(8)
	},
	"BAD_KEPT": func(t testing.TB) { // no repair comes for a minute
		r := newCacheRig(t)
		r.put(1, 1)
		r.idle(2500)
		from := r.areas().Data.Offset
		r.cache.cut(func(off int64) bool { return off >= from })
		r.open()
		r.takeover(1, r.epoch[1], []raid.HistRange{{From: 1, To: r.epoch[1], End: r.seq}}, r.seq)
		r.idle(60_000)
		r.put(600, 1)
		r.idle(2500)
		r.mustReport(1)
		r.put(1, 1)
		r.idle(2500)
		r.mustReport(0)
	},
	"LONG_MISMATCH": func(t testing.TB) { // the chunk holds older blocks with the same checksums
		r := newCacheRig(t)
		r.sameSums = true
		r.put(512, 8)
		from := r.areas().Data.Offset
		for off := range r.cache.before {
			if off >= from {
				r.cache.before[off] = data(1, 99, 0)
			}
		}
		r.cache.cut(func(off int64) bool { return off >= from })
		r.mustReport(8)
	},
	"LOST_CHECKPOINTS": func(t testing.TB) { // a resync since then would have bypassed the journal
		r := newCacheRig(t)
		r.put(1, 1)
		r.idle(2200)
		r.put(2, 1)
		r.idle(2500)
		r.put(3, 1)
		to := r.areas().Journal.Offset
		r.cache.cut(func(off int64) bool { return off < to })
		r.mustBeDamaged()
	},
	"LOST_APPENDIX": func(t testing.TB) { // no superblock matches its image
		r := newCacheRig(t)
		r.put(1, 1)
		r.idle(2200)
		r.put(2, 1)
		r.idle(2500)
		r.cache.cut(func(off int64) bool { return off < 2*device.PageBytes })
		r.mustBeDamaged()
	},
}

func TestLostCacheStories(t *testing.T) {
	for name, tell := range lostCacheStories {
		t.Run(name, func(t *testing.T) { tell(t) })
	}
}

// restoresLostPages loses only pages. Their checksums are computed again from the blocks.
func restoresLostPages(t testing.TB) {
	r := newCacheRig(t)
	r.put(1, 1)
	r.put(700, 2)
	r.idle(2500)
	areas := r.areas()
	r.cache.cut(func(off int64) bool { return off >= areas.Pages.Offset && off < areas.Data.Offset })
	r.mustReport(0)
}

func TestPeerAcksLastUntilTheNextEpoch(t *testing.T) {
	for _, checkpoint := range []bool{false, true} {
		r := newCacheRig(t)
		r.post(&raid.ReqCommit{Commit: 1, PeerAcks: []raid.PeerAck{{Disk: 8, Seq: 1}}})
		r.post(&raid.ReqCommit{Commit: 2, PeerAcks: []raid.PeerAck{{Disk: 9, Seq: 1}}})
		r.all(&raid.ReqCommit{Commit: 2, PeerAcks: []raid.PeerAck{{Disk: 8, Seq: 2}}})
		if checkpoint {
			r.rest()
		}
		r.open()
		for _, want := range [][]raid.PeerAck{{{Disk: 8, Seq: 2}, {Disk: 9, Seq: 1}}, nil} {
			report, _ := r.takeover(1, 0, []raid.HistRange{{From: 1, To: r.epoch[1], End: 2}}, 2)
			if !slices.Equal(report.PeerAcks, want) {
				t.Fatalf("checkpoint %v: the disk reports %v, want %v", checkpoint, report.PeerAcks, want)
			}
		}
	}
}

// A drive loses random pages of its last 5 s. The disk opens, and conceals no loss.
func TestAnySubsetOfTheCacheMayBeLost(t *testing.T) {
	trusted := 0
	for seed := range uint64(63) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		r := newCacheRig(t)
		for end := r.now + 2_800_000_000; r.now < end; r.idle([]int{0, 0, 0, 50, 100, 2200}[rnd.IntN(6)]) {
			first := rnd.Uint32N(4 * raid.BlocksPerRegion)
			count := []uint32{1, 2, 12, raid.BlocksPerRegion}[rnd.IntN(4)]
			r.put(first/count*count, min(count, 4*raid.BlocksPerRegion-first/count*count))
		}
		areas, share := r.areas(), []float64{0, 0.02, 0.5}[seed%3]
		spared := []store.Area{{}, areas.Journal, {Bytes: areas.Pages.Offset}}[seed/3%3]
		r.cache.cut(func(off int64) bool {
			return (off < spared.Offset || off >= spared.Offset+spared.Bytes) && rnd.Float64() < share
		})
		if share == 0 {
			r.mustReport(0)
		} else if leftOut, _ := r.reopen(); !leftOut {
			trusted++
		}
	}
	if trusted < 14 {
		t.Errorf("only %d disks were verified block by block", trusted)
	}
}
