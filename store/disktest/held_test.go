package disktest

import (
	"slices"
	"testing"

	"clade/raid"
)

// A disk knows what an unfinished resync has filled, for the next owner to go on: until it has ended.
func TestHeldRegions(t *testing.T) {
	r := rigWithVolume(t, memory())
	r.write(1, 1, 0, 4, 0)
	r.commit(1, 1)
	held := func(stale raid.Seq, want ...raid.Seq) {
		t.Helper()
		got := r.want(&raid.ReqHeld{Gen: 1, Stale: stale}, raid.RepRegions).Regions
		if !slices.Equal(got, want) {
			t.Errorf("stale as of %d: %v, want %v", stale, got, want)
		}
	}
	fill := func(region, count uint32) {
		t.Helper()
		q := fillOf(1, 5, 5, region, 0, count)
		q.Resync = true
		r.want(q, raid.RepFilled)
	}
	fill(1, raid.BlocksPerRegion)
	fill(2, raid.BlocksPerRegion-1) // a part is no region
	held(3, 0, 5, 0, 0)
	held(0, 0, 0, 0, 0) // what was there before may be anything
	r.want(&raid.ReqWipe{Shards: rigShards}, raid.RepWiped)
	held(0, 0, 0, 0, 0)
	fill(3, raid.BlocksPerRegion)
	held(0, 0, 0, 0, 5)
	r.strm[1]++
	r.want(&raid.ReqStart{}, raid.RepStarted) // after a broken connection
	held(0, 0, 0, 0, 5)
	r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 5}}, 5)
	held(0, 0, 0, 0, 5)
	r.takeover(1, 1, []raid.HistRange{{From: 0, To: 2, End: 4}}, 4) // forced: 5 never was
	held(0, 0, 0, 0, 0)
	fill(0, raid.BlocksPerRegion)
	held(3, 5, 0, 0, 0)
	r.open()
	r.takeover(1, 1, []raid.HistRange{{From: 0, To: 3, End: 5}}, 5)
	held(3, 0, 0, 0, 0) // no checkpoint has covered it
}

// What a checkpoint has covered of an unfinished resync outlives a power cut, with all that came to it until the stream ended; what ends or voids it does so
// also after one, when only the journal has it.
func TestHeldOutlivesAPowerCut(t *testing.T) {
	hist := func(end raid.Seq) []raid.HistRange { return []raid.HistRange{{From: 0, To: 1, End: end}} }
	for _, c := range []struct {
		name string
		then func(r *rig)
		want []raid.Seq // of the regions
	}{
		{"nothing", func(*rig) {}, []raid.Seq{7, 0, 7, 0}},
		{"writes", func(r *rig) {
			r.write(1, 8, 0, 1, 7)
			r.write(1, 9, raid.BlocksPerRegion, 1, 8)
		}, []raid.Seq{9, 0, 9, 0}},
		{"another fill", func(r *rig) { r.want(refillOf(1, 8, 3), raid.RepFilled) }, []raid.Seq{7, 0, 7, 0}},
		{"another stream, which has missed something", func(r *rig) {
			r.strm[1]++
			r.want(&raid.ReqStart{}, raid.RepStarted)
			r.want(refillOf(1, 9, 3), raid.RepFilled)
			r.write(1, 10, 0, 1, 9)
			r.commit(1, 10)
		}, []raid.Seq{7, 0, 7, 0}},
		{"the end", func(r *rig) { r.lastFill(1, 7) }, make([]raid.Seq, 4)},
		{"force", func(r *rig) { r.takeover(1, 1, hist(6), 6) }, make([]raid.Seq, 4)},
	} {
		dev := memory()
		r := rigWithVolume(t, dev)
		r.want(refillOf(1, 5, 0), raid.RepFilled)
		r.want(refillOf(1, 6, 2), raid.RepFilled)
		r.write(1, 7, 0, 1, 6)
		r.commit(1, 7)
		r.rest()
		c.then(r)
		dev.Crash()
		dev.PowerOn()
		r.open()
		r.epoch[1]++
		r.takeover(1, 1, hist(10), 10)
		got := r.want(&raid.ReqHeld{Gen: 1, Stale: 3}, raid.RepRegions).Regions
		if !slices.Equal(got, c.want) {
			t.Errorf("after %s: %v, want %v", c.name, got, c.want)
		}
		if c.want[0] > 0 {
			r.expect(1, 12, 1, 5)
			r.expect(1, 12, 2*raid.BlocksPerRegion, 6)
		}
	}
}

// What an operator's force has given up may be in place here, and nowhere else. The next owner must not take such a region for a copy, also if the
// disk was not there in the epoch that was forced.
func TestWhatWasGivenUpIsNotHeld(t *testing.T) {
	forced := raid.HistRange{From: 0, To: 1, End: 5}
	for _, hist := range [][]raid.HistRange{
		{forced},
		{forced, {From: 2, To: 2, End: 9}},
		{{From: 2, To: 2, End: 9}}, // what was before is forgotten
	} {
		r := rigWithVolume(t, memory())
		r.want(&raid.ReqWipe{Shards: rigShards}, raid.RepWiped)
		r.want(refillOf(1, 5, 0), raid.RepFilled)
		r.write(1, 6, 0, 1, 5)
		r.commit(1, 6)
		r.rest()
		last := hist[len(hist)-1]
		r.epoch[1] = last.To
		r.takeover(1, 1, hist, last.End)
		got := r.want(&raid.ReqHeld{Gen: 1}, raid.RepRegions).Regions
		if !slices.Equal(got, make([]raid.Seq, 4)) {
			t.Errorf("history %v: %v", hist, got)
		}
	}
}

// An owner does not know what writes have brought the disk while others were resyncing it, and calls it lost if nobody else has it any more. It is
// kept unless the region may have changed while the disk was away, also when the disk is opened again.
func TestWhatWritesHaveBroughtIsNotLost(t *testing.T) {
	for _, c := range []struct {
		touch  raid.Seq
		reopen bool
		kept   bool
	}{{8, false, true}, {9, false, false}, {0, false, false}, {8, true, true}, {9, true, false}} {
		r := rigWithVolume(t, memory())
		r.write(1, 1, 0, 20, 0)
		begin := func() {
			t.Helper()
			r.want(&raid.ReqHeld{Gen: 1, Stale: 1}, raid.RepRegions)
		}
		r.strm[1]++
		r.want(&raid.ReqStart{}, raid.RepStarted)
		begin()
		r.write(1, 6, 3, 1, 5)
		r.commit(1, 6)
		r.rest() // it is in place
		r.write(1, 8, 4, 1, 6)
		r.write(1, 9, 5, 1, 6) // void
		if c.reopen {
			r.open()
		}
		r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 8}}, 8)
		begin()
		r.write(1, 12, 6, 1, 8) // its owner knows of this one
		q := refillOf(1, 12, 0)
		q.Touch = c.touch
		for no := range 10 {
			q.Blocks[no].No |= raid.LostBlock
		}
		q.Blocks = slices.Delete(q.Blocks, 6, 7)
		r.want(q, raid.RepFilled)
		r.lastFill(1, 12)
		for no := range uint32(10) {
			switch seq := map[uint32]raid.Seq{3: 6, 4: 8, 6: 12}[no]; {
			case seq == 12, seq > 0 && c.kept:
				r.expect(1, 12, no, seq)
			default:
				r.expectBad(1, 12, no)
			}
		}
		r.expect(1, 12, 10, 12)
	}
}

// Of a region in which a Fill has called blocks lost the others are here. They stay, also if a later resync finds that their sources have rotted, unless
// the disk has missed a change since.
func TestWhatIsFilledBesideLostBlocksIsNotLost(t *testing.T) {
	for _, c := range []struct {
		late bool // the first Fill is in place when its stream is over, and the region has changed at 7
		kept bool
	}{{false, true}, {true, false}} {
		r := rigWithVolume(t, memory())
		r.write(1, 1, 0, 20, 0)
		join := func() {
			t.Helper()
			r.strm[1]++
			r.prev[1] = r.want(&raid.ReqStart{}, raid.RepStarted).EndSeq
			r.want(&raid.ReqHeld{Gen: 1, Stale: 1}, raid.RepRegions)
		}
		fill := func(s, touch raid.Seq, lost int) *raid.ReqFill {
			q := refillOf(1, s, 0)
			q.Touch = touch
			for no := range lost {
				q.Blocks[no].No |= raid.LostBlock
			}
			return q
		}
		join()
		if c.late {
			r.post(fill(5, 4, 1))
		} else {
			r.want(fill(5, 4, 1), raid.RepFilled)
			r.commit(1, 5)
		}
		join()
		if c.kept {
			r.want(fill(5, 4, 3), raid.RepFilled) // 1 and 2 have lost a source
		}
		r.write(1, 9, 30, 1, 5)
		r.commit(1, 9)
		r.rest()
		join()
		r.want(fill(9, 9, 4), raid.RepFilled)
		r.lastFill(1, 9)
		r.expectBad(1, 9, 0)
		for no := range uint32(3) {
			if c.kept {
				r.expect(1, 9, no+1, 5)
			} else {
				r.expectBad(1, 9, no+1)
			}
		}
	}
}

// That outlives a power cut, whether a checkpoint has covered it or only the journal has it: twice, as each opening makes a checkpoint.
func TestWhatWritesHaveBroughtOutlivesAPowerCut(t *testing.T) {
	for _, c := range []struct {
		wiped bool
		touch raid.Seq
		kept  bool
	}{{false, 7, true}, {false, 8, false}, {true, 7, true}} {
		dev := memory()
		r := rigWithVolume(t, dev)
		stale := raid.Seq(1)
		if c.wiped {
			stale = 0
			r.want(&raid.ReqWipe{Shards: rigShards}, raid.RepWiped)
		}
		begin := func() []raid.Seq {
			t.Helper()
			return r.want(&raid.ReqHeld{Gen: 1, Stale: stale}, raid.RepRegions).Regions
		}
		begin()
		r.write(1, 6, 3, 1, 5)
		r.commit(1, 6)
		r.rest()
		r.write(1, 7, raid.BlocksPerRegion, 1, 6)
		for range 2 {
			dev.Crash()
			dev.PowerOn()
			r.open()
		}
		r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 9}}, 9)
		if got := begin(); c.wiped && got[0] != 1 {
			t.Errorf("%+v: %v is told, so it is wiped again", c, got)
		}
		q := refillOf(1, 9, 0)
		q.Touch = c.touch
		for no := range 10 {
			q.Blocks[no].No |= raid.LostBlock
		}
		r.want(q, raid.RepFilled)
		r.lastFill(1, 9)
		r.expectBad(1, 9, 2)
		if c.kept {
			r.expect(1, 9, 3, 6)
		} else {
			r.expectBad(1, 9, 3)
		}
	}
}

// A disk that was wiped and given writes, but is not filled yet, reports the writes: otherwise it would be wiped again.
func TestAWipedDiskTellsOfWrites(t *testing.T) {
	r := rigWithVolume(t, memory())
	r.want(&raid.ReqWipe{Shards: rigShards}, raid.RepWiped)
	r.write(1, 6, raid.BlocksPerRegion, 1, 5)
	r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 6}}, 6)
	if got := r.want(&raid.ReqHeld{Gen: 1}, raid.RepRegions).Regions; !slices.Equal(got, []raid.Seq{0, 1, 0, 0}) {
		t.Errorf("%v", got)
	}
	if rep := r.want(&raid.ReqHeld{Gen: 1, Stale: 1}, raid.RepNack); rep.Nack != raid.NackGap { // a Raft that has forgotten the Wipe
		t.Errorf("it calls itself complete up to 1: %+v", rep)
	}
}

// A region that was filled stays whole as long as the disk takes part. Who fills it again needs sources that may have rotted since.
func TestAFilledRegionKeepsUp(t *testing.T) {
	r := rigWithVolume(t, memory())
	held := func(want ...raid.Seq) {
		t.Helper()
		got := r.want(&raid.ReqHeld{Gen: 1, Stale: 3}, raid.RepRegions).Regions
		if !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	}
	held(0, 0, 0, 0)
	r.want(refillOf(1, 5, 0), raid.RepFilled)
	r.write(1, 6, 0, 1, 5)
	r.write(1, 8, raid.BlocksPerRegion, 1, 6)
	r.write(1, 9, 0, 1, 6) // void
	r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 8}}, 8)
	held(8, 0, 0, 0)
	r.want(refillOf(1, 11, 1), raid.RepFilled) // 9 to 11 have passed the disk by
	r.write(1, 12, 0, 1, 11)
	r.commit(1, 12)
	r.strm[1]++
	r.want(&raid.ReqStart{Hist: []raid.HistRange{{From: 0, To: 1, End: 8}}, End: 8}, raid.RepStarted)
	held(8, 12, 0, 0)
}

// The end of a resync may take so long that its owner has given the disk up: the next attempt finds what was filled. A disk that is read from is
// in-sync, and needs none of it.
func TestAResyncThatHasEndedInVain(t *testing.T) {
	r := rigWithVolume(t, memory())
	r.want(&raid.ReqWipe{Shards: rigShards}, raid.RepWiped)
	r.want(refillOf(1, 5, 0), raid.RepFilled)
	for _, want := range []raid.Seq{5, 0} {
		r.lastFill(1, 5)
		if want == 0 {
			r.expect(1, 5, 0, 5)
		}
		r.strm[1]++
		r.want(&raid.ReqStart{}, raid.RepStarted)
		got := r.want(&raid.ReqHeld{Gen: 1}, raid.RepRegions).Regions
		if !slices.Equal(got, []raid.Seq{want, 0, 0, 0}) {
			t.Errorf("%v is held, want %d in region 0", got, want)
		}
	}
}
