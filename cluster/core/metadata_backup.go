package core

import (
	"cmp"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// backupsLostNs is how long disks may fail to write backups before status reports it: a very large
// state takes a while.
const backupsLostNs = 10e9

// copies is what a node knows of the metadata backups: see front.Copies.
type copies struct {
	own    []uint64 // by local disk: the Raft index of its newest backup; 0: it has no space for one
	wanted uint64   // an initiator waits for backups up to this index
}

// want requests backups immediately. All nodes do so, because they apply the same command.
func (c *copies) want(applied uint64, out *outlet) { c.wanted, out.Copy = applied, true }

// Copied reports the Raft index of the newest metadata backup on each local disk: 0 if the disk
// takes none, 1 if it has none yet. A process that writes backups begins with an empty list,
// because it does not know yet what its disks hold.
func (n *Node) Copied(nowNs int64, own []uint64) {
	n.tick(nowNs)
	news := slices.ContainsFunc(own, func(i uint64) bool { return i >= n.copies.wanted }) &&
		!slices.Equal(own, n.copies.own)
	n.copies.own = own
	if news && n.copies.wanted != 0 {
		n.beatAfter(0) // the owner may be another node, where an initiator is waiting
	}
	n.copiesStep()
}

// count records how far the backups on all disks reach.
func (c *copies) count(all *front.Copies, open raid.DiskSet, others []*wire.Heartbeat) {
	all.Disks, all.UpTo = 0, all.UpTo[:0]
	if c.own == nil {
		return // this process writes no backups
	}
	count := func(list []uint64, disks raid.DiskSet) {
		if len(list) == 0 { // it has just started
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

// byRack returns the newest backup in each rack that takes any, or nil if no rack is named.
func (c *copies) byRack(racks membership.Racks, self raid.NodeID, others []*wire.Heartbeat) map[raid.NodeID]uint64 {
	if c.own == nil || !racks.Named() {
		return nil
	}
	newest := map[raid.NodeID]uint64{}
	add := func(node raid.NodeID, list []uint64) {
		if len(list) > 0 && slices.Max(list) > 0 {
			rack := racks.Of(node)
			newest[rack] = max(newest[rack], slices.Max(list))
		}
	}
	add(self, c.own)
	for _, hb := range others {
		add(hb.Node, hb.Copied)
	}
	return newest
}

func (n *Node) countCopies() {
	others := n.book.present(n.now, n.opt.ID)
	n.copies.count(&n.front.Copies, n.disks.open, others)
	n.front.Copies.Racks = n.copies.byRack(n.group.State().Nodes, n.opt.ID, others)
}

func (n *Node) copiesStep() {
	n.countCopies()
	n.disks.deleteSources(n.group.State())
	n.front.CopyStep()
	n.takeFront()
}

// CopiesLate reports whether answers are sent without backups, because disks took too long to write
// them.
func (n *Node) CopiesLate() bool { return n.front.Copies.Late(n.now, -1) }
