package report

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func TestAVolumeWhoseIOFailsIsNotShownAsHealthy(t *testing.T) {
	for want, said := range map[string]*wire.VolumeReport{
		"healthy": {},
		"full":    {Pool: &wire.PoolReport{Full: true}},
		"damaged": {Scrub: raid.ScrubStatus{Lost: 1}},
	} {
		c := newRackCluster(t, "---")
		c.serve(2, 1)
		c.State.Volumes[0].Pool = &membership.Pool{Parts: []uint64{256}}
		w := c.view()
		w.Volumes[0].Owned = said
		if got := fullStatus(w).Volumes[0].HealthText(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestStatusCountsTheDataOfALostLeaf(t *testing.T) {
	c := newRackCluster(t, "---")
	c.serve(2, 1)
	c.State.Volumes[0].Pool = &membership.Pool{Parts: []uint64{256}}
	w := c.view()
	w.Volumes[0].Owned = &wire.VolumeReport{Pool: &wire.PoolReport{LostBytes: 2 << 20}}
	s := fullStatus(w)
	problems := fmt.Sprint(s.Problems)
	if got := s.Volumes[0].HealthText(); got != "damaged" || !strings.Contains(problems, "has lost up to 2.0 MiB") {
		t.Errorf("the volume is %s: %s", got, problems)
	}
}
