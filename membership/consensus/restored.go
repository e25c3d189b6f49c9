package consensus

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
	"clade/raid"
)

// Raft assumes that no majority forgets committed entries. Machines that are restored from images
// do, and this file limits the harm.

// Halt makes the Group ignore all further input, so that its log stays as it is.
func (g *Group) Halt() {
	if g.stop == nil {
		g.stop = membership.ErrDiverged
	}
}

func (g *Group) halted() bool {
	return errors.Is(g.stop, membership.ErrDiverged) || errors.Is(g.stop, errReplacing)
}

// VoterApplied says that a connected voter has applied the log up to index. That holds until
// Unreachable. A leader that lacks these entries steps down.
func (g *Group) VoterApplied(voter raid.NodeID, index uint64) {
	if was, ok := g.votersApplied[voter]; ok && was == unelectable {
		return
	}
	g.votersApplied[voter] = index
	if g.stop == nil && g.IsLeader() && g.lacksCommitted(g.last) {
		g.endTerm(voter)
		g.pump()
	}
}

// unelectable is stored instead of a voter's index, so that no election waits for that voter.
const unelectable = 0

// noteUnelectable handles a candidate that has applied more than this log holds, but ends in an
// earlier term. The logs have forked already, and nobody could win. So the restored nodes may elect
// a leader, whose first command reveals the two histories.
func (g *Group) noteUnelectable(m *raftpb.Message) {
	from := raid.NodeID(m.GetFrom())
	if m.GetType() != raftpb.MsgPreVote || g.votersApplied[from] <= g.last {
		return
	}
	if term, err := g.opt.Storage.Term(g.last); err == nil && term > m.GetLogTerm() {
		g.votersApplied[from] = unelectable
	}
}

func (g *Group) lacksCommitted(last uint64) bool {
	for _, index := range g.votersApplied {
		if last < index {
			return true
		}
	}
	return false
}

// electsOutdated reports whether a message would help a candidate that lacks committed entries.
// Only a restored majority could elect it. Instead, the voter that has the entries wins.
func (g *Group) electsOutdated(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
		return g.lacksCommitted(max(m.GetIndex(), g.last))
	case raftpb.MsgPreVoteResp, raftpb.MsgVoteResp:
		return !m.GetReject() && g.lacksCommitted(g.last)
	}
	return false
}

// endTerm makes a leader step down, with a message of a later term in a follower's name.
func (g *Group) endTerm(follower raid.NodeID) {
	term := g.rn.BasicStatus().HardState.GetTerm() + 1
	_ = g.rn.Step(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: new(uint64(follower)),
		To: new(uint64(g.opt.Node)), Term: &term, Reject: new(true)}) // fails only for an unknown follower
}

// EntrySum returns a checksum of an applied entry, or 0 if the log does not hold it.
func (g *Group) EntrySum(index uint64) uint32 {
	if index == 0 || index > g.applied {
		return 0
	}
	entries, err := g.opt.Storage.Entries(index, index+1, maxMessageEntryBytes)
	if err != nil || len(entries) == 0 {
		return 0
	}
	return raid.ChecksumOf(entries[0].GetData()) | 1
}
