package ctl

import (
	"testing"

	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/raid"
)

func TestTheDefaultLayoutLeavesOutDisksThatAreEmptied(t *testing.T) {
	s := runtime.Status{Status: &report.Status{}}
	for i := range 6 {
		s.Disks = append(s.Disks, report.DiskStatus{ID: raid.DiskID(i + 1), Node: raid.NodeID(i + 1), State: "ok"})
	}
	for _, want := range []raid.Layout{{K: 4, M: 2}, {K: 3, M: 2}} {
		if got, _, err := chooseLayout(&s, nil, false); err != nil || got != want {
			t.Errorf("%v (%v), want %v", got, err, want)
		}
		s.Disks[2].Emptying = true
	}
}
