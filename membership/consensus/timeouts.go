package consensus

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"clade/raid/backoff"
)

const (
	// An election takes as long as this many writes: the one in progress, the vote, and a margin.
	electionWrites = 3
	doublingsMax   = 6

	snapshotTimeoutNs    = 5e9
	snapshotTimeoutMaxNs = 320e9
)

// electionBackoff lengthens the election timeout while there is no leader. A vote counts only once
// it is durable, so with slow logs every election would time out. Only evidence of a slow log
// doubles the timeout: a split vote or a lost message does not.
type electionBackoff struct {
	forOwnLog int    // doublings
	forPeers  int    // doublings since there was a leader
	lateTerm  uint64 // of the last late vote
}

func (e *electionBackoff) doublings() int {
	return min(max(e.forOwnLog, e.forPeers), doublingsMax)
}

// noteLateVote doubles the timeout if m is a vote in an election that has failed meanwhile.
func (g *Group) noteLateVote(m *raftpb.Message) {
	e := &g.election
	if m.GetType() != raftpb.MsgVoteResp || m.GetReject() || m.GetTerm() <= e.lateTerm {
		return
	}
	if st := g.rn.BasicStatus(); st.RaftState != raft.StateCandidate || m.GetTerm() < st.HardState.GetTerm() {
		e.forPeers = e.doublings() + 1
		e.lateTerm = m.GetTerm()
	}
}

// WriteTook says how long the last write to this node's log took. A write at most doubles the
// election timeout, because a single stall says little about the next write.
func (g *Group) WriteTook(ns int64) {
	e := &g.election
	timeoutNs := int64(g.opt.ElectionTicks) * g.opt.TickNs
	needed := 0
	for needed <= e.forOwnLog && timeoutNs<<needed < electionWrites*ns {
		needed++
	}
	e.forOwnLog = needed
}

// slowedTicks returns how many of the last n ticks Raft gets. Its own timeout cannot be changed.
func (g *Group) slowedTicks(n int64) int64 {
	if lead, _ := g.Leader(); lead != 0 {
		return n
	}
	shift := g.election.doublings()
	now := g.lastNs / g.opt.TickNs
	return now>>shift - (now-n)>>shift
}

// sentSnapshot is the last snapshot for a follower that has not caught up yet.
type sentSnapshot struct {
	index    uint64 // 0: it is no longer in flight
	sinceNs  int64
	timeouts int // of earlier snapshots
}

// resendSnapshots tells Raft to repeat snapshots that have been in flight for too long. Raft itself
// waits forever, and a loss does not always break the connection. Each repeat gets twice the time,
// or copies would pile up on a slow link.
func (g *Group) resendSnapshots(nowNs int64) {
	if !g.IsLeader() {
		clear(g.sending)
		return
	}
	timeout := backoff.New[int64](snapshotTimeoutNs, snapshotTimeoutMaxNs)
	var overdue []uint64
	g.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		s := g.sending[id]
		switch {
		case pr.State == tracker.StateReplicate:
			delete(g.sending, id)
			return
		case pr.State != tracker.StateSnapshot:
			s.index = 0
		case s.index != pr.PendingSnapshot:
			s.index, s.sinceNs = pr.PendingSnapshot, nowNs
		case nowNs-s.sinceNs >= timeout.After(s.timeouts):
			s = sentSnapshot{timeouts: s.timeouts + 1}
			overdue = append(overdue, id)
		}
		g.sending[id] = s
	})
	for _, id := range overdue {
		g.rn.ReportSnapshot(id, raft.SnapshotFailure)
	}
}
