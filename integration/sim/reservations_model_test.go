package sim

import (
	"fmt"
	"strings"
	"testing"

	"clade/membership"
)

// everyReservationRequest returns a host's commands with the keys 0 to 2, including invalid ones.
func everyReservationRequest(host string) (all []membership.ReservationRequest) {
	for action := range strings.FieldsSeq("register replace unregister acquire preempt release clear") {
		for kind := range membership.ReservationType(8) {
			for keys := range uint64(9) {
				q := membership.ReservationRequest{Host: host, Action: membership.ReservationAction(action),
					Type: kind, Key: keys / 3, OtherKey: keys % 3}
				all = append(all, q)
				q.IgnoreKey = true
				all = append(all, q)
			}
		}
	}
	return all
}

// The test tries every command in every state of three hosts.
func TestReservationsFollowTheModel(t *testing.T) {
	requests := map[string][]membership.ReservationRequest{}
	hosts := []string{"a", "b", "c"}
	for _, host := range hosts {
		requests[host] = everyReservationRequest(host)
	}
	seen := map[string]bool{}
	var explore func(reservationModel, membership.Reservation)
	explore = func(model reservationModel, r membership.Reservation) {
		state := fmt.Sprint(r.Type) // the hosts' names make no difference
		for _, x := range r.Registrants {
			state += fmt.Sprint(x.Key, x.Holder)
		}
		if seen[state] {
			return
		}
		seen[state] = true
		for _, host := range hosts {
			writes := r.MayWrite(host)
			reads := writes || !r.Type.ExcludesReads()
			if writes == model.excludes(host, true) || reads == model.excludes(host, false) {
				t.Fatalf("in %+v, %s may read: %v, write: %v", r, host, reads, writes)
			}
			for _, q := range requests[host] {
				got, outcome := r.Apply(q)
				want, wantOutcome := model.after(q)
				if outcome != wantOutcome || !want.matches(got) {
					t.Fatalf("%+v in %+v:\ngot %s %+v\nwant %s %+v", q, model, outcome, got, wantOutcome, want)
				}
				if outcome == membership.ReservationDone {
					explore(want, got)
				}
			}
		}
	}
	explore(reservationModel{}, membership.Reservation{})
	// For n registrants: 3^n keys, times no reservation, 2 shared types, or 4 types with n holders.
	if want := 1 + 3*7 + 9*11 + 27*15; len(seen) != want {
		t.Errorf("%d states were reached, want %d", len(seen), want)
	}
}
