package report

import (
	"testing"

	"clade/raid"
)

// Two volumes resync to the disk one after the other, first at 10 MiB/s and then at 20 MiB/s.
func TestTimeLeftOfADisk(t *testing.T) {
	var p FillRates
	const size = 2000
	for second := 0; ; second++ {
		done := 10 * second
		if second > 100 {
			done = 1000 + 20*(second-100)
		}
		if done >= 2*size {
			return
		}
		volumes := []VolumeStatus{{ID: 1}, {ID: 2, Resync: []raid.ResyncStatus{{Disk: 5, Done: max(0, done-size), Total: size}}}}
		if done < size {
			volumes[0].Resync = []raid.ResyncStatus{{Disk: 5, Done: done, Total: size}}
		}
		now := int64(second+1) * 1e9
		p.Step(now, volumes)
		f := p.Fillings(now, volumes)
		if len(f) != 1 || f[0].Disk != 5 {
			t.Fatalf("after %d s: %+v", second, f)
		}
		var want float64 // seconds; 0: not known, or changing
		switch {
		case second > 0 && second <= 100:
			want = float64(2*size-done) / 10
		case second > 170:
			want = float64(2*size-done) / 20
		}
		if have := float64(f[0].LeftNs) / 1e9; (second == 0 && have != 0) ||
			(want != 0 && (have < want*0.95 || have > want*1.05)) {
			t.Fatalf("after %d s: %.0f s left, want %.0f", second, have, want)
		}
	}
}

// Two nodes fill a disk after 20 s of planning. One of them has busy hosts, and is three times
// slower.
func TestTimeLeftFollowsTheSlowestNode(t *testing.T) {
	var p FillRates
	const size, planning = 3000, 20
	for second := range planning + size/10 {
		copying := max(second-planning, 0)
		var volumes []VolumeStatus
		for i, speed := range []int{10, 30} {
			if done := speed * copying; done < size {
				volumes = append(volumes, VolumeStatus{ID: raid.VolumeID(i + 1), Owner: raid.NodeID(i + 1),
					Resync: []raid.ResyncStatus{{Disk: 5, Done: done, Total: size}}})
			}
		}
		now := int64(second+1) * 1e9
		p.Step(now, volumes)
		got, want := float64(p.Fillings(now, volumes)[0].LeftNs)/1e9, float64(size/10-copying)
		if (copying > 0 && copying <= 30 && (got < want/1.5 || got > want*1.5)) || (copying > 100 && got < want*0.95) {
			t.Fatalf("after %d s: %.0f s left, want %.0f", second, got, want)
		}
	}
}

func TestEachDiskHasItsOwnTimeLeft(t *testing.T) {
	var p FillRates
	resync := func(fast int) []VolumeStatus {
		return []VolumeStatus{{ID: 1,
			Resync: []raid.ResyncStatus{{Disk: 5, Done: fast, Total: 100}, {Disk: 6, Total: 100}}}}
	}
	if got := p.Fillings(1e9, resync(0)); got[0].LeftNs != 0 {
		t.Errorf("before any measurement: %+v", got)
	}
	p.Step(1e9, resync(0))
	p.Step(2e9, resync(10))
	if got := p.Fillings(2e9, resync(10)); (got[0].LeftNs+5e8)/1e9 != 9 || got[1].LeftNs != 0 {
		t.Errorf("only disk 5 has made progress: %+v", got)
	}
}
