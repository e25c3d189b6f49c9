package owner

import (
	"math"
	"slices"

	"clade/raid"
)

// budgets bound the bytes that all owners of a node have in flight. Each kind of work has its own
// budget, so none can block another. All requests may be queued for a single peer, together with
// the replies to all requests of that peer. The sum fits into the connection's queue of 256 MiB.
type budgets struct{ hosts, reads, copies, tables budget }

// Owners use a budget freely up to these limits. Beyond a limit, only work that has little or
// nothing in flight continues, so a volume whose disk hangs does not stop the other volumes.
const (
	hostBytesMax     = 40 << 20
	hostReserveBytes = 8 << 20 // divided among the busy volumes

	readBytesMax = 32 << 20 // beyond this, nothing is read ahead

	copyBytesMax     = windowMax * raid.RegionBytes
	copyReserveBytes = 16 << 20

	tableBytesMax     = 2 << 20
	tableReserveBytes = 6 << 20
)

// claimLifeNs is how long a claim counts without being renewed. A node may discard an owner without
// telling it, and an owner that has work in flight gets a turn far more often than this.
const claimLifeNs = second

// budget is the sum of the owners' claims.
type budget struct {
	bytes   int
	busy    int // claims above zero
	claims  []*claim
	sweptNs int64
}

// claim is one owner's part of a budget.
type claim struct {
	bytes     int
	renewedNs int64
	listed    bool
}

// claims are an owner's parts of the budgets.
type claims struct{ hosts, reads, copies, tables claim }

// set renews a claim with its current size.
func (b *budget) set(c *claim, bytes int, nowNs int64) {
	b.resize(c, bytes)
	c.renewedNs = nowNs
	if bytes > 0 && !c.listed {
		c.listed = true
		b.claims = append(b.claims, c)
	}
	b.expire(nowNs)
}

func (b *budget) add(c *claim, bytes int, nowNs int64) { b.set(c, c.bytes+bytes, nowNs) }

func (b *budget) resize(c *claim, bytes int) {
	b.bytes += bytes - c.bytes
	b.busy += min(bytes, 1) - min(c.bytes, 1)
	c.bytes = bytes
}

// expire sweeps if that is due.
func (b *budget) expire(nowNs int64) {
	if nowNs-b.sweptNs >= claimLifeNs {
		b.sweep(nowNs)
	}
}

// sweep removes the claims that have expired.
func (b *budget) sweep(nowNs int64) {
	b.sweptNs = nowNs
	b.claims = slices.DeleteFunc(b.claims, func(c *claim) bool {
		if nowNs-c.renewedNs >= claimLifeNs {
			b.resize(c, 0)
			c.listed = false
		}
		return !c.listed
	})
}

// hostShare returns how many bytes a volume may claim for hosts now.
func (b *budgets) hostShare() int {
	if b.hosts.bytes < hostBytesMax {
		return math.MaxInt
	}
	return hostReserveBytes / b.hosts.busy
}

// aheadBytes returns how many bytes may be read ahead now.
func (b *budgets) aheadBytes() int { return readBytesMax - b.reads.bytes }

// mayCopy reports whether the copy of a region may begin. first says that the resync or migration
// has no other copy in flight.
func (b *budgets) mayCopy(first bool) bool {
	return b.copies.bytes < copyBytesMax || (first && b.copies.bytes < copyBytesMax+copyReserveBytes)
}

// mayAsk is like mayCopy, for a request for the region table of a shard.
func (b *budgets) mayAsk(first bool) bool {
	return b.tables.bytes < tableBytesMax || (first && b.tables.bytes < tableBytesMax+tableReserveBytes)
}

// tableBytes returns the size of a reply with the region table of a shard.
func tableBytes(regions int) int { return 256 + 8*regions }

// renewClaims counts what the owner has in flight. Counting it again in each turn, instead of
// subtracting what ends, means that no failure can leak a part of a budget.
func (o *Owner) renewClaims() {
	copies, tables := 0, 0
	for _, c := range o.copies {
		copies += c.cost() * raid.BlockBytes
	}
	for _, j := range o.joins {
		for _, a := range j.asked {
			tables += tableBytes(int(a.shard.Regions))
		}
	}
	if m := o.migration; m != nil {
		copies += m.recoder.readingBytes()
	}
	o.eachTable(func(t *regionTable) { tables += t.awaitedBytes(o.now) })
	b := &o.cfg.Scheduler.budgets
	b.hosts.set(&o.claims.hosts, o.queue.wireBytes, o.now)
	b.reads.set(&o.claims.reads, o.reads.inFlight.blocks*raid.BlockBytes, o.now)
	b.copies.set(&o.claims.copies, copies, o.now)
	b.tables.set(&o.claims.tables, tables, o.now)
}
