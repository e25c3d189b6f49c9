package sim

import (
	"fmt"
	"slices"

	"clade/aoe/initiator"
	"clade/membership"
)

// leaderState returns the applied state of the process that has applied most, or nil.
func (w *world) newestState() *membership.State {
	var best *membership.State
	for _, h := range w.hosts {
		if h.proc != nil && h.proc.current() {
			if s := h.proc.node.State(); best == nil || s.Applied > best.Applied {
				best = s
			}
		}
	}
	return best
}

// unserved returns which volume is not active and owned by a living process, or "".
func (w *world) unserved() string {
	s := w.newestState()
	if s == nil {
		return "no process lives"
	}
	if len(s.Volumes) < len(w.shape.volumes) && !w.shape.clones() {
		return "a volume is missing"
	}
	if s.Voters.Joint() {
		return "a change of voters is in progress"
	}
	for _, v := range s.Volumes {
		if !v.Data.Active || !s.OwnerLives(v.Data) {
			return fmt.Sprintf("slot %d has no active owner: epoch %d, owner %d, released %d, active %v", v.Slot, v.Data.Epoch, v.Data.Owner, v.Data.Released, v.Data.Active)
		}
		if p := w.ownerOf(v.Data); p == nil || p.bootedTerm != v.Data.OwnerTerm {
			return fmt.Sprintf("slot %d: the process of its owner, node %d, is gone", v.Slot, v.Data.Owner)
		}
	}
	return ""
}

// overtaken reports whether a session waits only for its last release of the reservation, which has applied, and which another initiator's request
// has undone before it was answered. By C20 it gets no answer until the table of recent requests has forgotten it.
func (s *session) overtaken(state *membership.State) bool {
	v := state.Slot(s.vol.slot)
	waits := len(s.out) == 1 && s.out[0].Kind == initiator.OpReserve && v != nil && len(v.Control.Reserved) > 0 &&
		slices.ContainsFunc(state.Dedupe, func(d membership.Dedupe) bool { return d.Vol == v.ID() && d.Src == s.c.mac && d.Tag == s.reserveTag })
	return s.c.w.history.exempt.when(overtakenRelease, waits)
}

// unwell returns what is not as it must be ten seconds after the last fault, or "". Initiators with the timers of Linux and
// iPXE may be longer in asking again (Linux: 16 s at first): those have to be patient.
func (w *world) unwell(patient bool) string {
	w.operator.lookAgain()
	if why := w.unserved(); why != "" {
		return why
	}
	for _, v := range w.newestState().Volumes {
		if len(v.Control.Mask) > 0 {
			w.operator.clearMask(v.Slot)
			return fmt.Sprintf("slot %d: a mask shuts initiators out", v.Slot)
		}
		if v.Planned != nil || len(v.Data.Dests) > 0 {
			return fmt.Sprintf("slot %d: shards move", v.Slot)
		}
		for _, m := range v.Data.Members {
			if !m.InSync {
				return fmt.Sprintf("slot %d: disk %d is not in-sync (S %d)", v.Slot, m.Disk, m.Stale)
			}
		}
	}
	for _, k := range w.operator.keepers {
		if why := k.unwell(); why != "" && !patient {
			return why
		}
	}
	if c := w.operator.cloner; c != nil && !patient && c.unwell() != "" {
		return c.unwell()
	}
	if g := w.operator.grouper; g != nil && !patient && g.unwell() != "" {
		return g.unwell()
	}
	if why := w.operator.busy(); why != "" && !patient {
		return "an operator waits: " + why
	}
	for _, c := range w.clients {
		for _, s := range c.sessions {
			if w.newestState().Slot(s.vol.slot) == nil { // the cloner has left the slot empty
				continue
			}
			if len(s.out) > 0 && s.nvme != nil {
				return fmt.Sprintf("NVMe host %s waits for a %s of lba %d on slot %d, sent %d times; paths: %s",
					hostName(c), s.out[0].Kind, s.out[0].LBA, s.vol.slot, s.out[0].FramesSent, s.nvme)
			}
			if len(s.out) > 0 && (!patient || c.shape.mode == initiator.ModeLibrary && !s.overtaken(w.newestState())) {
				o := s.out[0]
				return fmt.Sprintf("initiator %d (mode %d) waits for %d operations on slot %d, the first a %s of lba %d, %d sectors, begun at %.3f s, %d frames sent",
					c.index, c.shape.mode, len(s.out), s.vol.slot, o.Kind, o.LBA, o.Sectors(), float64(o.SubmitNs)/1e9, o.FramesSent)
			}
		}
	}
	return ""
}
