package membership

import (
	"fmt"
	"slices"

	"clade/aoe"
	"clade/raid"
)

// ReservationDecision is the last Reserve command of a volume. It is part of the state, so that the
// owner also learns the outcome if it catches up from a Raft snapshot.
type ReservationDecision struct {
	Index   uint64             `json:"index"` // in Raft's log
	Host    string             `json:"host"`
	Action  ReservationAction  `json:"action"`
	Outcome ReservationOutcome `json:"outcome"`
}

// Reserve executes a host's NVMe reservation command. The volume's owner proposes one at a time,
// and repeats it until Access.Decision changes. Only its first copy applies, and none applies after
// a takeover (N17).
type Reserve struct {
	Vol      raid.VolumeID      `json:"vol"`
	Epoch    raid.Epoch         `json:"epoch"`
	Previous uint64             `json:"previous"` // the index of Access.Decision
	Request  ReservationRequest `json:"request"`

	// These identify the subsystem that has received the command.
	Attachment uint64 `json:"attachment"` // Host.NVMeIndex
	Rollbacks  uint32 `json:"rollbacks"`
}

// CommandType returns the tag on the wire.
func (*Reserve) CommandType() string { return "reserve" }

func (c *Reserve) needs() Capability {
	if q := &c.Request; q.Action.joins() || q.Action == ReservationFence || q.Victim != "" {
		return capFenceEvidence
	}
	return capReservations
}

func (c *Reserve) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	v := s.Volume(c.Vol)
	switch {
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case v.Data.Epoch != c.Epoch:
		return void("volume %q is at epoch %d, not %d: %w", v.Name, v.Data.Epoch, c.Epoch, raid.ErrEpoch)
	case v.Access.Decision.Index != c.Previous:
		return void("volume %q has decided this reservation command before: %w", v.Name, raid.ErrVersion)
	}
	w := *v
	outcome := c.decide(s, &w)
	w.Access.Decision = ReservationDecision{s.Applied, c.Request.Host, c.Request.Action, outcome}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// decide executes the request on a copy of the volume.
func (c *Reserve) decide(s *State, v *Volume) (outcome ReservationOutcome) {
	a, q := &v.Access, c.Request
	h := a.Hosts.Named(q.Host)
	attached := h != nil && h.OverNVMe() && h.NVMeIndex == c.Attachment && v.Rollbacks() == c.Rollbacks
	registers := q.Action == ReservationRegister ||
		(s.Has(capFenceEvidence) && q.MayRegister() && a.Reservation.Registrant(q.Host) == nil)
	switch {
	case !attached:
		return ReservationDetached
	case registers && v.UsesAoE():
		return ReservationMixed
	case s.Has(capFenceEvidence):
		return a.execute(q)
	}
	a.Reservation, outcome = a.Reservation.applyLiterally(q)
	return outcome
}

// UsesAoE reports whether a volume admits AoE hosts, or has an AoE mask or reservation.
func (v *Volume) UsesAoE() bool {
	return v.Access.AdmitsAoE() || len(v.Control.Mask)+len(v.Control.Reserved) > 0
}

// checkUnmixed rejects an attach that admits AoE hosts, which an NVMe reservation would not fence.
func (s *State) checkUnmixed(attached *Volume) error {
	if a := &attached.Access; !a.AdmitsAoE() || len(a.Reservation.Registrants) == 0 {
		return nil
	}
	return fmt.Errorf("volume %s is %w with NVMe reservations, which cannot fence AoE hosts; attach with --nvme, "+
		"or first: clade volume clear-reservation %s --force",
		s.VolumeName(attached.ID()), ErrInUse, s.addresses(attached))
}

// ClearReservation removes a volume's NVMe reservation and all registrations, so that every
// attached host may write again.
type ClearReservation struct {
	Vol  raid.VolumeID `json:"vol"`
	Seen uint64        `json:"seen,omitempty"` // see AccessChange

	// AoE also ends the AoE reservation, if exactly these addresses still hold it.
	AoE []aoe.MAC `json:"aoe,omitempty"`
}

// CommandType returns the tag on the wire.
func (*ClearReservation) CommandType() string { return "clear_reservation" }

func (c *ClearReservation) needs() Capability {
	if len(c.AoE) > 0 {
		return capFenceEvidence
	}
	return capReservations
}

// Text is the command line.
func (c *ClearReservation) Text(s *State) string {
	return s.accessText("clear-reservation", c.Vol, nil)
}

// Volume implements AccessChange.
func (c *ClearReservation) Volume() raid.VolumeID { return c.Vol }

// After implements AccessChange.
func (c *ClearReservation) After(index uint64) { c.Seen = index }

// Basis implements AccessChange.
func (c *ClearReservation) Basis() uint64 { return c.Seen }

// Spares implements AccessChange.
func (*ClearReservation) Spares(*State) (Hosts, bool) { return nil, false }

func (c *ClearReservation) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	v := s.Volume(c.Vol)
	switch {
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case v.Access.Decision.Index > c.Seen:
		return Result{Err: ErrOvertaken}
	}
	endsAoE := len(c.AoE) > 0 && slices.Equal(c.AoE, v.Control.Reserved)
	if endsAoE && v.Access.LetIn > c.Seen { // a late duplicate must not end the host's next reservation
		return Result{Err: ErrOvertaken}
	}
	if endsAoE || len(v.Access.Reservation.Registrants) > 0 {
		w := *v
		s.clearReservation(&w.Access)
		if endsAoE {
			w.Control.Reserved, w.Access.LetIn = nil, s.Applied
		}
		s.putVolume(&w)
	}
	return Result{Volume: c.Vol}
}
