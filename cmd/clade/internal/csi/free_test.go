package csi

import (
	"slices"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
)

func TestADiskThatIsEmptiedHasNoCapacity(t *testing.T) {
	s := &report.Status{Disks: []report.DiskStatus{{ID: 1, State: "ok", FreeMiB: 10}, {ID: 2, State: "ok", FreeMiB: 500, Emptying: true}}}
	if free := freeByDomain(&report.LocalStatus{Status: s}, membership.DomainNode); !slices.Equal(free, []uint64{10}) {
		t.Errorf("%v MiB are free", free)
	}
}
