package store_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
	"clade/store/disktest"
)

var (
	firstSeed = flag.Uint64("seed", 1, "TestRandomLives: the first seed")
	seeds     = flag.Uint64("seeds", 8, "TestRandomLives: how many seeds to try")
)

// TestRandomLives lets owners ask a disk for whatever they may, in any order, while its syncs end in any order, its power fails, and reads fail
// for a while. Other than in disktest's histories volumes come, grow, shrink and go, and others get their room: what is late then does harm.
// To see one life again: -seed 7 -seeds 1.
func TestRandomLives(t *testing.T) {
	alone(t)
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		mem := disktest.New(48<<20, seed)
		mem.Memory = seed%3 == 0
		dev := device.NewFaultDevice(mem)
		l := &life{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), mem: mem, dev: dev, d: newUser(t, dev, 8<<20).d, now: 1e12}
		l.run(1500)
	}
}

// life is a disk, its owners, and what they know of it.
type life struct {
	t       *testing.T
	seed    uint64
	rng     *rand.Rand
	mem     *disktest.Device
	dev     *device.FaultDevice
	d       *store.Disk
	now     int64
	vols    []*owned
	ids     uint64 // of requests, volumes and generations
	jobs    []*store.SyncJob
	waits   map[uint64]func(*raid.DiskReply) // by request
	outage  int64                            // since when reads fail; 0: they do not
	steps   []string
	over    bool // the disk is lost
	failing bool // writes fail
}

// owned is a volume as its owner sees it: extent 0, and extent 1 while it is grown.
type owned struct {
	id      raid.VolumeID
	epoch   raid.Epoch
	stream  raid.Stream
	hist    []raid.HistRange
	commit  raid.Seq
	acked   raid.Seq
	end     raid.Seq // the last one sent
	gen     uint64   // of extent 1; 0: there is none
	records []*raid.Record
	broken  bool     // the disk has refused something: a new stream is due
	harmed  bool     // reads have failed so that the disk may have given blocks up
	join    *joining // nil: the disk is in-sync
}

func (v *owned) shards() []raid.ShardRef {
	refs := []raid.ShardRef{{Extent: 0, Gen: 1, Regions: 3}, {Extent: 1, Gen: v.gen, Regions: 2}}
	if v.gen == 0 {
		return refs[:1]
	}
	return refs
}

// changed returns the last write of a region as of end; 0: none.
func (v *owned) changed(s raid.ShardRef, region uint32, end raid.Seq) (last raid.Seq) {
	for _, rec := range v.records {
		if b := &rec.Blocks[0]; rec.Seq <= end && b.Gen == s.Gen && b.No/raid.BlocksPerRegion == region { // all are of one region
			last = rec.Seq
		}
	}
	return last
}

// blocks returns n blocks as of the commit point.
func (v *owned) blocks(s raid.ShardRef, first, n uint32) []raid.Block {
	out := make([]raid.Block, n)
	for i := range out {
		out[i] = raid.Block{Extent: s.Extent, Gen: s.Gen, No: first + uint32(i), Data: make([]byte, raid.BlockBytes)}
	}
	for _, rec := range v.records {
		for _, b := range rec.Blocks {
			if rec.Seq <= v.commit && b.Gen == s.Gen && b.No >= first && b.No < first+n {
				out[b.No-first] = b
			}
		}
	}
	return out
}

// cut forgets what was written after end: it is void.
func (v *owned) cut(end raid.Seq) {
	v.records = slices.DeleteFunc(v.records, func(rec *raid.Record) bool { return rec.Seq > end })
	v.end, v.acked = end, end
}

func (l *life) fail(format string, args ...any) {
	l.t.Helper()
	l.t.Fatalf("seed %d: %s; the last steps:\n%s", l.seed, fmt.Sprintf(format, args...), strings.Join(l.steps[max(0, len(l.steps)-40):], "\n"))
}

var actions = []struct {
	often  int // in 1000 steps
	name   string
	inSync bool // only while the disk is not being refilled
	do     func(*life, *owned)
}{
	{285, "write", false, (*life).write},
	{190, "read", true, (*life).read},
	{25, "regions", true, (*life).regions},
	{60, "repair", true, (*life).repair},
	{110, "begin sync", false, func(l *life, _ *owned) { l.begin() }},
	{150, "end sync", false, func(l *life, _ *owned) { l.end() }},
	{80, "background", false, func(l *life, _ *owned) { l.background(40e6) }},
	{5, "idle", false, func(l *life, _ *owned) { l.background(5e9) }},
	{5, "takeover", false, (*life).takeover},
	{5, "new stream", false, (*life).start},
	{10, "delete", false, (*life).remove},
	{3, "wipe", true, (*life).wipe},
	{6, "resize", true, (*life).resize},
	{14, "failing reads", false, func(l *life, _ *owned) { l.toggleReads() }},
	{40, "leave", true, (*life).leave},
	{5, "failing writes", false, func(l *life, _ *owned) { l.failWrites() }},
	{7, "reopen", false, func(l *life, _ *owned) { l.reopen() }},
}

func (l *life) run(steps int) {
	defer func() {
		if p := recover(); p != nil {
			l.fail("%v\n%s", p, debug.Stack())
		}
	}()
	l.waits = map[uint64]func(*raid.DiskReply){}
	for range steps {
		if len(l.vols) == 0 || len(l.vols) < 4 && l.rng.IntN(100) == 0 {
			l.create()
		}
		v, x, i := l.vols[l.rng.IntN(len(l.vols))], l.rng.IntN(1000), 0
		for ; x >= actions[i].often; i++ {
			x -= actions[i].often
		}
		if v.broken {
			l.start(v)
		}
		for _, v := range l.vols {
			l.joinOn(v)
		}
		if v.join != nil && actions[i].inSync {
			continue
		}
		l.steps = append(l.steps, fmt.Sprintf("%-13s volume %d epoch %d/%d, acked %d of %d", actions[i].name, v.id, v.epoch, v.stream, v.acked, v.end))
		if actions[i].do(l, v); l.over {
			return
		}
	}
}

// toggleReads lets reads fail in a part of the disk, or no longer.
func (l *life) toggleReads() {
	if l.outage != 0 {
		l.outage = 0
		l.dev.Set(device.Faults{})
		return
	}
	areas, _ := store.Areas(l.mem)
	a := []store.Area{areas.Pages, areas.Pages, areas.Journal, areas.Data, areas.Image}[l.rng.IntN(5)]
	from := a.Offset + l.rng.Int64N(a.Bytes)
	l.dev.Set(device.Faults{Read: errors.New("no answer"), From: from, To: from + 1 + l.rng.Int64N(a.Offset+a.Bytes-from)})
	l.outage = l.now
	for _, v := range l.vols {
		if v.join == nil {
			l.regions(v)
		}
	}
}

// reopen ends the process, or cuts the power in the midst of whatever the disk does next. New owners take over.
func (l *life) reopen() {
	l.toggleReads()
	for _, j := range l.jobs[:l.rng.IntN(len(l.jobs)+1)] {
		_ = j.Run() // and nobody is told
	}
	if l.rng.IntN(3) > 0 {
		l.mem.CrashAt(1 + l.rng.IntN(12))
		for range 20 {
			l.drive(1e9)
		}
		l.mem.Crash()
	}
	l.jobs = nil
	clear(l.waits)
	if l.rng.IntN(4) == 0 {
		l.rot()
	}
	var err error
	cfg := store.Config{CacheBytes: 1, LateBytes: 1 << (12 + l.rng.IntN(10)), AtOnce: []int{0, 2, 7}[l.rng.IntN(3)], Patient: l.rng.IntN(2) == 0}
	if l.d, err = store.Open(l.dev, cfg); err != nil && l.outage != 0 { // patient, or no checkpoint can be read
		l.toggleReads()
		l.d, err = store.Open(l.dev, cfg)
	}
	if l.over = errors.Is(err, store.ErrSuperblock); l.over { // the other one, or its image, was just being written
		return
	}
	if err != nil {
		l.fail("open: %v", err)
	}
	for _, v := range l.vols {
		v.harmed = v.harmed || l.outage != 0 && !cfg.Patient // a patient Open loses nothing
	}
	for _, id := range l.d.Volumes() {
		if !slices.ContainsFunc(l.vols, func(v *owned) bool { return v.id == id }) {
			l.ask(&owned{id: id}, &raid.ReqDelete{}, raid.RepShards) // its deletion was not durable
		}
	}
	for _, v := range l.vols {
		l.takeover(v)
	}
	l.toggleReads() // while hardly any checksums are cached
}

// send hands a request over, at once where that is possible.
func (l *life) send(v *owned, r raid.DiskRequest, then func(*raid.DiskReply)) {
	l.ids++
	r.Env().ID, r.Env().Vol, r.Env().Disk, r.Env().From, r.Env().Epoch, r.Env().Stream = l.ids, v.id, 3, 1, v.epoch, v.stream
	l.waits[r.Env().ID] = then
	l.now += l.rng.Int64N(2e6)
	l.d.Hurry(l.rng.IntN(2) == 0)
	out := l.d.Step(l.now, []raid.DiskRequest{r})
	l.d.Hurry(false)
	l.take(out)
	if l.d.Left() {
		l.take(l.d.Step(l.now, nil))
	}
}

// ask drives the disk until it answers.
func (l *life) ask(v *owned, r raid.DiskRequest, kind raid.ReplyKind) (answer *raid.DiskReply) {
	l.t.Helper()
	l.send(v, r, func(a *raid.DiskReply) { answer = a })
	for i := 0; i < 3000 && answer == nil; i++ {
		l.drive(30e6)
	}
	if answer == nil || answer.Kind != kind {
		l.fail("volume %d: %+v instead of answer %d", v.id, answer, kind)
	}
	return answer
}

func (l *life) take(out []raid.DiskReply) {
	if err := l.d.Failed(); err != nil && !l.mem.Crashed() && !l.failing {
		l.fail("%v", err)
	}
	for i := range out {
		r := &out[i]
		for _, v := range l.vols {
			if v.id == r.Vol && v.epoch == r.Epoch && v.stream == r.Stream {
				v.broken = v.broken || r.Kind == raid.RepNack
				switch {
				case r.Kind == raid.RepAck && v.join != nil:
					v.join.acked = max(v.join.acked, r.Seq)
				case r.Kind == raid.RepAck:
					v.acked = max(v.acked, r.Seq)
				}
			}
		}
		if then := l.waits[r.ID]; then != nil {
			then(r)
		}
		delete(l.waits, r.ID)
	}
	// The disk waits for checksums that it cannot read, but not for ever, nor in memory, nor while the journal fills.
	s := l.d.Status()
	for _, v := range l.vols {
		v.harmed = v.harmed || l.outage != 0 && (l.mem.Memory || l.now-l.outage > 25e9 || s.JournalBytes > s.JournalSize/5)
	}
}

func (l *life) begin() {
	if l.d.SyncWanted() && len(l.jobs) < 5 {
		l.jobs = append(l.jobs, l.d.BeginSync())
	}
}

// end ends any of the jobs that were begun.
func (l *life) end() {
	if len(l.jobs) == 0 {
		return
	}
	i := l.rng.IntN(len(l.jobs))
	j := l.jobs[i]
	l.jobs = slices.Delete(l.jobs, i, i+1)
	err := j.Run()
	l.d.Hurry(l.rng.IntN(2) == 0)
	out := l.d.EndSync(j, err)
	l.d.Hurry(false)
	l.take(out)
}

func (l *life) background(maxNs int64) {
	l.now += l.rng.Int64N(maxNs)
	if _, j, _ := l.d.BeginBackground(l.now); j != nil {
		l.jobs = append(l.jobs, j)
	}
	l.take(l.d.Step(l.now, nil))
}

func (l *life) drive(maxNs int64) {
	l.begin()
	l.end()
	l.background(maxNs)
}

func (l *life) create() {
	l.ids++
	l.vols = append(l.vols, &owned{id: raid.VolumeID(l.ids)})
	l.takeover(l.vols[len(l.vols)-1])
}

// remove deletes a volume; the next one may get its room at once.
func (l *life) remove(v *owned) {
	l.vols = slices.DeleteFunc(l.vols, func(x *owned) bool { return x == v })
	l.send(v, &raid.ReqDelete{}, nil)
	if l.rng.IntN(2) == 0 {
		l.create()
	}
}

// resize grows a volume by an extent, or takes that away.
func (l *life) resize(v *owned) {
	if v.gen == 0 {
		l.ids++
		v.gen = l.ids
		l.ask(v, &raid.ReqMake{Shards: v.shards()[1:]}, raid.RepShards)
		return
	}
	v.gen = 0
	clear(l.waits) // of blocks that are about to go
	l.send(v, &raid.ReqShards{Since: v.epoch, Gen: l.ids, Shards: v.shards()}, nil)
}

// takeover lets a new owner go on from what the disk has acknowledged, or from somewhat more that it has.
func (l *life) takeover(v *owned) {
	if v.join != nil {
		l.takeoverJoining(v)
		return
	}
	since := v.epoch
	l.ask(v, &raid.ReqShards{Since: since, Gen: l.ids, Shards: v.shards()}, raid.RepShards) // makes those of a new one
	v.epoch, v.stream = v.epoch+1, 0
	rep := l.ask(v, &raid.ReqFence{Since: since, Shards: v.shards()}, raid.RepReport).Report
	end := v.acked
	switch {
	case rep.Damaged && v.harmed:
	case rep.Damaged || rep.EndSeq < v.acked || rep.EndSeq > v.end:
		l.fail("volume %d: acknowledged %d, sent %d, report %+v", v.id, v.acked, v.end, *rep)
	default:
		end += raid.Seq(l.rng.IntN(int(rep.EndSeq-v.acked) + 1))
	}
	v.hist = append(v.hist, raid.HistRange{From: since, To: since, End: end})
	v.commit = end
	v.cut(end)
	l.start(v)
}

// start begins a new stream. What the disk does not have is not sent again.
func (l *life) start(v *owned) {
	if v.join != nil {
		l.rejoin(v)
		return
	}
	v.stream++
	v.broken = false
	start := &raid.ReqStart{Hist: v.hist, End: v.commit}
	if v.stream > 1 {
		start.Acked = v.acked // in this epoch
	}
	r := l.ask(v, start, raid.RepStarted)
	switch {
	case r.Damaged && v.harmed:
		l.wipe(v)
	case r.Damaged || r.EndSeq < v.acked || r.EndSeq > v.end:
		l.fail("volume %d: acknowledged %d, sent %d, started %+v", v.id, v.acked, v.end, *r)
	default:
		v.cut(r.EndSeq)
	}
}

// somewhere returns n blocks of one region.
func (l *life) somewhere(v *owned, n uint32) (s raid.ShardRef, first, count uint32) {
	s = v.shards()[l.rng.IntN(len(v.shards()))]
	return s, l.rng.Uint32N(s.Regions*raid.BlocksPerRegion/n) * n, n
}

func (l *life) write(v *owned) {
	s, first, n := l.somewhere(v, 1<<l.rng.IntN(5))
	if v.end++; v.join == nil {
		v.commit = v.acked
	}
	rec := &raid.Record{Epoch: v.epoch, Seq: v.end, Prev: v.end - 1, BID: l.rng.Uint64(), Parts: raid.DiskSet{3}}
	for no := first; no < first+n; no++ {
		name := fmt.Sprintf("volume %d extent %d block %d seq %d", v.id, s.Extent, no, v.end)
		data := bytes.Repeat(fmt.Appendf(nil, "%-64s", name), raid.BlockBytes/64)
		rec.Blocks = append(rec.Blocks, raid.Block{Extent: s.Extent, Gen: s.Gen, No: no, Data: data})
	}
	v.records = append(v.records, rec)
	if v.join != nil {
		l.writeJoining(v, rec)
		return
	}
	l.send(v, &raid.ReqPrepare{Rec: rec, Commit: v.commit, Touch: v.commit}, nil)
}

func (l *life) read(v *owned) {
	s, first, n := l.somewhere(v, 1<<l.rng.IntN(9))
	want, asOf, outage := v.blocks(s, first, n), v.commit, l.outage
	r := &raid.ReqRead{S: asOf, Touch: asOf, Extent: s.Extent, Gen: s.Gen, First: first, Count: n}
	l.send(v, r, func(a *raid.DiskReply) {
		for i, b := range a.Blocks {
			excused := v.harmed || outage != 0 || l.outage != 0 || l.mem.Crashed()
			if b == nil && !excused || b != nil && string(b) != string(want[i].Data) {
				l.fail("volume %d extent %d block %d as of %d: %.60q instead of %.60q", v.id, s.Extent, want[i].No, asOf, b, want[i].Data)
			}
		}
	})
}

// regions asks when each region changed last: the disk may say later, not earlier (B: C16).
func (l *life) regions(v *owned) {
	s, asOf := v.shards()[l.rng.IntN(len(v.shards()))], v.commit
	l.send(v, &raid.ReqRegions{S: asOf, Touch: asOf, Extent: s.Extent, Gen: s.Gen}, func(a *raid.DiskReply) {
		for i, seq := range a.Regions {
			if want := v.changed(s, uint32(i), asOf); seq < want || seq > asOf {
				l.fail("volume %d extent %d region %d as of %d changed at %d, it says %d", v.id, s.Extent, i, asOf, want, seq)
			}
		}
	})
}

// repair fills some blocks with what they hold, unless their region is locked.
func (l *life) repair(v *owned) {
	s, first, n := l.somewhere(v, 1<<l.rng.IntN(9))
	if v.changed(s, first/raid.BlocksPerRegion, v.end) <= v.commit {
		l.send(v, v.fill(s, first, n), nil)
	}
}

func (v *owned) fill(s raid.ShardRef, first, n uint32) *raid.ReqFill {
	region := first / raid.BlocksPerRegion
	return &raid.ReqFill{S: v.commit, R: v.changed(s, region, v.commit), Extent: s.Extent, Gen: s.Gen, Region: region,
		Blocks: v.blocks(s, first, n)}
}

// wipe empties the disk's part of a volume, perhaps twice as the first time is interrupted, and copies all of it back.
func (l *life) wipe(v *owned) {
	if v.commit = v.acked; v.end != v.commit {
		return
	}
	clear(l.waits)
	if l.rng.IntN(4) == 0 {
		l.send(v, &raid.ReqWipe{Shards: v.shards()}, nil)
		v.stream++
		l.ask(v, &raid.ReqStart{Hist: v.hist, End: v.commit}, raid.RepStarted)
	}
	l.ask(v, &raid.ReqWipe{Shards: v.shards()}, raid.RepWiped)
	for _, s := range v.shards() {
		for region := range s.Regions {
			l.ask(v, v.fill(s, region*raid.BlocksPerRegion, raid.BlocksPerRegion), raid.RepFilled)
		}
	}
	l.ask(v, &raid.ReqFill{S: v.commit, R: v.commit, Gen: 1, Last: true}, raid.RepFilled)
	v.broken, v.harmed = false, false
}
