package consensus_test

import (
	"slices"
	"testing"
	"testing/cryptotest"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"clade/membership"
)

func TestARepeatedSnapshotGetsTwiceTheTime(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 2)
	s := newGroupSim(t, 2, 3)
	s.found()
	behind := s.leader().id%3 + 1
	s.cut[behind] = true
	for range 200 {
		s.propose(s.leader(), &membership.SetDraining{Node: 1})
		s.step()
	}
	delete(s.cut, behind)
	var sentNs []int64
	s.until("three snapshots are lost", 30e9, func() bool {
		s.net = slices.DeleteFunc(s.net, func(f flight) bool {
			var m raftpb.Message
			lost := proto.Unmarshal(f.msg, &m) == nil && m.GetType() == raftpb.MsgSnap
			if lost {
				sentNs = append(sentNs, s.now)
			}
			return lost
		})
		return len(sentNs) == 3
	})
	if first, second := (sentNs[1]-sentNs[0])/1e9, (sentNs[2]-sentNs[1])/1e9; first != 5 || second != 10 {
		t.Errorf("repeated after %d and %d s, want 5 and 10", first, second)
	}
	s.agree()
}
