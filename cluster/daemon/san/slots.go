package san

import (
	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/front"
)

// A node's sockets take requests only for the slots whose MACs it has joined: other nodes of its machine may share the interface. The set grows
// before a MAC is joined, and shrinks after it is left. Otherwise the first frames after a takeover would be lost.

// slotOf returns the slot that a MAC serves: see aoe.ServingMAC.
func slotOf(mac aoe.MAC) uint8 { return mac[5] }

// filter has the port take the slots of its MACs, and of those that it is about to join. A change of the set costs a system call, so a takeover of
// many volumes makes one.
func (p *path) filter(coming []front.LinkChange) error {
	var want link.Slots
	for _, mac := range p.joined {
		want.Add(slotOf(mac))
	}
	for _, c := range coming {
		if c.Path == p.index && c.Join {
			want.Add(slotOf(c.MAC))
		}
	}
	if p.port == nil || p.slots != nil && *p.slots == want {
		return nil
	}
	if err := link.ReceiveSlots(p.port, want); err != nil {
		p.again = true
		return err
	}
	p.slots = &want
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
