package report

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Slots translates and chooses slots by a cluster's status, which may come from an earlier release.
// It does not choose a slot twice.
type Slots struct {
	shelves  []api.Shelf // the claimed ones, by index
	taken    map[int]bool
	used     int             // volumes and exports
	newest   int             // the slot that was assigned last
	reserved []api.SlotRange // for replicas
	adding   bool
}

// SlotsOf returns the slots of a cluster.
func SlotsOf(s *Status) *Slots {
	x := &Slots{taken: make(map[int]bool, len(s.Volumes)+len(s.TakenSlots))}
	for _, shelf := range s.Shelves {
		if shelf.Slots != nil {
			x.shelves = append(x.shelves, shelf)
			x.used += shelf.Used
		}
		x.adding = x.adding || shelf.State == api.ShelfClaiming
	}
	if len(x.shelves) == 0 {
		x.shelves = []api.Shelf{{Number: int(s.Shelf), State: api.ShelfActive}}
	}
	x.adding = x.adding || (s.AutoShelves && len(x.shelves) < membership.MaxShelves)
	newest := raid.VolumeID(0)
	for i := range s.Volumes {
		v := &s.Volumes[i]
		x.taken[int(v.Slot)] = true
		for _, export := range v.Shown {
			x.taken[int(export.Slot)] = true
		}
		if v.ID > newest {
			newest, x.newest = v.ID, int(v.Slot)
		}
	}
	x.used = max(x.used, len(x.taken)) // earlier releases report no shelves
	for _, slot := range s.TakenSlots {
		x.taken[slot] = true
	}
	if x.Several() {
		x.newest = int(s.NewestSlot)
	}
	for _, p := range s.Peers {
		if p.Slots != nil {
			x.reserved = append(x.reserved, *p.Slots)
		}
	}
	return x
}

// Several reports whether the cluster has more than one shelf.
func (x *Slots) Several() bool { return len(x.shelves) > 1 }

// Has reports whether a slot is on one of the cluster's shelves.
func (x *Slots) Has(slot int) bool {
	return membership.CheckSlot(slot) == nil && membership.Slot(slot).ShelfIndex() < len(x.shelves)
}

// Address returns the AoE address of a slot.
func (x *Slots) Address(slot int) string {
	if !x.Has(slot) { // the status is older than the slot's shelf
		return fmt.Sprint("slot ", slot)
	}
	s := membership.Slot(slot)
	return fmt.Sprintf("e%d.%d", x.shelves[s.ShelfIndex()].Number, s.Minor())
}

// At returns the slot of an AoE address, or false if the shelf is not one of the cluster's.
func (x *Slots) At(shelf uint16, minor uint8) (int, bool) {
	i := slices.IndexFunc(x.shelves, func(s api.Shelf) bool { return s.Number == int(shelf) })
	return int(membership.SlotOn(max(i, 0), minor)), i >= 0
}

// Take marks a slot as used.
func (x *Slots) Take(slot int) { x.taken[slot] = true }

// Next chooses the slot of a new volume or export. On a single shelf, that is the lowest free one
// from 1 up. Otherwise it is that of Rotate.
func (x *Slots) Next() (int, error) {
	if x.Several() {
		return x.Rotate()
	}
	return x.choose(1, membership.MaxSlot, 1, nil)
}

// Rotate chooses the first free slot after the one that was assigned last. A slot then rests for as
// long as possible: hosts remember a deleted volume by its address. With several shelves, the slots
// that peers may use for replicas come last.
func (x *Slots) Rotate() (int, error) {
	if x.Several() {
		if slot, err := x.choose(0, membership.MaxSlot, x.newest+1, x.reserved); err == nil {
			return slot, nil
		}
	}
	return x.choose(0, membership.MaxSlot, x.newest+1, nil)
}

// Within is Next for a range of slots.
func (x *Slots) Within(first, last int) (int, error) {
	from := first
	if x.Several() && x.newest >= first && x.newest < last {
		from = x.newest + 1
	}
	return x.choose(first, last, from, nil)
}

// choose takes a free slot from first to last. It begins at from, and wraps around.
func (x *Slots) choose(first, last, from int, avoid []api.SlotRange) (int, error) {
	if x.AtLimit() {
		return 0, x.exhausted()
	}
	count := min(last, int(membership.SlotOn(len(x.shelves)-1, membership.MaxMinor))) - first + 1
	for i := range count {
		slot := first + (from-first+i)%count
		if x.taken[slot] || !x.Has(slot) || !x.open(slot) ||
			slices.ContainsFunc(avoid, func(r api.SlotRange) bool { return slot >= r.First && slot <= r.Last }) {
			continue
		}
		x.taken[slot], x.newest, x.used = true, slot, x.used+1
		return slot, nil
	}
	return 0, x.exhausted()
}

// open reports whether a slot's shelf is worth trying. If the only shelf has a conflict, the node
// that is asked to create the volume explains that.
func (x *Slots) open(slot int) bool {
	state := x.shelves[membership.Slot(slot).ShelfIndex()].State
	return state == api.ShelfActive || (state == api.ShelfConflict && !x.Several())
}

// AtLimit reports whether the cluster has as many volumes and exports as it can have.
func (x *Slots) AtLimit() bool { return x.used >= membership.MaxVolumes }

// Coming reports whether the cluster is about to get more slots that it may use.
func (x *Slots) Coming() bool { return x.adding && !x.AtLimit() }

// Check returns an error if a slot that an operator has named cannot get a volume, whether the slot
// is free or not.
func (x *Slots) Check(slot int) error {
	switch {
	case !x.Has(slot) && !x.Several():
		return refusal.WithCode(refusal.Invalid, refusal.New("", "slot %d: choose 0 to %d", slot, membership.MaxMinor))
	case !x.Has(slot):
		return refusal.WithCode(refusal.Invalid,
			refusal.New("see clade shelf list", "slot %d is on none of the cluster's shelves", slot))
	case x.used >= min(membership.MaxVolumes, len(x.shelves)*membership.SlotsPerShelf):
		return x.exhausted()
	}
	return nil
}

// exhausted says why there is no slot.
func (x *Slots) exhausted() error {
	what := "no active shelf has a free slot (clade shelf list)"
	next := addShelfAdvice
	if !x.Several() && x.open(0) {
		what = fmt.Sprintf("all slots from 1 to %d are taken: one shelf holds at most %d volumes",
			membership.MaxMinor, membership.SlotsPerShelf)
	}
	switch {
	case x.AtLimit():
		what = fmt.Sprintf("a cluster has at most %d volumes, including exported snapshots", membership.MaxVolumes)
		next = "delete a volume, or use a second cluster"
	case x.adding:
		next = "a shelf is being added; try again when clade shelf list shows it as active"
	case x.Several() || !x.open(0):
		next = cmp.Or(x.retiredAdvice(), "to add a shelf: clade shelf add")
	}
	return refusal.WithCode(refusal.NoRoom, refusal.New(next, "%s", what))
}

func (x *Slots) retiredAdvice() string {
	for _, s := range x.shelves {
		if s.State == api.ShelfRetired && s.Message == "" && s.Used < membership.SlotsPerShelf {
			return fmt.Sprintf("to get another shelf: clade shelf add; to use a retired one again: clade shelf add %d",
				s.Number)
		}
	}
	return ""
}
