package store_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// joining is what a volume's owner knows of a disk that has missed writes and is being refilled.
type joining struct {
	stale   raid.Seq          // it has all up to here
	from    raid.Seq          // the first record that it gets again
	prev    raid.Seq          // its newest one
	acked   raid.Seq          // the newest one that is durable there
	taken   bool              // by another owner, who does not know which blocks it has missed
	whole   map[regionAt]bool // regions that are filled whole from now on
	todo    []regionAt
	under   int  // Fills
	closing bool // the last one is
	filled  bool // it has been answered
}

type regionAt struct{ extent, region uint32 }

// leave has the disk miss some writes.
func (l *life) leave(v *owned) {
	if v.harmed || l.outage != 0 {
		return
	}
	for i := 0; i < 100 && v.end != v.acked; i++ {
		l.drive(1e6)
	}
	if v.end != v.acked || v.broken {
		return
	}
	clear(l.waits)
	v.commit = v.acked
	v.join = &joining{stale: v.acked, whole: map[regionAt]bool{}}
	for range l.rng.IntN(6) {
		l.missed(v)
	}
	v.commit = v.end
	l.rejoin(v)
}

// missed is a write that the disk does not hear of.
func (l *life) missed(v *owned) {
	s, first, n := l.somewhere(v, 1<<l.rng.IntN(8))
	v.end++
	rec := &raid.Record{Epoch: v.epoch, Seq: v.end, BID: l.rng.Uint64(), Parts: raid.DiskSet{4}}
	for no := first; no < first+n; no++ {
		name := fmt.Sprintf("volume %d extent %d block %d seq %d missed", v.id, s.Extent, no, v.end)
		data := bytes.Repeat(fmt.Appendf(nil, "%-64s", name), raid.BlockBytes/64)
		rec.Blocks = append(rec.Blocks, raid.Block{Extent: s.Extent, Gen: s.Gen, No: no, Data: data})
	}
	v.records = append(v.records, rec)
}

// rejoin begins, or begins anew, on a new stream.
func (l *life) rejoin(v *owned) {
	j := v.join
	clear(l.waits)
	v.stream++
	v.broken = false
	v.commit = v.end // the other disks have all
	r := l.ask(v, &raid.ReqStart{Hist: v.hist, End: v.hist[len(v.hist)-1].End}, raid.RepStarted)
	if r.Damaged && !v.harmed {
		l.fail("volume %d: damaged: %+v", v.id, *r)
	}
	if r.Damaged {
		j.stale, j.taken = 0, true
	}
	j.prev, j.from, j.acked, j.todo, j.under, j.closing, j.filled = r.EndSeq, v.end+1, 0, nil, 0, false, false
	held, some := map[regionAt]raid.Seq{}, false
	for _, s := range v.shards() {
		if r.Damaged {
			break
		}
		q := &raid.ReqHeld{Stale: j.stale, Extent: s.Extent, Gen: s.Gen}
		for i, seq := range l.ask(v, q, raid.RepRegions).Regions {
			held[regionAt{s.Extent, uint32(i)}] = seq
			some = some || seq > 0
		}
	}
	if r.Damaged || j.stale == 0 && !some {
		l.ask(v, &raid.ReqWipe{Shards: v.shards()}, raid.RepWiped)
		j.prev = 0
		clear(held)
	}
	for _, s := range v.shards() {
		for region := range s.Regions {
			p := regionAt{s.Extent, region}
			if v.changed(s, region, v.end) > max(j.stale, held[p]) {
				j.todo = append(j.todo, p)
			}
		}
	}
	l.steps = append(l.steps, fmt.Sprintf("  volume %d is stale as of %d, held are %v, to be filled %v", v.id, j.stale, held, j.todo))
}

// takeoverJoining lets a new owner go on that does not know what the disk has missed.
func (l *life) takeoverJoining(v *owned) {
	j, since := v.join, v.epoch
	l.ask(v, &raid.ReqShards{Since: since, Gen: l.ids, Shards: v.shards()}, raid.RepShards)
	v.epoch, v.stream = v.epoch+1, 0
	if l.rng.IntN(2) == 0 {
		l.ask(v, &raid.ReqFence{Shards: v.shards()}, raid.RepReport)
	}
	end := v.commit + raid.Seq(l.rng.IntN(int(v.end-v.commit)+1))
	v.hist = append(v.hist, raid.HistRange{From: since, To: since, End: end})
	v.cut(end)
	j.taken = true
	l.rejoin(v)
}

// writeJoining sends a record to the disk, for which nobody waits.
func (l *life) writeJoining(v *owned, rec *raid.Record) {
	j := v.join
	rec.Prev, j.prev = j.prev, rec.Seq
	if l.rng.IntN(3) > 0 {
		v.commit = v.end - raid.Seq(l.rng.IntN(2))
	}
	v.commit = max(v.commit, j.from-1)
	touch := raid.Seq(0)
	for _, r := range v.records {
		if r.Seq >= j.from && r.Seq <= v.commit {
			touch = r.Seq
		}
	}
	l.send(v, &raid.ReqPrepare{Rec: rec, Commit: v.commit, Touch: touch}, nil)
}

// joinOn fills a region, or ends the resync.
func (l *life) joinOn(v *owned) {
	j := v.join
	switch {
	case j == nil || v.broken:
	case j.filled && j.acked >= v.commit:
		v.join, v.acked = nil, j.acked
		l.readAll(v)
	case j.closing || j.under > 2 || l.rng.IntN(3) > 0:
	case len(j.todo) > 0:
		p := j.todo[0]
		if j.todo = j.todo[1:]; v.changed(v.shards()[p.extent], p.region, v.end) > v.commit { // it is locked
			j.todo = append(j.todo, p)
			return
		}
		l.refill(v, p)
	case j.under == 0:
		j.closing, j.prev = true, max(j.prev, v.commit)
		q := &raid.ReqFill{S: v.commit, Last: true}
		l.steps = append(l.steps, fmt.Sprintf("  last Fill of volume %d as of %d", v.id, q.S))
		l.send(v, q, func(a *raid.DiskReply) { j.filled, j.acked = a.Kind == raid.RepFilled, max(j.acked, q.S) })
	}
}

// refill sends all of a region, or what the disk has missed of it.
func (l *life) refill(v *owned, p regionAt) {
	j, s := v.join, v.shards()[p.extent]
	q := v.fill(s, p.region*raid.BlocksPerRegion, raid.BlocksPerRegion)
	q.Resync, q.Touch = true, v.changed(s, p.region, j.from-1)
	if part := v.missedOf(s, p.region); !j.taken && !j.whole[p] && len(part) > 0 && len(part) <= raid.MissedBlocksMax {
		q.Blocks = slices.DeleteFunc(q.Blocks, func(b raid.Block) bool { return !part[b.No] })
	} else {
		j.whole[p] = true
	}
	l.steps = append(l.steps, fmt.Sprintf("  Fill of volume %d %v with %d blocks as of %d", v.id, p, len(q.Blocks), q.S))
	j.under++
	l.send(v, q, func(a *raid.DiskReply) {
		j.under--
		j.whole[p] = j.whole[p] || a.Kind != raid.RepFilled
	})
}

// missedOf returns the blocks of a region that the disk has missed.
func (v *owned) missedOf(s raid.ShardRef, region uint32) map[uint32]bool {
	out := map[uint32]bool{}
	for _, rec := range v.records {
		for _, b := range rec.Blocks {
			if rec.Seq > v.join.stale && rec.Seq < v.join.from && b.Gen == s.Gen && b.No/raid.BlocksPerRegion == region {
				out[b.No] = true
			}
		}
	}
	return out
}

// readAll reads all that a volume has.
func (l *life) readAll(v *owned) {
	if v.harmed || l.outage != 0 {
		return
	}
	v.commit = v.acked
	for _, s := range v.shards() {
		for region := range s.Regions {
			first := region * raid.BlocksPerRegion
			want := v.blocks(s, first, raid.BlocksPerRegion)
			a := l.ask(v, &raid.ReqRead{S: v.commit, Touch: v.commit, Extent: s.Extent, Gen: s.Gen, First: first, Count: raid.BlocksPerRegion}, raid.RepRead)
			for i, b := range a.Blocks {
				if string(b) != string(want[i].Data) {
					l.fail("refilled: volume %d extent %d block %d as of %d: %.60q instead of %.60q", v.id, s.Extent, want[i].No, v.commit, b, want[i].Data)
				}
			}
		}
	}
}

// rot spoils a sector of what the disk keeps of itself, but for its journal, whose end may rot unnoticed.
func (l *life) rot() {
	areas, err := store.Areas(l.mem)
	if err != nil {
		l.fail("%v", err)
	}
	at := 4096 * l.rng.Int64N(2)
	switch l.rng.IntN(4) {
	case 0:
		at = areas.Image.Offset + areas.Image.Bytes/2*l.rng.Int64N(2)
	case 1:
		at = areas.Pages.Offset + 512*l.rng.Int64N(30*16)
	}
	l.steps = append(l.steps, fmt.Sprintf("  rot at %d", at))
	l.mem.Rot(at, 512)
	for _, v := range l.vols {
		v.harmed = true
	}
}

// failWrites makes writes or syncs fail. The disk's answers must still be true, also after it has been opened again.
func (l *life) failWrites() {
	if l.outage != 0 {
		l.toggleReads()
	}
	areas, _ := store.Areas(l.mem)
	a := []store.Area{areas.Pages, areas.Journal, areas.Data, areas.Image, {Bytes: 8192}}[l.rng.IntN(5)]
	f := device.Faults{Write: errors.New("no space"), From: a.Offset + l.rng.Int64N(a.Bytes), To: a.Offset + a.Bytes}
	if l.rng.IntN(3) == 0 {
		f = device.Faults{Sync: errors.New("lost")}
	}
	l.failing = true
	l.dev.Set(f)
	for range 40 {
		v := l.vols[l.rng.IntN(len(l.vols))]
		switch n := l.rng.IntN(4); {
		case n == 0 && v.join == nil:
			l.read(v)
		case n == 1 && v.join == nil:
			l.repair(v)
		default:
			l.write(v)
		}
		l.drive([]int64{1e6, 1e9}[l.rng.IntN(2)])
	}
	if l.d.Failed() != nil {
		l.dev.Set(device.Faults{})
		l.reopen()
	}
	l.failing = false
	if l.outage == 0 {
		l.dev.Set(device.Faults{})
	}
}
