package report

import (
	"testing"

	"clade/cluster/core/replication"
	"clade/membership"
	"clade/raid"
)

// replicateGroup makes e7.1 and e7.2 the members of a replicated group.
func (w *scene) replicateGroup(role replication.Role) {
	w.another()
	for _, id := range w.group(1, 2).Volumes {
		w.replicate(id, role)
		w.row(id).Group = membership.LinkGroup{Members: 2, PeerName: "vm"}
		w.side(id).Grouped, w.side(id).Current = true, "p1"
	}
}

func asReplicaGroup(w *scene) { w.replicateGroup(replication.Replica) }

var firstGroup = shown(func(s *Status) any { return s.Groups[0] })

// An operator decides on a failover by these figures, so the worst member has to count.
func TestTheLinkOfAGroupSumsUpItsMembers(t *testing.T) {
	joining := func(w *scene, id raid.VolumeID) {
		w.row(id).Group.Added, w.side(id).Complete, w.side(id).Points, w.side(id).SyncedMs = true, false, 0, 0
	}
	transfer := func(w *scene, id raid.VolumeID, full bool) {
		w.side(id).Receiving, w.side(id).Full, w.side(id).DoneBytes, w.side(id).SizeBytes = true, full, 1, 4
	}
	const complete = "lag_seconds:5,|points:2|current_point:p1|!empty|!damaged|!own|!points_unknown|!warnings"
	check(t, firstGroup, []situation{
		{"all are up to date", unchanged, "role:replica|!role_unconfirmed|state:idle|" + complete},
		{"one is at another point", func(w *scene) { w.side(2).Current = "p0" }, "!current_point"},
		{"the first has no point", func(w *scene) { w.side(1).Complete = false }, "empty:true"},
		{"the last has no point", func(w *scene) { w.side(2).Complete = false }, "empty:true"},
		{"the first is damaged", func(w *scene) { w.side(1).Damaged, w.side(2).Receiving = true, true },
			"damaged:true"},
		{"the first does not report", func(w *scene) { w.thin(1).Replication = nil },
			"state:stalled,message:volume e7.1:|points_unknown"},
		{"the last needs a resync", func(w *scene) { w.side(2).State = replication.NeedsResync },
			"state:needs_resync,message:volume e7.2:"},
		{"the last does not report, and the first is worse", func(w *scene) {
			w.side(1).State, w.thin(2).Replication = replication.NeedsResync, nil
		}, "state:needs_resync|points_unknown|role_unconfirmed"},
		{"only the first has its own data", func(w *scene) { w.side(1).Resync = true }, "!own"},
		{"only the last has its own data", func(w *scene) { w.side(2).Resync = true }, "!own"},
		{"a promotion is half done", func(w *scene) { w.side(1).Role = replication.Primary }, "role:replica"},
		{"a stall with a remedy comes first", func(w *scene) {
			w.thin(1).Replication, w.side(2).State = nil, replication.NoSpace
		}, "message:volume e7.2:|add disks"},
		{"of stalls with a remedy, the first", func(w *scene) {
			w.side(1).State, w.side(2).State = replication.NoSpace, replication.NoSpace
		}, "message:volume e7.1:"},
		{"of stalls without one, the first", func(w *scene) { w.thin(1).Replication, w.thin(2).Replication = nil, nil },
			"message:volume e7.1:"},
		{"one transfer", func(w *scene) { transfer(w, 1, false) }, "transfer:{full:false,done_bytes:1,total_bytes:4"},
		{"the first transfer is full", func(w *scene) {
			transfer(w, 1, true)
			transfer(w, 2, false)
		}, "transfer:{full:true,done_bytes:2,total_bytes:8"},
		{"the last transfer is full", func(w *scene) {
			transfer(w, 1, false)
			transfer(w, 2, true)
		}, "transfer:{full:true"},
		{"a joining member does not count", func(w *scene) { joining(w, 1) }, complete},
		{"a replica's schedule is paused", func(w *scene) { w.State.Groups.All[0].Schedule.Hourly = 1 },
			"schedule_overdue:false"},
	}, asReplicaGroup)
}

func TestTheMembershipOfAReplicatedVolume(t *testing.T) {
	check(t, firstLink, []situation{
		{"an original member", unchanged, "group:vm|!added|!membership"},
		{"only the metadata knows the group", func(w *scene) { w.side(1).Grouped = false }, ",group:vm"},
		{"only its owner knows the group", func(w *scene) { w.State.Replication.Links = nil }, ",group:vm"},
		{"it is replicated separately", func(w *scene) {
			w.row(1).Group, w.side(1).Grouped, w.side(1).Added = membership.LinkGroup{}, false, true
		}, "!group:vm|!added"},
		{"added, and in a recovery point", func(w *scene) { w.row(1).Group.Added = true },
			"added:true|state:idle|!membership"},
		{"added, and in none yet", func(w *scene) { w.side(1).Added, w.side(1).Complete = true, false },
			"membership:joining"},
		{"removed on the other side", func(w *scene) { w.row(1).Group.Added, w.side(1).Stopped = true, true },
			"membership:left|state:stalled|group remove vm e7.1"},
		{"an original member has stopped", func(w *scene) { w.side(1).Stopped = true }, "state:stopped"},
		{"the whole group has stopped", func(w *scene) {
			w.row(1).Group.Added, w.side(1).Stopped, w.side(2).Stopped = true, true, true
		}, "state:stopped"},
	}, asReplicaGroup)
}

func TestAnInconsistentFailoverOfAGroupIsAnnounced(t *testing.T) {
	separate := func(w *scene) { w.row(1).Group, w.side(1).Grouped = membership.LinkGroup{}, false }
	check(t, reported("group"), []situation{
		{"the replicas form a group", unchanged, "[]"},
		{"one replica has yet to join", func(w *scene) { w.row(1).Group.PeerName = "" },
			"[group-1-joining info]|e7.1|replication sync --group vm"},
		{"that replica does not exist yet", func(w *scene) { w.row(1).Group.PeerName, w.row(1).PeerVolume = "", "" },
			"[]"},
		{"its link has stopped", func(w *scene) { w.row(1).Group.PeerName, w.row(1).Stopped = "", true }, "[]"},
		{"this side is the replica", func(w *scene) {
			w.row(1).Group.PeerName, w.side(1).Role = "", replication.Replica
		},
			"[]"},
		{"a member is replicated separately", separate, "[group-1-separate choice]"},
		{"that link has stopped", func(w *scene) {
			separate(w)
			w.row(1).Stopped = true
		}, "[]"},
		{"it is the only member", func(w *scene) {
			separate(w)
			w.State.Groups.All[0].Volumes = []raid.VolumeID{1}
		}, "[]"},
		{"the schedule of a primary fails", func(w *scene) { w.State.Groups.All[0].Schedule.Hourly = 1 },
			"[group-1-schedule]"},
	}, func(w *scene) { w.replicateGroup(replication.Primary) })
}
