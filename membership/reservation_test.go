package membership

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"clade/raid"
)

// reservationText gives the type and each registrant's key. A star marks the holders.
func reservationText(r Reservation) string {
	text := fmt.Sprint(r.Type)
	for _, x := range r.Registrants {
		text += fmt.Sprintf(" %s%d", x.Host, x.Key)
		if x.Holder {
			text += "*"
		}
	}
	return text
}

func TestReservationCommands(t *testing.T) {
	var r Reservation
	// The host, action, key, other key and type; then the outcome, state and permitted writers.
	for step := range strings.Lines(`a acquire 0 0 1: conflict 0, abc
		a register 0 1 0: done 0 a1, abc
		a register 0 1 0: done 0 a1, abc
		a register 0 2 0: conflict 0 a1, abc
		b register 0 9 0: done 0 a1 b9, abc
		b replace 8 2 0: conflict 0 a1 b9, abc
		b replace 9 2 0: done 0 a1 b2, abc
		a acquire 1 0 7: invalid 0 a1 b2, abc
		a acquire 1 0 1: done 1 a1* b2, a
		a acquire 1 0 2: conflict 1 a1* b2, a
		b acquire 2 0 1: conflict 1 a1* b2, a
		b release 2 0 1: done 1 a1* b2, a
		a release 1 0 2: invalid 1 a1* b2, a
		a preempt 1 1 3: done 3 a1* b2, ab
		c register 0 3 0: done 3 a1* b2 c3, abc
		a preempt 1 3 1: done 3 a1* b2, ab
		b preempt 2 3 1: conflict 3 a1* b2, ab
		b preempt 2 0 1: invalid 3 a1* b2, ab
		b preempt 2 1 5: done 5 b2*, b
		a register 0 1 0: done 5 b2* a1*, ab
		a acquire 1 0 5: done 5 b2* a1*, ab
		b unregister 2 0 0: done 5 a1*, a
		c register 0 3 0: done 5 a1* c3*, ac
		c release 3 0 5: done 0 a1 c3, abc
		c acquire 3 0 6: done 6 a1* c3*, ac
		a preempt 1 0 4: done 4 a1*, a
		b register 0 2 0: done 4 a1* b2, ab
		a unregister 1 0 0: done 0 b2, abc
		b acquire 2 0 2: done 2 b2*, b
		b clear 2 0 0: done 0, abc`) {
		command, want, _ := strings.Cut(strings.TrimSpace(step), ": ")
		var q ReservationRequest
		fmt.Sscan(command, &q.Host, &q.Action, &q.Key, &q.OtherKey, &q.Type)
		before := reservationText(r)
		next, outcome := r.Apply(q)
		got := fmt.Sprintf("%s %s, ", outcome, reservationText(next))
		for _, host := range []string{"a", "b", "c"} {
			if next.MayWrite(host) {
				got += host
			}
		}
		if got != want || !next.valid() || reservationText(r) != before {
			t.Fatalf("%s: %s, want %s; the previous state is now %+v", command, got, want, r)
		}
		r = next
	}
	if r.Generation != 15 {
		t.Errorf("generation %d", r.Generation)
	}
}

func TestRegistrantsAreBounded(t *testing.T) {
	var r Reservation
	for i := range MaxRegistrants + 1 {
		var outcome ReservationOutcome
		r, outcome = r.Apply(ReservationRequest{Host: fmt.Sprint(i), Action: ReservationRegister})
		if (outcome == ReservationDone) != (i < MaxRegistrants) {
			t.Fatalf("registrant %d: %s", i, outcome)
		}
	}
}

func reservable(t *testing.T) *machine {
	m := withNVMe(t)
	m.rejects(m.reservationOfZ(ReservationRegister), ErrFeature)
	m.s.FeatureLevel = int(capReservations)
	m.change(&VolumeDetach{Vol: 1, Hosts: []string{"y"}})
	return m
}

func (m *machine) reservationOfZ(action ReservationAction) *Reserve {
	a := &m.vol().Access
	return &Reserve{Vol: 1, Epoch: m.vol().Data.Epoch, Previous: a.Decision.Index,
		Attachment: a.Hosts.Named("z").NVMeIndex,
		Request:    ReservationRequest{Host: "z", Action: action, Key: 1<<64 - 1, OtherKey: 1<<64 - 1}}
}

func (m *machine) decides(c *Reserve, want ReservationOutcome) {
	m.t.Helper()
	m.must(1, c)
	if got := m.vol().Access.Decision.Outcome; got != want {
		m.t.Fatalf("%+v: %s, want %s", c, got, want)
	}
	if s, err := Restore(m.s.Snapshot()); err != nil || !reflect.DeepEqual(s.Volume(1).Access, m.vol().Access) {
		m.t.Fatalf("a snapshot does not restore the reservation: %v", err)
	}
}

func TestLateReservationCommandsHaveNoEffect(t *testing.T) {
	m := reservable(t)
	lateClear := &ClearReservation{Vol: 1, Seen: m.s.Applied}
	register := m.reservationOfZ(ReservationRegister)
	m.decides(register, ReservationDone)
	m.rejects(lateClear, ErrOvertaken)
	m.change(&ClearReservation{Vol: 1})
	m.rejects(register, raid.ErrVersion)

	register = m.reservationOfZ(ReservationRegister)
	m.change(&VolumeDetach{Vol: 1, Hosts: []string{"z"}})
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"z"}})
	m.decides(register, ReservationDetached)

	register = m.reservationOfZ(ReservationRegister)
	register.Rollbacks++
	m.decides(register, ReservationDetached)

	register = m.reservationOfZ(ReservationRegister)
	register.Epoch--
	m.rejects(register, raid.ErrEpoch)
}

func TestReservationsAndAoEHostsDoNotMix(t *testing.T) {
	m := reservable(t)
	m.decides(m.reservationOfZ(ReservationRegister), ReservationDone)
	m.change(&VolumeDetach{Vol: 1, Everybody: true})
	m.rejects(&VolumeAttach{Vol: 1, Seen: m.s.Applied, Hosts: []string{"x"}}, ErrInUse)
	m.rejects(&VolumeAttach{Vol: 1, Seen: m.s.Applied, Everybody: true}, ErrInUse)
	m.change(&ClearReservation{Vol: 1})
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"x", "z"}})
	m.decides(m.reservationOfZ(ReservationRegister), ReservationMixed)
}
