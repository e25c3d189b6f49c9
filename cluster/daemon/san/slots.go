package san

import (
	"slices"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/front"
	"clade/membership"
)

// A node's sockets take requests only for the slots whose MACs it has joined: other nodes of its machine may share the interface. The set grows
// before a MAC is joined, and shrinks after it is left. Otherwise the first frames after a takeover would be lost.

// Follow takes the cluster's shelves.
func (s *SAN) Follow(at *membership.Addresses) {
	s.addresses.Store(at)
	addresses := *at
	s.driver.run(func() {
		for _, p := range s.paths {
			p.wanted.addresses = addresses
		}
		s.filter(nil)
	})
}

// filter has the port take the slots of its MACs, and of those that it is about to join. A change of the set costs a system call, so a takeover of
// many volumes makes one.
func (f *filters) filter(coming []aoe.MAC) error {
	var want []link.ShelfSlots
	for _, shelf := range f.wanted.addresses.Watched() {
		want = append(want, link.ShelfSlots{Shelf: shelf})
	}
	add := func(mac aoe.MAC) {
		slot, _ := f.wanted.addresses.SlotOf(mac)
		want[slot.ShelfIndex()].Slots.Add(slot.Minor())
	}
	for mac := range f.wanted.joined {
		add(mac)
	}
	for _, mac := range coming {
		add(mac)
	}
	if f.card == nil || slices.Equal(f.slots, want) {
		return nil
	}
	if err := link.ReceiveShelves(f.card, want); err != nil {
		f.again.Store(true)
		return err
	}
	f.slots = want
	return nil
}

// filter is filters.filter for all paths.
func (s *SAN) filter(changes []front.LinkChange) {
	for _, p := range s.paths {
		var coming []aoe.MAC
		for _, c := range changes {
			if c.Path == p.index && c.Join {
				coming = append(coming, c.MAC)
			}
		}
		if err := p.filter(coming); err != nil {
			s.opt.Log.Error("cannot update the slot filter of a SAN interface; retrying", "path", p.index, "err", err)
		}
	}
}
