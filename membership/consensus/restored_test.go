package consensus

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
	"clade/store/raftlog"
)

// electedAlone returns the only voter of a group. Its log ends at index 2, in term 2.
func electedAlone(t *testing.T) *Group {
	t.Helper()
	log, snap := raftlog.NewMemory(), Bootstrap(1)
	snap.Metadata.ConfState.Learners = []uint64{2}
	if err := log.Write(raftlog.Batch{Snapshot: snap}); err != nil {
		t.Fatal(err)
	}
	g, err := NewGroup(0, Options{Node: 1, Storage: log})
	if err != nil {
		t.Fatal(err)
	}
	for range 1000 {
		g.Tick(g.NextTickNs())
		for _, w := range g.Take().Writes {
			if err := log.Write(raftlog.BatchOf(w.Append)); err != nil {
				t.Fatal(err)
			}
			g.Stored(w.Seq)
		}
	}
	if !g.IsLeader() || g.Applied() != 2 {
		t.Fatalf("leads: %v, applied: %d", g.IsLeader(), g.Applied())
	}
	return g
}

func TestNoElectionIgnoresWhatAVoterHasApplied(t *testing.T) {
	g := electedAlone(t)
	if g.VoterApplied(2, 2); !g.IsLeader() {
		t.Fatal("a leader with all entries steps down")
	}
	if g.VoterApplied(2, 5); g.IsLeader() {
		t.Fatal("a leader without committed entries stays")
	}
	_, term := g.Leader()
	g.VoterApplied(2, 5)
	if _, now := g.Leader(); now != term {
		t.Error("a follower begins a term")
	}
	granted := &raftpb.Message{Type: raftpb.MsgVoteResp.Enum()}
	for m, want := range map[*raftpb.Message]bool{
		{Type: raftpb.MsgVote.Enum(), Index: new(uint64(4))}: true,
		{Type: raftpb.MsgVote.Enum(), Index: new(uint64(5))}: false,
		{Type: raftpb.MsgVoteResp.Enum(), Reject: new(true)}: false,
		granted: true,
	} {
		if g.electsOutdated(m) != want {
			t.Errorf("%v: dropped: %v", m, !want)
		}
	}
	if g.Unreachable(2); g.electsOutdated(granted) {
		t.Error("an election waits for a voter that is gone")
	}
}

func TestNoElectionWaitsForAVoterThatCannotWin(t *testing.T) {
	for _, c := range []struct {
		kind             raftpb.MessageType
		applied, earlier uint64 // earlier: how many terms its log ends before this node's
		waits            bool
	}{
		{raftpb.MsgPreVote, 5, 1, false}, {raftpb.MsgPreVote, 5, 0, true},
		{raftpb.MsgPreVote, 2, 1, true}, {raftpb.MsgApp, 5, 1, true},
	} {
		g := electedAlone(t)
		_, term := g.Leader()
		g.VoterApplied(2, c.applied)
		g.noteUnelectable(&raftpb.Message{Type: &c.kind, From: new(uint64(2)), LogTerm: new(term - c.earlier)})
		if g.VoterApplied(2, 6); g.lacksCommitted(g.last) != c.waits {
			t.Errorf("%+v", c)
		}
	}
}

func TestAHaltedGroupNeitherLeadsNorEndsTheProcess(t *testing.T) {
	g := electedAlone(t)
	g.Halt()
	if leader, _ := g.Leader(); leader != 0 || g.IsLeader() || g.Stopped() != nil {
		t.Errorf("the leader is %d: %v", leader, g.Stopped())
	}
	g.stop = membership.ErrInvalid
	g.VoterApplied(2, 5)
	if g.Halt(); !errors.Is(g.Stopped(), membership.ErrInvalid) || len(g.Take().Writes) > 0 {
		t.Errorf("a stopped group continues: %v", g.Stopped())
	}
}

func TestOnlyAppliedEntriesOfTheLogHaveASum(t *testing.T) {
	g := electedAlone(t)
	for index, want := range []bool{false, false, true, false} {
		if sum := g.EntrySum(uint64(index)); (sum != 0) != want {
			t.Errorf("entry %d has the sum %d", index, sum)
		}
	}
	if g.applied--; g.EntrySum(2) != 0 {
		t.Error("an entry that may be replaced has a sum")
	}
}
