package plan

import (
	"maps"
	"testing"

	"clade/membership"
	"clade/raid"
)

// wave returns the handoffs of one plan.
func (w *world) wave() (out []*membership.Handoff) {
	w.tell(20*ms, 1, 2, 3)
	for _, d := range w.p.Plan(w.State, &w.h, &w.v, w.now) {
		out = append(out, d.Propose.(*membership.Handoff))
	}
	return out
}

func (w *world) carryOut(wave []*membership.Handoff) {
	for _, c := range wave {
		w.own(c.Vol, c.Target)
	}
}

func TestADrainMovesWavesWithVolumesInUseFirst(t *testing.T) {
	w := newWorld(t, 3, 150)
	w.h.InUse = func(id raid.VolumeID) bool { return id > 130 }
	w.Must(1, &membership.SetDraining{Node: 1, On: true})
	for i, want := range []struct{ volumes, inUse int }{{64, 16}, {64, 4}, {22, 0}, {0, 0}} {
		wave, inUse := w.wave(), 0
		for _, c := range wave {
			inUse += boolRank(w.h.InUse(c.Vol))
		}
		if len(wave) != want.volumes || inUse != want.inUse {
			t.Fatalf("wave %d has %d volumes, %d in use; want %+v", i, len(wave), inUse, want)
		}
		if early := w.wave(); len(early) > 0 {
			t.Fatalf("%d more handoffs before wave %d has applied", len(early), i)
		}
		w.carryOut(wave)
	}
	if want := map[raid.NodeID]int{2: 75, 3: 75}; !maps.Equal(w.p.census.owned, want) {
		t.Errorf("owners: %v, want %v", w.p.census.owned, want)
	}
}

// Even if Raft is slow, rebalancing moves no more volumes than it has to.
func TestRebalancingDoesNotOvershoot(t *testing.T) {
	w := newWorld(t, 3, 150)
	for _, want := range []int{64, 36, 0} {
		wave := w.wave()
		for range 50 {
			wave = append(wave, w.wave()...)
		}
		if len(wave) != want {
			t.Fatalf("%d handoffs, want %d", len(wave), want)
		}
		w.carryOut(wave)
	}
}

func TestVolumesInUseAreTakenOverFirst(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.h.InUse = func(id raid.VolumeID) bool { return id == 3 }
	w.Must(1, &membership.NodeDead{Node: 1, Term: 1})
	w.want("n1 is dead", "takeover v3 1->2 n2, takeover v1 1->2 n3, takeover v2 1->2 n2")
}

const manyVolumes = 4 * takeoverVolumes

// newLargeWorld returns three nodes, of which the first owns manyVolumes.
func newLargeWorld(t *testing.T) *world {
	return newWorld(t, 3, 1).enlarged()
}

// enlarged copies the only volume until there are manyVolumes.
func (w *world) enlarged() *world {
	first := w.State.Volumes[0]
	for id := raid.VolumeID(2); id <= manyVolumes; id++ {
		v, data := *first, *first.Data
		data.ID, v.Data = id, &data
		w.State.Volumes = append(w.State.Volumes, &v)
	}
	w.p.opt.NoOwnerBalance = true
	return w
}

func TestAMassTakeoverProceedsInWindows(t *testing.T) {
	w := newLargeWorld(t)
	opened := raid.VolumeID(0)
	w.h.InUse = func(id raid.VolumeID) bool { return id == opened }
	w.Must(1, &membership.NodeDead{Node: 1, Term: 1})
	expect := func(when string, afterNs int64, want int) {
		t.Helper()
		w.tell(afterNs, 2, 3)
		decisions := w.p.Plan(w.State, &w.h, &w.v, w.now)
		if len(decisions) != want {
			t.Fatalf("%s: %d takeovers, want %d", when, len(decisions), want)
		}
		for _, d := range decisions {
			w.Must(2, d.Propose)
		}
	}
	expect("at first", 20*ms, takeoverVolumes)
	expect("while none is served", 20*ms, 0)
	opened = manyVolumes
	expect("when a host has opened a volume", 20*ms, 1)
	expect("when the first ones wait for too long", takeoverPatienceNs, takeoverVolumes)
}
