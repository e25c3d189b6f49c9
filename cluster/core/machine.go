package core

import (
	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Machine is what a node reports to the others about its machine. The runtime keeps it up to date,
// in the node's goroutine.
type Machine struct {
	// LowSpace is the space left for the node's own files, or nil if that is enough. A node without
	// space may exit.
	LowSpace *wire.DirSpace
	WallNs   int64 // how far CLOCK_REALTIME is ahead of CLOCK_BOOTTIME; 0: not known yet
	Settings *wire.Settings
	Links    []wire.LinkReport // replaced, never changed

	ClusterMbit int // the speed of the cluster network's interface; 0: unknown

	NoBackupAgent bool // see wire.ProcessReport
	SendsAlerts   bool // see aoe.NodeBeacon

	Saturation wire.Saturation // replaced, never changed
	Notices    []wire.Notice   // likewise
	DiskLoads  []wire.DiskLoad // likewise

	Duties, Declined membership.Duties // see membership.NodeDuties

	Violations []string // the violated invariants of this process, oldest first; only appended to

	// CacheBytes replaces Options.CacheBytes while the machine has 1, 2, ... nodes; empty: that
	// option applies to any number of nodes.
	CacheBytes []int

	applied    uint64 // index of Raft's log at which the nodes were last counted
	proposedNs int64  // when NodeMachine was last proposed
	dutiesNs   int64  // when NodeDuties may be proposed again
}

// Machine returns what this node reports about its machine.
func (n *Node) Machine() *Machine { return &n.book.machine }

// wallMs returns the wall clock in ms since 1970; 0: it is not known yet.
func (m *Machine) wallMs(nowNs int64) int64 {
	if m.WallNs == 0 {
		return 0
	}
	return (m.WallNs + nowNs) / ms
}

// step tells the cluster on which machine this node runs, if it could not be told when the node got
// its term, and its duties. It also follows the number of nodes that share the machine's memory.
func (m *Machine) step(out *outlet, fr *front.Front, term raid.Term, self membership.Machine) {
	s := out.group.State()
	if c := (membership.NodeMachine{Node: out.self, Term: term, Machine: self}); c.Due(s) &&
		(m.proposedNs == 0 || out.now-m.proposedNs > 200*ms) {
		m.proposedNs = out.now
		out.proposeRepeated(new(c))
	}
	duties := membership.NodeDuties{Node: out.self, Term: term, Duties: m.Duties, Declined: m.Declined}
	if out.now >= m.dutiesNs && duties.Due(s) {
		m.dutiesNs = out.now + 200*ms
		out.proposeRepeated(new(duties))
	}
	if len(m.CacheBytes) > 0 && m.applied != out.group.Applied() {
		m.applied = out.group.Applied()
		nodes := min(max(len(membership.Machines(s.Nodes).With(out.self)), 1), len(m.CacheBytes))
		fr.SetCacheBytes(m.CacheBytes[nodes-1])
	}
}
