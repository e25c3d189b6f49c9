package core

import (
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
)

// The loss of a node concerns all volumes, but no turn may have to visit all of them.
func TestIdleVolumesLearnOfALostNodeInTurn(t *testing.T) {
	const volumes = 600
	l := newLab(t, 3)
	l.unchecked, l.batching = true, true
	l.found()
	first := l.create(0, 2, 1)
	l.moveTo(first, 0, 1)
	l.multiply(first, volumes)

	n, most := l.box(1).node, 0
	l.box(3).kill()
	l.box(3).proveDeath()
	complete := func(v *membership.Volume) bool { return len(v.Data.InSync()) == 3 }
	for began := l.now; slices.ContainsFunc(n.State().Volumes, complete); l.pass(5 * ms) {
		most = max(most, len(slices.Collect(n.front.Schedule.Ready())))
		if err := n.front.Schedule.MissedWork(); err != nil || l.now-began > 5*second {
			t.Fatalf("after %d ms, some volumes still wait for the lost disk: %v", (l.now-began)/ms, err)
		}
	}
	if most > volumes*3/4 {
		t.Errorf("a turn has visited %d of %d volumes", most, volumes)
	}
}

func TestALargeSetOfReportsIsSentWholeOnceASecond(t *testing.T) {
	for reports, want := range map[int]int{wholeReportsMax: 40, wholeReportsMax + 1: 2} {
		own, sent := ownReports{}, 0
		own.all = make([]*wire.VolumeReport, reports)
		for nowNs := second; nowNs < 3*second; nowNs += 50 * ms {
			if own.mayComplete(nowNs) {
				sent++
			}
		}
		if sent != want {
			t.Errorf("%d reports were sent %d times in two seconds, want %d", reports, sent, want)
		}
	}
}
