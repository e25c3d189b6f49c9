package core

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
)

func TestStatusNamesUnfitHardware(t *testing.T) {
	l := runningLab(t, 3)
	said := func() (text string) {
		l.pass(second)
		s := l.boxes[0].status()
		for _, p := range s.Notices {
			text += p.What + "\n"
		}
		if s.Health != "healthy" {
			t.Errorf("problems: %+v", s.Problems)
		}
		return text
	}
	for _, b := range l.boxes[:2] { // the third driver reports no speed
		b.node.PathSpeed(0, 10000)
		b.node.Machine().ClusterMbit = 1000
	}
	if text := said(); strings.Contains(text, "slower") || strings.Contains(text, "flushes") {
		t.Errorf("equal hardware: %s", text)
	}
	third := l.boxes[2]
	third.node.PathSpeed(0, 1000)
	third.node.Machine().ClusterMbit = 100
	third.node.DiskNotes([]wire.DiskNote{{Disk: third.disks[0], FlushDoubt: "of its bridge"}})
	text := said()
	for _, want := range []string{
		"node n3 has a slower link to SAN path 0 than others: 1 Gbit/s instead of 10 Gbit/s",
		"node n3 has a slower link to the cluster network than others: 100 Mbit/s instead of 1 Gbit/s",
		"probably ignores flushes, so a power cut may lose writes on it: of its bridge",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("want %q: %s", want, text)
		}
	}
	if got := third.node.FastestLinks(l.now); got.At(0) != 1000 || got.At(1) != 10000 {
		t.Errorf("the fastest links: %v", got)
	}
}
