package mapped

import (
	"errors"

	"clade/raid"
	"clade/raid/blockmap"
)

// usagePatienceNs is how long a list waits to learn what deleting each snapshot would free. The
// next list resumes the count where this one has stopped.
const usagePatienceNs = second

// usageCache keeps these counts while they are valid. Replication takes and deletes a snapshot
// every minute, which must not restart the counts of all others.
type usageCache struct {
	gen       uint32
	snapshots int
	rollbacks uint32
	final     bool // no deletion was pending, which would have changed the counts
	tallies   map[usageKey]*blockmap.Tally
}

type usageKey struct {
	gen        uint32 // 0: all snapshots together
	neighbours blockmap.Neighbours
}

// talliesFor returns a tally for each snapshot of a list, and a last one for all of them together.
// Some may be complete already.
func (u *usageCache) talliesFor(k *blockmap.Keeper, have *blockmap.Result, rollbacks uint32) (list []*blockmap.Tally) {
	previous := *u
	unchanged := u.final && u.gen == have.Gen && u.snapshots == len(have.Snapshots)
	*u = usageCache{gen: have.Gen, snapshots: len(have.Snapshots), rollbacks: rollbacks, final: !k.Deleting(),
		tallies: map[usageKey]*blockmap.Tally{}}
	add := func(key usageKey, valid bool, gens ...uint32) {
		t := previous.tallies[key]
		if t == nil || !valid || (t.Live && t.Done()) {
			t = blockmap.NewTally(gens...)
		}
		u.tallies[key] = t
		list = append(list, t)
	}
	all := generations(have.Snapshots)
	for _, gen := range all {
		neighbours, ok := k.Neighbours(gen)
		add(usageKey{gen, neighbours}, unchanged || (ok && rollbacks == previous.rollbacks), gen)
	}
	add(usageKey{}, unchanged, all...)
	return list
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
