package report

import (
	"encoding/json"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// replicaWorld is a node that owns a replica whose last point is 5 s old.
type replicaWorld struct {
	View
	owner *replication.Report
	news  ReplicationNews
}

func newReplicaWorld() *replicaWorld {
	peer, link := membership.UUID{1}, membership.UUID{2}
	w := &replicaWorld{
		owner: &replication.Report{Link: replication.ID(link), Role: replication.Replica, SyncedMs: 95_000,
			Complete: true, PointsLeft: 1 << 23},
		news: ReplicationNews{Peers: []PeerNews{{ID: peer, Connected: true}},
			Links: []LinkNews{{ID: link, Role: replication.Replica, LagMs: 5000}}},
	}
	w.View = View{Self: 1, ClusterTime: ClusterTime{WallMs: 100_000},
		Volumes: []KnownVolume{{Owned: &wire.VolumeReport{Pool: &wire.PoolReport{Replication: w.owner}}}},
		State: &membership.State{Volumes: []*membership.Volume{{Data: &raid.Volume{ID: 1, Owner: 1}}},
			Replication: membership.Replication{Peers: []membership.Peer{{ID: peer, Name: "prod"}},
				Links: []membership.Link{{ID: link, Peer: peer, Vol: 1, PeerVolume: "e7.1", IntervalSeconds: 60,
					Started: true}}}}}
	return w
}

func (w *replicaWorld) status() *Status {
	w.News.JSON, _ = json.Marshal(w.news)
	out := &Status{Volumes: []VolumeStatus{{ID: 1, Address: "e9.20", Owner: 1, Active: true}}}
	w.addReplication(out)
	return out
}

func TestTheStatusOfALink(t *testing.T) {
	for name, c := range map[string]struct {
		change      func(*replicaWorld)
		state, text string
		lag         float64
	}{
		"up to date": {func(*replicaWorld) {}, api.ReplicationIdle, "", 5},
		"the leader is stuck": {func(w *replicaWorld) { w.NowNs, w.WallMs = 600e9, 700_000 },
			api.ReplicationUnreachable, "leader", 605},
		"the owner is silent": {func(w *replicaWorld) { w.Volumes[0].Owned, w.NowNs = nil, 2e9 },
			api.ReplicationStalled, "owner", 7},
		"a transfer fails": {func(w *replicaWorld) { w.news.Links[0].Message = "reset" },
			api.ReplicationStalled, "reset", 5},
		"only the primary connects": {func(w *replicaWorld) { w.news.Links[0].OneWay = true },
			api.ReplicationUnreachable, "prod", 5},
		"suspended": {func(w *replicaWorld) { w.State.Replication.Peers[0].Suspended = true },
			api.ReplicationUnreachable, "recovered", 5},
		"older metadata": {func(w *replicaWorld) { w.State.Replication.Links = nil },
			api.ReplicationStalled, "clade replication stop e9.20", 5},
		"split brain outlasts an outage": {func(w *replicaWorld) {
			w.owner.State, w.news.Peers[0].Connected = replication.SplitBrain, false
		}, api.ReplicationSplitBrain, "resync", 5},
	} {
		w := newReplicaWorld()
		c.change(w)
		s := w.status()
		if r := s.Volumes[0].Replication; r.State != c.state || r.LagSeconds != c.lag || r.Role != api.RoleReplica ||
			!strings.Contains(r.Message+r.Next, c.text) || len(s.Notices) != 0 {
			t.Errorf("%s: %+v, notices %v", name, r, s.Notices)
		}
	}
}

func TestPointsAreUnknownUnlessAReplicaReports(t *testing.T) {
	for _, c := range []struct {
		role                            replication.Role
		connected, unconfirmed, unknown bool
	}{
		{replication.Primary, true, false, false},
		{replication.Primary, true, true, true}, // just promoted by force
		{replication.Primary, false, false, true},
		{replication.Replica, false, true, false},
	} {
		w := newReplicaWorld()
		w.owner.Role = c.role
		w.news.Peers[0].Connected = c.connected
		w.news.Links[0].Unconfirmed = c.unconfirmed
		if r := w.status().Volumes[0].Replication; r.PointsUnknown != c.unknown {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

func TestAVolumeThatRunsOutOfSnapshotNumbersIsReported(t *testing.T) {
	w := newReplicaWorld()
	w.owner.PointsLeft = 364 * 24 * 60
	if s := w.status(); len(s.Notices) != 1 || !strings.Contains(s.Notices[0].What, "e9.20") {
		t.Errorf("notices %v", s.Notices)
	}
}
