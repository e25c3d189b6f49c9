package consensus

import (
	"slices"
	"testing"
	"testing/cryptotest"

	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/store/raftlog"
)

// A node starts from a snapshot at this index and term. Node 2 is the leader of that term.
const (
	startIndex = 10
	startTerm  = 2
)

// node is node 1 of a group. The test plays its peers, its clock and its disk.
type node struct {
	*Group
	t     *testing.T
	disk  *raftlog.Memory
	nowNs int64

	slowDisk bool // writes stay pending until the test completes them
	pending  []StorageWrite
	sent     []*raftpb.Message
}

func ids(nodes ...uint64) []uint64 { return nodes }

func clusterState(t *testing.T) *membership.State {
	return statetest.New(t, membership.MaxFeatureLevel, 3, 0).State
}

func snapshotOf(s *membership.State, index uint64, voters, learners []uint64) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: s.Snapshot(), Metadata: &raftpb.SnapshotMetadata{Index: &index,
		Term: new(uint64(startTerm)), ConfState: &raftpb.ConfState{Voters: voters, Learners: learners}}}
}

func logWith(t *testing.T, snap *raftpb.Snapshot) *raftlog.Memory {
	t.Helper()
	log := raftlog.NewMemory()
	hard := &raftpb.HardState{Term: new(uint64(startTerm)), Commit: new(uint64(startIndex))}
	if err := log.Write(raftlog.Batch{Snapshot: snap, HardState: hard}); err != nil {
		t.Fatal(err)
	}
	return log
}

func newNode(t *testing.T, voters, learners []uint64) *node {
	t.Helper()
	cryptotest.SetGlobalRandom(t, 1)
	n := &node{t: t, disk: logWith(t, snapshotOf(clusterState(t), startIndex, voters, learners))}
	n.restart(Options{})
	return n
}

// follower returns one of three voters, which has just heard its leader.
func follower(t *testing.T) *node {
	t.Helper()
	n := newNode(t, ids(1, 2, 3), nil)
	n.receive(message(raftpb.MsgHeartbeat, 2, startTerm))
	n.sent = nil
	return n
}

// leader returns the leader of the term after startTerm. Node 4 does not vote. No peer has
// acknowledged the leader's first entry yet.
func leader(t *testing.T) *node {
	t.Helper()
	n := newNode(t, ids(1, 2, 3), ids(4))
	n.winPreVote()
	n.receive(message(raftpb.MsgVoteResp, 2, startTerm+1))
	if !n.IsLeader() {
		t.Fatal("the node was not elected")
	}
	n.sent = nil
	return n
}

func (n *node) winPreVote() {
	n.t.Helper()
	n.Campaign()
	n.receive(message(raftpb.MsgPreVoteResp, 2, n.raftTerm()+1))
}

func (n *node) raftTerm() uint64 {
	_, term := n.Leader()
	return term
}

// restart starts a new process, which finds only the completed writes.
func (n *node) restart(opt Options) {
	n.t.Helper()
	opt.Node, opt.Storage = 1, n.disk
	g, err := NewGroup(n.nowNs, opt)
	if err != nil {
		n.t.Fatal(err)
	}
	n.Group, n.pending, n.sent = g, nil, nil
	n.collect()
}

// collect executes the Group's effects until there are no more.
func (n *node) collect() {
	n.t.Helper()
	for {
		effects := n.Take()
		n.sent = append(n.sent, effects.Messages...)
		n.pending = append(n.pending, effects.Writes...)
		if n.slowDisk || len(n.pending) == 0 {
			return
		}
		n.completeWrite()
	}
}

func (n *node) completeWrite() {
	n.t.Helper()
	w := n.pending[0]
	n.pending = n.pending[1:]
	batch := raftlog.Batch{Snapshot: w.Snapshot(), Compact: w.CompactTo}
	if w.Append != nil {
		batch = raftlog.BatchOf(w.Append)
	}
	if err := n.disk.Write(batch); err != nil {
		n.t.Fatal(err)
	}
	n.Stored(w.Seq)
}

func (n *node) step(m *raftpb.Message) error {
	n.t.Helper()
	err := n.Step(n.nowNs, raid.NodeID(m.GetFrom()), m)
	n.collect()
	return err
}

func (n *node) receive(messages ...*raftpb.Message) {
	n.t.Helper()
	for _, m := range messages {
		if err := n.step(m); err != nil {
			n.t.Fatal(err)
		}
	}
}

func (n *node) wait(ticks int) {
	n.t.Helper()
	for range ticks {
		n.nowNs += DefaultTickNs
		n.Tick(n.nowNs)
		n.collect()
	}
}

// recipients returns the nodes that were sent a kind of message since the previous call.
func (n *node) recipients(kind raftpb.MessageType) (to []uint64) {
	n.t.Helper()
	n.collect()
	for _, m := range n.sent {
		if m.GetType() == kind {
			to = append(to, m.GetTo())
		}
	}
	n.sent = nil
	return to
}

func (n *node) wantRecipients(kind raftpb.MessageType, want ...uint64) {
	n.t.Helper()
	if got := n.recipients(kind); !slices.Equal(got, want) {
		n.t.Errorf("%s was sent to %v, want %v", kind, got, want)
	}
}

func (n *node) wantApplied(want uint64) {
	n.t.Helper()
	if got := n.Applied(); got != want {
		n.t.Errorf("the log is applied up to %d, want %d", got, want)
	}
}

func message(kind raftpb.MessageType, from, term uint64) *raftpb.Message {
	return &raftpb.Message{Type: &kind, From: &from, To: new(uint64(1)), Term: &term}
}

func heartbeat(commit uint64) *raftpb.Message {
	m := message(raftpb.MsgHeartbeat, 2, startTerm)
	m.Commit = &commit
	return m
}

// appendAfter returns node 2's request to append entries after an index.
func appendAfter(index, commit uint64, entries ...*raftpb.Entry) *raftpb.Message {
	m := message(raftpb.MsgApp, 2, startTerm)
	m.Index, m.LogTerm, m.Commit, m.Entries = &index, new(uint64(startTerm)), &commit, entries
	for i, e := range entries {
		e.Index, e.Term = new(index+1+uint64(i)), new(uint64(startTerm))
	}
	return m
}

// snapshotAt returns node 2's message with a state, for a group of three voters.
func snapshotAt(index uint64, s *membership.State) *raftpb.Message {
	m := message(raftpb.MsgSnap, 2, startTerm)
	m.Snapshot = snapshotOf(s, index, ids(1, 2, 3), nil)
	return m
}

// acknowledgement returns a follower's reply to the node that the function leader returns.
func acknowledgement(from, index uint64) *raftpb.Message {
	m := message(raftpb.MsgAppResp, from, startTerm+1)
	m.Index = &index
	return m
}

func command(t *testing.T, b membership.Body) *raftpb.Entry {
	t.Helper()
	data, err := membership.Encode(membership.Header{ID: 1, By: 2}, b)
	if err != nil {
		t.Fatal(err)
	}
	return &raftpb.Entry{Data: data}
}

func drain(t *testing.T, id raid.NodeID) *raftpb.Entry {
	return command(t, &membership.SetDraining{Node: id, On: true})
}

// drainedAt returns the state of a cluster that has drained a node with the entry at index.
func drainedAt(t *testing.T, index uint64, id raid.NodeID) *membership.State {
	s := clusterState(t)
	s.Apply(index, drain(t, id).Data)
	return s
}
