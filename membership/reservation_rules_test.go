package membership

import (
	"fmt"
	"strings"
	"testing"

	"clade/aoe"
)

// parseReservation is the reverse of reservationText, for names and keys of one character.
func parseReservation(text string) Reservation {
	r := Reservation{Type: ReservationType(text[0] - '0')}
	for x := range strings.FieldsSeq(text[1:]) {
		r.Registrants = append(r.Registrants, Registrant{Host: x[:1], Key: uint64(x[1] - '0'), Holder: len(x) > 2})
	}
	return r
}

func TestAReservationCommandAffectsOnlyTheHostsThatItNames(t *testing.T) {
	// A command has the host, action, key, other key, type, and whether the key is ignored.
	for _, c := range []struct{ before, command, want string }{
		{"5 a1* b2* c3*", "a preempt 1 2 5", "done 5 a1* c3*"},
		{"6 a1* b2* c3*", "a preempt 1 2 1", "done 6 a1* c3*"},
		{"5 a1* b2* c2*", "a preempt 1 2 5", "done 5 a1*"},
		{"5 a1* b2* c3*", "a preempt 1 9 5", "conflict 5 a1* b2* c3*"},
		{"5 a1* b2* c3*", "a preempt 1 0 5", "done 5 a1*"},
		{"3 a1 b2* c3", "a preempt 1 2 3", "done 3 a1* c3"},
		{"3 a1 b2* c3", "a preempt 1 3 1", "done 3 a1 b2*"},
		{"0 a1 b2", "a preempt 1 0 1", "conflict 0 a1 b2"},
		{"1 a1 b2*", "a preempt 1 2 0", "invalid 1 a1 b2*"},
		{"1 a1 b2*", "a preempt 9 2 1 true", "invalid 1 a1 b2*"},
		{"1 a1 b2*", "a clear 9 0 0 true", "invalid 1 a1 b2*"},
		{"1 a1 b2*", "a release 1 0 2", "done 1 a1 b2*"},
		{"1 a1 b2*", "a unregister 9 0 0 true", "done 1 b2*"},
	} {
		var q ReservationRequest
		fmt.Sscan(c.command, &q.Host, &q.Action, &q.Key, &q.OtherKey, &q.Type, &q.IgnoreKey)
		next, outcome := parseReservation(c.before).Apply(q)
		if got := fmt.Sprint(outcome, " ", reservationText(next)); got != c.want {
			t.Errorf("%s in %s: %s, want %s", c.command, c.before, got, c.want)
		}
	}
}

func TestExclusiveAccessExcludesReads(t *testing.T) {
	for kind, want := range []bool{2: true, 4: true, 6: true} {
		if ReservationType(kind).ExcludesReads() != want {
			t.Errorf("type %d: want %v", kind, want)
		}
	}
}

func TestASnapshotWithAnImpossibleReservationIsRejected(t *testing.T) {
	for _, text := range []string{"7 a1*", "1 a1", "0 a1*", "0" + strings.Repeat(" a1", MaxRegistrants+1)} {
		m := reservable(t)
		m.vol().Access.Reservation = parseReservation(text)
		if _, err := Restore(m.s.Snapshot()); err == nil {
			t.Errorf("%.20s is accepted", text)
		}
	}
}

func TestOnlyAnAttachedNVMeHostChangesAReservation(t *testing.T) {
	m := reservable(t)
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"x"}})
	for _, host := range []string{"x", "y"} {
		c := m.reservationOfZ(ReservationRegister)
		c.Request.Host, c.Attachment = host, 0
		m.decides(c, ReservationDetached)
	}
	m.rejects(&Reserve{Vol: 2}, ErrNotFound)
	m.rejects(&ClearReservation{Vol: 2}, ErrNotFound)
	withNVMe(t).rejects(&ClearReservation{Vol: 1}, ErrFeature)
}

func TestAnAoEMaskPreventsOnlyNewRegistrations(t *testing.T) {
	m := reservable(t)
	m.decides(m.reservationOfZ(ReservationRegister), ReservationDone)
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"y"}, NVMe: true})
	m.vol().Control.Mask = []aoe.MAC{macX}
	m.decides(m.reservationOfZ(ReservationUnregister), ReservationDone)
	m.decides(m.reservationOfZ(ReservationRegister), ReservationMixed)
}

func TestClearingRegistrationsKeepsAnAoEReservation(t *testing.T) {
	m := reservable(t)
	m.decides(m.reservationOfZ(ReservationRegister), ReservationDone)
	m.vol().Control.Reserved = []aoe.MAC{macX}
	m.change(&ClearReservation{Vol: 1})
	if v := m.vol(); len(v.Access.Reservation.Registrants) != 0 || len(v.Control.Reserved) != 1 {
		t.Errorf("registrants %+v, AoE holders %v", v.Access.Reservation.Registrants, v.Control.Reserved)
	}
}
