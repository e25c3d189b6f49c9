package disktest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

func init() { raid.SpoilMemory() }

// Crasher is a device that can lose power.
type Crasher interface {
	device.Device
	Crash()
}

// History is one random life of a disk: owners that keep the rules of A.4 use it, its power fails, and whatever it says or returns
// is compared with the plainest possible model. It depends on nothing but its fields and the device.
type History struct {
	Dev     device.Device
	Seed    uint64
	Volumes int
	Crashes bool // power cuts now and then; Dev must be a Crasher
	Rot     bool // who resyncs the disk lacks blocks, and says that they are lost
	Async   bool // Dev, a *Device, reads by itself
	Format  Format
	Long    bool // the disk gets format 4, and volumes are also written from end to end
	// The disk is opened as a hard disk three times in four, and sometimes changes while in use.
	HardDisk bool
	// Jobs of write-back take long, so the disk is often paced.
	Slow bool

	rng    *rand.Rand
	disk   *store.Disk
	vols   []*volume
	job    *store.SyncJob
	aside  *store.SyncJob // writes in place meanwhile
	now    int64
	id     uint64
	gone   []raid.VolumeID // deleted
	waits  map[uint64]func(*raid.DiskReply) error
	boot   byte
	Trace  func(format string, args ...any) // nil: silent
	Counts map[string]int
}

const diskID raid.DiskID = 7

// Format says when a history's disk gets a newer format.
type Format uint8

// The disk stays as it is, or is converted when it is opened first, or while it is in use.
const (
	Kept Format = iota
	Converted
	Converting
)

// ID is the identity that histories give their disks.
var ID = store.Identity{Cluster: [16]byte{1}, UUID: [16]byte{2}, Disk: diskID, AttachGen: 1}

// newest returns the format that the disk gets when it is opened.
func (h *History) newest() uint32 {
	switch {
	case h.Long:
		return store.FormatLong
	case h.Format == Converted:
		return store.FormatBlank
	}
	return 0
}

func (h *History) log(format string, args ...any) {
	if h.Trace != nil {
		h.Trace(format, args...)
	}
}

// Start formats the device and makes the volumes.
func (h *History) Start(opt store.FormatOptions) error {
	h.rng = rand.New(rand.NewPCG(h.Seed, 0x4157))
	h.Counts = map[string]int{}
	if err := store.Format(h.Dev, ID, opt); err != nil {
		return err
	}
	for i := range h.Volumes {
		h.vols = append(h.vols, newVolume(raid.VolumeID(i+1), 3, 2))
	}
	return h.open()
}

// open opens the disk, asks for every volume's shards, and lets new owners take over.
func (h *History) open() error {
	h.boot++
	h.waits, h.job, h.aside = map[uint64]func(*raid.DiskReply) error{}, nil, nil
	d, err := store.Open(h.Dev, store.Config{Node: 1, BootID: raid.BootID{h.boot}, CacheBytes: 64 << 10,
		AtOnce: 1 + 9*int(h.Seed%2), Format: h.newest(), LongBlocks: 4, HardDisk: h.HardDisk && h.boot%4 != 0,
		ReplayNs: int64(1+h.Seed%3) * 100_000_000, Pacing: h.Slow})
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	h.disk = d
	if h.Async {
		h.Dev.(*Device).Reads = Reader{}
		d.ReadAsync(0)
	}
	for _, id := range h.gone { // that may not have been durable
		if err := h.remove(id); err != nil {
			return err
		}
	}
	for _, v := range h.vols {
		if err := h.send(v, &raid.ReqShards{Shards: v.shards(), Since: v.since}, func(r *raid.DiskReply) error {
			return expect(r, raid.RepShards)
		}); err != nil {
			return err
		}
	}
	if err := h.settle(); err != nil {
		return err
	}
	for _, v := range h.vols {
		again := h.takeover
		if v.phase != fencing && v.phase != starting && v.stream != 0 && h.rng.IntN(2) == 0 { // its owner lives on
			again = h.restream
		}
		if err := again(v); err != nil {
			return err
		}
	}
	return h.settle()
}

func expect(r *raid.DiskReply, kind raid.ReplyKind) error {
	if r.Kind != kind {
		return fmt.Errorf("volume %d: answer %d (nack %d %q, fence %d, end %d) instead of %d", r.Vol, r.Kind, r.Nack, r.Err, r.Fence, r.EndSeq, kind)
	}
	return nil
}

// send hands one request over and takes what is answered at once.
func (h *History) send(v *volume, r raid.DiskRequest, then func(*raid.DiskReply) error) error {
	h.id++
	r.Env().Vol, r.Env().Disk, r.Env().Epoch, r.Env().ID, r.Env().From = v.id, diskID, v.epoch, h.id, 1
	switch r.(type) {
	case *raid.ReqFence, *raid.ReqShards:
	default:
		r.Env().Stream = v.stream
	}
	if then != nil {
		h.waits[r.Env().ID] = then
	}
	h.now += 100_000
	return h.take(h.disk.Step(h.now, []raid.DiskRequest{r}))
}

func (h *History) take(replies []raid.DiskReply) error {
	for i := range replies {
		r := &replies[i]
		if h.disk.Failed() != nil {
			return h.disk.Failed()
		}
		if r.Kind == raid.RepAck {
			if err := h.acked(r); err != nil {
				return err
			}
			continue
		}
		then := h.waits[r.ID]
		if r.Kind != raid.RepShards && slices.Contains(h.gone, r.Vol) {
			delete(h.waits, r.ID)
			continue
		}
		if then == nil {
			return fmt.Errorf("unasked answer %d to %d of volume %d (nack %d %q end %d)", r.Kind, r.ID, r.Vol, r.Nack, r.Err, r.EndSeq)
		}
		delete(h.waits, r.ID)
		if err := then(r); err != nil {
			return err
		}
	}
	return nil
}

func (h *History) acked(r *raid.DiskReply) error {
	v := h.vol(r.Vol)
	if r.Vol != v.id || r.Epoch != v.epoch || r.Stream != v.stream {
		return nil // of a former stream
	}
	if r.Commit > v.commit {
		return fmt.Errorf("volume %d: durable commit %d, but the owner's is %d", v.id, r.Commit, v.commit)
	}
	newest := v.base
	if n := len(v.sent); n > 0 {
		newest = max(newest, v.sent[n-1].Seq)
	}
	if r.Seq > max(newest, v.based, v.prev) {
		return fmt.Errorf("volume %d: acknowledges %d, sent was %d", v.id, r.Seq, newest)
	}
	v.acked, v.told = max(v.acked, r.Seq), max(v.told, r.Commit)
	if v.phase == catching {
		h.catchUp(v)
	}
	return nil
}

// sync makes everything durable that was asked for: job begun, or a new one.
func (h *History) sync() error {
	if h.job == nil {
		if !h.disk.SyncWanted() {
			return nil
		}
		h.job = h.disk.BeginSync()
	}
	job := h.job
	h.job = nil
	h.disk.Hurry(h.rng.IntN(2) == 1) // what is left is done by whatever comes next
	replies := h.disk.EndSync(job, job.Run())
	h.disk.Hurry(false)
	return h.take(replies)
}

// settle syncs until nothing is left to sync.
func (h *History) settle() error {
	if h.aside != nil && h.disk.Failed() == nil {
		if err := h.applied(); err != nil {
			return err
		}
	}
	for range 1000 {
		if h.disk.Failed() != nil {
			return h.disk.Failed()
		}
		for h.Async && h.Dev.(*Device).Reads.Under() > 0 {
			if err := h.readSome(); err != nil {
				return err
			}
		}
		if h.disk.Left() {
			if err := h.take(h.disk.Step(h.now, nil)); err != nil {
				return err
			}
		}
		if h.job == nil && !h.disk.SyncWanted() {
			if len(h.waits) == 0 {
				return nil
			}
			waits := len(h.waits)
			more, err := h.disk.Background(h.now)
			if err != nil {
				return err
			}
			if err := h.take(h.disk.Step(h.now, nil)); err != nil {
				return err
			}
			if !more && !h.disk.SyncWanted() && len(h.waits) == waits {
				return nil // what is not answered now never is: its stream has ended
			}
		}
		if err := h.sync(); err != nil {
			return err
		}
	}
	return fmt.Errorf("the disk wants syncs for ever")
}

// Step does one random thing.
func (h *History) Step() error {
	if h.disk.Failed() != nil {
		return h.disk.Failed()
	}
	if h.Format == Converting && h.rng.IntN(100) == 0 {
		h.Counts["convert"]++
		_, err := h.disk.Convert(store.FormatBlank + uint32(h.rng.IntN(2)))
		return err
	}
	if h.HardDisk && h.rng.IntN(100) == 0 {
		h.disk.SetHardDisk(h.rng.IntN(4) > 0)
	}
	if h.Slow && h.aside != nil {
		h.now += h.rng.Int64N(2_000_000_000)
		h.disk.Tick(h.now)
	}
	if h.disk.Paced() {
		h.Counts["paced"]++
	}
	v := h.vols[h.rng.IntN(len(h.vols))]
	if h.Long && h.rng.IntN(12) == 0 {
		return h.stream(v)
	}
	switch n := h.rng.IntN(100); {
	case n < 30:
		return h.write(v)
	case n < 45:
		return h.commit(v)
	case n < 54:
		return h.read(v)
	case n < 66:
		return h.syncSome()
	case n < 75:
		return h.background()
	case n < 81:
		return h.repair(v)
	case n < 83:
		return h.restream(v)
	case n < 84:
		return h.takeoverSettled(v)
	case n < 85 && h.Format != Kept:
		return h.remake(v)
	case n < 96:
		return h.resync(v)
	case n < 98:
		return h.regions(v)
	default:
		return h.restart()
	}
}

// readSome takes what the device has read by itself.
func (h *History) readSome() error {
	h.disk.Hurry(h.rng.IntN(2) == 1) // what is left is done by whatever comes next
	replies := h.disk.EndReads()
	h.disk.Hurry(false)
	return h.take(replies)
}

func (h *History) syncSome() error {
	if h.Async && h.rng.IntN(3) == 0 {
		return h.readSome()
	}
	if h.job == nil && h.disk.SyncWanted() && h.rng.IntN(2) == 0 {
		h.job = h.disk.BeginSync() // finished by a later call: the disk goes on meanwhile
		return h.disk.Failed()
	}
	return h.sync()
}

func (h *History) background() error {
	h.now += int64(h.rng.IntN(3)) * 1_500_000_000
	for range 1 + h.rng.IntN(4) {
		if h.aside != nil {
			if h.rng.IntN(2) == 0 {
				return nil
			}
			if err := h.applied(); err != nil {
				return err
			}
		}
		more, job, err := h.disk.BeginBackground(h.now)
		if err != nil {
			return err
		}
		if h.aside = job; job != nil && h.rng.IntN(2) == 0 {
			_ = job.Run() // and what comes meanwhile comes when it is in place, but not noted
		}
		if !more && job == nil {
			break
		}
	}
	return nil
}

// applied ends what writes in place.
func (h *History) applied() error {
	job := h.aside
	h.aside = nil
	return h.take(h.disk.EndSync(job, job.Run()))
}

// restart closes the disk, or cuts the power, and opens it again.
func (h *History) restart() error {
	if !h.Crashes || h.rng.IntN(4) > 0 {
		return nil
	}
	h.Counts["crash"]++
	h.log("crash")
	h.Dev.(Crasher).Crash()
	return h.open()
}

// Reopen opens the disk after a crash that came from outside, and checks everything.
func (h *History) Reopen() error {
	h.log("reopen")
	if err := h.open(); err != nil {
		return err
	}
	return h.Verify()
}

// Close lets everything become durable; the device stays open.
func (h *History) Close() error { return h.settle() }

// Damage returns what Check finds wrong that no power cut explains.
func (h *History) Damage() ([]store.Damage, error) {
	rep, err := store.Check(h.Dev, nil)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(rep.Damage, func(x store.Damage) bool {
		if x.Place != "block" && x.Place != "page" {
			return false
		}
		v := h.vol(x.Volume)
		return v.refilled || x.Place == "page" && v.halfWiped
	}), nil
}

// Verify reads every block of every volume that is in sync and compares it.
func (h *History) Verify() error {
	if err := h.settle(); err != nil {
		return err
	}
	for _, v := range h.vols {
		if err := h.regions(v); err != nil {
			return err
		}
		for x, n := range v.regions {
			for r := range n {
				if err := h.readRange(v, uint32(x), r*raid.BlocksPerRegion, raid.BlocksPerRegion); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (h *History) read(v *volume) error {
	x := uint32(h.rng.IntN(len(v.regions)))
	r := uint32(h.rng.IntN(int(v.regions[x])))
	first := h.block()
	return h.readRange(v, x, r*raid.BlocksPerRegion+first, uint32(1+h.rng.IntN(40)))
}

func (h *History) readRange(v *volume, x, first, n uint32) error {
	if v.phase != inSync {
		return nil
	}
	s, epoch := v.commit, v.epoch
	h.Counts["read"]++
	return h.send(v, &raid.ReqRead{S: s, Touch: v.touch(s), Extent: x, Gen: v.gen, First: first, Count: n}, func(rep *raid.DiskReply) error {
		if h.Async && (v.epoch != epoch || rep.R > s) {
			return nil // that, or the region, has changed while the device read: the owner asks again
		}
		if err := expect(rep, raid.RepRead); err != nil {
			return err
		}
		if rep.R > s || len(rep.Blocks) != int(n) {
			return fmt.Errorf("volume %d: read as of %d: r = %d, %d blocks", v.id, s, rep.R, len(rep.Blocks))
		}
		for i, b := range rep.Blocks {
			p := blockID{x, first + uint32(i)}
			want := v.orZeros(p, s)
			if v.lost[p] && b == nil {
				continue
			}
			if !bytes.Equal(b, want) {
				return fmt.Errorf("volume %d extent %d block %d as of %d (end %d): %s", v.id, x, p.no, s, v.next-1, v.whose(p, b))
			}
		}
		if rep.Done != nil {
			rep.Done()
		}
		return nil
	})
}

// regions asks when each region changed last: nothing newer may be forgotten (B: C16).
func (h *History) regions(v *volume) error {
	if v.phase != inSync {
		return nil
	}
	s := v.commit
	newest := map[regionAt]raid.Seq{}
	for p, list := range v.truth {
		for _, x := range list {
			if x.seq <= s {
				newest[p.region()] = max(newest[p.region()], x.seq)
			}
		}
	}
	for x, n := range v.regions {
		err := h.send(v, &raid.ReqRegions{S: s, Touch: v.touch(s), Extent: uint32(x), Gen: v.gen}, func(rep *raid.DiskReply) error {
			if err := expect(rep, raid.RepRegions); err != nil {
				return err
			}
			if len(rep.Regions) != int(n) {
				return fmt.Errorf("volume %d extent %d: %d regions instead of %d", v.id, x, len(rep.Regions), n)
			}
			for i, seq := range rep.Regions {
				if want := newest[regionAt{uint32(x), uint32(i)}]; seq < want || seq > s {
					return fmt.Errorf("volume %d extent %d region %d changed at %d, it says %d (as of %d)", v.id, x, i, want, seq, s)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// whose describes wrong bytes: which version they are.
func (v *volume) whose(p blockID, b []byte) string {
	out := fmt.Sprintf("versions %v; got ", seqs(v.truth[p]))
	switch {
	case b == nil:
		return out + "BadBlock"
	case bytes.Equal(b, make([]byte, len(b))):
		return out + "zeros"
	}
	for _, x := range v.truth[p] {
		if bytes.Equal(b, x.data) {
			return out + fmt.Sprint("as of ", x.seq)
		}
	}
	return out + "something else"
}

func seqs(list []version) []raid.Seq {
	var out []raid.Seq
	for _, x := range list {
		out = append(out, x.seq)
	}
	return out
}
