package owner

import (
	"maps"
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

// regionTable says when each region of an extent last changed on any disk, once all in-sync disks
// have answered. Scrubs, migrations and transfers use it to skip space that was never written.
type regionTable struct {
	ext     uint32
	changed []raid.Seq // 0: never written
	askedNs int64
	asked   map[uint64]raid.DiskID // disks that have yet to answer, by request; nil: none was asked
	asks    int                    // unsuccessful requests for this table
}

func (t *regionTable) forget() { *t = regionTable{} }

// reset makes this the empty table of an extent.
func (t *regionTable) reset(ext, regions uint32) {
	*t = regionTable{ext: ext, changed: make([]raid.Seq, regions)}
}

// knows reports whether all disks of an extent have answered.
func (t *regionTable) knows(ext uint32) bool {
	return t.ext == ext && t.asked != nil && len(t.asked) == 0
}

// unwritten returns how many consecutive regions, starting at the given one, were never written.
func (t *regionTable) unwritten(region uint32) uint32 {
	rest := t.changed[region:]
	for i, seq := range rest {
		if seq != 0 {
			return uint32(i)
		}
	}
	return uint32(len(rest))
}

var tableRetries = backoff.New(copyTimeoutNs, 4096*copyTimeoutNs)

// tableNsPerRegion is how long a busy hard disk may take to read the checksums of a region.
const tableNsPerRegion = ms / 2

// due reports whether the disks of an extent have to be asked. They start again when they are asked
// again, so the time doubles with each attempt.
func (t *regionTable) due(nowNs int64, ext uint32) bool {
	patienceNs := tableRetries.After(t.asks) + int64(len(t.changed))*tableNsPerRegion
	return t.ext != ext || len(t.asked) == 0 || nowNs-t.askedNs >= patienceNs
}

// awaitedBytes returns the size of the replies that are still expected.
func (t *regionTable) awaitedBytes(nowNs int64) int {
	if len(t.asked) == 0 || t.due(nowNs, t.ext) {
		return 0
	}
	return len(t.asked) * tableBytes(len(t.changed))
}

// begin notes that the disks of an extent are asked, by these requests.
func (t *regionTable) begin(nowNs int64, ext, regions uint32, asked map[uint64]raid.DiskID) {
	if t.ext != ext || t.changed == nil {
		t.reset(ext, regions)
	}
	if len(t.asked) > 0 {
		t.asks++
	}
	t.asked, t.askedNs = asked, nowNs
}

// answered takes one disk's answer. One that does not fit is ignored: the disk will be asked again.
func (t *regionTable) answered(r *raid.DiskReply) {
	if d, ok := t.asked[r.ID]; !ok || d != r.Disk || r.Extent != t.ext || len(r.Regions) != len(t.changed) {
		return
	}
	delete(t.asked, r.ID)
	for i, seq := range r.Regions {
		t.changed[i] = max(t.changed[i], seq)
	}
}

// streamLost notes that a disk will not answer, so that the table is requested again without delay.
func (t *regionTable) streamLost(d raid.DiskID) {
	if slices.Contains(slices.Collect(maps.Values(t.asked)), d) {
		t.asked = nil
	}
}

// eachTable calls do for all region tables of the owner.
func (o *Owner) eachTable(do func(*regionTable)) {
	do(&o.scrub.table)
	do(&o.parity.table)
	if o.migration != nil {
		do(&o.migration.table)
	}
	for _, t := range o.written {
		do(&t.regionTable)
	}
}

// askRegions asks all in-sync disks of an extent when its regions last changed, and begins the
// table with these requests. It waits while one of them cannot be read.
func (o *Owner) askRegions(t *regionTable, ext uint32) {
	budgets := &o.cfg.Scheduler.budgets
	unreadable := func(d *disk) bool { return d.inSync && !d.readable() }
	if !budgets.mayAsk(true) || slices.ContainsFunc(o.shards.extent(ext), unreadable) {
		return
	}
	x, asked := &o.v.Extents[ext], map[uint64]raid.DiskID{}
	for pos, d := range o.shards.extent(ext) {
		if d.inSync {
			id := o.newID()
			asked[id] = d.id
			o.ask(d, id, &raid.ReqRegions{S: o.commit, Touch: d.chain.touch, Extent: ext, Gen: x.Shards[pos].Gen})
		}
	}
	t.begin(o.now, ext, x.Regions, asked)
	budgets.tables.add(&o.claims.tables, t.awaitedBytes(o.now), o.now)
}
