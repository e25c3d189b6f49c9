package consensus

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/raid"
	"clade/store/raftlog"
)

// TestASnapshotIsDecodedOnce: the node stands still meanwhile, for tenths of a second where volumes are large.
func TestASnapshotIsDecodedOnce(t *testing.T) {
	log := raftlog.NewMemory()
	g, err := NewGroup(0, Options{Node: 2, Storage: log})
	if err != nil {
		t.Fatal(err)
	}
	snap := Bootstrap(1)
	snap.Metadata.ConfState.Learners = []uint64{2}
	if err := g.Step(0, 1, &raftpb.Message{Type: raftpb.MsgSnap.Enum(), From: new(uint64(1)), To: new(uint64(2)), Term: new(uint64(1)), Snapshot: snap}); err != nil {
		t.Fatal(err)
	}
	decoded := g.decoded.state
	for _, w := range g.Take().Writes {
		if err := log.Write(raftlog.BatchOf(w.Append)); err != nil {
			t.Fatal(err)
		}
		g.Stored(w.Seq)
	}
	if g.State().Applied != 1 || g.State() != decoded || g.decoded.state != nil {
		t.Errorf("state as of %d, made anew: %v; still kept: %v", g.State().Applied, g.State() != decoded, g.decoded.state != nil)
	}
}

func TestALateCopyOfAddLearnerTakesNoVoteAway(t *testing.T) {
	cs := &raftpb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}
	for _, c := range []struct {
		kind ConfKind
		node raid.NodeID
		ok   bool
	}{{ConfAddLearner, 3, false}, {ConfAddLearner, 4, false}, {ConfAddLearner, 5, true}, {ConfDemote, 3, true}, {ConfDemote, 4, false},
		{ConfDemote, 5, false}, {ConfPromote, 4, true}, {ConfRemove, 4, true}} {
		if got := confChangeOK(cs, confChange(c.kind, c.node)); got != c.ok {
			t.Errorf("change %d of node %d: %t", c.kind, c.node, got)
		}
	}
	if confChangeOK(&raftpb.ConfState{Voters: []uint64{1}}, confChange(ConfDemote, 1)) {
		t.Error("the last voter is demoted")
	}
}
