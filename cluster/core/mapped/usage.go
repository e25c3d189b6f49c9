package mapped

import (
	"errors"

	"clade/raid"
	"clade/raid/blockmap"
)

// usagePatienceNs is how long a list waits to learn what deleting each snapshot would free. The
// next list resumes the count where this one has stopped.
const usagePatienceNs = second

// usageCache keeps these counts until the set of snapshots changes.
type usageCache struct {
	gen       uint32
	snapshots int
	final     bool // no deletion was pending, which would have changed the counts
	tallies   []*blockmap.Tally
}

// talliesFor returns a tally for each snapshot of a list, and a last one for all of them together.
// Some may be complete already.
func (m *Map) talliesFor(have *blockmap.Result) []*blockmap.Tally {
	u := &m.usage
	if !u.final || u.gen != have.Gen || u.snapshots != len(have.Snapshots) {
		*u = usageCache{gen: have.Gen, snapshots: len(have.Snapshots), final: !m.Blocks.Snapshots.Deleting()}
	}
	tallies := make([]*blockmap.Tally, len(have.Snapshots)+1)
	copy(tallies, u.tallies)
	renew := func(i int, gens ...uint32) {
		if t := tallies[i]; t == nil || (t.Live && t.Done()) {
			tallies[i] = blockmap.NewTally(gens...)
		}
	}
	var all []uint32
	for i := range have.Snapshots {
		renew(i, have.Snapshots[i].Gen)
		all = append(all, have.Snapshots[i].Gen)
	}
	renew(len(all), all...)
	u.tallies = tallies
	return tallies
}

// talliedBytes returns the result of a tally, or nil if it is incomplete.
func talliedBytes(t *blockmap.Tally) *uint64 {
	if !t.Done() {
		return nil
	}
	return new(t.Blocks * raid.BlockBytes)
}

// count advances tallies, one after the other, until all are complete or the time is up.
func (c *snapshotCall) count(tallies []*blockmap.Tally, untilNs int64, then func()) {
	for len(tallies) > 0 && tallies[0].Done() {
		tallies = tallies[1:]
	}
	if len(tallies) == 0 || c.node.now > untilNs {
		then()
		return
	}
	c.token = c.m.Ask(func(k *blockmap.Keeper, token uint64) { k.Count(token, tallies[0]) }, func(r blockmap.Result) {
		switch {
		case errors.Is(r.Err, blockmap.ErrBusy):
			c.next = func() { c.count(tallies, untilNs, then) }
		case r.Err != nil: // a part of its map is lost, so its figure stays unknown
			c.count(tallies[1:], untilNs, then)
		default:
			c.count(tallies, untilNs, then)
		}
	})
}
