package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/raid"
)

func TestAVolumeRemembersFences(t *testing.T) {
	a := Access{Hosts: Hosts{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "f"}}} // d is detached
	keyOf := func(host string) uint64 {
		if host == "f" { // it runs another program
			return 1
		}
		return FenceKeyPrefix<<48 | uint64(host[0])
	}
	// The host, action and subject; then the outcome, and the registered and the fenced hosts.
	for step := range strings.Lines(`f register f: done f/
		f fence a: conflict f/
		f acquire f: done f/
		a join a: conflict f/
		f release f: done f/
		a rejoin a: done af/
		a fence a: invalid af/
		a fence x: invalid af/
		a fence b: done af/b
		b rejoin b: conflict af/b
		b fence a: conflict af/b
		b join b: done abf/
		c join c: done abcf/
		d join d: done abcdf/
		a preempt c: done abdf/c
		a clear a: done /c
		c rejoin c: conflict /c
		b rejoin b: done ab/c
		b fence d: done ab/cd
		d register d: done abd/c
		b fence d: done ab/cd
		a preempt a: done b/cd
		c join c: done bc/d
		a rejoin a: done abc/d`) {
		command, want, _ := strings.Cut(strings.TrimSpace(step), ": ")
		q := ReservationRequest{Type: WriteExclusive}
		fmt.Sscan(command, &q.Host, &q.Action, &q.Victim)
		q.Key, q.OtherKey = keyOf(q.Host), keyOf(q.Victim)
		before, text := a, fmt.Sprint(a)
		got, fenced := string(a.execute(q))+" ", "/"
		for _, host := range strings.Split("abcdf", "") {
			if a.Reservation.Registrant(host) != nil {
				got += host
			}
			if x := a.UnregisteredHost(host); x != nil && x.Fenced {
				fenced += host
			}
		}
		if got+fenced != want || !a.Reservation.valid() || fmt.Sprint(before) != text {
			t.Fatalf("%s: %s, want %s; the previous state is now %+v", command, got+fenced, want, before)
		}
	}
	if x := a.UnregisteredHost("d"); x.Key != keyOf("d") {
		t.Errorf("the fenced host's key is forgotten: %+v", x)
	}
}

func TestAFullListForgetsNoAttachedHost(t *testing.T) {
	a := Access{Hosts: Hosts{{Name: "0"}}}
	for i := range MaxAttached + 1 {
		a.remember(Unregistered{Host: fmt.Sprint(i), Fenced: true})
	}
	if len(a.Unregistered) != MaxAttached || a.UnregisteredHost("0") == nil || a.UnregisteredHost("1") != nil {
		t.Errorf("%d entries, beginning with %v", len(a.Unregistered), a.Unregistered[:2])
	}
}

func TestReplaceRegistersAndUnregistersAtTheNewLevel(t *testing.T) {
	m := reservable(t)
	replace := func(key uint64, want ReservationOutcome, registrants int) {
		t.Helper()
		c := m.reservationOfZ(ReservationReplace)
		c.Request.OtherKey, c.Request.IgnoreKey = key, true
		m.decides(c, want)
		if r := m.vol().Access.Reservation; len(r.Registrants) != registrants {
			t.Fatalf("after key %d: %+v", key, r)
		}
	}
	replace(1, ReservationConflict, 0)
	m.decides(m.reservationOfZ(ReservationRegister), ReservationDone)
	replace(0, ReservationDone, 1)
	m.rejects(m.reservationOfZ(ReservationJoin), ErrFeature)
	m.rejects(m.reservationOfZ(ReservationFence), ErrFeature)

	m.s.FeatureLevel = int(capFenceEvidence)
	replace(0, ReservationDone, 0)
	replace(0, ReservationDone, 0)
	m.decides(m.reservationOfZ(ReservationReplace), ReservationConflict)
	replace(1, ReservationDone, 1)
	replace(2, ReservationDone, 1)
	m.change(&ClearReservation{Vol: 1})
	if x := m.vol().Access.UnregisteredHost("z"); x == nil || x.Fenced {
		t.Errorf("after a clear: %+v", x)
	}
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"x"}})
	replace(1, ReservationMixed, 0)
	m.decides(m.reservationOfZ(ReservationJoin), ReservationMixed)
	m.decides(m.reservationOfZ(ReservationReplace), ReservationConflict)
	m.s.FeatureLevel = int(capReservations)
	replace(1, ReservationConflict, 0)
}

func TestClearingEndsOnlyTheNamedAoEReservation(t *testing.T) {
	m, dead := reservable(t), []aoe.MAC{{2, 1}}
	m.rejects(&ClearReservation{Vol: 1, AoE: dead}, ErrFeature)
	m.s.FeatureLevel = int(capFenceEvidence)
	m.vol().Control.Reserved = dead
	m.change(&ClearReservation{Vol: 1, AoE: []aoe.MAC{{2, 2}}})
	m.decides(m.reservationOfZ(ReservationJoin), ReservationMixed)
	c := &ClearReservation{Vol: 1, AoE: dead}
	m.change(c)
	if m.vol().UsesAoE() {
		t.Error("the reservation stays")
	}
	m.vol().Control.Reserved = dead
	m.rejects(c, ErrOvertaken)
}

func TestFenceTokensReadmitOnlyPreviousHosts(t *testing.T) {
	m, create := reservable(t), newTestToken("fence", 1)
	create.Token.Role = RoleFence
	if FitsLevel(create, m.s.FeatureLevel) == nil {
		t.Error("the role is proposed to older nodes")
	}
	m.s.FeatureLevel = int(capFenceTokens)
	m.rejects(create, ErrInvalid)
	create.Token.Volumes = []raid.VolumeID{99}
	m.rejects(create, ErrNotFound)
	create.Token.Volumes = slices.Repeat([]raid.VolumeID{1}, MaxTokenVolumes+1)
	m.rejects(create, ErrInvalid)
	create.Token.Volumes = create.Token.Volumes[1:]
	m.must(1, create)
	expect := func(host string, want bool) {
		t.Helper()
		if m.vol().Access.MayUnfence(host) != want {
			t.Errorf("host %s: want %t", host, want)
		}
	}
	expect("z", true)
	m.change(&VolumeDetach{Vol: 1, Hosts: []string{"x", "z"}})
	expect("x", false)
	expect("y", false)
	expect("z", true)
	m.must(1, &HostRemove{Name: "z"})
	expect("z", false)

	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"x"}})
	m.change(&VolumeDetach{Vol: 1, Hosts: []string{"x"}})
	m.change(&VolumeDetach{Vol: 1, Everybody: true})
	expect("x", false)
}

// A target drops these when it aborts a preempted host's commands, and needs no grant for reports.
func TestWhichActionsMayRegisterOrOnlyReport(t *testing.T) {
	for action, want := range map[ReservationAction]string{
		ReservationRegister: "true false", ReservationRejoin: "true false", ReservationReplace: "true false",
		ReservationUnregister: "false false", ReservationReport: "false true", ReservationHosts: "false true",
	} {
		q := ReservationRequest{Action: action, IgnoreKey: true}
		if got := fmt.Sprint(q.MayRegister(), action.Reports()); got != want {
			t.Errorf("%s: %s, want %s", action, got, want)
		}
	}
}

func TestClearingAnNVMeReservationLeavesAnUnnamedAoEReservation(t *testing.T) {
	m := reservable(t)
	m.must(1, m.reservationOfZ(ReservationRegister))
	w := *m.vol()
	w.Control.Reserved = append(w.Control.Reserved, [6]byte{2, 1})
	m.s.putVolume(&w)
	m.must(1, &ClearReservation{Vol: 1, Seen: m.s.Applied})
	expect(t, "registrants", m.vol().Access.Reservation.Registrants, nil)
	expect(t, "reserved over AoE", m.vol().Control.Reserved, w.Control.Reserved)
}
