package membership

import (
	"testing"

	"clade/raid"
)

// TestHealingGoesBeforeAnotherLayout whose copying does not end. That begins anew afterwards. An operator who gives the disk up does not hinder it.
func TestHealingGoesBeforeAnotherLayout(t *testing.T) {
	for name, loses := range map[string]func(*machine){
		"it fails": func(m *machine) { m.lose(3) },
		"it is being emptied, and a spare would fit": func(m *machine) {
			m.s.Volumes = m.s.Volumes[:1] // the other one would move onto the spare
			addDisk(m.s, 3, m.s.Disk(3).CapacityMiB)
			m.lose(3)
			m.must(1, &DiskEmpty{Disk: 3, Gen: 1})
		},
		"its node is dead, and retires": func(m *machine) {
			m.lose(3)
			m.s.Disk(3).State = DiskOK
			m.must(1, &NodeDead{Node: 3, Term: 1})
			m.must(1, &NodeRetire{Node: 3})
		},
	} {
		t.Run(name, func(t *testing.T) { healsFirst(t, loses) })
	}
}

func healsFirst(t *testing.T, loses func(*machine)) {
	m, now := sixNodes(t), int64(10e9)
	p := NewPlanner(PlannerOptions{SpareNs: DefaultSpareNs, HealNs: DefaultSpareNs})
	if err := m.foresee(&VolumeMove{Vol: 1, Layout: raid.Layout{K: 1, M: 1}, Disks: raid.DiskSet{1, 2, 4, 5, 6}}); err != nil {
		t.Fatal(err)
	}
	m.beginsLayout()
	if loses(m); m.vol().UsedMiB(3) == 0 {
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
