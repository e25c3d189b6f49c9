package consensus

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
	"clade/raid"
)

// Raft never takes back a committed entry, so a node that yields (see membership.ErrYielded)
// replaces its log behind Raft's back. It then restarts, because everything that the process has
// derived from the state assumes that the state only advances.

// errReplacing stops a Group until the replacement of its log is durable.
var errReplacing = errors.New("its log is being replaced")

// Replacing reports whether Replace was called.
func (g *Group) Replacing() bool { return g.queue.replacedAt != 0 }

// AppliedTerm returns the Raft term of the last applied entry.
func (g *Group) AppliedTerm() uint64 { return g.term }

// TailConflicts reports whether entries that this node has not applied contradict a peer's history,
// which ends in the given Raft term, and Raft would not remove them. That takes a majority that has
// forgotten an election, and has used its term again: Raft takes entries with equal terms for
// equal, and prefers the log with the later term.
func (g *Group) TailConflicts(h membership.History, term uint64) bool {
	last, err := g.opt.Storage.LastIndex()
	if err != nil || term == 0 || min(last, h.Last.Index) <= g.applied {
		return false
	}
	if lastTerm, err := g.opt.Storage.Term(last); err != nil || lastTerm < term {
		return false
	}
	tail, err := g.opt.Storage.Entries(g.applied+1, last+1, math.MaxUint64)
	if err != nil {
		return false
	}
	logged := g.state.History()
	for _, e := range tail {
		if e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 {
			logged = logged.Then(e.GetIndex(), e.GetData())
		}
	}
	return logged.Decided != 0 && logged.Diverges(h)
}

// Offer returns the applied state as a message for a peer that yields.
func (g *Group) Offer(to raid.NodeID) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgSnap.Enum(), From: new(uint64(g.opt.Node)), To: new(uint64(to)),
		Term:     new(g.rn.BasicStatus().HardState.GetTerm()),
		Snapshot: &raftpb.Snapshot{Data: g.state.Snapshot(), Metadata: g.snapshotMeta()}}
}

// Offered returns the state in a peer's Offer. It is safe on arbitrary input.
func (g *Group) Offered(m *raftpb.Message) (*membership.State, error) {
	if err := validateSnapshotMeta(m); err != nil {
		return nil, err
	}
	s, err := membership.Restore(m.GetSnapshot().GetData())
	if err != nil {
		return nil, err
	}
	tooLate := m.GetTerm() > g.rn.BasicStatus().HardState.GetTerm()+maxTermStep
	if tooLate || s.ID() != g.state.ID() || s.Applied > m.GetSnapshot().GetMetadata().GetIndex() {
		return nil, fmt.Errorf("offered state: %w", membership.ErrInvalid)
	}
	return s, nil
}

// Replace drops the log for an Offer that Offered has accepted. The Group takes no more input.
// When the write is durable, Stopped returns membership.ErrYielded.
func (g *Group) Replace(offer *raftpb.Message) {
	hard := g.rn.BasicStatus().HardState
	term, vote := hard.GetTerm(), hard.GetVote()
	if offer.GetTerm() > term { // this node may have forgotten a vote too, so it casts none in that term
		term, vote = offer.GetTerm(), uint64(g.opt.Node)
	}
	g.write(StorageWrite{Append: &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Snapshot: offer.GetSnapshot(),
		Term: &term, Vote: &vote, Commit: new(offer.GetSnapshot().GetMetadata().GetIndex())}})
	g.stop, g.queue.replacedAt = errReplacing, g.queue.nextSeq
}
