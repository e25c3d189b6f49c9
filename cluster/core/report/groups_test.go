package report

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/membership"
	"clade/raid"
)

func TestAGroupIsAsHealthyAsItsWorstMember(t *testing.T) {
	s := &Status{Groups: []api.Group{{Name: "a"}, {Name: "b"}, {Name: "c", Closed: "why"}},
		Volumes: []VolumeStatus{{Group: "a", Health: "down"}, {Group: "a", Health: "degraded"}, {Health: "lost"},
			{Group: "b", Health: "healthy"}, {Group: "c", Health: "healthy"}}}
	judgeGroups(s)
	for i, want := range []string{"down", "healthy", "closed"} {
		if s.Groups[i].Health != want {
			t.Errorf("%+v, want %s", s.Groups[i], want)
		}
	}
}

func TestAGroupCountsThePointsFromBeforeAJoin(t *testing.T) {
	g := GroupReplication([]*api.Replication{{Points: 1, Added: true}, {Points: 4}, {Points: 3}})
	if g.Points != 3 || g.Added {
		t.Errorf("%+v", g)
	}
}

func TestAClonedGroupIsNotHealthyWhileItsParentIsOff(t *testing.T) {
	state := &membership.State{Volumes: []*membership.Volume{{}, {Origin: &membership.Origin{Parent: 1}}}}
	s := &Status{Groups: []api.Group{{Name: "a"}}, Volumes: []VolumeStatus{{ID: 1, Health: "down"},
		{ID: 2, Health: "healthy", Group: "a", Origin: &OriginStatus{}}}}
	s.Volumes[1].Origin.ParentID = 1
	s.inheritHealth(state)
	if judgeGroups(s); s.Groups[0].Health != "degraded" {
		t.Errorf("%+v", s.Groups[0])
	}
}

func TestARollbackDoesNotResetThePause(t *testing.T) {
	state, out := &membership.State{}, &Status{}
	state.Groups.All = []*membership.Group{{ID: 1}}
	state.Groups.Sets = []*membership.Set{{Group: 1, PauseUs: 700}, {Group: 1, Kind: membership.SetUndo}}
	if addGroups(&View{State: state}, out); out.Groups[0].NewestPauseUs != 700 {
		t.Errorf("%+v", out.Groups[0])
	}
}

func TestGroupProblems(t *testing.T) {
	const minute, noonMs = 60_000, 20_000*24*3600_000 + 12*3600_000
	hourly := membership.SetSchedule{Hourly: 24}
	rollback := func(sinceMs int64) *membership.Restoration {
		return &membership.Restoration{Undo: &membership.Set{TimeMs: sinceMs}, Pending: []raid.VolumeID{1}}
	}
	for name, c := range map[string]struct {
		group   membership.Group
		nowMs   int64
		problem string
	}{
		"no schedule":  {membership.Group{TakenMs: 1}, noonMs, ""},
		"just taken":   {membership.Group{Schedule: hourly, TakenMs: noonMs}, noonMs + minute, ""},
		"not due":      {membership.Group{Schedule: hourly, TakenMs: noonMs}, noonMs + 59*minute, ""},
		"a bit late":   {membership.Group{Schedule: hourly, TakenMs: noonMs}, noonMs + 64*minute, ""},
		"overdue":      {membership.Group{Schedule: hourly, TakenMs: noonMs}, noonMs + 66*minute, "for 1h6m"},
		"just set":     {membership.Group{Schedule: hourly, ScheduledMs: noonMs}, noonMs + minute, ""},
		"never taken":  {membership.Group{Schedule: hourly, ScheduledMs: noonMs}, noonMs + 6*minute, "for 6m"},
		"rolling back": {membership.Group{Rollback: rollback(noonMs)}, noonMs + 1000, ""},
		"stuck":        {membership.Group{Rollback: rollback(noonMs)}, noonMs + minute, "rollback waits for os"},
	} {
		c.group.ID, c.group.Name, c.group.Volumes = 1, "vm", []raid.VolumeID{1}
		state := &membership.State{Groups: membership.Groups{All: []*membership.Group{&c.group}},
			Volumes: []*membership.Volume{{Name: "os", Data: &raid.Volume{ID: 1}}}}
		w, out := &View{State: state, ClusterTime: ClusterTime{WallMs: c.nowMs}}, &Status{}
		addGroups(w, out)
		groupProblems(w, out)
		if (len(out.Problems) > 0) != (c.problem != "") || !strings.Contains(fmt.Sprint(out.Problems), c.problem) {
			t.Errorf("%s: %+v", name, out.Problems)
		}
	}
}

func TestAGroupOfSeparatelyReplicatedVolumesHasAWarning(t *testing.T) {
	for group, warnings := range map[string]int{"": 1, "vm": 0} {
		member := VolumeStatus{Group: "vm", Replication: &api.Replication{Group: group}}
		s := &Status{Groups: []api.Group{{Name: "vm", Volumes: []string{"os", "log"}}},
			Volumes: []VolumeStatus{member, member}}
		if addGroupReplication(s, nil); len(s.Groups[0].Warnings) != warnings {
			t.Errorf("replicated with group %q: %q", group, s.Groups[0].Warnings)
		}
	}
}

// groupSnapshot adds a group snapshot named s, whose only member is e7.1.
func (w *scene) groupSnapshot(kind membership.SetKind, lost bool) {
	w.State.Groups.Sets = append(w.State.Groups.Sets, &membership.Set{Group: 1, Name: "s", Kind: kind,
		Members: []membership.SetMember{{Vol: 1, Lost: lost}}})
}

func TestTheSnapshotsOfAGroup(t *testing.T) {
	read := func(w *scene) string { return firstGroup(w) + reported()(w) }
	check(t, read, []situation{
		{"a complete one", func(w *scene) { w.groupSnapshot(membership.SetManual, false) },
			"snapshot_count:1,incomplete_count:0|healthy []"},
		{"one has lost a member", func(w *scene) { w.groupSnapshot(membership.SetManual, true) },
			"incomplete_count:1|[groups-incomplete notice]|delete-snapshot vm@s"},
		{"an incomplete one of a backup", func(w *scene) { w.groupSnapshot(membership.SetBackup, true) }, "healthy []"},
		{"a recovery point", func(w *scene) { w.groupSnapshot(membership.SetPoint, false) }, "snapshot_count:0"},
		{"an empty group takes none", func(w *scene) {
			g := w.State.Groups.All[0]
			g.Volumes, g.Schedule.Hourly = nil, 1
		}, "schedule_overdue:false"},
		{"the group has its member's health", func(w *scene) { w.stale(3) }, "health:degraded"},
	}, func(w *scene) { w.group(1) })
}
