package owner

import (
	"testing"

	"clade/raid"
)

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

// A mirror's copy that was kept as old data may be an image that is older than its region table.
func TestADoubtedCopyOfAMirrorVouchesForNoRegion(t *testing.T) {
	_, _, at := threeDisks(1)
	at.geo.Layout.K, at.geo.Layout.M = 1, 2
	replies := regionReplies{{1, 9, []raid.Seq{3}}}
	expect(t, "doubted", replies.last(at.geo, raid.RegionKey{}, 5, raid.DiskSet{1}).any, unknownChange)
	expect(t, "another is doubted", replies.last(at.geo, raid.RegionKey{}, 5, raid.DiskSet{2}).any, 3)
}

func TestOneUnmarkedParityAbortsAResyncOfOldData(t *testing.T) {
	o, x := rejoining()
	j := newJoin(x, 5)
	o.joins, j.step, j.parities.marking = joins{j}, joinCopying, 2
	for _, marked := range []bool{false, true} {
		o.endCopy(&fillJob{kind: jobMarkLost, join: j, filled: marked})
	}
	o.resyncStep()
	expect(t, "resyncs", len(o.joins), 0)
}
