package lease

import (
	"slices"

	"clade/membership"
	"clade/membership/consensus"
)

// logHangsNs is how long a write of the Raft log may take before the node's volumes move. A node
// applies only what is durable on itself, so with a file system that hangs it learns nothing new: a
// leader would give no volume an owner, and an owner would wait forever for a dead disk, while its
// heartbeats continue because they need no disk. Shorter stalls come from busy hosts, and cost less
// than a takeover.
const logHangsNs = 5 * second

// logSlowNs defines a slow log. With such writes a failover takes several seconds, and a few
// commands in a row exceed their timeout.
const logSlowNs = second / 5

// Log tracks the writes of the Raft log in flight.
type Log struct {
	last      uint64 // the newest write
	sinceNs   int64  // when the last write ended or the first one began; 0: none in flight
	stalledNs int64  // when a write last took longer than half of logHangsNs
	triedNs   int64  // see TryLogs

	tookNs  [4]int64 // the last writes, newest first
	endedNs int64    // when the newest ended
}

// LogTimes says how long writes to a Raft log take.
type LogTimes struct {
	LastNs  int64 `json:"last_ns,omitempty"`  // the last one, or the one in flight if that takes longer
	LeastNs int64 `json:"least_ns,omitempty"` // the fastest of the last few; 0: none was recent
}

// Slow reports whether all recent writes were slow.
func (t LogTimes) Slow() bool { return t.LeastNs >= logSlowNs }

// logTimesLifeNs is how long a write counts as recent. An idle cluster writes nothing.
const logTimesLifeNs = 300 * second

// Times returns how long writes take.
func (g *Log) Times(nowNs int64) LogTimes {
	t := LogTimes{LastNs: g.tookNs[0]}
	if g.sinceNs != 0 {
		t.LastNs = max(t.LastNs, nowNs-g.sinceNs)
	}
	if nowNs-g.endedNs < logTimesLifeNs {
		t.LeastNs = slices.Min(g.tookNs[:])
	}
	return t
}

// SlowWriteEnded reports whether the last write was slow, and ended after afterNs.
func (g *Log) SlowWriteEnded(afterNs int64) bool {
	return g.tookNs[0] >= logSlowNs && g.endedNs > afterNs
}

// Begun takes the writes that begin now.
func (g *Log) Begun(nowNs int64, writes []consensus.StorageWrite) {
	if len(writes) == 0 {
		return
	}
	g.last = writes[len(writes)-1].Seq
	if g.sinceNs == 0 {
		g.sinceNs = nowNs
	}
}

// Ended says that all writes up to seq are durable.
func (g *Log) Ended(nowNs int64, seq uint64) {
	if g.sinceNs != 0 {
		copy(g.tookNs[1:], g.tookNs[:])
		g.tookNs[0], g.endedNs = nowNs-g.sinceNs, nowNs
	}
	g.sinceNs = nowNs
	if seq >= g.last {
		g.sinceNs = 0
	}
}

// MayHang reports whether other nodes should not rely on this log. It stays true for a while, as
// the cause may come and go.
func (g *Log) MayHang(nowNs int64) bool {
	if g.sinceNs != 0 && nowNs-g.sinceNs >= logHangsNs/2 {
		g.stalledNs = nowNs
	}
	return g.stalledNs != 0 && nowNs-g.stalledNs < 2*logHangsNs
}

// Hangs reports whether the node should give up leadership and volumes if other nodes can take them
// over.
func (g *Log) Hangs(nowNs int64) bool { return g.sinceNs != 0 && nowNs-g.sinceNs >= logHangsNs }

// TryLogs returns a command that makes all nodes write to their logs while the log of this one
// hangs: otherwise it would not show whether theirs work. nil: none is due.
func (l *Lease) TryLogs(nowNs int64) *membership.NodeDead {
	g := &l.Log
	// On a log that is always slow, each of these writes would otherwise cause the next.
	usual := nowNs-g.sinceNs < g.Times(nowNs).LeastNs*3/2
	if g.sinceNs == 0 || l.term == 0 || usual || nowNs-max(g.sinceNs, g.triedNs) < logHangsNs/5 {
		return nil
	}
	g.triedNs = nowNs
	return &membership.NodeDead{Node: l.node, Term: l.term - 1} // has no effect, as that term is over
}
