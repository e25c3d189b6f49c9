package report

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

const (
	// scheduleGraceMs is how late a scheduled group snapshot may be. It outlasts failovers and
	// elections.
	scheduleGraceMs = 5 * 60_000
	// rollbackGraceMs is how long a rollback may keep a group closed before that is a problem.
	rollbackGraceMs = 10_000
)

// addGroups lists the groups by name, and tells each volume its group.
func addGroups(w *View, out *Status) {
	table := &w.State.Groups
	byID := make(map[membership.GroupID]*api.Group, len(table.All))
	out.Groups = slices.Grow(out.Groups, len(table.All)) // byID points into it
	for _, g := range table.All {
		out.Groups = append(out.Groups, groupOf(w, g))
		byID[g.ID] = &out.Groups[len(out.Groups)-1]
	}
	for _, x := range table.Sets {
		g := byID[x.Group]
		if g == nil || x.Kind == membership.SetPoint {
			continue
		}
		g.SnapshotCount++
		g.NewestSnapshotMs = x.TimeMs
		if x.Kind != membership.SetUndo { // a rollback measures no pause
			g.NewestPauseUs = x.PauseUs
		}
		if !x.Complete() {
			g.IncompleteCount++
		}
	}
	slices.SortFunc(out.Groups, func(a, b api.Group) int { return cmp.Compare(a.Name, b.Name) })
	for i := range out.Volumes {
		if g := table.Of(out.Volumes[i].ID); g != nil {
			out.Volumes[i].Group = g.Name
		}
	}
}

func groupOf(w *View, g *membership.Group) api.Group {
	s := w.State
	out := api.Group{ID: uint64(g.ID), Name: g.Name, Volumes: namesOf(s, g.Volumes), VolumeIDs: []uint64{},
		Schedule: api.Schedule(blockmap.Schedule(g.Schedule).WithWait())}
	out.Ruled = api.Schedule(blockmap.Schedule(s.ScheduleOf(&membership.Group{Volumes: g.Volumes})).WithWait())
	for _, vol := range g.Volumes {
		out.VolumeIDs = append(out.VolumeIDs, uint64(vol))
	}
	dueSinceMs := w.WallMs - scheduleGraceMs
	changedMs := max(g.TakenMs, g.ScheduledMs)
	for _, rule := range s.Groups.Rules {
		changedMs = max(changedMs, rule.TimeMs)
	}
	out.ScheduleOverdue = len(g.Volumes) > 0 && changedMs < dueSinceMs &&
		blockmap.Schedule(s.ScheduleOf(g)).Due(w.clock().At(dueSinceMs), g.TakenMs, false)
	if r := g.Rollback; r != nil {
		out.Closed = "its rollback waits for " + membership.ShortList(namesOf(s, r.Pending))
	}
	return out
}

func namesOf(s *membership.State, volumes []raid.VolumeID) []string {
	names := make([]string, len(volumes))
	for i, vol := range volumes {
		names[i] = s.Volume(vol).Name
	}
	return names
}

// HealthsWorstFirst lists the values of VolumeStatus.Health.
var HealthsWorstFirst = []string{"lost", "down", "suspended", "degraded", "receiving", "healthy"}

// judgeGroups gives each group the health of its least healthy member.
func judgeGroups(s *Status) {
	worst := map[string]string{} // by group
	conditions := map[string]string{}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		conditions[v.Group] = cmp.Or(conditions[v.Group], v.Condition)
		known := cmp.Or(worst[v.Group], "healthy")
		if v.Group != "" && slices.Index(HealthsWorstFirst, v.Health) < slices.Index(HealthsWorstFirst, known) {
			worst[v.Group] = v.Health
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		g.Health = cmp.Or(worst[g.Name], "healthy")
		g.Condition = conditions[g.Name]
		if g.Closed != "" {
			g.Health = "closed"
		}
	}
}

// groupProblems reports groups that hosts cannot use, or that are less protected than they seem.
func groupProblems(w *View, out *Status) {
	for i := range out.Groups {
		g := &out.Groups[i]
		row := w.State.Groups.Group(membership.GroupID(g.ID))
		key := fmt.Sprint("group-", g.ID)
		switch r := row.Rollback; {
		case r != nil && w.WallMs-r.Undo.TimeMs > rollbackGraceMs:
			out.add(key+"-closed", "the rollback continues as soon as its members are served; if one is lost: "+
				refusal.Command("group", "remove", g.Name, "VOLUME", "--force"),
				"group %s is closed to hosts: %s", g.Name, g.Closed).urgent().among("groups are closed", g.Name)
		case g.Replication != nil && g.Replication.Role == api.RoleReplica: // its schedule is paused
		case g.ScheduleOverdue:
			out.add(key+"-schedule", "to see the cause, take one manually: "+
				refusal.Command("group", "snapshot", g.Name, "NAME"),
				"the schedule of group %s is failing: it has taken no group snapshot for %s", g.Name,
				SecondsText(float64(w.WallMs-max(row.TakenMs, row.ScheduledMs))/1000)).
				among("groups have a failing schedule", g.Name)
		}
	}
	incompleteNotice(w.State, out)
}

func incompleteNotice(s *membership.State, out *Status) {
	var names []string
	for _, x := range s.Groups.Sets {
		if !x.Complete() && x.Kind != membership.SetBackup {
			names = append(names, s.Groups.SetName(x))
		}
	}
	if len(names) > 0 {
		out.notice("groups-incomplete", "see: clade group snapshots; to delete one: "+
			refusal.Command("group", "delete-snapshot", names[0]),
			"incomplete group snapshots, which have lost a member: %s", membership.ShortList(names))
	}
}
