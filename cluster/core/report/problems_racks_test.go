package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// alertText returns what operators are notified of under a key, with the advice.
func alertText(s *Status, key string) string { return noticeText(&Status{Notices: s.Alerts()}, key) }

func TestLostRackToleranceIsAProblem(t *testing.T) {
	for _, cause := range []membership.Body{
		&membership.SetRack{Node: 3, Rack: "a"},
		&membership.UseSpare{Disk: 3, Gen: 1, Spare: 4, SpareGen: 1},
	} {
		c := newRackCluster(t, "abca")
		c.serve(2, 1, 1, 2, 3)
		accept := &membership.SetDomain{Vol: 1, Domain: membership.DomainMachine}
		c.Must(1, accept)
		c.Must(1, &membership.DiskSetState{Disk: 3, Gen: 1, State: membership.DiskFailed})
		if err := c.Own(1, raid.VolumeCommand{Kind: raid.CmdStale, Disk: 3}); err != nil {
			t.Fatal(err)
		}
		c.Must(1, cause)
		if s := c.status(); !strings.Contains(keys(s.Problems), "volume-1-rack") ||
			!strings.HasSuffix(alertText(s, "volume-1-rack"), "clade volume domain e7.1 machine") {
			t.Errorf("%+v: %+v", cause, s.Problems)
		}
		c.Must(1, accept)
		if s := c.status(); alertText(s, "volume-1-rack") != "" || noticeText(s, "shards-in-one-rack") == "" {
			t.Errorf("%+v, accepted: %+v, %+v", cause, s.Problems, s.Notices)
		}
	}
}

func TestAMachineWithoutARackDoesNotCount(t *testing.T) {
	c := newRackCluster(t, "abcd-")
	c.State.Node(5).NeedsRack = true
	s := c.status()
	if !strings.HasSuffix(alertText(s, "node-5-rack"), "clade node set n5 --rack NAME") ||
		s.Capacity.Layout != "2+1" || s.Capacity.UnusableBytes < 10*gib {
		t.Errorf("%+v, %+v", s.Notices, s.Capacity)
	}
}

func TestUnequalRacksAreFullBeforeTheirDisks(t *testing.T) {
	c := newRackCluster(t, "aabc")
	c.serve(2, 1)
	c.State.Disk(4).CapacityMiB = c.State.UsedMiB(4)
	c.State.Volumes[0].Pool = &membership.Pool{Parts: []uint64{256}, SizeBytes: 100 * gib}
	w := c.view()
	w.Volumes[0].Owned = &wire.VolumeReport{Pool: &wire.PoolReport{Bytes: gib, FreeBytes: gib}}
	s := fullStatus(w)
	if text := alertText(s, CapacityKey); s.Health == "healthy" || !strings.Contains(text, "100 %") ||
		!strings.Contains(text, "clade volume domain e7.1 machine") {
		t.Errorf("%s: %q", s.Health, text)
	}
}

func TestAWarningNamesTheVolumesThatWouldStop(t *testing.T) {
	c := newRackCluster(t, "---")
	for _, disk := range []raid.DiskID{1, 2, 1} {
		c.serve(1, 0, disk)
	}
	if got := c.status().Node(1).Stop.Warning; got != "stopping n1 also stops e7.1, e7.3 (v1, v3)" {
		t.Error(got)
	}
}
