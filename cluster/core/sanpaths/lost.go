package sanpaths

import (
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
)

// Some network cards can filter only a few addresses and silently drop frames to all others. Other
// nodes notice, because their probes to a serving MAC are lost while those to the port itself
// arrive. The port is then switched to promiscuous mode. If that does not help, the card is not the
// cause.
//
// Other cards apply a new address, and promiscuous mode too, only at their driver's next timer:
// i40e after up to 1 s, iavf after up to 2 s. Promiscuous mode also suits them, since later
// failovers to the node then need no change of the filter.

// lostMAC is a serving MAC of this node that another node cannot reach, although it reaches this
// node's port.
type lostMAC struct {
	path      int
	mac       aoe.MAC
	arrivedNs int64 // when a frame to it last arrived; 0: not since the report
	toldNs    int64
	reports   int // number of reports since then, and since the port receives everything
}

const (
	reportsMax = 3          // reports after promiscuous mode was switched on until the card is ruled out
	lostGoneNs = 2 * second // without reports for this long the problem is over
	lostCameNs = second     // a frame this recent shows that the address works
	// filterLateNs is how long a card may take to apply a change of its filter.
	filterLateNs = 2500 * ms

	// barredNs is how long an unreachable MAC is reported. Its volume has moved meanwhile, so no
	// probe tests it, and the planner does not give it back for as long (plan.Planner).
	barredNs = 600 * second
)

// Lost takes another node's report that frames to a serving MAC do not arrive here; serving: this
// node serves that MAC now, and has announced it since sinceNs. It reports whether the port has to
// receive everything from now on.
func (w *Watch) Lost(nowNs int64, path int, mac aoe.MAC, serving bool, sinceNs int64) (all bool) {
	w.lost = slices.DeleteFunc(w.lost, func(l lostMAC) bool { return nowNs-max(l.toldNs, l.arrivedNs) > lostGoneNs })
	if !serving || w.ports[path].droppedSince(nowNs-lostGoneNs) { // this node may have dropped the probes
		return false
	}
	i := slices.IndexFunc(w.lost, func(l lostMAC) bool { return l.path == path && l.mac == mac })
	if i < 0 {
		w.lost = append(w.lost, lostMAC{path: path, mac: mac})
		i = len(w.lost) - 1
	}
	l := &w.lost[i]
	if l.arrivedNs != 0 && nowNs-l.arrivedNs < lostCameNs {
		return false
	}
	l.toldNs = nowNs
	p := &w.ports[path]
	if !p.all {
		p.all, p.allNs = true, nowNs
		return true
	}
	cardMayBeLate := nowNs-p.allNs < filterLateNs && p.allNs-sinceNs < filterLateNs
	if cardMayBeLate { // no delay explains the loss of an address that the card has had for long
		return false
	}
	l.reports++
	if l.reports >= reportsMax {
		w.barred = slices.DeleteFunc(w.barred, func(b lostMAC) bool { return b.path == path && b.mac == mac })
		w.barred = append(w.barred, *l)
	}
	return false
}

// barredOn returns the serving MACs that could not be reached on a path recently while this node
// served them.
func (w *Watch) barredOn(nowNs int64, s *membership.State, path int) (out []wire.UnreachedMAC) {
	if len(w.barred) == 0 {
		return nil
	}
	used := make(map[membership.Slot]bool, len(s.Volumes))
	for _, v := range s.Volumes {
		used[v.Slot] = true
	}
	w.barred = slices.DeleteFunc(w.barred, func(b lostMAC) bool {
		slot, ours := s.Addresses().SlotOf(b.mac)
		return nowNs-b.toldNs > barredNs || !ours || !used[slot]
	})
	for _, b := range w.barred {
		if b.path == path {
			out = append(out, wire.UnreachedMAC{MAC: b.mac, Age: nowNs - b.toldNs})
		}
	}
	return out
}

// Misses reports whether some MAC is said to be lost, so that Arrived has to know of frames.
func (w *Watch) Misses() bool { return len(w.lost) > 0 }

// Arrived notes that a frame to a MAC has arrived: it can be reached.
func (w *Watch) Arrived(nowNs int64, path int, mac aoe.MAC) {
	for i := range w.lost {
		if l := &w.lost[i]; l.path == path && l.mac == mac {
			l.arrivedNs, l.reports = nowNs, 0
			w.barred = slices.DeleteFunc(w.barred, func(b lostMAC) bool { return b.path == l.path && b.mac == l.mac })
		}
	}
}

// Unreached reports whether frames to one of these serving MACs, by path, are lost even in
// promiscuous mode.
func (w *Watch) Unreached(nowNs int64, macs [][]aoe.MAC) bool {
	return slices.ContainsFunc(w.lost, func(l lostMAC) bool {
		return l.reports >= reportsMax && nowNs-l.toldNs < lostGoneNs && slices.Contains(macs[l.path], l.mac)
	})
}
