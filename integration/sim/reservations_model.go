package sim

import (
	"encoding/binary"
	"slices"

	"clade/membership"
)

// reservationModel states the rules of NVMe reservations a second time, for the checker. It uses
// the product's data types, but none of its functions, so that a bug cannot excuse itself.
type reservationModel struct {
	kind       membership.ReservationType
	holder     string // irrelevant if all registrants hold the reservation
	generation uint32
	keys       []hostKey // in the order of registration
}

type hostKey struct {
	host string
	key  uint64
}

// reservationRights says, by type, what hosts other than the holder may do.
var reservationRights = [...]struct{ anyoneWrites, anyoneReads, registrantsWrite, registrantsHold bool }{
	0: {anyoneWrites: true},
	1: {anyoneReads: true},
	2: {},
	3: {anyoneReads: true, registrantsWrite: true},
	4: {registrantsWrite: true},
	5: {anyoneReads: true, registrantsHold: true},
	6: {registrantsHold: true},
}

func (m reservationModel) index(host string) int {
	return slices.IndexFunc(m.keys, func(k hostKey) bool { return k.host == host })
}

func (m reservationModel) holds(host string) bool {
	return m.index(host) >= 0 && (host == m.holder || reservationRights[m.kind].registrantsHold)
}

func (m reservationModel) excludes(host string, write bool) bool {
	rights := reservationRights[m.kind]
	mayWrite := rights.anyoneWrites || m.holds(host) || (rights.registrantsWrite && m.index(host) >= 0)
	return !mayWrite && (write || !rights.anyoneReads)
}

// after returns the state after a command, and the command's outcome.
func (m reservationModel) after(q membership.ReservationRequest) (reservationModel, membership.ReservationOutcome) {
	next := m
	next.keys = slices.Clone(m.keys)
	execute := next.changeReservation
	switch q.Action {
	case membership.ReservationRegister, membership.ReservationReplace, membership.ReservationUnregister:
		execute = next.changeKey
	}
	if outcome := execute(q); outcome != membership.ReservationDone {
		return m, outcome
	}
	if !slices.ContainsFunc(next.keys, func(k hostKey) bool { return next.holds(k.host) }) {
		next.kind, next.holder = 0, ""
	}
	return next, membership.ReservationDone
}

func (m *reservationModel) changeKey(q membership.ReservationRequest) membership.ReservationOutcome {
	m.generation++
	i, wanted := m.index(q.Host), hostKey{q.Host, q.OtherKey}
	registers := q.Action == membership.ReservationRegister
	overwrites := q.Action == membership.ReservationReplace && q.IgnoreKey
	switch {
	case i < 0 && overwrites && q.OtherKey == 0:
	case i < 0 && (registers || overwrites):
		m.keys = append(m.keys, wanted)
	case registers && m.keys[i] == wanted:
	case registers, i < 0, m.keys[i].key != q.Key && !q.IgnoreKey:
		return membership.ReservationConflict
	case q.Action == membership.ReservationUnregister, q.OtherKey == 0:
		m.keys = slices.Delete(m.keys, i, i+1)
	default:
		m.keys[i] = wanted
	}
	return membership.ReservationDone
}

func (m *reservationModel) changeReservation(q membership.ReservationRequest) membership.ReservationOutcome {
	acquires, preempts := q.Action == membership.ReservationAcquire, q.Action == membership.ReservationPreempt
	holds := m.holds(q.Host)
	switch {
	case q.IgnoreKey, (acquires || preempts) && (q.Type < 1 || q.Type > 6):
		return membership.ReservationInvalid
	case !slices.Contains(m.keys, hostKey{q.Host, q.Key}):
		return membership.ReservationConflict
	case preempts:
		return m.preempt(q)
	case q.Action == membership.ReservationClear:
		*m = reservationModel{generation: m.generation + 1}
	case acquires && (m.kind == 0 || (holds && m.kind == q.Type)):
		m.kind, m.holder = q.Type, q.Host
	case acquires:
		return membership.ReservationConflict
	case holds && m.kind == q.Type: // only Release is left
		m.kind, m.holder = 0, ""
	case holds:
		return membership.ReservationInvalid
	}
	return membership.ReservationDone
}

func (m *reservationModel) preempt(q membership.ReservationRequest) membership.ReservationOutcome {
	m.generation++
	evictsAll := false
	takesOver := slices.Contains(m.keys, hostKey{m.holder, q.OtherKey})
	if reservationRights[m.kind].registrantsHold {
		evictsAll = q.OtherKey == 0
		takesOver = evictsAll
	}
	before := len(m.keys)
	m.keys = slices.DeleteFunc(m.keys, func(k hostKey) bool {
		isNewHolder := takesOver && k.host == q.Host
		return !isNewHolder && (evictsAll || k.key == q.OtherKey)
	})
	switch {
	case takesOver:
		m.kind, m.holder = q.Type, q.Host
	case m.kind != 0 && q.OtherKey == 0:
		return membership.ReservationInvalid
	case len(m.keys) == before:
		return membership.ReservationConflict
	}
	return membership.ReservationDone
}

// matches reports whether the product has the same state. Simulated hosts have no host ID.
func (m reservationModel) matches(r membership.Reservation) bool {
	same := func(k hostKey, x membership.Registrant) bool {
		return x == membership.Registrant{Host: k.host, Key: k.key, Holder: m.holds(k.host)}
	}
	return r.Type == m.kind && r.Generation == m.generation && slices.EqualFunc(m.keys, r.Registrants, same)
}

// report returns the extended Reservation Status data structure, cut or padded to a length.
func (m reservationModel) report(length int) []byte {
	header := [64]byte{4: byte(m.kind), 5: byte(len(m.keys)), 9: 1} // 9: persists through a power loss
	binary.LittleEndian.PutUint32(header[:], m.generation)
	data := header[:]
	for _, k := range m.keys {
		record := [64]byte{0xFF, 0xFF} // no particular controller
		if m.holds(k.host) {
			record[2] = 1
		}
		binary.LittleEndian.PutUint64(record[8:], k.key)
		data = append(data, record[:]...)
	}
	return append(data, make([]byte, length)...)[:length]
}
