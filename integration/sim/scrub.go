package sim

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// scrub lets much of one disk rot and has every volume scrubbed. After it no block may be bad any more (settleRegion); a parity that does
// not fit ends the run wherever it is found.
func (w *world) scrub() {
	w.rotMuch()
	w.emptyJournals()
	w.scrubVolumes()
}

// scrubVolumes waits for a requested pass over each volume.
func (w *world) scrubVolumes() {
	for range 6 { // an owner may change, and the next one not have heard of it
		for _, mv := range w.newestState().Volumes {
			if p := w.ownerOf(mv.Data); p != nil && w.scrubOf(mv.Data).Asked == 0 {
				p.ask(wire.AdminRequest{Kind: "scrub", Vol: mv.Data.ID}, func(wire.AdminReply) {})
			}
		}
		if w.runUntil(w.sched.nowNs+10*second, func() bool { return w.stats.steps%16 == 0 && w.unscrubbed() == "" }) {
			return
		}
	}
	w.fail("a minute after all is well %s", w.unscrubbed())
}

// emptyJournals lets a second pass in which idle disks write everything in place, as a node's timer has them do. A scrub reads from memory what a
// journal still has, and would miss rot beneath it.
func (w *world) emptyJournals() {
	for range 20 {
		w.runUntil(w.sched.nowNs+50*ms, nil)
		for i := range w.newestState().Disks {
			if d := w.driverOf(w.newestState().Disks[i].ID); d != nil {
				d.maybeIdle()
			}
		}
	}
}

// rotMuch damages data all over one disk, of which no volume has the only copy.
func (w *world) rotMuch() {
	// Earlier corruption may still be unrepaired. Corrupting a further node could then exceed what
	// a row tolerates. Runs with migrations always keep to the victims.
	corrupted := slices.ContainsFunc(w.hosts, func(h *host) bool {
		return slices.ContainsFunc(h.disks, func(d *hostDisk) bool { return d.rotten })
	})
	victimsOnly := w.shape.damage && (corrupted || w.shape.rates[faultEmpty] > 0)
	var bearable []*hostDisk
	for _, h := range w.hosts {
		if victimsOnly && !w.atlas.victim(h.index) {
			continue
		}
		for _, d := range h.disks {
			only := func(v *membership.Volume) bool { return v.Data.Layout.M == 0 && v.Data.Member(d.id) != nil }
			if d.id != 0 && !slices.ContainsFunc(w.newestState().Volumes, only) {
				bearable = append(bearable, d)
			}
		}
	}
	if len(bearable) == 0 {
		return
	}
	d := pick(w.rnd, bearable...)
	w.note("much of disk %d rots", d.number)
	for range 100 {
		d.rotData(w.rnd)
	}
}

// unscrubbed names a volume of which a pass is not over, or "".
func (w *world) unscrubbed() string {
	for _, mv := range w.newestState().Volumes {
		if s := w.scrubOf(mv.Data); s.Asked == 0 || s.Left > 0 {
			return fmt.Sprintf("slot %d is not scrubbed: %+v", mv.Slot, s)
		}
	}
	return ""
}

// scrubOf returns what a volume's owner says of its scrubbing.
func (w *world) scrubOf(v *raid.Volume) (s raid.ScrubStatus) {
	p := w.ownerOf(v)
	if p == nil {
		return s
	}
	for _, o := range p.node.Owners(p.now()) {
		if o.Vol == v.ID {
			s = o.Status.Scrub
		}
	}
	return s
}
