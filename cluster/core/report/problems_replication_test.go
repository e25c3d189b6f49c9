package report

import (
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/membership"
	"clade/raid"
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

func TestAdviceForAReplica(t *testing.T) {
	lag := func(w *scene) { w.side(1).SyncedMs -= 3600_000 }
	check(t, reported(), []situation{
		{"before its first point", func(w *scene) { w.side(1).Complete = false }, "[]"},
		{"the first point is late", func(w *scene) {
			lag(w)
			w.side(1).Complete, w.side(1).Receiving, w.side(1).Full = false, true, true
		}, "[replication-1]|no recovery point has arrived yet: a full transfer"},
		{"a further point is late", func(w *scene) {
			lag(w)
			w.side(1).Receiving = true
		}, "[replication-1]|--mbps"},
		{"late, but in the trash", func(w *scene) {
			lag(w)
			w.vol(1).Trash = &membership.Trash{}
		}, "[]"},
		{"a demotion has advice, but is no problem", func(w *scene) { w.side(1).State = replication.NoPrimary }, "[]"},
		{"its primary is gone", func(w *scene) { w.side(1).State = replication.PeerGone },
			"replica e7.1 (v1) is no longer updated|promote e7.1 --force"},
		{"stopped before its first point", func(w *scene) {
			w.side(1).Stopped, w.side(1).Complete, w.side(1).Points = true, false, 0
		}, "so delete it|!promote"},
		{"stopped with points of an incomplete set", func(w *scene) {
			w.side(1).Stopped, w.side(1).Complete = true, false
		}, "promote e7.1 --force|!so delete it"},
		{"lost blocks", func(w *scene) { w.report(1).Scrub.Lost = 2 }, "[volume-1-lost]|replication resync e7.1"},
		{"a lost part of its map", func(w *scene) { w.report(1).Pool.LostBytes = 4096 },
			"[volume-1-lost]|replication resync e7.1"},
		{"lost blocks only in its history", func(w *scene) {
			w.report(1).Scrub.Lost = 2
			w.tellLink(LinkNews{CheckedLost: 2})
		}, "[volume-1-lost notice]|newest recovery point is readable"},
		{"the check has found damage", func(w *scene) {
			w.report(1).Scrub.Lost, w.side(1).Damaged = 2, true
			w.tellLink(LinkNews{CheckedLost: 2})
		}, "[volume-1-lost]"},
	}, asReplica)
}

// The advice deletes the volume, so it must be certain that nothing can be read.
func TestAdviceForALinkWithoutABlockMap(t *testing.T) {
	const advised, withheld = "[replication-1]|has the data|volume delete e7.1|!resync", "!volume delete"
	check(t, reported(), []situation{
		{"the head is lost", unchanged, advised},
		{"the link is stopped", func(w *scene) { w.row(1).Stopped = true }, advised},
		{"a stale disk may have the head", func(w *scene) { w.stale(3) }, withheld},
		{"the head waits for a disk", func(w *scene) {
			w.report(1).Awaited = raid.AwaitedStatus{Blocks: 1, Disks: raid.DiskSet{3}}
		}, withheld},
		{"only the live tree is lost", func(w *scene) { w.thin(1).Headless = false }, withheld},
		{"only the snapshot table is lost", func(w *scene) { w.thin(1).LostBytes = 4096 }, withheld},
	}, asReplica, func(w *scene) {
		pool := w.thin(1)
		pool.Headless, pool.LostBytes, pool.Replication = true, w.vol(1).SizeBytes(), nil
	})
}

func TestAdviceForAPrimary(t *testing.T) {
	promotedAlone := func(w *scene) {
		w.thin(1).Promoted, w.vol(1).Pool.CopyOf = true, membership.UUID{7}
		w.tell(PeerNews{}, LinkNews{})
	}
	after := func(change func(*scene)) func(*scene) {
		return func(w *scene) {
			promotedAlone(w)
			change(w)
		}
	}
	check(t, reported(), []situation{
		{"its replica is gone", func(w *scene) { w.side(1).State = replication.PeerGone },
			"[replication-1]|is no longer replicated|replication start e7.1"},
		{"it is no replica to delete while its link ends", func(w *scene) { w.row(1).Stopped = true }, "[]"},
		{"its replica needs a resync", func(w *scene) { w.side(1).State = replication.NeedsResync }, "needs a resync"},
		{"lost blocks", func(w *scene) { w.report(1).Scrub.Lost = 2 }, "[volume-1-lost]|from a backup|!resync"},
		{"promoted in an outage", promotedAlone, "[replication-unscheduled notice]|promote e7.1 --schedule"},
		{"promoted into a split brain", after(func(w *scene) { w.side(1).State = replication.SplitBrain }),
			"[replication-1 urgent, replication-unscheduled notice]|resync VOLUME"},
		{"its peer is back", after(func(w *scene) { w.tellLink(LinkNews{}) }), "[]"},
		{"it has a schedule", after(func(w *scene) { w.thin(1).Schedule.Hourly = 1 }), "[]"},
		{"its group has a schedule", after(func(w *scene) {
			g := w.group(1)
			g.Schedule.Hourly, g.TakenMs = 1, w.WallMs
		}), "[]"},
		{"it is a replica again", after(func(w *scene) { w.side(1).Role = replication.Replica }), "[]"},
		{"it is the original after a failback", after(func(w *scene) { w.vol(1).Pool.CopyOf = membership.UUID{} }),
			"[]"},
		{"it is a received copy", after(func(w *scene) { w.thin(1).Promoted = false }), "[]"},
		{"it is a local copy", after(func(w *scene) { w.vol(1).Pool.CopyFrom = 9 }), "[]"},
	}, asPrimary)
}

func TestBothSidesOfALinkAreNamed(t *testing.T) {
	volume := &api.Replication{Address: "e7.1", Peer: "dr", PeerVolume: "e9.20"}
	member := &api.Replication{Address: "e7.1", Peer: "dr", PeerVolume: "e9.20", Group: "vm", PeerGroup: "vm"}
	renamed := &api.Replication{Peer: "dr", Group: "vm", PeerGroup: "vm2"}
	checkWordings(t, []wording{
		{"a member", FarSide(member), "^e9.20 on dr$"},
		{"a group", FarSide(renamed), "^group vm2 on dr$"},
		{"a group that is starting", FarSide(&api.Replication{Group: "vm"}), "^the group on"},
		{"a command for a volume's peer", PeerCommand(volume, "promote"), "promote e9.20$"},
		{"a command for a group's peer", PeerCommand(renamed, "promote"), "promote --group vm2$"},
		{"a command for either side of a group", eitherSide(member, "resync"), "--group vm$"},
		{"the sides have different names", eitherSide(renamed, "resync"), "--group GROUP$"},
		{"a negative lag", SecondsText(-90), "^-1m30s$"},
	})
}
