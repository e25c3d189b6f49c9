package membership

import "slices"

// A standard reservation cannot tell a fenced host from one whose key was merely cleared, and
// cannot fence a host that has no key. So a volume remembers how each registration has ended, and
// has three vendor-specific actions for the fence agent (N20). All this needs capFenceEvidence.

// The actions of the fence agent.
const (
	// ReservationJoin registers the host with OtherKey, and reserves the volume if necessary.
	ReservationJoin ReservationAction = "join"
	// ReservationRejoin is ReservationJoin, but conflicts if the host is fenced.
	ReservationRejoin ReservationAction = "rejoin"
	// ReservationFence fences Victim, whatever key it has. The sender must have joined.
	ReservationFence ReservationAction = "fence"
	// ReservationHosts is a report with host names. It changes nothing, and is never proposed.
	ReservationHosts ReservationAction = "hosts"
)

// FenceType is the fence agent's reservation type. It lets unregistered hosts read, as udev does
// at boot before the unfencing.
const FenceType = WriteExclusiveAllRegistrants

// FenceKeyPrefix is the top 16 bits of the fence agent's keys.
const FenceKeyPrefix = 0xC1AD

// IsFenceKey reports whether a key is one of the fence agent's.
func IsFenceKey(key uint64) bool { return key>>48 == FenceKeyPrefix }

// Reports says whether an action only reads the reservation.
func (a ReservationAction) Reports() bool { return a == ReservationReport || a == ReservationHosts }

func (a ReservationAction) joins() bool { return a == ReservationJoin || a == ReservationRejoin }

// MayRegister reports whether a request could register a host that has no key.
func (q *ReservationRequest) MayRegister() bool {
	return q.Action == ReservationRegister || q.Action.joins() || (q.Action == ReservationReplace && q.IgnoreKey)
}

// Unregistered is a host that has lost its registration or was fenced, until it registers again.
type Unregistered struct {
	Host   string `json:"host"`
	HostID UUID   `json:"host_id"`
	Key    uint64 `json:"key,omitempty"`    // its last one
	Fenced bool   `json:"fenced,omitempty"` // by another host
}

// UnregisteredHost returns what the volume remembers of a host without a key, or nil.
func (a *Access) UnregisteredHost(host string) *Unregistered {
	if i := slices.IndexFunc(a.Unregistered, func(x Unregistered) bool { return x.Host == host }); i >= 0 {
		return &a.Unregistered[i]
	}
	return nil
}

// execute applies a host's request. It modifies no slice in place.
func (a *Access) execute(q ReservationRequest) ReservationOutcome {
	switch {
	case q.Action.joins():
		return a.join(&q)
	case q.Action == ReservationFence:
		return a.fence(&q)
	}
	next, outcome := a.Reservation.Apply(q)
	a.setReservation(next, func(host string) bool { return q.Action == ReservationPreempt && host != q.Host })
	return outcome
}

func (a *Access) join(q *ReservationRequest) ReservationOutcome {
	previous := a.UnregisteredHost(q.Host)
	if q.Action == ReservationRejoin && previous != nil && previous.Fenced {
		return ReservationConflict
	}
	next, outcome := a.Reservation.Apply(ReservationRequest{Host: q.Host, HostID: q.HostID,
		Action: ReservationReplace, OtherKey: q.OtherKey, IgnoreKey: true})
	if outcome == ReservationDone {
		next, outcome = next.Apply(ReservationRequest{Host: q.Host, Action: ReservationAcquire, Key: q.OtherKey,
			Type: FenceType})
	}
	if outcome != ReservationDone {
		return outcome
	}
	if a.Reservation.Type == NotReserved {
		next = a.withClearedHosts(next)
	}
	a.setReservation(next, noneFenced)
	return ReservationDone
}

// withClearedHosts registers the agent's hosts that lost their keys without a fence. They can write
// while the volume is not reserved, so a new reservation must not exclude them.
func (a *Access) withClearedHosts(r Reservation) Reservation {
	for _, x := range a.Unregistered {
		if !x.Fenced && IsFenceKey(x.Key) && a.Hosts.Named(x.Host) != nil {
			q := ReservationRequest{Host: x.Host, HostID: x.HostID, Action: ReservationRegister, OtherKey: x.Key}
			r, _ = r.Apply(q) // this conflicts for the sender if its key has changed
		}
	}
	return r
}

func (a *Access) fence(q *ReservationRequest) ReservationOutcome {
	switch r := &a.Reservation; {
	case r.Type != FenceType, r.Registrant(q.Host) == nil:
		return ReservationConflict
	case q.Victim == q.Host, !a.knows(q.Victim):
		return ReservationInvalid
	}
	// If the victim has no key, this conflicts and changes nothing.
	next, _ := a.Reservation.Apply(ReservationRequest{Host: q.Victim, Action: ReservationUnregister, IgnoreKey: true})
	a.setReservation(next, noneFenced)
	victim := Unregistered{Host: q.Victim}
	if previous := a.UnregisteredHost(q.Victim); previous != nil {
		victim = *previous
	}
	victim.Fenced = true
	a.remember(victim)
	return ReservationDone
}

func (a *Access) knows(host string) bool {
	return a.Hosts.Named(host) != nil || a.Reservation.Registrant(host) != nil || a.UnregisteredHost(host) != nil
}

func noneFenced(string) bool { return false }

// setReservation replaces the reservation, and remembers the hosts that lose their keys.
func (a *Access) setReservation(next Reservation, fenced func(host string) bool) {
	registered := func(x Unregistered) bool { return next.Registrant(x.Host) != nil }
	a.Unregistered = normalise(slices.DeleteFunc(slices.Clone(a.Unregistered), registered))
	for _, x := range a.Reservation.Registrants {
		if next.Registrant(x.Host) == nil {
			a.remember(Unregistered{Host: x.Host, HostID: x.HostID, Key: x.Key, Fenced: fenced(x.Host)})
		}
	}
	a.Reservation = next
}

// remember adds or replaces a host's entry. A full list drops its oldest detached host.
func (a *Access) remember(host Unregistered) {
	list := slices.DeleteFunc(slices.Clone(a.Unregistered), func(x Unregistered) bool { return x.Host == host.Host })
	list = append(list, host)
	if len(list) > MaxAttached {
		i := max(0, slices.IndexFunc(list, func(x Unregistered) bool { return a.Hosts.Named(x.Host) == nil }))
		list = slices.Delete(list, i, i+1)
	}
	a.Unregistered = list
}

// clearReservation removes the reservation and all keys. Fenced hosts stay marked as fenced.
func (s *State) clearReservation(a *Access) {
	cleared := Reservation{Generation: a.Reservation.Generation + 1}
	if s.Has(capFenceEvidence) {
		a.setReservation(cleared, noneFenced)
	} else {
		a.Reservation = cleared
	}
}
