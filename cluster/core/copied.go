package core

import (
	"cmp"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// copiesLostNs is for how long disks take no copies until status reports it: a very large state takes a while.
const copiesLostNs = 10e9

// copies is what a node knows of the copies of the control state: see front.Copies.
type copies struct {
	own    []uint64 // by local disk: index of Raft's log up to which its newest copy goes; 0: it has no room for one
	wanted uint64   // an initiator waits for copies up to here
}

// want has copies written at once, here as on all nodes: they apply the same command.
func (c *copies) want(applied uint64, out *outlet) { c.wanted, out.Copy = applied, true }

// Copied says up to which index of Raft's log the newest copy on each local disk goes: 0 if it takes none, 1 if it has none yet. A process that
// writes copies begins with an empty list: it does not know yet what its disks have.
func (n *Node) Copied(nowNs int64, own []uint64) {
	n.tick(nowNs)
	news := slices.ContainsFunc(own, func(i uint64) bool { return i >= n.copies.wanted }) && !slices.Equal(own, n.copies.own)
	n.copies.own = own
	if news && n.copies.wanted != 0 {
		n.beatAfter(0) // the owner may be another node, and have an initiator wait
	}
	n.copiesStep()
}

// count sets what the copies on all disks know. Nodes of former releases do not say.
func (c *copies) count(all *front.Copies, open raid.DiskSet, others []*wire.Heartbeat, rosters bool) {
	all.Disks, all.UpTo = 0, all.UpTo[:0]
	if c.own == nil {
		return // this process writes no copies
	}
	count := func(list []uint64, disks raid.DiskSet) {
		if len(list) == 0 && rosters { // it has just started: former releases are not among the nodes any more
			all.Disks += len(disks)
		}
		for _, i := range list {
			if i != 0 {
				all.Disks++
				all.UpTo = append(all.UpTo, i)
			}
		}
	}
	count(c.own, open)
	for _, hb := range others {
		count(hb.Copied, hb.Disks)
	}
	slices.SortFunc(all.UpTo, func(a, b uint64) int { return cmp.Compare(b, a) })
}

func (n *Node) copiesStep() {
	rosters := n.group.State().Has(membership.CapRecovery)
	n.copies.count(&n.front.Copies, n.disks.open, n.book.present(n.now, n.opt.ID), rosters)
	n.front.CopyStep()
	n.takeFront()
}

// CopiesLate reports whether answers leave without copies, because disks took too long to write them.
func (n *Node) CopiesLate() bool { return n.front.Copies.Late(n.now, -1) }
