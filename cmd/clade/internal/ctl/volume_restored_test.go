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

// Detaching a disk discards far more than a salvage, which only needs the upgrade to be finished.
func TestARefusedRewindAdvisesTheUpgradeBeforeADetach(t *testing.T) {
	for level, want := range map[membership.Capability]string{
		membership.CapSalvage - 1: "clade upgrade finish",
		membership.CapSalvage:     "clade disk detach 2",
	} {
		status := &report.LocalStatus{Status: &report.Status{FeatureLevel: int(level)}}
		p := &sidePlan{forcePlan: &forcePlan{}, WentBack: &report.WentBack{Disks: raid.DiskSet{2, 3}}, status: status}
		_, err := p.command(&report.VolumeStatus{}, true)
		var refused *refusal.Failure
		if !errors.As(err, &refused) || !strings.Contains(refused.Next, want) {
			t.Errorf("level %d: %+v does not advise %q", level, err, want)
		}
	}
}
