package service

import (
	"testing"
	"testing/synctest"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

func TestAScrubIsRequestedAgainAfterAFailover(t *testing.T) {
	for name, c := range map[string]struct {
		failovers, requests int
		ownerStarts, begins bool
	}{
		"no failover":          {0, 1, true, true},
		"one failover":         {1, 2, true, true},
		"continuous failovers": {100, scrubRequests, true, false},
		"the owner is stalled": {0, 1, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newFakeNode()
			n.onExecute = func() {
				if v := &n.status.Cluster.Volumes[0]; len(n.executed) <= c.failovers {
					v.Epoch++
				} else if c.ownerStarts {
					v.Scrub.Left, v.Scrub.Total = 4, 5
				}
			}
			scrub, err := New(n).Monitoring.StartScrub(t.Context(), "db")
			if (c.begins && (err != nil || !scrub.Running)) || (!c.begins && !api.HasCode(err, api.CodeNoAnswer)) {
				t.Errorf("%s: %+v, %v", name, scrub, err)
			}
			if len(n.executed) != c.requests {
				t.Errorf("%s: %d requests, want %d", name, len(n.executed), c.requests)
			}
		})
	}
}

func TestAVolumeWithLostRowsKeepsItsLayout(t *testing.T) {
	for _, c := range []struct {
		lostRows uint64
		layout   string
		refused  bool
	}{{0, "2+2", false}, {1, "2+2", true}, {1, "2+1", false}} { // the last one cancels a change
		v := &report.VolumeStatus{Layout: "2+1", NextLayout: "1+2"}
		v.Scrub.Lost = c.lostRows
		if _, _, err := LayoutChange(&report.Status{}, v, c.layout); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
