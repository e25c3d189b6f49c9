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
	for _, p := range s.paths {
		p.addresses = *at
	}
	s.filter(nil)
}

// filter has the port take the slots of its MACs, and of those that it is about to join. A change of the set costs a system call, so a takeover of
// many volumes makes one.
func (p *path) filter(coming []front.LinkChange) error {
	var want []link.ShelfSlots
	for _, shelf := range p.addresses.Watched() {
		want = append(want, link.ShelfSlots{Shelf: shelf})
	}
	add := func(mac aoe.MAC) {
		slot, _ := p.addresses.SlotOf(mac)
		want[slot.ShelfIndex()].Slots.Add(slot.Minor())
	}
	for mac := range p.joined {
		add(mac)
	}
	for _, c := range coming {
		if c.Path == p.index && c.Join {
			add(c.MAC)
		}
	}
	if p.port == nil || slices.Equal(p.slots, want) {
		return nil
	}
	if err := link.ReceiveShelves(p.port, want); err != nil {
		p.again = true
		return err
	}
	p.slots = want
	return nil
}

// filter is path.filter for all paths.
func (s *SAN) filter(coming []front.LinkChange) {
	for _, p := range s.paths {
		if err := p.filter(coming); err != nil {
			s.opt.Log.Error("cannot update the slot filter of a SAN interface; retrying", "path", p.index, "err", err)
		}
	}
}
