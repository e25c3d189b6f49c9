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

func TestOnlyItsOwnerConfirmsThatAVolumeIsStillAReplica(t *testing.T) {
	w := newReplicaWorld()
	w.State.Replication.Links[0].Replica = true
	if v := w.status().Volumes[0]; !v.IsConfirmedReplica() {
		t.Errorf("the owner reports: %+v", v.Replication)
	}
	w.Volumes[0].Owned = nil
	for _, started := range []bool{true, false} {
		for _, lastSeen := range []replication.Role{replication.Standalone, replication.Replica} {
			w.State.Replication.Links[0].Started, w.news.Links[0].Role = started, lastSeen
			if v := w.status().Volumes[0]; !v.IsReplica() || v.IsConfirmedReplica() {
				t.Errorf("the owner is silent: %+v", v.Replication)
			}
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

// replicate links a volume with the peer dr, every minute. The last point is 5 s old.
func (w *scene) replicate(id raid.VolumeID, role replication.Role) {
	r, link := &w.State.Replication, membership.UUID{byte(id)}
	r.Peers = []membership.Peer{{Name: "dr"}}
	r.Links = append(r.Links, membership.Link{ID: link, Vol: id, PeerVolume: "e9.20", IntervalSeconds: 60,
		Started: true, Replica: role == replication.Replica})
	w.thin(id).Replication = &replication.Report{Link: replication.ID(link), Role: role, SyncedMs: w.WallMs - 5000,
		Complete: true, Points: 2, PointsLeft: 1 << 23}
	w.tell(PeerNews{Connected: true}, LinkNews{})
}

func asPrimary(w *scene) { w.replicate(1, replication.Primary) }
func asReplica(w *scene) { w.replicate(1, replication.Replica) }

func (w *scene) row(id raid.VolumeID) *membership.Link     { return &w.State.Replication.Links[id-1] }
func (w *scene) side(id raid.VolumeID) *replication.Report { return w.thin(id).Replication }

// tell delivers the leader's news about the peer and the link of e7.1.
func (w *scene) tell(peer PeerNews, link LinkNews) {
	link.ID = membership.UUID{1}
	encoded, err := json.Marshal(ReplicationNews{Peers: []PeerNews{peer}, Links: []LinkNews{link}})
	if err != nil {
		w.cluster.T.Fatal(err)
	}
	w.News = News{JSON: encoded, AtNs: w.NowNs}
}

func (w *scene) tellLink(link LinkNews) { w.tell(PeerNews{Connected: true}, link) }

var firstLink = shown(func(s *Status) any { return s.Volumes[0].Replication })

func TestTheStatesOfAReplica(t *testing.T) {
	failure := LinkNews{Message: "refused", Next: "add a disk"}
	const stalled = "state:stalled,message:refused,next:add a disk"
	demoted := func(w *scene) { w.side(1).State = replication.NoPrimary }
	check(t, firstLink, []situation{
		{"up to date", unchanged, "role:replica|state:idle|points:2|!empty|!damaged|!transfer|!points_unknown"},
		{"receiving", func(w *scene) { w.side(1).Receiving = true }, "state:receiving|transfer:"},
		{"before its first point", func(w *scene) { w.side(1).Complete = false }, "state:starting|empty:true|!joining"},
		{"before the first point of a resync", func(w *scene) { w.side(1).Resync = true },
			"state:starting|own:true|!empty"},
		{"not started yet", func(w *scene) { w.row(1).Started = false }, "state:starting"},
		{"not started, and its owner has not reported", func(w *scene) {
			w.row(1).Started, w.thin(1).Replication = false, nil
		}, "role:replica|state:starting|empty:true|!points_unknown"},
		{"the start fails", func(w *scene) {
			w.row(1).Started = false
			w.tellLink(failure)
		}, stalled},
		{"the stop fails", func(w *scene) {
			w.row(1).Stopped = true
			w.tellLink(failure)
		}, stalled},
		{"about to stop", func(w *scene) { w.row(1).Stopped = true }, "state:stopped"},
		{"stopped, despite an old error", func(w *scene) {
			w.side(1).Stopped = true
			w.tellLink(failure)
		}, "state:stopped"},
		{"switched off", func(w *scene) { w.switchOff(1) }, "state:stalled|site on"},
		{"its owner is silent", func(w *scene) { w.thin(1).Replication = nil },
			"role:replica|state:stalled|points_unknown|!empty"},
		{"its owner is silent after a promotion", func(w *scene) {
			w.thin(1).Replication = nil
			w.tellLink(LinkNews{Role: replication.Primary, Message: "refused", Next: "add a disk"})
		}, "role:primary|" + stalled},
		{"an outage explains an error", func(w *scene) { w.tell(PeerNews{}, failure) }, "state:unreachable"},
		{"the metadata has another link", func(w *scene) { w.side(1).Link[1]++ }, "stalled|replication stop e7.1"},
		{"the metadata lacks the peer", func(w *scene) { w.State.Replication.Peers = nil }, "stalled|replication stop"},
		{"the peer has removed this cluster", func(w *scene) { w.tell(PeerNews{Revoked: true}, LinkNews{}) },
			"state:stopped|promote e7.1 --force"},
		{"that news is outdated", func(w *scene) {
			w.tell(PeerNews{Revoked: true}, LinkNews{})
			w.wait(newsLastNs)
		}, "state:unreachable"},
		{"there is no news", func(w *scene) { w.News.JSON = nil }, "state:unreachable|leader"},
		{"it has lost blocks", func(w *scene) { w.side(1).Damaged = true }, "damaged:true"},
		{"it differs from its primary", func(w *scene) { w.side(1).State = replication.ReplicaDamaged },
			"state:needs_resync|damaged:true"},
		{"out of space during a transfer", func(w *scene) {
			w.side(1).State, w.side(1).Receiving = replication.NoSpace, true
		}, "state:stalled|add disks"},
		{"both sides are replicas", demoted, "state:demoted|promote"},
		{"the last point of a demotion is leaving", func(w *scene) {
			demoted(w)
			w.side(1).Sending = true
		}, "state:sending"},
		{"the last point of a demotion is arriving", func(w *scene) {
			demoted(w)
			w.side(1).Receiving = true
		}, "state:receiving"},
		{"the last point of a demotion fails", func(w *scene) {
			demoted(w)
			w.tellLink(failure)
		}, stalled},
		{"the other side may have been promoted in an outage", func(w *scene) {
			demoted(w)
			w.tell(PeerNews{}, LinkNews{})
		}, "state:unreachable"},
	}, asReplica)
}

func TestTheStatesOfAPrimary(t *testing.T) {
	check(t, firstLink, []situation{
		{"sending", func(w *scene) { w.side(1).Sending = true }, "role:primary|state:sending|transfer:|points:0"},
		{"the replica is being created", func(w *scene) {
			w.side(1).Sending, w.row(1).PeerVolume = true, ""
			w.tellLink(LinkNews{Unconfirmed: true})
		}, "state:starting|!transfer|!points_unknown"},
		{"its owner has yet to report a new link", func(w *scene) {
			w.thin(1).Replication, w.row(1).PeerVolume = nil, ""
		}, "role:primary|state:starting"},
		{"it is not served", func(w *scene) {
			w.thin(1).Replication, w.row(1).PeerVolume = nil, ""
			w.stall(1)
		}, "state:stalled"},
		{"the peer is gone", func(w *scene) { w.State.Replication.Peers = nil }, "points_unknown"},
		{"the peer has removed this cluster", func(w *scene) { w.tell(PeerNews{Revoked: true}, LinkNews{}) },
			"state:stopped|clade peer remove dr"},
	}, asPrimary)
}

func TestTheStatusOfAPeer(t *testing.T) {
	check(t, shown(func(s *Status) any { return s.Peers }), []situation{
		{"its replica counts against its capacity", unchanged, "state:connected|used_bytes:1073741824|!slots"},
		{"a promoted replica does not", func(w *scene) { w.side(1).Role = replication.Primary }, "used_bytes:0"},
		{"nor does a demoted volume of this cluster", func(w *scene) { w.row(1).Replica = false }, "used_bytes:0"},
		{"it has slots", func(w *scene) { w.State.Replication.Peers[0].Slots = 10 }, "slots:{first:0,last:9}"},
		{"it is invited", func(w *scene) { w.State.Replication.Peers[0].Invitation[0] = 1 }, "state:pairing"},
	}, asReplica)
}

func TestTheHealthOfAReplica(t *testing.T) {
	check(t, func(w *scene) string { return Judge(w.View).Volumes[0].HealthText() }, []situation{
		{"receiving a further point", func(w *scene) { w.thin(1).Receiving = true }, "^healthy$"},
		{"receiving its first point", func(w *scene) { w.thin(1).Receiving, w.side(1).Points = true, 0 },
			"^receiving$"},
		{"damaged", func(w *scene) { w.side(1).Damaged = true }, "^damaged$"},
		{"stopped and degraded", func(w *scene) {
			w.side(1).Stopped = true
			w.stale(3)
		}, "^degraded, stopped$"},
		{"the damage is on the other side", func(w *scene) {
			w.side(1).Damaged, w.side(1).Role = true, replication.Primary
		}, "^healthy$"},
	}, asReplica)
}
