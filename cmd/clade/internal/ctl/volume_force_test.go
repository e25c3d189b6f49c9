package ctl

import (
	"context"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// After a recovery, only the disks know which of them are complete. So the plan predicts neither
// current nor stale data.
func TestAForcePlanPromisesNothingThatOnlyDisksKnow(t *testing.T) {
	for _, unsure := range []bool{false, true} {
		p := forcePlan{Volume: "e7.1", Name: "vol1", Forcing: &membership.Forcing{Behind: raid.DiskSet{1}, Gone: raid.DiskSet{2}, OldDataOnly: true,
			Unsure: unsure, DoubtBytes: 16 << 20, OldBytes: 8 << 20}}
		var out strings.Builder
		p.write(&out, true)
		if got := strings.Contains(out.String(), "Up to 8.0 MiB of 16 MiB"); got == unsure {
			t.Errorf("unsure %v: %s", unsure, &out)
		}
	}
}

func TestAVolumeWithAPoolUsesOldDataOnlyByARewind(t *testing.T) {
	s := &report.LocalStatus{Status: &report.Status{}}
	v := &report.VolumeStatus{Space: &report.VolumeSpace{},
		Forcing: &membership.Forcing{Behind: raid.DiskSet{1}, DoubtBytes: 1 << 20}}
	p := planForce(s, v)
	if err := p.mayUseOldData(v); err == nil {
		t.Errorf("without a rewind: %v", err)
	}
	p.Rewind = p.Behind
	if err := p.mayUseOldData(v); err != nil {
		t.Errorf("with a rewind: %v", err)
	}
}

func TestForceNamesTheClonesThatItAffects(t *testing.T) {
	s := &report.LocalStatus{Status: &report.Status{Volumes: []report.VolumeStatus{
		{Name: "golden", Clones: []string{"vm1"}, Forcing: &membership.Forcing{}},
		{Name: "other", Clones: []string{"vm9"}},
		{Name: "vm1", Clones: []string{"vm2"}},
	}}}
	var out strings.Builder
	if planForce(s, &s.Volumes[0]).write(&out, false); !strings.HasSuffix(out.String(), "vm2.\n") {
		t.Errorf("the plan says %q", out.String())
	}
}

func TestOldDataIsDatedByTheLastDropOfEachDisk(t *testing.T) {
	event := func(atMs int64, kind string, disks ...uint32) api.Event {
		return api.Event{TimeMs: atMs, Kind: kind, EventObjects: api.EventObjects{Disks: disks}}
	}
	events := []api.Event{event(10, api.EventDegraded, 1, 3), event(20, api.EventInSync, 1, 3),
		event(30, api.EventDegraded, 2), event(40, api.EventDegraded, 1)}
	for _, c := range []struct {
		stale raid.DiskSet
		want  int64
	}{{raid.DiskSet{1}, 40}, {raid.DiskSet{1, 2}, 30}, {raid.DiskSet{1, 3}, 0}, {raid.DiskSet{1, 4}, 0}} {
		if got := droppedAtMs(events, c.stale); got != c.want {
			t.Errorf("disks %v: %d, want %d", c.stale, got, c.want)
		}
	}
}

func TestAPlainForceNeverRisksABlockMapThatARewindMaySave(t *testing.T) {
	for _, c := range []struct {
		plan    forcePlan
		survey  error
		refused bool
	}{
		{forcePlan{mapped: true, CouldRewind: true}, nil, true},
		{forcePlan{mapped: true}, context.DeadlineExceeded, true},
		{forcePlan{mapped: true}, nil, false},
		{forcePlan{CouldRewind: true}, nil, false},
	} {
		if err := c.plan.checkNoRewindSaves(&report.VolumeStatus{}, c.survey); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAForcePlanDoesNotCountOnARestoredDisk(t *testing.T) {
	p := forcePlan{Forcing: &membership.Forcing{Behind: raid.DiskSet{3}}, Restored: raid.DiskSet{3}}
	for oldData, want := range map[bool]string{false: "erased", true: "unknown"} {
		var out strings.Builder
		p.write(&out, oldData)
		if text := out.String(); !strings.Contains(text, want) || strings.Contains(text, "lacks writes") {
			t.Errorf("with old data %v, the plan says %q", oldData, text)
		}
	}
	for layout, refused := range map[string]bool{"2+1": true, "11+2": true, "1+2": false} {
		if err := p.mayUseOldData(&report.VolumeStatus{Layout: layout}); (err != nil) != refused {
			t.Errorf("old data of layout %s: %v", layout, err)
		}
	}
}
