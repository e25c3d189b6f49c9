package wire_test

import (
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
)

func TestANodeReportsOnlyOnItsOwnVolumes(t *testing.T) {
	heartbeat := &wire.Heartbeat{Volumes: []wire.VolumeReport{{Vol: 2}, {Vol: 4}}}
	load := &wire.Load{Volumes: []wire.VolumeLoad{{Vol: 2}, {Vol: 4}}}
	for id, want := range map[raid.VolumeID]bool{1: false, 2: true, 3: false, 4: true, 5: false} {
		if report := heartbeat.Volume(id); (report != nil) != want || (want && report.Vol != id) {
			t.Errorf("volume %d has the report %+v", id, report)
		}
		if share := load.Volume(id); (share.Vol == id) != want {
			t.Errorf("volume %d has the load %+v", id, share)
		}
	}
	heartbeat, load = nil, nil
	if heartbeat.Volume(2) != nil || load.Volume(2) != (wire.VolumeLoad{}) {
		t.Error("a node that was never heard reports on a volume")
	}
}

func TestAHostsDriverAndToolsEachKeepAVolumeOpen(t *testing.T) {
	for use, want := range map[wire.ClientUse]bool{{Driver: true}: true, {Tools: true}: true, {Vol: 1}: false} {
		if use.Open() != want {
			t.Errorf("%+v is open: %v", use, !want)
		}
	}
}

func TestTheFastestLinksOfNodesWithDifferentPaths(t *testing.T) {
	one := wire.Heartbeat{Paths: []wire.PathReport{{SpeedMbit: 2500}}}
	two := wire.Heartbeat{Paths: []wire.PathReport{{SpeedMbit: 1000}, {SpeedMbit: 100}}}
	one.ClusterMbit = 10_000
	var got []string
	for i, mbit := range one.LinkSpeeds().Max(two.LinkSpeeds()) {
		got = append(got, wire.NetworkText(i)+": "+wire.SpeedText(mbit))
	}
	want := []string{"the cluster network: 10 Gbit/s", "SAN path 0: 2.5 Gbit/s", "SAN path 1: 100 Mbit/s"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// smartctl exits with an error for a drive that is failing.
func TestAPredictedFailureOutranksAFailedQuery(t *testing.T) {
	for want, smart := range map[string]wire.Smart{
		"passed": {}, "unknown": {Err: "exit status 2"}, "failing": {Failing: true, Err: "exit status 8"},
	} {
		if got := smart.Health(); got != want {
			t.Errorf("%+v is %s", smart, got)
		}
	}
}
