package core

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/groups"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
)

// newBackupLab has a daily backup schedule for its group, and no agent.
func newBackupLab(t *testing.T) *groupLab {
	l := newGroupLab(t)
	l.must(1, &membership.RepositorySet{Repository: membership.Repository{Name: "nas", URL: "/nas",
		Secrets: membership.RepositorySecrets{Key: "k"}}})
	l.must(1, &membership.BackupSchedule{Keep: membership.BackupKeep{Daily: 7}, Stamp: membership.Stamp{TimeMs: 1e12},
		SeriesKey: membership.SeriesKey{Repository: "nas", Subject: membership.Subject{Group: 1}}})
	return l
}

func (l *groupLab) takeBackupSet() wire.AdminReply {
	x := l.groups().Backups.Series[0]
	run := membership.RunRef{Series: x.ID, Number: x.Number + 1}
	l.must(1, &membership.BackupBegin{RunRef: run, Kind: membership.RunScheduled})
	q := groups.Request{Op: groups.Take, Kind: membership.SetBackup, Volumes: l.vols, Name: x.SetName(run.Number)}
	return l.start(2, q)()
}

func TestBackupSetsGiveWayOnFullDisks(t *testing.T) {
	l := newBackupLab(t)
	l.giveWay(l.vols...)
	l.host.fillSlot(2, 0, 1000, 1)
	name := l.takeBackupSet().Set.Name
	if r := l.snap(1, l.vols[1], wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: name}); r.Code != refusal.InUse {
		t.Errorf("deleting the backup's snapshot: %+v", r)
	}
	l.stored(name)
	l.crowd(0)
	l.host.fillSlot(2, 0, 1000, 2)
	l.stored()
	if log := l.reclaimed(); len(log) != 1 || !strings.Contains(log[0], "next backup will be a full one") {
		t.Errorf("the log says %q", log)
	}
}

func TestBackupsWaitForSpaceAfterGivingWay(t *testing.T) {
	l := newBackupLab(t)
	l.must(1, &membership.SetDelete{Set: l.takeBackupSet().Set.ID})
	other := l.crowd(0)
	space := l.server(2).node.vols.of(l.vols[1]).Map.Blocks.Space
	for i := byte(1); space().Free >= space().Pool/10; i++ {
		l.mustSnap(l.vols[1], wire.SnapshotCreate, strings.Repeat("s", int(i)))
		l.host.fillSlot(2, 0, 60, i)
	}
	if r := l.takeBackupSet(); r.Code != refusal.NoRoom {
		t.Fatalf("on full disks: %+v", r)
	}
	l.operate(1, wire.AdminRequest{Kind: "delete", Vol: other})
	l.pass(5 * second)
	if r := l.takeBackupSet(); r.Err != "" {
		t.Errorf("with free space: %+v", r)
	}
}

func TestBackupsBecomeOverdueWithoutAnAgent(t *testing.T) {
	l := newBackupLab(t)
	for _, hours := range []int64{35, 37} {
		l.setWall(1e12 + hours*3600_000)
		l.pass(second)
		alerts := l.box(2).status().Alerts()
		overdue := func(p report.Problem) bool { return strings.HasPrefix(p.What, "backup overdue for group vm") }
		if slices.ContainsFunc(alerts, overdue) != (hours > 36) {
			t.Errorf("after %d hours: %+v", hours, alerts)
		}
	}
}
