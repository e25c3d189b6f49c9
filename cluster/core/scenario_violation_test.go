package core

import (
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/rule"
)

func TestAViolationStopsOneVolume(t *testing.T) {
	for name, violate := range map[string]func(v *volume){
		"assertion": func(v *volume) { v.Owner.Guard().Require(false, "planted") },
		"panic":     func(v *volume) { v.Completed(raid.Completion{Token: 1<<62 | 1<<20}) },
	} {
		t.Run(name, func(t *testing.T) {
			l := runningLab(t, 3)
			vol := l.createThin(1, 64<<20)
			l.moveTo(l.create(2, 2, 1), 2, l.server(1).id)
			b, s := l.server(1), l.station(1)
			other := l.box(b.id%3 + 1)
			s.put(1, 0, 0x11)

			rule.WithoutAssertions(func() { violate(b.node.vols.of(vol)) })
			if !s.unanswered(s.write(1, 0, 0x22)) {
				t.Error("the volume accepts a write")
			}
			l.pass(20 * second)
			if l.server(1) != b || !s.unanswered(s.write(1, 0, 0x22)) {
				t.Fatal("the volume is not read-only on its node")
			}
			s.expectSector(1, 0, 0x11)
			s.put(2, 0, 0x33)
			s.expectSector(2, 0, 0x33)
			problems := other.status().Problems
			if !slices.ContainsFunc(problems, func(p report.Problem) bool {
				return strings.Contains(p.What, "suspended: invariant violated at ") &&
					strings.HasSuffix(p.What, "read-only") && strings.Contains(p.Do, "restart")
			}) {
				t.Errorf("the problems are %+v", problems)
			}

			l.moveTo(vol, 1, other.id)
			s.expectSector(1, 0, 0x11)
			s.put(1, 0, 0x44)
		})
	}
}

func TestAVolumeThatKeepsStoppingDoesLessEachTime(t *testing.T) {
	l := runningLab(t, 3)
	vol, s := l.create(1, 2, 1), l.station(1)
	s.put(1, 0, 0x11)
	v := l.server(1).node.vols.of(vol)
	stop := func() {
		v.Wake()
		rule.WithoutAssertions(func() { v.Owner.Guard().Require(false, "planted") })
		l.pass(3 * second)
	}
	for _, scrubs := range []bool{true, false} {
		stop()
		s.expectSector(1, 0, 0x11)
		l.scrubNow(vol)
		if status := v.Owner.Status().Scrub; (status.Left == 0) != scrubs {
			t.Errorf("it should scrub: %t; %+v", scrubs, status)
		}
	}
	r := l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: "a"})
	if !strings.Contains(r.Err, "read-only") {
		t.Errorf("a snapshot ends with %q", r.Err)
	}
	v.Stops.LastNs -= 120 * second
	if s.ask(s.write(1, 0, 0x22)).Frame[27] == aoe.StatusReady {
		t.Error("a write succeeds")
	}
	stop()
	if l.server(1) != nil {
		t.Error("the volume is reloaded again and again")
	}
}
