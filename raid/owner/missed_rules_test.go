package owner

import (
	"fmt"
	"testing"

	"clade/raid"
)

func expect[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// rowsOf lists the rows of region 0 that a disk has missed.
func rowsOf(m *missed) string {
	if m == nil {
		return "unknown"
	}
	var rows []uint32
	for no := range uint32(raid.BlocksPerRegion) {
		if m.has(raid.RowKey{Block: no}) {
			rows = append(rows, no)
		}
	}
	return fmt.Sprint(rows)
}

// A block that the list lacks is not resynced, so any doubt must make the whole list unknown.
func TestWhatATakeoverKnowsThatAnAbsentDiskHasMissed(t *testing.T) {
	var v *raid.Volume
	var chosen choice
	var kept []*raid.RecordID
	written := func(h *raid.ReqHeader) (uint64, int) { return uint64(h.AgeUs) * raid.BlockBytes, 2 * raid.SectorBytes }
	for _, c := range []struct {
		name, want string
		prepare    func()
	}{
		{"its blocks of later batches", "[1]", func() {}},
		{"a recovered volume", "unknown", func() { chosen.unsure = true }},
		{"a forced volume", "unknown", func() { chosen.forced = true }},
		{"an empty disk", "unknown", func() { v.Member(1).Stale, chosen, kept = 0, choice{}, nil }},
		{"it left before the commit point", "unknown", func() { chosen.c0++ }},
		{"a batch is not reported", "unknown", func() { kept = kept[:2] }},
		{"a write after the volume's end", "unknown", func() { v.Size = 2*raid.BlockBytes + raid.SectorBytes*4 }},
		{"a write across the volume's end", "unknown", func() { v.Size = 5*raid.BlockBytes + raid.SectorBytes }},
	} {
		var l disks
		var at shardMap
		v, l, at = threeDisks(2)
		v.Size, v.Member(1).Stale = 4<<20, 5
		chosen, kept = choice{c0: 5, end: 7}, nil
		for i, block := range []uint32{0, 2, 5} { // disk 1 holds the even blocks
			kept = append(kept, &raid.RecordID{Seq: raid.Seq(5 + i), Reqs: []raid.ReqHeader{{AgeUs: block}}})
		}
		c.prepare()
		l[0].trackLeftOut(v, &chosen, kept, written, &at)
		expect(t, c.name, rowsOf(l[0].away.missed), c.want)
	}
}

func TestWhenTheNextOwnerInheritsTheMissedBlocks(t *testing.T) {
	var old *Owner
	nothing := func(*raid.Volume) {}
	for _, c := range []struct {
		name, want    string
		before, after func(*raid.Volume) // the end of the old owner
	}{
		{"nothing has happened", "[4]", nothing, nothing},
		{"the old owner still writes", "unknown", func(*raid.Volume) { old.state = raid.OwnerActive }, nothing},
		{"it was never active", "unknown", func(v *raid.Volume) { v.LastActive = 0 },
			func(v *raid.Volume) { v.LastActive = 1 }},
		{"another owner was active", "unknown", nothing, func(v *raid.Volume) { v.LastActive++ }},
		{"the cluster was recovered", "unknown", nothing, func(v *raid.Volume) { v.Unsure = true }},
		{"the layout has changed", "unknown", nothing, func(v *raid.Volume) { v.Layout.UnitBytes *= 2 }},
		{"a mirror keeps old copies", "unknown", func(v *raid.Volume) {
			v.Layout.K, v.Layout.M = 1, 2
			old.geo.Layout = v.Layout
		}, func(v *raid.Volume) { v.OldData = true }},
		{"the disk has left again", "unknown", nothing, func(v *raid.Volume) { v.Member(3).Stale++ }},
		{"it is empty", "unknown", func(v *raid.Volume) { v.Member(3).Stale = 0 }, nothing},
		{"it is in sync", "unknown", nothing, func(v *raid.Volume) { v.Member(3).InSync = true }},
		{"it was in sync", "unknown", func(v *raid.Volume) { v.Member(3).InSync = true },
			func(v *raid.Volume) { v.Member(3).InSync = false }},
		{"it had left the volume", "unknown", func(v *raid.Volume) { v.Members = v.Members[:2] },
			func(v *raid.Volume) { v.Members = v.Members[:3] }},
	} {
		var x *disk
		old, x = rejoining()
		old.state, old.v.LastActive = raid.OwnerDead, 1
		x.away.missed = &missed{from: 6}
		x.away.misses(raid.RowKey{Block: 4})
		c.before(old.v)
		cfg := Config{Missed: old.Missed()}
		c.after(old.v)
		next := New(cfg, old.v, second)
		next.cfg.Missed.passOn(next.disks, next.v)
		expect(t, c.name, rowsOf(next.disks[2].away.missed), c.want)
	}
}

func TestARegionCountsAsMissedOnceItsCopyWasRefusedForLong(t *testing.T) {
	var m missed
	for _, c := range []struct {
		nowNs  int64
		missed bool
	}{{100 * second, false}, {139 * second, false}, {140 * second, true}} {
		m.noteRefusal(raid.RegionKey{}, c.nowNs)
		expect(t, fmt.Sprint("after ", c.nowNs/second), m.has(raid.RowKey{}), c.missed)
	}
}

// Disk 2 asks for its resync. It and its rival, disk 3, have both missed batches.
func TestWhichRivalDelaysAResyncInAShortVolume(t *testing.T) {
	var o *Owner
	var rival *disk
	stale := func(own, other raid.Seq) { o.v.Member(2).Stale, o.v.Member(rival.id).Stale = own, other }
	join := func() { o.joins = joins{newJoin(rival, 0)} }
	backOff := func() { rival.away.rejoinNs = o.now + 1 }
	lowerNumber := func() {
		rival.inSync, rival = true, o.disks[0]
		rival.inSync, rival.inW = false, false
	}
	for _, c := range []struct {
		name, want string
		prepare    func()
	}{
		{"a newer disk", "wait", func() {}},
		{"that is damaged", "begin", func() { rival.damaged = true }},
		{"that backs off", "begin", backOff},
		{"that is being resynced", "wait", func() { join(); backOff() }},
		{"that is unreachable", "begin", func() { rival.link = diskLink{} }},
		{"whose InSync may apply", "wait", func() { join(); rival.link, rival.inW = diskLink{}, true }},
		{"that is being opened", "wait", func() { rival.link.started = false }},
		{"for long", "begin", func() { rival.link.started = false; o.now += openWaitNs }},
		{"an equal disk", "begin", func() { stale(5, 5) }},
		{"with a lower number", "wait", func() { lowerNumber(); stale(5, 5) }},
		{"a blank disk with a lower number", "wait", func() { lowerNumber(); stale(0, 0); rival.damaged = true }},
		{"that is being opened", "begin", func() { lowerNumber(); stale(0, 0); rival.link.started = false }},
		{"an older disk's resync", "preempt", func() { stale(5, 3); join() }},
		{"that has ended", "wait", func() { stale(5, 3); join(); rival.inW = true }},
	} {
		o, rival = rejoining()
		candidate := o.disks[1]
		candidate.inSync, candidate.inW = false, false
		stale(5, 7)
		c.prepare()
		short := forcedResync{short: true, sinceNs: second}
		got := "wait"
		if may, preempted := short.mayResync(candidate, o.disks, o.joins, o.v, o.now); may {
			got = "begin"
		} else if preempted == rival {
			got = "preempt"
		}
		expect(t, c.name, got, c.want)
	}
}

// Resyncs of different disks mark the same rows, so only the largest count is the volume's.
func TestRowsThatTwoResyncsLoseCountOnce(t *testing.T) {
	short := forcedResync{short: true}
	var first, later join
	expect(t, "the first resync", short.lose(&first, 5), 5)
	expect(t, "the next one", short.lose(&later, 3), 0)
	expect(t, "beyond the first", short.lose(&later, 3), 1)
}

// The resyncing disk is stale as of 5. Disk 1 is doubted, and nothing has changed since batch 3.
func TestWhichUnchangedRegionsMayHoldAParityOfOldData(t *testing.T) {
	var j *join
	var at shardMap
	var l disks
	answer := func(disks ...raid.DiskID) {
		j.replies[0] = nil
		for _, d := range disks {
			j.replies[0] = append(j.replies[0], regionReply{d, 9, []raid.Seq{3}})
		}
	}
	for _, c := range []struct {
		name    string
		prepare func()
		rebuilt bool
	}{
		{"only doubted data vouches for it", func() {}, true},
		{"a trusted parity does", func() { answer(1, 2, 3) }, false},
		{"which an earlier owner has marked", func() { answer(1, 2, 3); j.parities.markedAt = 3 }, true},
		{"it has marked other regions", func() { answer(1, 2, 3); j.parities.markedAt = 4 }, false},
		{"this owner has kept old data", func() { answer(1, 2, 3); j.x.outdated.add(raid.RowKey{}) }, true},
		{"too few sources to rebuild it", func() { answer(1) }, false},
		{"the disk holds data", func() { j.x = l[2]; at.geo.Layout.K, at.geo.Layout.M = 3, 2; answer(1, 2, 1) }, false},
		{"a single parity", func() { at.geo.Layout.M = 1 }, false},
		{"a mirror", func() { at.geo.Layout.K = 1; answer(1) }, false},
	} {
		l, at = fourDisks()
		j = newJoin(l[3], 5)
		j.replies = map[uint32]regionReplies{}
		answer(1, 2)
		c.prepare()
		expect(t, c.name, j.mayMeetOldData(at.geo, raid.RegionKey{}, 3, raid.DiskSet{1}), c.rebuilt)
	}
}

// Disk 3 is being resynced, and disk 1 cannot read row 0.
func TestWhenAResyncMarksABlockAsLost(t *testing.T) {
	var c *fillJob
	for name, x := range map[string]struct {
		prepare func()
		lost    bool
	}{
		"all sources have lacked it for long": {func() {}, true},
		"only recently":                       {func() { c.join.lacking[c.key] = 99 * second }, false},
		"for the first time":                  {func() { clear(c.join.lacking) }, false},
		"a source has not answered":           {func() { c.got[1] = nil }, false},
		"a write has brought it since": {func() {
			var given touched
			given.written.add(0)
			c.join.touched[c.key] = given
		}, false},
	} {
		o, target := rejoining()
		c = &fillJob{kind: jobResync, x: target, join: newJoin(target, 5), count: 1,
			got: [][][]byte{{nil}, {make([]byte, raid.BlockBytes)}, nil}}
		c.join.lacking[c.key] = second
		x.prepare()
		_, lost := c.fill(&o.shards, o.code, o.cache, nil)
		expect(t, name, c.lostPermanently(&o.shards, 100*second) && len(lost) > 0, x.lost)
	}
}

func TestWhatAJoiningDiskMayHoldOfARow(t *testing.T) {
	var j *join
	var region raid.RegionKey
	awaitCopy := func() { j.todo.push(region) }
	miss := func(block uint32) {
		j.missed = &missed{}
		j.missed.rows.add(raid.RowKey{Block: block})
	}
	for _, c := range []struct {
		name    string
		prepare func()
		want    bool
	}{
		{"the region is copied", func() { miss(0) }, true},
		{"without the block", func() { j.lost.add(region, []uint32{0}); j.lost.add(region, []uint32{1}) }, false},
		{"its copy is not planned yet", func() { miss(0); j.step = joinAsking }, false},
		{"its copy has failed", func() { miss(0); j.lacking[region] = second }, false},
		{"it awaits a missed block", func() { miss(0); awaitCopy() }, false},
		{"it awaits another block", func() { miss(1); awaitCopy() }, true},
		{"it awaits unknown blocks", awaitCopy, true},
		{"an empty disk", func() { j.stale = 0; awaitCopy() }, false},
		{"that an earlier resync has filled", func() { j.stale = 0; j.held.set(region, 4); awaitCopy() }, true},
	} {
		j = newJoin(&disk{}, 5)
		j.step, j.held = joinCopying, regionSeqs{}
		c.prepare()
		expect(t, c.name, j.mayHave(raid.RowKey{}), c.want)
	}
}

func TestWhenTheLossOfARowIsConfirmed(t *testing.T) {
	var s *scrubber
	var lost raid.RowKey
	write := func(parity []byte) {
		s.unreadable.written(&batchRow{row: &row{key: lost}, fresh: [][]byte{nil, parity}})
	}
	for _, c := range []struct {
		name    string
		between func()
		want    bool
	}{
		{"5 s after the first finding", func() {}, true},
		{"it was found again", func() { s.doubt(lost, 4*second) }, true},
		{"another row was found", func() { s.doubt(raid.RowKey{Block: 1}, 4*second) }, false},
		{"it was written without parity", func() { write(noParity) }, true},
		{"it was written with parity", func() { write(make([]byte, raid.BlockBytes)) }, false},
		{"a scrub could read it", func() { s.unreadable.keepOnly(lost.Region(), blockSet{2}) }, false},
	} {
		s = &scrubber{}
		s.doubt(lost, second)
		c.between()
		expect(t, c.name, s.unreadable.confirms(lost, 6*second), c.want)
	}
}

// Disk 1 cannot read row 0, and disk 2 is stale.
func TestWhenAnAbsentDiskMayMakeARowReadable(t *testing.T) {
	var o *Owner
	var f *fetch
	cache := func(role int) { f.row.comm[role] = make([]byte, raid.BlockBytes) }
	for _, c := range []struct {
		name    string
		prepare func()
		waits   bool
	}{
		{"with the parity", func() {}, true},
		{"which is bad", func() { f.bad = 0b101 }, false},
		{"but cached", func() { f.bad = 0b101; cache(2) }, true},
		{"only its own block is wanted", func() { f.bad, f.want = 0b101, 0b010 }, true},
		{"beside a cached block", func() {
			o.v.Layout.K, o.v.Layout.M = 3, 0
			f.bad, f.want = 0b100, 0b011
			cache(0)
		}, true},
		{"its missed blocks were tracked too late", func() {
			o.disks[1].away.missed = &missed{from: 7}
			o.disks[1].away.misses(raid.RowKey{})
		}, true},
		{"its resync has lost the block", func() {
			o.joins = joins{newJoin(o.disks[1], 5)}
			o.joins[0].lost.add(raid.RegionKey{}, []uint32{0})
		}, false},
	} {
		o = allInSync()
		o.disks[1].inSync, o.v.Member(2).Stale = false, 5
		f = &fetch{row: o.cache.get(raid.RowKey{}), want: 0b001, bad: 0b001}
		c.prepare()
		expect(t, c.name, o.reads.elsewhere(f, o.v, o.joins).Text() == "disk 2", c.waits)
	}
}

func TestHostsWaitForAnAbsentDiskOnlyTwoMinutesHoweverManyRowsNeedIt(t *testing.T) {
	var a awaited
	failsAt := func(nowNs int64, block uint32) bool {
		_, long := a.add(&fetch{row: &row{key: raid.RowKey{Block: block}}, want: 1, bad: 1}, raid.DiskSet{2}, nowNs)
		return long
	}
	for block := range uint32(awaitedMax) {
		failsAt(200*second, block)
	}
	expect(t, "a further row", failsAt(300*second, awaitedMax), false)
	expect(t, "remembered rows", a.status(2).Blocks, awaitedMax)
	expect(t, "a remembered row", failsAt(320*second, 0), true)
	expect(t, "its bad blocks, for another block", a.bad(raid.RowKey{}, 2, 320*second), 0)
	expect(t, "the further row later", failsAt(420*second, awaitedMax), true)
	a.volumeChanged(&raid.Volume{Members: []raid.Member{{Disk: 2, InSync: true}}})
	expect(t, "after the disk's return", failsAt(420*second, 0), false)
}

func TestOnlyAMarkedHeaderWithoutAPathListsLocations(t *testing.T) {
	written := func(*raid.ReqHeader) (uint64, int) { return 512, 1024 }
	location := appendLocations(nil, []uint64{1})[0]
	lookalike := location
	lookalike.Path = 0
	for name, c := range map[string]struct {
		header raid.ReqHeader
		want   string
	}{
		"a location":              {location, "[{4096 4096}]"},
		"a host's header":         {lookalike, "[{512 1024}]"},
		"a write without a frame": {raid.ReqHeader{Path: raid.NoPath}, "[{512 1024}]"},
	} {
		expect(t, name, fmt.Sprint(changedBy([]raid.ReqHeader{c.header}, written)), c.want)
	}
}

// During a rebuild, one read error would make an intact row look lost.
func TestNoWriteDiscardsAParityOfADegradedVolume(t *testing.T) {
	o, stale := rejoining()
	o.v.LostRows = 1
	expect(t, "degraded", o.forming.encoder.writesBesideHoles(o.v), false)
	o.v.Member(stale.id).InSync = true
	expect(t, "healthy", o.forming.encoder.writesBesideHoles(o.v), true)
}

// A mirror's copy that was kept as old data may be an image that is older than its region table.
func TestADoubtedCopyOfAMirrorVouchesForNoRegion(t *testing.T) {
	_, _, at := threeDisks(1)
	at.geo.Layout.K, at.geo.Layout.M = 1, 2
	replies := regionReplies{{1, 9, []raid.Seq{3}}}
	expect(t, "doubted", replies.last(at.geo, raid.RegionKey{}, 5, raid.DiskSet{1}).any, unknownChange)
	expect(t, "another is doubted", replies.last(at.geo, raid.RegionKey{}, 5, raid.DiskSet{2}).any, 3)
}

func TestADiskMissesOnlyTheBlocksOfItsOwnDestinationShards(t *testing.T) {
	o := migratingOwner()
	for _, x := range o.disks {
		x.away.missed = &missed{}
		x.missesWrite(0, raid.BlockBytes, &o.shards)
		expect(t, fmt.Sprint("disk ", x.id), x.away.missed.has(raid.RowKey{}), x.id != 2)
	}
}
