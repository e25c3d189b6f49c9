package service

import (
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
)

func TestSimultaneousCreationsTryDifferentSlots(t *testing.T) {
	x, requests := newCreations(), make([]membership.Create, membership.MaxMinor+1)
	expect := func(request, want int) {
		t.Helper()
		if got, err := x.chooseSlot(&report.Status{}, &requests[request]); got != want || err != nil {
			t.Fatalf("request %d tries slot %d (%v), want %d", request, got, err, want)
		}
	}
	for i := 1; i < len(requests); i++ {
		expect(i, i)
	}
	expect(7, 7) // a retry does not avoid its own slot
	expect(0, 1) // only the cluster's state can say that no slot is free
	x.forget(&requests[9])
	expect(0, 9)
}
