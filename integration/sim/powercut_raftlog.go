package sim

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
	"clade/raid"
	"clade/store/raftlog"
)

// This file decides which Raft entries the system disks may lose in a power cut.

// allApplied reports whether some running node has applied every entry of every log.
func (w *world) allApplied() bool {
	s := w.newestState()
	return s != nil && !slices.ContainsFunc(w.hosts, func(h *host) bool {
		return lastIndex(h.log) > s.Applied || h.log.Pending() > 0
	})
}

// logEntry identifies an entry of the Raft log.
type logEntry struct{ index, term uint64 }

func (e logEntry) isIn(log *raftlog.Memory) bool {
	first, _ := log.FirstIndex()
	term, err := log.Term(e.index)
	return e.index < first || (err == nil && term == e.term)
}

// lastNeededEntry returns the last entry that is more than bookkeeping, or nil if the running nodes
// cannot tell.
func (w *world) lastNeededEntry() *logEntry {
	if !w.allApplied() {
		return nil
	}
	index := w.newestState().Applied
	log := w.findProcess(func(p *process) bool { return p.node.State().Applied == index }).h.log
	for ; ; index-- {
		entries, err := log.Entries(index, index+1, math.MaxUint64)
		if err != nil {
			return nil
		}
		e := entries[0]
		if e.GetType() == raftpb.EntryNormal && len(e.GetData()) == 0 { // a new leader's
			continue
		}
		if _, body, err := membership.Decode(e.GetData()); err != nil || !membership.IsBookkeeping(body) {
			return &logEntry{index, e.GetTerm()}
		}
	}
}

// syncChange is an entry that adds a disk to an in-sync set, or removes it.
type syncChange struct {
	logEntry
	*membership.VolumeCommand
}

// syncChangesAfter returns those that follow the needed entry, in their order.
func (w *world) syncChangesAfter(needed *logEntry) (changes []syncChange) {
	if needed == nil {
		return nil
	}
	index := w.newestState().Applied
	log := w.findProcess(func(p *process) bool { return p.node.State().Applied == index }).h.log
	entries, _ := log.Entries(needed.index, index+1, math.MaxUint64) // lastNeededEntry has read them
	for _, e := range entries {
		_, body, _ := membership.Decode(e.GetData())
		c, ok := body.(*membership.VolumeCommand)
		if ok && (c.Kind == raid.CmdInSync || c.Kind == raid.CmdStale || c.Kind == raid.CmdDamaged) {
			changes = append(changes, syncChange{logEntry{e.GetIndex(), e.GetTerm()}, c})
		}
	}
	return changes
}

// forgottenResyncs returns the disks that are stale again, because a majority has lost the end of
// their resync, but not their earlier removal.
func (w *world) forgottenResyncs(s *membership.State, changes []syncChange) map[raid.VolumeID]raid.DiskSet {
	stale := map[raid.VolumeID]raid.DiskSet{}
	for _, c := range slices.Backward(changes) {
		switch {
		case !s.Voters.Majority(func(id raid.NodeID) bool { return !c.isIn(w.nodeIn(w.cluster, id).log) }):
		case c.Kind == raid.CmdInSync:
			stale[c.Vol] = stale[c.Vol].With(c.Disk)
		default:
			stale[c.Vol] = stale[c.Vol].Minus(raid.DiskSet{c.Disk})
		}
	}
	return stale
}

// loseSystemCaches takes the system disks back. They keep the needed entry, unless no majority can
// form without a node that has it.
func (c *powerCut) loseSystemCaches(s *membership.State, needed *logEntry) {
	for _, x := range c.system {
		x.closed = true
	}
	if needed == nil {
		return
	}
	majorityForgets := s.Voters.Joint() || s.Voters.Majority(func(id raid.NodeID) bool {
		h := c.w.nodeIn(c.w.cluster, id)
		return !needed.isIn(h.log) || slices.ContainsFunc(c.system, func(x *systemCache) bool { return x.host == h })
	})
	for _, x := range c.system {
		x.lose(func(log *raftlog.Memory) bool { return !majorityForgets || needed.isIn(log) })
	}
}
