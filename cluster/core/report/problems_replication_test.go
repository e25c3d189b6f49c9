package report

import (
	"strings"
	"testing"

	"clade/cluster/api"
)

func TestReplicationProblems(t *testing.T) {
	for _, c := range []struct {
		state    string
		lag      float64
		next     string
		what, do string // empty: there is no problem
	}{
		{state: api.ReplicationIdle, lag: 180},
		{state: api.ReplicationIdle, lag: -2},
		{state: api.ReplicationUnreachable, lag: 100},
		{state: api.ReplicationDemoted, lag: 100},
		{state: api.ReplicationStalled, lag: 100},
		{api.ReplicationIdle, 181, "", "lag of e7.1 (db) is 3m1s, above its limit of 3m", "replication status"},
		{api.ReplicationIdle, -365 * 86400, "", "set back by 365d", "timedatectl"},
		{api.ReplicationUnreachable, 7200, "", "peer dr cannot be reached", "clade peer list"},
		{api.ReplicationDemoted, 200, "", "neither side is primary", "replication promote"},
		{api.ReplicationStalled, 5, "add a disk", "stalled: the cause", "add a disk"},
		{api.ReplicationStalled, 200, "add a disk", "limit of 3m: the cause", "add a disk"},
		{api.ReplicationStopped, 5, "", "no longer updated", "replication promote e7.1 --force"},
		{api.ReplicationNeedsResync, 5, "", "needs a resync", "replication resync"},
		{api.ReplicationSplitBrain, 5, "", "both e7.1 (db) and e9.20 on dr are primary", "replication resync"},
	} {
		s := &Status{Volumes: []VolumeStatus{{ID: 2}, {ID: 1, Address: "e7.1", Name: "db",
			Replication: &api.Replication{Address: "e7.1", Peer: "dr", PeerVolume: "e9.20", AlertSeconds: 180,
				State: c.state, LagSeconds: c.lag, Message: "the cause", Next: c.next}}}}
		s.replicationProblems()
		if c.what == "" && len(s.Problems) == 0 {
			continue
		}
		if p := s.Problems; c.what == "" || len(p) != 1 || !strings.Contains(p[0].What, c.what) ||
			!strings.Contains(p[0].Do, c.do) || p[0].Urgent != (c.state == api.ReplicationSplitBrain) {
			t.Errorf("%s with a lag of %v: %+v", c.state, c.lag, p)
		}
	}
}

func TestASuspendedPeerExplainsItsLag(t *testing.T) {
	s := &Status{Peers: []api.Peer{{Name: "dr", State: api.PeerSuspended}}, Volumes: []VolumeStatus{
		{ID: 1, Address: "e7.1", Replication: &api.Replication{Peer: "dr", AlertSeconds: 180, LagSeconds: 900}}}}
	s.replicationProblems()
	f := Findings(s.Problems)
	if len(f) != 1 || len(f[0].Effects) != 1 || !strings.Contains(f[0].Do, "peer resume dr") {
		t.Errorf("%+v", f)
	}
}

func TestAReplicaInATransferIsNoInterruptedCopy(t *testing.T) {
	s := &Status{}
	s.receivingNotice(&VolumeStatus{Space: &VolumeSpace{Receiving: true},
		Replication: &api.Replication{Role: api.RoleReplica}})
	if len(s.Notices) > 0 {
		t.Errorf("%+v", s.Notices)
	}
}
