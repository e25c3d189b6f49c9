package owner

import (
	"slices"

	"clade/raid"
)

// credit limits the records above a disk's durable commit point, which the disk cannot apply yet
// and has to keep in its journal (B: L4).
type credit struct {
	quota   uint64   // how many bytes of them the disk accepts; 0: not known yet
	durable raid.Seq // the disk's durable commit point
	owed    []owed   // the records above it
	used    uint64   // their bytes

	offer       uint64 // number of the disk's newest change of the quota in this stream; 0: none
	unconfirmed bool   // the disk does not know yet that the owner stays within that quota
}

type owed struct {
	seq   raid.Seq
	bytes uint64
}

// recordBytes is how much of a disk's quota a record takes.
func recordBytes(r *raid.Record) uint64 {
	return uint64(len(r.Blocks))*(raid.BlockBytes+64) + uint64(len(r.Reqs))*64 + 256
}

// spend notes a record that the disk is sent.
func (c *credit) spend(r *raid.Record) {
	n := recordBytes(r)
	c.owed = append(c.owed, owed{r.Seq, n})
	c.used += n
}

// repay takes the disk's durable commit point, and reports whether that returns credit.
func (c *credit) repay(durable raid.Seq) bool {
	if durable <= c.durable {
		return false
	}
	c.durable = durable
	i := 0
	for i < len(c.owed) && c.owed[i].seq <= durable {
		c.used -= c.owed[i].bytes
		i++
	}
	c.owed = slices.Delete(c.owed, 0, i)
	return i > 0
}

// start takes the quota of a new stream.
func (c *credit) start(quota uint64) { c.quota, c.offer, c.unconfirmed = quota, 0, false }

// accept takes the quota that an acknowledgement offers, and reports whether the offer is new.
func (c *credit) accept(offer, quota uint64) bool {
	if offer <= c.offer || quota == 0 {
		return false
	}
	c.quota, c.offer, c.unconfirmed = quota, offer, true
	return true
}

// confirm returns the message that lets the disk give the rest of an earlier quota to other
// volumes, or nil. It waits until the outstanding records fit into the new quota (A10). Its commit
// point is 0, because the disk may not be in the wait set.
func (c *credit) confirm() *raid.ReqCommit {
	if !c.unconfirmed || c.used > c.quota {
		return nil
	}
	c.unconfirmed = false
	return &raid.ReqCommit{Envelope: raid.Envelope{ID: c.offer}}
}

// reset forgets all records: the disk leaves W or J, and those that it lacks will not be sent.
func (c *credit) reset() { c.owed, c.used = nil, 0 }

// covers reports whether the disk may be sent that many more bytes. A single record may exceed the
// quota.
func (c *credit) covers(bytes uint64) bool {
	return c.quota == 0 || c.used == 0 || c.used+bytes <= c.quota
}

// low reports whether more than half of the quota is used.
func (c *credit) low() bool { return c.used > c.quota/2 }

// blocks returns the maximum number of blocks in a record, so that several of them fit in the
// quota.
func (c *credit) blocks() int {
	if c.quota == 0 {
		return rowsPerBatchMax
	}
	return int(c.quota / 4 / (raid.BlockBytes + 64))
}
