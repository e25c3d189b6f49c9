package ctl

import (
	"errors"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// The disks that went back are readable, and may hold the only copy of older data.
func TestARefusedRewindNeverAdvisesADetach(t *testing.T) {
	for level, want := range map[membership.Capability]string{
		membership.CapSalvage - 1: "clade upgrade finish",
		membership.CapSalvage:     "Bring back the current disks",
	} {
		status := &report.LocalStatus{Status: &report.Status{FeatureLevel: int(level)}}
		p := &sidePlan{forcePlan: &forcePlan{}, WentBack: &report.WentBack{Disks: raid.DiskSet{2, 3}}, status: status}
		_, err := p.command(&report.VolumeStatus{}, true)
		var refused *refusal.Failure
		if !errors.As(err, &refused) || !strings.Contains(refused.Next, want) ||
			strings.Contains(refused.Next, "detach") {
			t.Errorf("level %d: %+v does not advise %q", level, err, want)
		}
	}
}

func TestThePreviewOfASalvageWarnsOfAnAbsentDisk(t *testing.T) {
	for _, c := range []struct {
		layout string
		kept   raid.DiskSet
		warns  bool
	}{{"2+1", raid.DiskSet{1, 2}, true}, {"2+1", raid.DiskSet{1, 2, 3}, false}, {"1+2", raid.DiskSet{1, 2}, false}} {
		v := &report.VolumeStatus{Layout: c.layout, InSync: raid.DiskSet{1, 2, 3}}
		p := &sidePlan{forcePlan: &forcePlan{Rewind: c.kept}, WentBack: &report.WentBack{Disks: raid.DiskSet{1}},
			Salvage: true, LeftOut: leftOutOfSalvage(v, c.kept), status: &report.LocalStatus{Status: &report.Status{}}}
		var text strings.Builder
		if p.write(&text); strings.Contains(text.String(), "runs without disk 3") != c.warns {
			t.Errorf("%+v: %s", c, &text)
		}
	}
}
