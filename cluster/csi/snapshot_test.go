//go:build linux

package csi

import (
	"fmt"
	"slices"
	"testing"

	"clade/cluster/core/report"
)

func TestALargeListAsksOnlyVolumesThatMayHaveSnapshots(t *testing.T) {
	all := make([]report.VolumeStatus, 4096)
	for i := range all {
		all[i].Serial, all[i].Space = fmt.Sprint(i), &report.VolumeSpace{Known: i != 1}
	}
	all[2].Space.Snapshots = 1
	for _, c := range []struct {
		volumes          int
		id, source, want string
	}{{4096, "", "", "[1 2]"}, {4096, "7@a", "", "[7]"}, {4096, "", "8", "[8]"}, {3, "", "", "[0 1 2]"}} {
		var asked []string
		for _, v := range listedVolumes(slices.Clone(all[:c.volumes]), c.id, c.source) {
			asked = append(asked, v.Serial)
		}
		if got := fmt.Sprint(asked); got != c.want {
			t.Errorf("%+v: asked %.60s", c, got)
		}
	}
}
