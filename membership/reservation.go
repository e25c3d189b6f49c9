package membership

import "slices"

// ReservationType says whom an NVMe reservation excludes. The values are those of the protocol.
type ReservationType uint8

// The types. "Write exclusive" lets every host read. "Registrants only" also admits the registrants
// that do not hold the reservation, and "all registrants" makes them holders.
const (
	NotReserved ReservationType = iota
	WriteExclusive
	ExclusiveAccess
	WriteExclusiveRegistrantsOnly
	ExclusiveAccessRegistrantsOnly
	WriteExclusiveAllRegistrants
	ExclusiveAccessAllRegistrants
)

func (t ReservationType) sharedByAll() bool { return t >= WriteExclusiveAllRegistrants }

// ExcludesReads reports whether the hosts that may not write may not read either.
func (t ReservationType) ExcludesReads() bool {
	return t == ExclusiveAccess || t == ExclusiveAccessRegistrantsOnly || t == ExclusiveAccessAllRegistrants
}

// Registrant is a host that has registered a reservation key. It is identified by its name, because
// host IDs change and can be copied.
type Registrant struct {
	Host   string `json:"host"`
	HostID UUID   `json:"host_id"` // only for reports
	Key    uint64 `json:"key"`
	Holder bool   `json:"holder,omitempty"`
}

// MaxRegistrants limits the registrants of one volume, including detached hosts.
const MaxRegistrants = MaxAttached

// Reservation is the state of a volume's NVMe reservation. A change replaces the slice.
type Reservation struct {
	Type        ReservationType `json:"type,omitempty"`
	Generation  uint32          `json:"generation,omitempty"` // counts all changes but Acquire and Release
	Registrants []Registrant    `json:"registrants,omitempty"`
}

// Registrant returns a host's registration, or nil.
func (r *Reservation) Registrant(host string) *Registrant {
	for i := range r.Registrants {
		if r.Registrants[i].Host == host {
			return &r.Registrants[i]
		}
	}
	return nil
}

// MayWrite reports whether the reservation lets a host write.
func (r *Reservation) MayWrite(host string) bool {
	if r.Type == NotReserved {
		return true
	}
	x := r.Registrant(host)
	return x != nil && (x.Holder || r.Type >= WriteExclusiveRegistrantsOnly)
}

func (r *Reservation) hasHolder() bool {
	return slices.ContainsFunc(r.Registrants, func(x Registrant) bool { return x.Holder })
}

func (r *Reservation) valid() bool {
	return r.Type <= ExclusiveAccessAllRegistrants && len(r.Registrants) <= MaxRegistrants &&
		r.hasHolder() == (r.Type != NotReserved)
}

// ReservationAction is what a host asks of a reservation.
type ReservationAction string

// The actions.
const (
	ReservationRegister   ReservationAction = "register"
	ReservationUnregister ReservationAction = "unregister"
	ReservationReplace    ReservationAction = "replace"
	ReservationAcquire    ReservationAction = "acquire"
	ReservationPreempt    ReservationAction = "preempt"
	ReservationRelease    ReservationAction = "release"
	ReservationClear      ReservationAction = "clear"
	ReservationReport     ReservationAction = "report" // changes nothing, and is never proposed
)

// ReservationRequest is a host's reservation command.
type ReservationRequest struct {
	Host      string            `json:"host"`
	HostID    UUID              `json:"host_id"`
	Action    ReservationAction `json:"action"`
	Type      ReservationType   `json:"type,omitempty"`
	Key       uint64            `json:"key,omitempty"`       // the host's current key
	OtherKey  uint64            `json:"other_key,omitempty"` // its new key, or the key to preempt
	IgnoreKey bool              `json:"ignore_key,omitempty"`
	Victim    string            `json:"victim,omitempty"` // of ReservationFence
}

func (q *ReservationRequest) valid() bool {
	switch q.Action {
	case ReservationRegister, ReservationUnregister, ReservationReplace:
		return true
	case ReservationAcquire, ReservationPreempt:
		return !q.IgnoreKey && q.Type != NotReserved && q.Type <= ExclusiveAccessAllRegistrants
	case ReservationRelease, ReservationClear:
		return !q.IgnoreKey
	}
	return false
}

// ReservationOutcome is how a request has ended.
type ReservationOutcome string

// The outcomes.
const (
	ReservationDone     ReservationOutcome = "done"
	ReservationConflict ReservationOutcome = "conflict"
	ReservationInvalid  ReservationOutcome = "invalid"
	ReservationDetached ReservationOutcome = "detached" // the host's attachment has ended
	ReservationMixed    ReservationOutcome = "mixed"    // a conflict, because the volume is used over AoE
)

// Apply returns the state after a request, by the rules of the NVMe base specification. As in SCSI,
// Replace also unregisters a host if the new key is 0, and registers one if it ignores the old key.
// Linux's block layer relies on both.
func (r Reservation) Apply(q ReservationRequest) (Reservation, ReservationOutcome) {
	switch isNew := q.IgnoreKey && r.Registrant(q.Host) == nil; {
	case q.Action != ReservationReplace:
	case isNew && q.OtherKey == 0:
		r.Generation++
		return r, ReservationDone
	case isNew:
		q.Action = ReservationRegister
	case q.OtherKey == 0:
		q.Action = ReservationUnregister
	}
	return r.applyLiterally(q)
}

// applyLiterally is Apply before capFenceEvidence, where Replace only ever changes a key.
func (r Reservation) applyLiterally(q ReservationRequest) (Reservation, ReservationOutcome) {
	next := r
	next.Registrants = slices.Clone(r.Registrants)
	if outcome := next.execute(&q); outcome != ReservationDone {
		return r, outcome
	}
	if !next.hasHolder() {
		next.Type = NotReserved
	}
	if q.Action != ReservationAcquire && q.Action != ReservationRelease {
		next.Generation++
	}
	next.Registrants = normalise(next.Registrants)
	return next, ReservationDone
}

func (r *Reservation) execute(q *ReservationRequest) ReservationOutcome {
	own := r.Registrant(q.Host)
	switch {
	case !q.valid():
		return ReservationInvalid
	case q.Action == ReservationRegister:
		return r.register(q, own)
	case own == nil || (own.Key != q.Key && !q.IgnoreKey):
		return ReservationConflict
	}
	switch q.Action {
	case ReservationUnregister:
		r.unregister(func(x Registrant) bool { return x.Host == q.Host })
	case ReservationReplace:
		own.Key, own.HostID = q.OtherKey, q.HostID
	case ReservationAcquire:
		if r.Type != NotReserved && (!own.Holder || r.Type != q.Type) {
			return ReservationConflict
		}
		r.setHolder(q.Host, q.Type)
	case ReservationPreempt:
		return r.preempt(q)
	case ReservationRelease:
		if own.Holder && r.Type != q.Type {
			return ReservationInvalid
		}
		if own.Holder {
			r.setHolder("", NotReserved)
		}
	case ReservationClear:
		r.Registrants = nil
	}
	return ReservationDone
}

func (r *Reservation) register(q *ReservationRequest, own *Registrant) ReservationOutcome {
	switch {
	case own == nil && len(r.Registrants) < MaxRegistrants:
		r.Registrants = append(r.Registrants,
			Registrant{Host: q.Host, HostID: q.HostID, Key: q.OtherKey, Holder: r.Type.sharedByAll()})
	case own != nil && own.Key == q.OtherKey:
		own.HostID = q.HostID
	default:
		return ReservationConflict
	}
	return ReservationDone
}

// preempt unregisters the hosts with a key. If that is the holder's key, the reservation passes to
// the sender. Key 0 stands for the holders of an "all registrants" reservation.
func (r *Reservation) preempt(q *ReservationRequest) ReservationOutcome {
	named := func(x Registrant) bool { return x.Key == q.OtherKey }
	namedHolder := func(x Registrant) bool { return named(x) && x.Holder }
	switch shared := r.Type.sharedByAll(); {
	case shared && q.OtherKey == 0:
		r.unregister(func(x Registrant) bool { return x.Host != q.Host })
		r.setHolder(q.Host, q.Type)
	case !shared && slices.ContainsFunc(r.Registrants, namedHolder):
		r.unregister(func(x Registrant) bool { return x.Host != q.Host && named(x) })
		r.setHolder(q.Host, q.Type)
	case r.Type != NotReserved && q.OtherKey == 0:
		return ReservationInvalid
	case slices.ContainsFunc(r.Registrants, named):
		r.unregister(named)
	default:
		return ReservationConflict
	}
	return ReservationDone
}

func (r *Reservation) unregister(matches func(Registrant) bool) {
	r.Registrants = slices.DeleteFunc(r.Registrants, matches)
}

func (r *Reservation) setHolder(host string, t ReservationType) {
	r.Type = t
	for i := range r.Registrants {
		r.Registrants[i].Holder = t.sharedByAll() || r.Registrants[i].Host == host
	}
}
