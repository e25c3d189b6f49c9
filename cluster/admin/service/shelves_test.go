package service

import (
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

func TestRefusedShelfCommandsChangeNothing(t *testing.T) {
	n, number := newFakeNode(), 8
	settings := Settings{gateway{node: n}}
	n.status.Cluster.Shelves = []api.Shelf{{Number: number, State: api.ShelfRetired, Message: "another target answers"}}
	_, _, err := Shelves(settings).Add(t.Context(), api.ShelfSpec{Number: &number})
	if !api.HasCode(err, api.CodeConflict) || len(n.executed) > 0 {
		t.Errorf("a retired shelf with a conflict: %v, executed %v", err, n.executed)
	}
}

func TestAnOlderStatusDoesNotOfferAUsedSlot(t *testing.T) {
	x := newCreations()
	x.created(1)
	for age, want := range map[time.Duration]int{time.Hour: 2, 0: 1} { // the volume was deleted again
		request := &membership.Create{}
		if got, err := x.chooseSlot(&report.Status{}, time.Now().Add(-age), request); got != want || err != nil {
			t.Errorf("a status that is %s old: slot %d (%v), want %d", age, got, err, want)
		}
		x.forget(request)
	}
}

func TestSeveralVolumesWaitForAComingShelf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNode()
		n.status.Cluster.AutoShelves = true
		for count, waits := range map[int]bool{membership.MaxMinor: false, membership.MaxMinor + 1: true} {
			began := time.Now()
			_, err := gateway{node: n}.awaitSlots(t.Context(), &n.status, count)
			if err != nil || time.Since(began) >= shelfWait != waits {
				t.Errorf("%d slots: waited for %s: %v", count, time.Since(began), err)
			}
		}
	})
}
