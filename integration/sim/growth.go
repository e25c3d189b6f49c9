package sim

import (
	"fmt"

	"clade/cluster/core/wire"
	"clade/membership"
)

// planGrowth makes an operator enlarge volumes from time to time, in some runs, while faults happen and initiators work. They use the new space as
// soon as it is there.
func (w *world) planGrowth() {
	r := newRandom(w.shape.seed, "growth")
	if w.script != nil || w.shape.faultEachNs <= 0 || !r.chance(0.4) || w.shape.tightMiB() > 0 {
		return
	}
	w.scheduleGrowth(r)
}

func (w *world) scheduleGrowth(r random) {
	for range r.between(1, 2) {
		slot, by := r.IntN(len(w.shape.volumes)), int(r.between(1, 2))
		if w.history.grows[w.shape.volumes[slot].slot] = true; w.lasting == nil {
			w.lasting = map[membership.Slot]uint32{}
		}
		if v := &w.shape.volumes[slot]; !v.snapshots && !v.grouped {
			w.lasting[w.shape.volumes[slot].slot] = uint32(v.sizeMiB / int(v.extentMiB))
		}
		w.sched.after(r.Int64N(w.shape.safetyNs), func() {
			if w.operator.busy() == "" && !w.inject.calm { // a larger volume begins an epoch: its owner would not know a liar any more
				w.operator.grow(slot, by)
				for r.chance(0.3) {
					w.sched.after(r.Int64N(second), func() { w.operator.ungrow(w.shape.volumes[slot].slot) })
				}
			}
		})
	}
}

// ungrow cancels a volume's growth. The operator then asks for it again.
func (o *operator) ungrow(slot membership.Slot) {
	s := o.w.newestState()
	if s == nil {
		return
	}
	mv := s.Slot(slot)
	if mv == nil || mv.Growth == nil {
		return
	}
	for _, h := range o.w.hosts {
		if h.proc != nil && h.proc.current() && !h.proc.paused && s.Node(h.id()) != nil {
			h.proc.ask(proposal("grow", &membership.Grow{Vol: mv.ID(), SizeBytes: mv.SizeBytes()}), func(r wire.AdminReply) {
				if r.Err == "" {
					o.w.count.hit("growth taken back")
				}
			})
			return
		}
	}
}

// grow makes the volume of a slot larger by a number of extents.
func (o *operator) grow(slot, extents int) {
	w := o.w
	v := &w.shape.volumes[slot]
	was, want := uint64(v.sizeMiB)<<20, uint64(v.sizeMiB+extents*int(v.extentMiB))<<20
	o.want(&task{
		what: fmt.Sprintf("the volume of slot %d grows to %d MiB", slot, want>>20),
		done: func(s *membership.State) bool {
			mv := s.Slot(v.slot)
			return mv != nil && mv.SizeBytes() >= want
		},
		next: func(s *membership.State) wire.AdminRequest {
			g := &membership.Grow{SizeBytes: want}
			if mv := s.Slot(v.slot); mv != nil {
				g.Vol = mv.ID()
			}
			return proposal("grow", g)
		},
		then: func() {
			w.count.hit("volume grown")
			v.sizeMiB = int(want >> 20)
			for _, c := range w.clients {
				s := c.sessions[slot]
				for range len(s.hot) {
					s.hot = append(s.hot, (was+o.rnd.Uint64N(want-was))/sectorBytes)
				}
			}
		},
	})
}
