package consensus

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Raft asks for two writes per entry: the entry, and later the commit index. It does not need the
// second one, because a leader repeats the commit index. A node that starts without a quorum does
// need it, to know the present cluster. But floors matter only to takeovers, which need a quorum.
// They are all that a quiet cluster logs, so their commit index waits for the next write.

// commitDelayNs bounds that wait. It is enough for the floors that other nodes propose at the same
// time. A node that has restarted reveals a restored majority only by the floors that it knows to
// be committed.
const commitDelayNs = 500e6

// delayedCommit is a hard state that has yet to be written.
type delayedCommit struct {
	hard    *raftpb.Message // a MsgStorageAppend with nothing else; nil: none
	sinceNs int64
	urgent  bool // it covers more than floors
}

// store executes a MsgStorageAppend. mustSync says that it has entries, a term or a vote.
func (g *Group) store(m *raftpb.Message, mustSync bool) {
	hasHardState := m.GetTerm() != 0 // Raft sends each one only once
	if mustSync || !raft.IsEmptySnap(m.GetSnapshot()) {
		if old := g.queue.delayed.hard; old != nil && !hasHardState {
			m.Term, m.Vote, m.Commit = old.Term, old.Vote, old.Commit
		}
		g.queue.delayed = delayedCommit{}
		g.write(StorageWrite{Append: m, responses: m.GetResponses()})
		return
	}
	if hasHardState {
		g.queue.delayed.hard = &raftpb.Message{Type: m.Type, Term: m.Term, Vote: m.Vote, Commit: m.Commit}
		g.queue.delayed.sinceNs = g.lastNs
	}
	if n := len(g.queue.writes); n > 0 { // the responses may acknowledge entries of earlier writes
		g.queue.writes[n-1].responses = append(g.queue.writes[n-1].responses, m.GetResponses()...)
		return
	}
	g.respond(m.GetResponses())
}

// storeCommitIfDue is called when the entries that have committed are applied.
func (g *Group) storeCommitIfDue() {
	d := g.queue.delayed
	g.queue.delayed.urgent = false
	if d.hard != nil && (d.urgent || g.lastNs-d.sinceNs >= commitDelayNs) {
		g.queue.delayed = delayedCommit{}
		g.write(StorageWrite{Append: d.hard})
	}
}
