package consensus

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
)

// Raft asks for two writes per entry: the entry, and later the commit index. It does not need the
// second one, because a leader repeats the commit index. A node that starts without a quorum does
// need it, to know the present cluster. But floors matter only to takeovers, which need a quorum.
// They are all that a quiet cluster logs, so their commit index waits for the next write.

// commitDelayNs bounds that wait, and is a little longer than the period of floors. A node that has
// restarted reveals a restored majority only by the floors that it knows to be committed.
const commitDelayNs = 7e9

// delayedCommit is a hard state that has yet to be written.
type delayedCommit struct {
	hard    *raftpb.Message // a MsgStorageAppend with nothing else; nil: none
	sinceNs int64
}

// commitsFloorsOnly reports whether a write would only store the commit index of some floors, and
// need not wait for an earlier write.
func (g *Group) commitsFloorsOnly(rd *raft.Ready, m *raftpb.Message) bool {
	committed := rd.CommittedEntries
	if rd.MustSync || len(g.writes) > 0 || len(committed) == 0 || !raft.IsEmptySnap(m.GetSnapshot()) {
		return false
	}
	other := func(e *raftpb.Entry) bool {
		return e.GetType() != raftpb.EntryNormal || !membership.IsRaiseFloors(e.GetData())
	}
	return committed[len(committed)-1].GetIndex() == m.GetCommit() && !slices.ContainsFunc(committed, other)
}

// store executes a MsgStorageAppend.
func (g *Group) store(rd *raft.Ready, m *raftpb.Message) {
	if g.commitsFloorsOnly(rd, m) {
		hard := &raftpb.Message{Type: m.Type, Term: m.Term, Vote: m.Vote, Commit: m.Commit}
		g.delayed = delayedCommit{hard, g.lastNs}
		g.respond(m)
		return
	}
	if old := g.delayed.hard; old != nil && m.GetTerm() == 0 { // Raft sends each hard state only once
		m.Term, m.Vote, m.Commit = old.Term, old.Vote, old.Commit
	}
	g.delayed = delayedCommit{}
	g.write(StorageWrite{Append: m})
}

func (g *Group) storeOverdueCommit(nowNs int64) {
	if d := g.delayed; d.hard != nil && nowNs-d.sinceNs >= commitDelayNs {
		g.delayed = delayedCommit{}
		g.write(StorageWrite{Append: d.hard})
	}
}
