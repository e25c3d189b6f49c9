package consensus

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
	"clade/membership/statetest"
)

// The peer has drained node 2 with the second entry after the common snapshot.
func TestWhichUnappliedEntriesConflictWithAPeer(t *testing.T) {
	type log = []*raftpb.Entry
	const last = startIndex + 2
	for name, c := range map[string]struct {
		tail             log
		commit, peerTerm uint64
		want             bool
	}{
		"another command in the same term": {log{{}, drain(t, 3)}, startIndex, startTerm, true},
		"another command in a later term":  {log{{}, drain(t, 3)}, startIndex, startTerm - 1, true},
		"Raft will replace the command":    {log{{}, drain(t, 3)}, startIndex, startTerm + 1, false},
		"the peer does not tell its term":  {log{{}, drain(t, 3)}, startIndex, 0, false},
		"the command is applied":           {log{{}, drain(t, 3), {}}, last, startTerm, false},
		"the same command":                 {log{{}, drain(t, 2)}, startIndex, startTerm, false},
		"the same after a change of members": {log{confEntry(t, confChange(ConfAddLearner, 4)), drain(t, 2)},
			startIndex, startTerm, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := follower(t)
			n.receive(appendAfter(startIndex, c.commit, c.tail...))
			if got := n.TailConflicts(drainedAt(t, last, 2).History(), c.peerTerm); got != c.want {
				t.Errorf("conflict: %t, want %t", got, c.want)
			}
		})
	}
}

func TestNoEntriesConflictBeforeNodesCanYield(t *testing.T) {
	s := statetest.New(t, int(membership.CapYield)-1, 3, 0).State
	n := &node{t: t, disk: logWith(t, snapshotOf(s, startIndex, ids(1, 2, 3), nil))}
	n.restart(Options{})
	n.receive(appendAfter(startIndex, startIndex, drain(t, 3)))
	if n.TailConflicts(s.History().Then(startIndex+1, drain(t, 2).Data), startTerm) {
		t.Error("the entries conflict")
	}
}

func TestABadOfferIsRefused(t *testing.T) {
	foreign := clusterState(t)
	foreign.Cluster[0]++
	for name, damage := range map[string]func(*raftpb.Message){
		"no voters":               func(m *raftpb.Message) { m.Snapshot.Metadata.ConfState.Voters = nil },
		"undecodable":             func(m *raftpb.Message) { m.Snapshot.Data = []byte{0xFF} },
		"another cluster":         func(m *raftpb.Message) { m.Snapshot.Data = foreign.Snapshot() },
		"an index below its data": func(m *raftpb.Message) { m.Snapshot.Metadata.Index = new(uint64(1)) },
		"a term far ahead":        func(m *raftpb.Message) { m.Term = new(uint64(startTerm + maxTermStep + 1)) },
	} {
		t.Run(name, func(t *testing.T) {
			n, offer := follower(t), follower(t).Offer(1)
			if _, err := n.Offered(offer); err != nil {
				t.Fatalf("the undamaged offer: %v", err)
			}
			damage(offer)
			if _, err := n.Offered(offer); err == nil {
				t.Error("the offer is accepted")
			}
		})
	}
}

func TestANodeYieldsOnlyWhenItsNewLogIsDurable(t *testing.T) {
	for name, c := range map[string]struct{ term, vote uint64 }{
		"in its own term, it keeps its vote":            {startTerm, 0},
		"in a later term, it cannot vote a second time": {startTerm + 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			n, offer := follower(t), snapshotAt(startIndex+1, drainedAt(t, startIndex+1, 3))
			offer.Term = &c.term
			n.receive(appendAfter(startIndex, startIndex+2, drain(t, 1), drain(t, 2)))
			n.slowDisk = true
			n.receive(appendAfter(startIndex+2, startIndex+2, drain(t, 2)))
			n.Replace(offer)
			n.collect()
			n.completeWrite()
			if lead, _ := n.Leader(); lead != 0 || n.Stopped() != nil {
				t.Fatalf("before the new log is durable, the leader is %d: %v", lead, n.Stopped())
			}
			if n.completeWrite(); !errors.Is(n.Stopped(), membership.ErrYielded) {
				t.Fatalf("the node has stopped with %v", n.Stopped())
			}

			n.restart(Options{})
			if s := n.State(); n.View().Last != startIndex+1 || s.Node(2).Draining || !s.Node(3).Draining {
				t.Errorf("the log ends at %d, with the nodes %+v", n.View().Last, s.Nodes)
			}
			hard, _, err := n.disk.InitialState()
			if err != nil || hard.GetTerm() != c.term || hard.GetVote() != c.vote {
				t.Errorf("hard state %v, want %+v: %v", hard, c, err)
			}
		})
	}
}
