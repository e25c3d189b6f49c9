package sim

import (
	"bytes"
	"slices"

	"clade/cluster/core/nvme"
	"clade/membership"
	"clade/raid"
)

// The checker reads the order of a volume's reservation states from the nodes. Each state must
// follow from a command that a host has sent: once, and before that host got a later answer. From
// the first answer that shows a state, no older state may decide anything, and no write that the
// state excludes may take effect. reservations_model.go has the rules of the commands.

type reservationCommand struct {
	request membership.ReservationRequest
	sentNs  int64
}

type reservationState struct {
	reservationModel

	decision  membership.ReservationDecision
	appliedNs int64      // when the first node applied it
	shownNs   int64      // when an answer first showed this state or a later one; or forever
	shownBy   raid.Epoch // of the owner that gave that answer
}

type reservationHistory struct {
	states  []reservationState    // empty without the feature
	pending []*reservationCommand // that may still be decided
}

// observeReservations follows the states that a process has applied.
func (w *world) observeReservations(p *process) {
	if !w.shape.features.has(featReserve) {
		return
	}
	for _, v := range p.node.State().Volumes {
		h := &w.history.volume(v.Slot, uint64(v.ID())).reservations
		if !h.observe(w.sched.nowNs, &v.Access) {
			w.fail("N16, N17: slot %d: no pending command leads to %+v by %+v",
				v.Slot, v.Access.Reservation, v.Access.Decision)
		}
	}
}

func (h *reservationHistory) observe(nowNs int64, a *membership.Access) (explained bool) {
	if len(h.states) == 0 {
		h.states = []reservationState{{}}
	}
	last, d := &h.states[len(h.states)-1], a.Decision
	if d.Index <= last.decision.Index {
		return d.Index < last.decision.Index || last.matches(a.Reservation)
	}
	for i, c := range h.pending {
		next, outcome := last.after(c.request)
		if d.Outcome == membership.ReservationDetached {
			next, outcome = last.reservationModel, d.Outcome
		}
		decided := c.request.Host == d.Host && c.request.Action == d.Action && outcome == d.Outcome
		if decided && next.matches(a.Reservation) {
			h.pending = slices.Delete(h.pending, i, i+1)
			h.states = append(h.states, reservationState{next, d, nowNs, forever, 0})
			return true
		}
	}
	return false
}

// since returns the states that may decide a command which was sent at a time.
func (h *reservationHistory) since(ns int64) []reservationState {
	first := 0
	for i := range h.states {
		if h.states[i].shownNs < ns {
			first = i
		}
	}
	return h.states[first:]
}

// fence returns the first state of the fence that was still in force when a command ended. Without
// such a fence, it returns a state that is never shown.
func (h *reservationHistory) fence(host string, write bool, endedNs int64) reservationState {
	first := reservationState{shownNs: forever}
	for _, s := range slices.Backward(h.states) {
		switch {
		case s.excludes(host, write):
			first = s
		case s.appliedNs <= endedNs:
			return first
		}
	}
	return first
}

var reservationStatuses = map[membership.ReservationOutcome]nvme.Status{
	membership.ReservationDone:     nvme.Success,
	membership.ReservationConflict: nvme.ReservationConflict,
	membership.ReservationInvalid:  nvme.InvalidField,
	membership.ReservationDetached: nvme.AccessDenied,
}

func (q *nvmeConn) judgeReservation(cmd *nvmeCommand) {
	w, h := q.f.w, &q.controller.mount.history.reservations
	c, status := cmd.reservation, cmd.answer.Status
	if status.PathError() || (status == nvme.AccessDenied && !q.attachedIn(q.proc.node.State())) {
		return
	}
	states := h.since(c.sentNs)
	shown := slices.IndexFunc(states, func(s reservationState) bool {
		if c.request.Action == membership.ReservationReport {
			return bytes.Equal(cmd.data, s.report(cmd.DataBytes()))
		}
		d := s.decision
		return s.appliedNs >= c.sentNs && d.Host == c.request.Host && d.Action == c.request.Action &&
			reservationStatuses[d.Outcome] == status
	})
	if shown < 0 {
		q.fail("N19: %+v is answered with %v, which fits none of %+v", c.request, status, states)
	}
	for i := range shown + 1 {
		if states[i].shownNs == forever {
			states[i].shownNs, states[i].shownBy = w.sched.nowNs, q.epoch()
		}
	}
	h.pending = slices.DeleteFunc(h.pending, func(x *reservationCommand) bool {
		return x.request.Host == c.request.Host && x.sentNs <= c.sentNs
	})
	if status == nvme.Success {
		w.count.hit("NVMe reservation: " + string(c.request.Action))
	}
}

// mayConflict reports whether a reservation can have excluded an I/O command.
func (q *nvmeConn) mayConflict(c *dataCopy) bool {
	return slices.ContainsFunc(q.controller.mount.history.reservations.since(c.at),
		func(s reservationState) bool { return s.excludes(hostName(q.route.client), c.write()) })
}

// exclusion returns the state that keeps an I/O command from taking effect, once it has been shown.
func (q *nvmeConn) exclusion(cmd *nvmeCommand) reservationState {
	return q.controller.mount.history.reservations.fence(hostName(q.route.client), cmd.copy.write(), cmd.endedNs)
}

// epoch returns the volume's epoch as far as the node knows it, or 0 if the volume is deleted.
func (q *nvmeConn) epoch() raid.Epoch {
	if v := q.proc.node.State().Volume(q.controller.mount.volume); v != nil {
		return v.Data.Epoch
	}
	return 0
}

// wasFrozenDuring reports whether h, the owner of epoch e, was frozen while a successor showed a
// fence. When it thaws, it answers the writes that the successor's disks had accepted before the
// takeover. The history still requires their effect to precede the fence.
func (w *world) wasFrozenDuring(fence reservationState, h *host, e raid.Epoch) bool {
	return w.history.exempt.when(thawedAnswer, w.sched.nowNs < h.staleNs && e < fence.shownBy)
}
