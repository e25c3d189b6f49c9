package service

import (
	"fmt"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

func TestSimultaneousCreationsTryDifferentSlots(t *testing.T) {
	x, requests := newCreations(), make([]membership.Create, membership.MaxMinor+1)
	expect := func(request, want int) {
		t.Helper()
		if got, err := x.chooseSlot(&report.Status{}, time.Now(), &requests[request]); got != want || err != nil {
			t.Fatalf("request %d tries slot %d (%v), want %d", request, got, err, want)
		}
	}
	for i := 1; i < len(requests); i++ {
		expect(i, i)
	}
	expect(7, 7) // a retry does not avoid its own slot
	expect(0, 1) // only the cluster's state can say that no slot is free
	x.forget(&requests[9])
	expect(0, 9)
}

func TestTwoRacksMakeNoCreationFail(t *testing.T) {
	node := newFakeNode()
	s := &node.status.Cluster
	for id := raid.NodeID(1); id <= 4; id++ {
		s.Nodes = append(s.Nodes, report.NodeStatus{ID: id, State: "up", Rack: fmt.Sprint("r", id%2)})
		s.Disks = append(s.Disks, report.DiskStatus{ID: raid.DiskID(id), Node: id, State: "ok", CapacityMiB: 450})
	}
	s.FeatureLevel = membership.MaxFeatureLevel
	node.state = s.Hardware()
	for _, x := range []struct{ layout, domain, tried string }{
		{tried: " 2+1"}, {layout: "2+2", tried: " 2+2"}, {domain: "rack", tried: " 1+1"},
	} {
		tried := ""
		steps := creation{create: func(_ *Status, c *membership.Create) (raid.VolumeID, error) {
			if tried += fmt.Sprintf(" %d+%d", c.Layout.K, c.Layout.M); c.Layout.K > c.Layout.M {
				return 2, nil
			}
			return 0, noRoom("", "full")
		}}
		spec := api.VolumeSpec{Name: "big", SizeBytes: 1 << 30, Layout: x.layout, FailureDomain: x.domain}
		_, created, err := newCreations().ensureVolume(t.Context(), gateway{node: node}, spec, steps)
		if tried != x.tried || created != (x.layout+x.domain == "") {
			t.Errorf("%+v: tried%s, created %t: %v", x, tried, created, err)
		}
	}
}
