package events

import (
	"testing"

	"clade/membership"
)

func TestEventsOfReservations(t *testing.T) {
	reserved := func(kind membership.ReservationType, generation uint32, hosts ...string) membership.Reservation {
		r := membership.Reservation{Type: kind, Generation: generation}
		for _, host := range hosts {
			r.Registrants = append(r.Registrants, membership.Registrant{Host: host})
		}
		return r
	}
	// Hosts a and b are registered, and there is a reservation of type 1.
	before := volume(func(v *membership.Volume) { v.Access.Reservation = reserved(1, 2, "a", "b") })
	hostA := func(action membership.ReservationAction, after membership.Reservation, want string) command {
		return command{before: before, want: want, change: volume(func(v *membership.Volume) {
			v.Access.Reservation = after
			v.Access.Decision = membership.ReservationDecision{Index: 9, Host: "a", Action: action}
		})}
	}
	const preempted = "warning clade: e7.1 (vol1) had the NVMe reservation key of b preempted by host a"
	applyEach(t, map[string]command{
		"a host unregisters":     hostA(membership.ReservationUnregister, reserved(1, 3, "b"), ""),
		"a host preempts":        hostA(membership.ReservationPreempt, reserved(1, 3, "a"), preempted),
		"the fence agent fences": hostA(membership.ReservationFence, reserved(1, 3, "a"), preempted),
		"a Clear is refused":     hostA(membership.ReservationClear, reserved(1, 2, "a", "b"), ""),
		"a host changes the type": hostA(membership.ReservationPreempt, reserved(3, 3, "a", "b"),
			"info clade: e7.1 (vol1) got an NVMe reservation of type 3 from host a"),
		"a host releases": hostA(membership.ReservationRelease, reserved(0, 2, "a", "b"),
			"info clade: e7.1 (vol1) had its NVMe reservation released by host a"),
		"a host clears": hostA(membership.ReservationClear, reserved(0, 3),
			"warning clade: e7.1 (vol1) had its NVMe reservation cleared by host a"),
		"an operator clears": {before: before,
			change: volume(func(v *membership.Volume) { v.Access.Reservation = reserved(0, 3) }),
			want:   "info operator: e7.1 (vol1) had its NVMe reservation cleared"},
		"a host registers after a refusal": {
			before: volume(func(v *membership.Volume) { v.Access.Decision.Outcome = membership.ReservationMixed }),
			change: hostA(membership.ReservationRegister, reserved(0, 1, "a"), "").change},
	})
}
