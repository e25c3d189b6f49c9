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

func TestADiskMissesOnlyTheBlocksOfItsOwnDestinationShards(t *testing.T) {
	o := migratingOwner()
	for _, x := range o.disks {
		x.away.missed = &missed{}
		x.missesWrite(0, raid.BlockBytes, &o.shards)
		expect(t, fmt.Sprint("disk ", x.id), x.away.missed.has(raid.RowKey{}), x.id != 2)
	}
}
