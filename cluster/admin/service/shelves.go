package service

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// shelfWait is how long a request waits for a shelf. It covers the search of 30 s, and is within
// the timeout of clients.
const shelfWait = 36 * time.Second

// Shelves executes the requests about the cluster's AoE shelves.
type Shelves struct{ cluster gateway }

// List returns the shelves in the order of their slots, then those that are being claimed.
func (s Shelves) List(ctx context.Context) ([]api.Shelf, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	rejected := func(x api.Shelf) bool { return x.State == api.ShelfRejected }
	return slices.DeleteFunc(slices.Clone(st.Cluster.Shelves), rejected), nil
}

func findShelf(st *Status, number int) *api.Shelf {
	return first(st.Cluster.Shelves, func(x *api.Shelf) bool { return x.Number == number })
}

// Add claims a shelf, or opens a retired one again, and reports whether the shelf is new. It waits
// for the claim, unless that takes unusually long.
func (s Shelves) Add(ctx context.Context, spec api.ShelfSpec) (_ *api.Shelf, isNew bool, _ error) {
	st, err := s.cluster.latest(ctx)
	if err != nil {
		return nil, false, err
	}
	number, err := chooseShelf(st, spec)
	if err != nil {
		return nil, false, err
	}
	switch known := findShelf(st, int(number)); {
	case known == nil || known.State == api.ShelfRejected:
		isNew = true
		_, err = s.cluster.propose(ctx, &membership.ShelfSeek{Number: number})
	case known.State == api.ShelfRetired && known.Message != "":
		err = fail(api.CodeConflict, "end that conflict first, or choose another number",
			"shelf %d stays retired: %s", number, known.Message)
	case known.State == api.ShelfRetired:
		_, err = s.cluster.propose(ctx, &membership.ShelfRetire{Number: number, Undo: true})
	}
	if err != nil {
		return nil, false, err
	}
	if _, err := s.cluster.latest(ctx); err != nil { // an older status may show an earlier search
		return nil, false, err
	}
	st, _, err = s.cluster.await(ctx, shelfWait, func(st *Status) bool {
		x := findShelf(st, int(number))
		return spec.NoWait || x == nil || x.State != api.ShelfClaiming
	})
	if err != nil {
		return nil, false, err
	}
	switch x := findShelf(st, int(number)); {
	case x == nil:
		return nil, false, fail(api.CodeExists, "choose another number", "shelf %d was not added", number)
	case x.State == api.ShelfRejected:
		return nil, false, fail(api.CodeExists, "choose another number", "shelf %d was not added: %s", number,
			x.Message)
	case x.State == api.ShelfConflict:
		return nil, false, fail(api.CodeConflict, "see clade status", "%s", x.Message)
	default:
		return x, isNew, nil
	}
}

func chooseShelf(st *Status, spec api.ShelfSpec) (uint16, error) {
	if spec.Number != nil {
		return uint16(*spec.Number), CheckShelf(*spec.Number)
	}
	var taken []uint16
	for _, x := range st.Cluster.Shelves {
		taken = append(taken, uint16(x.Number))
	}
	return membership.PickShelf(rand.Uint64(), taken), nil
}

// CheckShelf returns an error if no target may have a shelf number.
func CheckShelf(number int) error {
	if number < 0 || number > aoe.ShelfWildcard || aoe.ValidateAddress(uint16(number), 0) != nil {
		return invalid("shelf %d: choose a number from 0 to 65534, except 4095", number)
	}
	return nil
}

// Retire closes a shelf to new volumes, or cancels its claim.
func (s Shelves) Retire(ctx context.Context, number int) (*api.Shelf, error) {
	if err := CheckShelf(number); err != nil {
		return nil, err
	}
	if _, err := s.cluster.latest(ctx); err != nil {
		return nil, err
	}
	if _, err := s.cluster.propose(ctx, &membership.ShelfRetire{Number: uint16(number)}); err != nil {
		return nil, err
	}
	st, err := s.cluster.latest(ctx)
	if err != nil {
		return nil, err
	}
	if x := findShelf(st, number); x != nil {
		return x, nil
	}
	return nil, fail(api.CodeNotFound, "see clade shelf list", "there is no shelf %d", number)
}

// PreviewRetirement is the dry run of Retire.
func (s Shelves) PreviewRetirement(ctx context.Context, number int) (*api.Result, error) {
	if err := CheckShelf(number); err != nil {
		return nil, err
	}
	return s.cluster.perform(ctx, &membership.ShelfRetire{Number: uint16(number)}, api.ActionOptions{DryRun: true},
		fmt.Sprintf("Shelf %d gets no new volumes. Its volumes keep their addresses.", number))
}

// awaitSlot returns st, unless it has no free slot while a shelf is being added. Then it waits.
func (g gateway) awaitSlot(ctx context.Context, st *Status) (*Status, error) {
	return g.awaitSlots(ctx, st, 1)
}

// awaitSlots is awaitSlot for several slots.
func (g gateway) awaitSlots(ctx context.Context, st *Status, count int) (*Status, error) {
	settled := func(st *Status) bool {
		slots := report.SlotsOf(&st.Cluster)
		for range count {
			if _, err := slots.Next(); err != nil {
				return !slots.Coming()
			}
		}
		return true
	}
	if settled(st) {
		return st, nil
	}
	st, _, err := g.await(ctx, shelfWait, settled)
	return st, err
}
