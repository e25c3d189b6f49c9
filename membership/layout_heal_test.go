package membership

import (
	"testing"

	"clade/raid"
)

// TestHealingGoesBeforeAnotherLayout whose copying does not end. That begins anew afterwards.
func TestHealingGoesBeforeAnotherLayout(t *testing.T) {
	m, now := sixNodes(t), int64(10e9)
	p := NewPlanner(PlannerOptions{SpareNs: DefaultSpareNs, HealNs: DefaultSpareNs})
	if err := m.foresee(&VolumeMove{Vol: 1, Layout: raid.Layout{K: 1, M: 1}, Disks: raid.DiskSet{1, 2, 4, 5, 6}}); err != nil {
		t.Fatal(err)
	}
	m.beginsLayout()
	if m.lose(3); m.vol().UsedMiB(3) == 0 {
		t.Fatal("the volume has nothing on the lost disk")
	}
	if m.leads(p, &now, 29*60e9); !m.vol().Data.Recodes() {
		t.Fatal("the disk may yet return")
	}
	for end := now + 10*60e9; m.vol().UsedMiB(3) > 0; {
		if m.leads(p, &now, 5e9); now > end || m.vol().Data.Layout.K != 2 {
			t.Fatalf("%d MiB were not healed: %+v", m.vol().UsedMiB(3), m.vol().Data.Layout)
		}
	}
	if did := m.leads(p, &now, 60e9); m.vol().Data.Layout.K != 1 || m.vol().Choice.Busy() {
		t.Errorf("afterwards: %v, %+v", did, m.vol().Choice)
	}
}
