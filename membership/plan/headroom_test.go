package plan

import (
	"fmt"
	"strings"
	"testing"

	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

func TestStarvedPoolNamesBothVolumes(t *testing.T) {
	m := levelNextCluster(t, 4, 1)
	thin := statetest.Create(1, 2, 1, 4<<10)
	thin.Thin = true
	m.Must(1, thin)
	m.Must(1, statetest.Create(2, 2, 1, 4<<10))
	s := m.State
	m.Must(1, &membership.VolumeMove{Vol: s.Slot(2).ID(), Layout: raid.Layout{K: 3, M: 1}})
	var all []raid.Twin
	for _, d := range s.Space() {
		all = append(all, raid.Twin{Placement: raid.Placement{Disk: d.ID}, Regions: uint32(d.FreeMiB)})
	}
	why := starvedPool(s.Slot(2), s, s.Space(), all)
	if !strings.HasPrefix(why, fmt.Sprintf("e%d.2 as 3+1 ", s.Shelf)) ||
		!strings.Contains(why, fmt.Sprintf(" e%d.1 ", s.Shelf)) {
		t.Errorf("%q does not name the converted volume, its layout, and the thin volume", why)
	}
}
