package consensus

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
	"clade/raid"
)

func rejecting(m *raftpb.Message) *raftpb.Message {
	m.Reject = new(true)
	return m
}

// electionSlowdown returns the factor by which the node's election timeout exceeds the usual one.
func (n *node) electionSlowdown() int {
	untilElection := func() (ticks int) {
		for n.sent = nil; len(n.recipients(raftpb.MsgPreVote)) == 0; ticks++ {
			if n.wait(1); ticks > 1000 {
				n.t.Fatal("the node starts no election")
			}
		}
		return ticks
	}
	untilElection()
	factor := 1
	for ticks := untilElection(); ticks >= 2*factor*DefaultElectionTicks; {
		factor *= 2
	}
	return factor
}

func TestSlowWritesLengthenTheElectionTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		writesMs []int64
		want     int
	}{
		"fast writes":           {[]int64{100, 100}, 1},
		"slow writes":           {[]int64{150, 150, 150}, 2},
		"one long stall":        {[]int64{5000}, 2},
		"several long stalls":   {[]int64{5000, 5000, 5000}, 8},
		"the log is fast again": {[]int64{5000, 5000, 1}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			n := follower(t)
			for _, ms := range c.writesMs {
				n.WriteTook(ms * 1e6)
			}
			if got := n.electionSlowdown(); got != c.want {
				t.Errorf("the timeout is %d times the usual one, want %d", got, c.want)
			}
		})
	}
}

func TestASlowLogDoesNotDelayTheLeadersHeartbeats(t *testing.T) {
	n := leader(t)
	n.WriteTook(5e9)
	n.wait(DefaultHeartbeatTicks)
	n.wantRecipients(raftpb.MsgHeartbeat, 2, 3, 4)
}

// The node is one of five voters, and is a candidate for the second time.
func TestLateVotesLengthenTheElectionTimeout(t *testing.T) {
	const failedTerm, term = startTerm + 1, startTerm + 2
	vote := func(from, term uint64) *raftpb.Message { return message(raftpb.MsgVoteResp, from, term) }
	for name, c := range map[string]struct {
		timedOut bool
		messages []*raftpb.Message
		want     int
	}{
		"a vote in time":                {false, []*raftpb.Message{vote(2, term)}, 1},
		"a vote after the timeout":      {true, []*raftpb.Message{vote(2, term)}, 2},
		"a vote in the failed election": {false, []*raftpb.Message{vote(2, failedTerm)}, 2},
		"two votes in that election":    {false, []*raftpb.Message{vote(2, failedTerm), vote(3, failedTerm)}, 2},
		"late votes in both elections":  {true, []*raftpb.Message{vote(2, failedTerm), vote(2, term)}, 4},
		"a late rejection":              {true, []*raftpb.Message{rejecting(vote(2, term))}, 1},
		"another late message":          {true, []*raftpb.Message{message(raftpb.MsgHeartbeatResp, 2, term)}, 1},
		"a leader has emerged since": {true,
			[]*raftpb.Message{vote(2, term), message(raftpb.MsgHeartbeat, 3, term+1)}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, ids(1, 2, 3, 4, 5), nil)
			for _, next := range ids(failedTerm, term) {
				n.wait(2 * DefaultElectionTicks)
				n.receive(message(raftpb.MsgPreVoteResp, 2, next), message(raftpb.MsgPreVoteResp, 3, next))
			}
			if c.timedOut {
				n.wait(2 * DefaultElectionTicks)
			}
			n.receive(c.messages...)
			if got := n.electionSlowdown(); got != c.want {
				t.Errorf("the timeout is %d times the usual one, want %d", got, c.want)
			}
		})
	}
}

func TestCampaignDoesNotDisturbAnElection(t *testing.T) {
	writing := func(n *node) {
		n.slowDisk = true
		n.receive(appendAfter(startIndex, startIndex, drain(n.t, 2)))
	}
	slowLog := func(n *node) { n.WriteTook(1e9) }
	for name, c := range map[string]struct {
		before []func(*node)
		want   []uint64
	}{
		"a follower":            {nil, ids(2, 3)},
		"a candidate":           {[]func(*node){(*node).winPreVote}, nil},
		"a fast log is writing": {[]func(*node){writing}, ids(2, 3)},
		"a slow log is idle":    {[]func(*node){slowLog}, ids(2, 3)},
		"a slow log is writing": {[]func(*node){slowLog, writing}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			n := follower(t)
			for _, do := range c.before {
				do(n)
			}
			n.sent = nil
			n.Campaign()
			n.wantRecipients(raftpb.MsgPreVote, c.want...)
		})
	}
}

// grantsPreVote reports whether the node supports node 3, whose log ends at an index.
func (n *node) grantsPreVote(lastIndex uint64) bool {
	m := message(raftpb.MsgPreVote, 3, startTerm+1)
	m.Index, m.LogTerm = &lastIndex, new(uint64(startTerm))
	n.sent = nil
	n.receive(m)
	return len(n.sent) == 1 && !n.sent[0].GetReject()
}

func TestAFollowerSupportsACandidateOnceItsLeaderIsGone(t *testing.T) {
	n := follower(t)
	if n.grantsPreVote(startIndex) {
		t.Error("the node deserts a leader that it has just heard")
	}
	if n.ForgetLeader(); !n.grantsPreVote(startIndex) {
		t.Error("the node waits for a leader whose connections were reset")
	}
	if n.VoterApplied(2, startIndex+1); n.grantsPreVote(startIndex) {
		t.Error("the node supports a candidate that lacks a committed entry")
	}
	if !n.grantsPreVote(startIndex + 1) {
		t.Error("the node refuses a candidate with all committed entries")
	}
}

func TestOnlyThePresentLeaderLetsAFollowerRest(t *testing.T) {
	const silentTicks = 20
	for name, c := range map[string]struct {
		then  func(*node)
		ticks int64
	}{
		"a heartbeat":             {func(n *node) { n.receive(heartbeat(startIndex)) }, DefaultElectionTicks},
		"the leader is forgotten": {(*node).ForgetLeader, 1},
		"a heartbeat of an old term": {func(n *node) { n.receive(message(raftpb.MsgHeartbeat, 2, startTerm-1)) },
			DefaultElectionTicks - silentTicks},
	} {
		t.Run(name, func(t *testing.T) {
			n := follower(t)
			n.wait(silentTicks)
			c.then(n)
			if got := (n.RestNs() - n.nowNs) / DefaultTickNs; got != c.ticks {
				t.Errorf("the node rests for %d ticks, want %d", got, c.ticks)
			}
		})
	}
}

func TestANewLeaderDoesNotRest(t *testing.T) {
	if n := leader(t); n.RestNs() != n.nowNs+DefaultTickNs {
		t.Errorf("the leader rests for %d ns", n.RestNs()-n.nowNs)
	}
}

func TestATickWithAnOldTimeIsNotCountedAgain(t *testing.T) {
	n := leader(t)
	n.wait(DefaultHeartbeatTicks - 1)
	n.Tick(0)
	n.Tick(n.nowNs)
	n.wantRecipients(raftpb.MsgHeartbeat)
}

func TestAPausedLeaderGivesItsFollowersTimeToAnswer(t *testing.T) {
	n := leader(t)
	n.receive(acknowledgement(2, startIndex+1))
	n.wait(DefaultElectionTicks)
	n.nowNs += 10e9
	if n.wait(1); !n.IsLeader() {
		t.Fatal("the leader steps down before a follower could answer")
	}
	if n.wait(DefaultElectionTicks); n.IsLeader() {
		t.Error("the leader stays although no follower answers")
	}
}

func TestANonVoterStopsReportingASilentLeader(t *testing.T) {
	const silentTicks = 4*DefaultElectionTicks + 1
	snapshot := snapshotAt(startIndex, clusterState(t))
	for name, c := range map[string]struct {
		last *raftpb.Message
		want raid.NodeID
	}{
		"a heartbeat":       {heartbeat(startIndex), 2},
		"entries":           {appendAfter(startIndex, startIndex), 2},
		"a snapshot":        {snapshot, 2},
		"a candidate's bid": {message(raftpb.MsgPreVote, 3, startTerm+1), 0},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, ids(2, 3), ids(1))
			n.receive(heartbeat(startIndex))
			n.wait(silentTicks)
			n.receive(c.last)
			if got := n.LiveLeader(n.nowNs); got != c.want {
				t.Errorf("the leader is %d, want %d", got, c.want)
			}
		})
	}
	if got := leader(t).LiveLeader(silentTicks * DefaultTickNs); got != 1 {
		t.Errorf("a leader, which gets no heartbeats, reports node %d", got)
	}
}

func TestALeaderStepsAsideForTheVoterWithTheLongestLog(t *testing.T) {
	const last = startIndex + 1
	for name, c := range map[string]struct {
		acknowledged map[uint64]uint64
		not          raid.NodeID
		want         []uint64
	}{
		"the first is ahead":          {map[uint64]uint64{2: last, 3: last - 1}, 0, ids(2)},
		"the second is ahead":         {map[uint64]uint64{2: last - 1, 3: last}, 0, ids(3)},
		"the first is excluded":       {map[uint64]uint64{2: last, 3: last}, 2, ids(3)},
		"only a non-voter is present": {map[uint64]uint64{4: last}, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			n := leader(t)
			for from, index := range c.acknowledged {
				n.receive(acknowledgement(from, index))
			}
			if found := n.StepAside(c.not); found != (c.want != nil) {
				t.Errorf("a successor was found: %t", found)
			}
			n.wantRecipients(raftpb.MsgTimeoutNow, c.want...)
		})
	}
}

func TestLeadershipIsRequestedOnlyForVoters(t *testing.T) {
	n := newNode(t, ids(1, 2, 3), ids(4))
	n.receive(heartbeat(startIndex))
	n.TransferLeader(4)
	n.wantRecipients(raftpb.MsgTransferLeader)
	n.TransferLeader(3)
	n.wantRecipients(raftpb.MsgTransferLeader, 2)
}

// Only a new leader sends entries again that a follower has acknowledged.
func TestALeaderStepsAsideIfAFollowerHasLostEntries(t *testing.T) {
	const last = startIndex + 1
	rejection := func(from, index, logEnd uint64) *raftpb.Message {
		m := rejecting(acknowledgement(from, index))
		m.RejectHint = &logEnd
		return m
	}
	lost, old := rejection(2, last, last-1), rejection(2, last, last-1)
	old.Term = new(uint64(startTerm))
	thrice := func(m *raftpb.Message) []*raftpb.Message { return []*raftpb.Message{m, m, m} }
	alive := message(raftpb.MsgHeartbeatResp, 2, startTerm+1)
	for name, c := range map[string]struct {
		replies []*raftpb.Message
		want    []uint64
	}{
		"three rejections":              {thrice(lost), ids(3)},
		"with heartbeats between them":  {[]*raftpb.Message{lost, alive, lost, alive, lost}, ids(3)},
		"two rejections":                {[]*raftpb.Message{lost, lost}, nil},
		"an acknowledgement in between": {[]*raftpb.Message{lost, lost, acknowledgement(2, last), lost}, nil},
		"of an earlier term":            {thrice(old), nil},
		"of an unacknowledged entry":    {thrice(rejection(2, last+1, last-1)), nil},
		"its log is long enough":        {thrice(rejection(2, last, last)), nil},
		"from a node that has left":     {thrice(rejection(9, last, last-1)), nil},
	} {
		t.Run(name, func(t *testing.T) {
			n := leader(t)
			if err := n.Propose(membership.Header{ID: 1, By: 1}, &membership.SetDraining{Node: 2}); err != nil {
				t.Fatal(err)
			}
			n.receive(acknowledgement(2, last), acknowledgement(3, last+1))
			for _, m := range c.replies {
				if err := n.step(m); errors.Is(err, raft.ErrStepPeerNotFound) != (m.GetFrom() == 9) {
					t.Fatalf("a reply from node %d: %v", m.GetFrom(), err)
				}
			}
			n.wantRecipients(raftpb.MsgTimeoutNow, c.want...)
			if !n.IsLeader() {
				t.Error("the leader has stepped down before its successor was elected")
			}
		})
	}
}

func TestTheViewShowsTheFollowersProgress(t *testing.T) {
	n := leader(t)
	n.receive(acknowledgement(2, startIndex+1))
	want := []Member{{Node: 1, Match: startIndex + 1, Active: true}, {Node: 2, Match: startIndex + 1, Active: true},
		{Node: 3}, {Node: 4, Learner: true}}
	if got := n.View().Members; !slices.Equal(got, want) {
		t.Errorf("members %+v, want %+v", got, want)
	}
}
