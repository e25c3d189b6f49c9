package consensus

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"clade/membership"
	"clade/raid"
)

func confEntry(t *testing.T, change proto.Message) *raftpb.Entry {
	t.Helper()
	data, err := proto.Marshal(change)
	if err != nil {
		t.Fatal(err)
	}
	if _, obsolete := change.(*raftpb.ConfChange); obsolete {
		return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}
	}
	return &raftpb.Entry{Type: raftpb.EntryConfChangeV2.Enum(), Data: data}
}

// A committed entry cannot be rejected, so a change that is impossible must have no effect.
func TestCommittedChangesOfMembers(t *testing.T) {
	const unchanged = "[2] [1]"
	change := func(k ConfKind, n raid.NodeID) *raftpb.Entry { return confEntry(t, confChange(k, n)) }
	joint, double := confChange(ConfPromote, 1), confChange(ConfPromote, 1)
	joint.Transition = raftpb.ConfChangeTransitionJointExplicit.Enum()
	double.Changes = append(double.Changes, confChange(ConfAddLearner, 3).Changes...)
	obsolete := &raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(1))}
	type log = []*raftpb.Entry
	for name, c := range map[string]struct {
		entries log
		want    string // voters and non-voters
	}{
		"a node joins":                 {log{change(ConfAddLearner, 3)}, "[2] [1 3]"},
		"a promotion":                  {log{change(ConfPromote, 1)}, "[1 2] []"},
		"one in the obsolete encoding": {log{confEntry(t, obsolete)}, "[1 2] []"},
		"a demotion":                   {log{change(ConfPromote, 1), change(ConfDemote, 2)}, "[1] [2]"},
		"a voter leaves":               {log{change(ConfPromote, 1), change(ConfRemove, 2)}, "[1] []"},
		"a non-voter leaves":           {log{change(ConfRemove, 1)}, "[2] []"},
		"the last voter leaves":        {log{change(ConfRemove, 2)}, unchanged},
		"a stranger is promoted":       {log{change(ConfPromote, 3)}, unchanged},
		"a joint configuration":        {log{confEntry(t, joint)}, unchanged},
		"two changes in one entry":     {log{confEntry(t, double)}, unchanged},
		"an undecodable change":        {log{{Type: raftpb.EntryConfChangeV2.Enum(), Data: []byte{0xFF}}}, unchanged},
	} {
		t.Run(name, func(t *testing.T) {
			n, last := newNode(t, ids(2), ids(1)), startIndex+uint64(len(c.entries))
			n.receive(appendAfter(startIndex, last, c.entries...))
			n.wantApplied(last)
			if b := n.Backup(); fmt.Sprint(b.Voters, b.Learners) != c.want {
				t.Errorf("voters %v and non-voters %v, want %s", b.Voters, b.Learners, c.want)
			}
		})
	}
}

func TestImpossibleChangesOfMembersAreNotProposed(t *testing.T) {
	for name, c := range map[string]struct {
		voters []uint64
		kind   ConfKind
		node   raid.NodeID
	}{
		"an unknown kind":      {ids(1, 2), 0, 3},
		"node 0":               {ids(1, 2), ConfAddLearner, 0},
		"a Raft thread":        {ids(1, 2), ConfAddLearner, raid.NodeID(raft.LocalAppendThread)},
		"one member too many":  {sequence(maxMembers), ConfAddLearner, maxMembers + 1},
		"a stranger's removal": {ids(1, 2), ConfRemove, 3},
		"no members yet":       {nil, ConfAddLearner, 3},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, slices.Clone(c.voters), nil)
			n.receive(heartbeat(startIndex))
			if err := n.ProposeConf(c.kind, c.node); !errors.Is(err, membership.ErrInvalid) {
				t.Errorf("got %v, want %v", err, membership.ErrInvalid)
			}
			n.wantRecipients(raftpb.MsgProp)
		})
	}
}

func TestALeaderSurvivesItsOwnRemovalDuringAWrite(t *testing.T) {
	n := leader(t)
	n.receive(acknowledgement(2, startIndex+1))
	if err := n.ProposeConf(ConfRemove, 1); err != nil {
		t.Fatal(err)
	}
	n.collect()
	n.slowDisk = true
	if err := n.Propose(membership.Header{ID: 1, By: 1}, &membership.SetDraining{Node: 2}); err != nil {
		t.Fatal(err)
	}
	n.receive(acknowledgement(2, startIndex+2))
	n.completeWrite()
	if v := n.View(); v.Lead || v.Member(1) != nil || n.Stopped() != nil {
		t.Errorf("view %+v: %v", v, n.Stopped())
	}
}

// snapshotAfter returns after how many seconds a leader repeats its snapshot for node 4, which
// answers only heartbeats.
func (n *node) snapshotAfter() int {
	n.sent = nil
	for ticks := 0; ticks < 2000; ticks += 10 {
		n.receive(message(raftpb.MsgHeartbeatResp, 2, n.raftTerm()), message(raftpb.MsgHeartbeatResp, 4, n.raftTerm()))
		if len(n.recipients(raftpb.MsgSnap)) > 0 {
			return ticks * DefaultTickNs / 1e9
		}
		n.wait(10)
	}
	return -1
}

func TestWhenALostSnapshotIsRepeated(t *testing.T) {
	lacksLog := func(n *node) {
		m := rejecting(acknowledgement(4, n.View().Last-1))
		m.Term = new(n.raftTerm())
		n.receive(m)
	}
	for name, c := range map[string]struct {
		then    func(*node)
		seconds []int
	}{
		"the delay doubles": {func(*node) {}, []int{10}},
		"a follower that caught up starts from scratch": {func(n *node) {
			n.receive(acknowledgement(4, startIndex+1))
			n.wait(1)
			n.opt.SnapshotEntries, n.opt.KeepEntries = 1, 1
			for range 3 {
				n.receive(proposal(drain(t, 2)))
				n.receive(acknowledgement(2, n.View().Last))
			}
			n.Unreachable(4)
		}, []int{0, 5}},
		"a broken connection restarts the delay": {func(n *node) {
			for range 30 {
				n.receive(message(raftpb.MsgHeartbeatResp, 2, n.raftTerm()))
				n.wait(10)
			}
			n.Unreachable(4)
			n.wait(1)
		}, []int{0, 10}},
		"a new term resets the delay": {func(n *node) {
			n.wait(2 * DefaultElectionTicks)
			n.winPreVote()
			n.receive(message(raftpb.MsgVoteResp, 2, n.raftTerm()))
			lacksLog(n)
		}, []int{5}},
	} {
		t.Run(name, func(t *testing.T) {
			n := leader(t)
			lacksLog(n)
			if got := n.snapshotAfter(); got != 5 {
				t.Fatalf("the first repeat came after %d s", got)
			}
			c.then(n)
			for _, want := range c.seconds {
				if got := n.snapshotAfter(); got != want {
					t.Errorf("repeated after %d s, want %d", got, want)
				}
			}
		})
	}
}
