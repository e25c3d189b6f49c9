package mapped

import (
	"fmt"

	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// censusPatienceNs is how long a request counts the data that a flatten would copy. What it has by
// then is a lower bound, so it never refuses a flatten that fits.
const censusPatienceNs = second

// census adds up the ranges that a job of the map returns, step by step.
type census struct {
	call      *snapshotCall
	step      func(token, from uint64)
	sizeBytes uint64 // of the snapshot
	untilNs   int64

	bytes    uint64
	complete bool
}

// run counts from a block on. It calls then when the count is complete, has failed, or has taken
// too long.
func (n *census) run(from uint64, then func()) {
	c := n.call
	c.token = c.m.Ask(func(_ *blockmap.Keeper, token uint64) { n.step(token, from) }, func(r blockmap.Result) {
		for _, x := range r.Ranges {
			n.bytes += (x.To - x.From) * raid.BlockBytes
		}
		n.complete = r.Err == nil && r.Next*raid.BlockBytes >= n.sizeBytes
		if n.complete || r.Err != nil || r.Next <= from || c.node.now > n.untilNs {
			then()
			return
		}
		n.run(r.Next, then)
	})
}

// checkFlatten ends a call if the clone has no space for the blocks that it still inherits, and
// otherwise continues with then.
func checkFlatten(c *snapshotCall, then func()) {
	m := c.m
	n := &census{call: c, step: m.Blocks.Clone.Inherited, sizeBytes: c.v.Conf.Origin.SizeBytes,
		untilNs: c.node.now + censusPatienceNs}
	n.run(0, func() {
		c.when(func() bool { return m.Blocks.Space().Known }, func() {
			r := m.Blocks.Space()
			used := (r.Pool - min(r.Free, r.Pool)) * raid.BlockBytes
			if m.Blocks.Snapshots.Deleting() { // an unknown amount is about to be freed
				used = 0
			}
			m.Flatten.copiesNone = n.complete && n.bytes == 0
			if err := flattenFits(n.bytes, used, r.Pool*raid.BlockBytes+m.upkeep.spareBytes); err != nil {
				c.end(nil, err)
				return
			}
			then()
		})
	})
}

// checkFlatClone is checkFlatten for a clone that is yet to be created, and is to be flattened
// immediately. The parent's owner counts the snapshot's data.
func checkFlatClone(c cloneCall, s *blockmap.Snapshot, then func()) {
	if !c.q.Clone.Flatten || !thinBase(c.node.Known.State, c.v.Conf) {
		then()
		return
	}
	n := &census{call: c.snapshotCall, sizeBytes: s.Size, untilNs: c.node.now + censusPatienceNs,
		step: func(token, from uint64) { c.m.Blocks.Snapshots.Changes(token, 0, s.Gen, from) }}
	n.run(0, func() {
		command := c.command(s)
		if command == nil {
			return
		}
		if err := flattenFits(n.bytes, 0, command.SpaceMiB(c.node.Known.State)<<20); err != nil {
			c.end(nil, cloneError{fmt.Errorf("%w, or clone without flattening", err)})
			return
		}
		then()
	})
}

// thinBase reports whether a volume and its ancestors can tell where they have data. A
// thick-provisioned one may be mostly zeros, which a flatten does not store.
func thinBase(s *membership.State, v *membership.Volume) bool {
	all := append([]*membership.Volume{v}, membership.Ancestors(s.Volumes, v)...)
	return all[len(all)-1].Thin()
}

// flattenFits refuses a flatten if a clone's space, of which some is used, cannot also hold the
// copies and the reserve for hosts: see Flattener.starved.
func flattenFits(copyBytes, usedBytes, spaceBytes uint64) error {
	need := copyBytes + (copyBytes+usedBytes)/9 + flattenMargin*raid.BlockBytes
	available := spaceBytes - min(usedBytes, spaceBytes)
	if copyBytes == 0 || need <= available {
		return nil
	}
	return fmt.Errorf("%w: a flatten needs at least %d MiB, and only %d MiB is available for it; "+
		"add disks, or delete snapshots or volumes", membership.ErrNoSpace, (need+1<<20-1)>>20, available>>20)
}
