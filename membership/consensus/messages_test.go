package consensus

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"clade/membership"
	"clade/raid"
)

func proposal(entries ...*raftpb.Entry) *raftpb.Message {
	m := message(raftpb.MsgProp, 3, 0)
	m.Entries = entries
	return m
}

func sequence(count int) (nodes []uint64) {
	for i := range count {
		nodes = append(nodes, uint64(i+1))
	}
	return nodes
}

// wantRejected checks that a message is an error, and that the node neither answers nor stores it.
func (n *node) wantRejected(from raid.NodeID, m *raftpb.Message) {
	n.t.Helper()
	if err := n.Step(n.nowNs, from, m); err == nil {
		n.t.Error("the message is accepted")
	}
	if effects := n.Take(); len(effects.Messages)+len(effects.Writes) > 0 {
		n.t.Errorf("the message has effects: %+v", effects)
	}
}

// Each case damages one part of a message that a follower accepts.
func TestMalformedMessagesAreRejected(t *testing.T) {
	type msg = raftpb.Message
	huge, zero, nextTerm := new(uint64(maxIndex+1)), new(uint64(0)), new(uint64(startTerm+1))
	garbage := []byte{0xFF}
	meta := func(m *msg) *raftpb.SnapshotMetadata { return m.Snapshot.Metadata }
	conf := func(m *msg) *raftpb.ConfState { return meta(m).ConfState }
	for kind, c := range map[string]struct {
		valid   *msg
		damages map[string]func(*msg)
	}{
		"heartbeat": {heartbeat(startIndex), map[string]func(*msg){
			"no sender":            func(m *msg) { m.From = zero },
			"from this node":       func(m *msg) { m.From = m.To },
			"from a Raft thread":   func(m *msg) { m.From = new(raft.LocalAppendThread) },
			"for another node":     func(m *msg) { m.To = new(uint64(3)) },
			"huge index":           func(m *msg) { m.Index = huge },
			"huge commit index":    func(m *msg) { m.Commit = huge },
			"huge hint":            func(m *msg) { m.RejectHint = huge },
			"huge log term":        func(m *msg) { m.LogTerm = huge },
			"no term":              func(m *msg) { m.Term = zero },
			"a term far ahead":     func(m *msg) { m.Term = new(uint64(startTerm + maxTermStep + 1)) },
			"with responses":       func(m *msg) { m.Responses = []*msg{{}} },
			"with entries":         func(m *msg) { m.Entries = []*raftpb.Entry{{}} },
			"with a snapshot":      func(m *msg) { m.Snapshot = Bootstrap(2) },
			"a type for local use": func(m *msg) { m.Type = raftpb.MsgHup.Enum() },
		}},
		"heartbeat reply": {message(raftpb.MsgHeartbeatResp, 2, startTerm), map[string]func(*msg){
			"with a read context": func(m *msg) { m.Context = garbage },
		}},
		"empty append": {appendAfter(startIndex, startIndex), map[string]func(*msg){
			"after an entry of a later term": func(m *msg) { m.LogTerm = nextTerm },
			"too many entries": func(m *msg) {
				entries := make([]*raftpb.Entry, maxStepEntries+1)
				for i := range entries {
					entries[i] = &raftpb.Entry{}
				}
				m.Entries = appendAfter(startIndex, startIndex, entries...).Entries
			},
		}},
		"append": {appendAfter(startIndex, startIndex, drain(t, 2), drain(t, 3)), map[string]func(*msg){
			"a gap":                    func(m *msg) { m.Entries[1].Index = new(uint64(startIndex + 3)) },
			"terms decrease":           func(m *msg) { m.Entries[1].Term = new(uint64(startTerm - 1)) },
			"an entry without a term":  func(m *msg) { m.LogTerm, m.Entries[0].Term = zero, zero },
			"an entry of a later term": func(m *msg) { m.Entries[1].Term = nextTerm },
			"an unknown entry type":    func(m *msg) { m.Entries[1].Type = raftpb.EntryType(3).Enum() },
		}},
		"proposal": {proposal(drain(t, 2)), map[string]func(*msg){
			"with a term":      func(m *msg) { m.Term = nextTerm },
			"no commands":      func(m *msg) { m.Entries = nil },
			"too many":         func(m *msg) { m.Entries = slices.Repeat(m.Entries, maxPending+1) },
			"not a command":    func(m *msg) { m.Entries[0].Data = garbage },
			"an obsolete type": func(m *msg) { m.Entries[0].Type = raftpb.EntryConfChange.Enum() },
		}},
		"proposed member": {proposal(confEntry(t, confChange(ConfAddLearner, 4))), map[string]func(*msg){
			"undecodable": func(m *msg) { m.Entries[0].Data = garbage },
		}},
		"snapshot": {snapshotAt(20, drainedAt(t, 20, 2)), map[string]func(*msg){
			"no index":                func(m *msg) { meta(m).Index = zero },
			"huge index":              func(m *msg) { meta(m).Index = huge },
			"an index below its data": func(m *msg) { meta(m).Index = new(uint64(19)) },
			"no term":                 func(m *msg) { meta(m).Term = zero },
			"a later term":            func(m *msg) { meta(m).Term = nextTerm },
			"undecodable":             func(m *msg) { m.Snapshot.Data = garbage },
			"no members":              func(m *msg) { meta(m).ConfState = nil },
			"no voters":               func(m *msg) { conf(m).Voters, conf(m).Learners = nil, ids(1) },
			"outgoing voters":         func(m *msg) { conf(m).VotersOutgoing = ids(4) },
			"future non-voters":       func(m *msg) { conf(m).LearnersNext = ids(4) },
			"leaves a joint phase":    func(m *msg) { conf(m).AutoLeave = new(true) },
			"too many members":        func(m *msg) { conf(m).Voters = sequence(maxMembers + 1) },
			"member 0":                func(m *msg) { conf(m).Learners = ids(0) },
			"a Raft thread as member": func(m *msg) { conf(m).Learners = ids(raft.LocalApplyThread) },
			"a member in both roles":  func(m *msg) { conf(m).Learners = ids(3) },
		}},
	} {
		t.Run(kind, func(t *testing.T) {
			follower(t).receive(proto.Clone(c.valid).(*msg))
			for name, damage := range c.damages {
				t.Run(name, func(t *testing.T) {
					m := proto.Clone(c.valid).(*msg)
					damage(m)
					follower(t).wantRejected(raid.NodeID(m.GetFrom()), m)
				})
			}
		})
	}
	t.Run("another node's message", func(t *testing.T) { follower(t).wantRejected(3, heartbeat(startIndex)) })
}

func TestAnAcknowledgementBeyondTheLogIsInvalidOnlyForItsLeader(t *testing.T) {
	n, late := leader(t), acknowledgement(2, startIndex+5)
	n.wantRejected(2, late)
	late.Term = new(uint64(startTerm)) // the log may have been longer in that term
	n.receive(late)
	n.wantApplied(startIndex)
	follower(t).receive(late)
}

func TestASnapshotOfAnotherHistoryReplacesNothing(t *testing.T) {
	n, other := follower(t), drainedAt(t, startIndex+1, 3)
	n.receive(appendAfter(startIndex, startIndex+1, drain(t, 2)))
	n.sent = nil
	n.receive(snapshotAt(startIndex+1, other)) // it is not newer, so Raft only reports the log's end
	n.wantRecipients(raftpb.MsgAppResp, 2)
	if err := n.step(snapshotAt(20, other)); !errors.Is(err, membership.ErrDiverged) {
		t.Errorf("got %v, want %v", err, membership.ErrDiverged)
	}
	if n.Applied() != startIndex+1 || !n.State().Node(2).Draining {
		t.Errorf("the state was replaced, and is at index %d", n.Applied())
	}
}
