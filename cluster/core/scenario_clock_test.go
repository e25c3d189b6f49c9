package core

import (
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/clustertime"
)

const clockDayMs = 24 * hourMs

// threeDailySnapshots returns a volume that has as many snapshots as its schedule keeps. The nodes
// watch their clocks from then on.
func threeDailySnapshots(t *testing.T, nodes int) (l *lab, vol raid.VolumeID, names func() []string) {
	l = runningLab(t, nodes)
	vol = l.createThin(1, 4<<20)
	names = func() []string {
		l.pass(second)
		return snapshotNames(l.mustSnap(vol, wire.SnapshotList, ""))
	}
	const noonMs = 20_000*clockDayMs + 12*hourMs
	l.setWall(noonMs)
	keep := wire.Schedule{Daily: 3, Timezone: "America/Argentina/ComodRivadavia"}
	l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotSchedule, Schedule: &keep})
	for day := range int64(3) {
		l.setWall(noonMs + day*clockDayMs)
		l.pass(2 * second)
	}
	for _, b := range l.boxes {
		b.node.KeepTime(nil, clustertime.Record{})
	}
	if got := names(); len(got) != 3 {
		t.Fatalf("the snapshots are %v", got)
	}
	return l, vol, names
}

func TestOneWrongClockNeitherTakesNorDeletesSnapshots(t *testing.T) {
	l, vol, names := threeDailySnapshots(t, 3)
	before := names()
	owner := l.server(1)
	owner.node.Machine().WallNs += 365 * clockDayMs * ms
	if got := names(); !slices.Equal(got, before) {
		t.Errorf("%v became %v", before, got)
	}
	owner.kill()
	l.until("another node serves", func() bool { return l.server(1) != nil })
	list := l.snap(l.server(1).id, vol, wire.SnapshotRequest{Op: wire.SnapshotList})
	if got := list.Snapshots.Schedule.Timezone; got != "America/Argentina/ComodRivadavia" {
		t.Errorf("the next owner has the time zone %q", got)
	}
}

func TestAJumpOfAllClocksDeletesNoSnapshot(t *testing.T) {
	l, _, names := threeDailySnapshots(t, 3)
	before := names()
	for i, days := range []int64{365, -730} {
		for _, b := range l.boxes {
			b.node.Machine().WallNs += days * clockDayMs * ms
			l.pass(300 * ms)
		}
		if got := names(); len(got) != 4+i || !slices.Equal(got[:3], before) {
			t.Errorf("after a jump by %d days, %v became %v", days, before, got)
		}
	}
}

func TestTheLaterOfTwoClocksDeletesNoSnapshot(t *testing.T) {
	l, _, names := threeDailySnapshots(t, 3)
	before := names()
	owner := l.server(1)
	l.boxes[int(owner.id)%3].kill()
	l.pass(5 * second)
	owner.node.Machine().WallNs += 365 * clockDayMs * ms
	owner.node.KeepTime(nil, clustertime.Record{}) // it has never seen the right time
	if got := names(); len(got) < 3 || !slices.Equal(got[:3], before) {
		t.Errorf("%v became %v", before, got)
	}
}
