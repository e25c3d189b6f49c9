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

// resyncsAfter returns the entries after the needed one that declare a disk in sync.
func (w *world) resyncsAfter(needed *logEntry) map[logEntry]raid.DiskID {
	resyncs := map[logEntry]raid.DiskID{}
	if needed == nil {
		return resyncs
	}
	for _, h := range w.hosts {
		if !needed.isIn(h.log) {
			continue
		}
		first, _ := h.log.FirstIndex()
		entries, _ := h.log.Entries(max(first, needed.index), lastIndex(h.log)+1, math.MaxUint64)
		for _, e := range entries {
			_, body, _ := membership.Decode(e.GetData())
			if c, ok := body.(*membership.VolumeCommand); ok && c.Kind == raid.CmdInSync {
				resyncs[logEntry{e.GetIndex(), e.GetTerm()}] = c.Disk
			}
		}
	}
	return resyncs
}

// forgottenResyncs returns the disks whose return to an in-sync set a majority has lost. They are
// stale again, so they do not count as redundancy.
func (w *world) forgottenResyncs(s *membership.State, resyncs map[logEntry]raid.DiskID) (stale raid.DiskSet) {
	for entry, disk := range resyncs {
		if s.Voters.Majority(func(id raid.NodeID) bool { return !entry.isIn(w.nodeIn(w.cluster, id).log) }) {
			stale = stale.With(disk)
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
