package statetest

import (
	"fmt"

	"clade/membership"
	"clade/raid"
)

// level10Command returns a command that feature level 10 has added or extended. v may be nil.
func (h *history) level10Command(v *membership.Volume) membership.Body {
	if v == nil || h.oneIn(20) {
		return &membership.Barrier{}
	}
	switch h.r.IntN(14) {
	case 0:
		return &membership.VolumeRename{Vol: v.ID(), Name: fmt.Sprint("v", h.r.IntN(8))}
	case 1:
		priorities := []raid.RebuildPriority{raid.PriorityHosts, raid.PriorityBalanced, raid.PriorityRedundancy, "x"}
		return &membership.SetRebuildPriority{Priority: pick(h.r, priorities)}
	case 2:
		labels := membership.Labels{fmt.Sprint("k", h.r.IntN(3)): pick(h.r, []string{"", "a", "b"})}
		return &membership.SetLabels{Vol: v.ID(), Labels: labels}
	case 3:
		return &membership.SkipVolumeID{ID: h.nextVolume()}
	case 4:
		c := h.create()
		c.Thin, c.CopyOf, c.CopyFrom = !h.oneIn(4), h.uuid(), v.ID()*raid.VolumeID(h.r.IntN(2))
		return c
	case 5, 6, 7:
		return h.replicationEdit(v)
	}
	return h.cloneCommand(v)
}

// nextVolume returns the id of the next volume, or once in a while an outdated one.
func (h *history) nextVolume() raid.VolumeID { return h.s.NextVolume - raid.VolumeID(h.r.IntN(8)/7) }

func (h *history) cloneCommand(v *membership.Volume) membership.Body {
	switch {
	case v.Origin != nil && h.oneIn(4):
		return &membership.Flattened{Vol: v.ID(), Epoch: v.Data.Epoch}
	case v.Origin != nil && h.oneIn(2):
		return &membership.Flatten{Vol: v.ID(), Changes: v.Origin.Changes - uint32(h.r.IntN(8)/7),
			Cancel: h.oneIn(2), OutOfSpace: h.oneIn(2)}
	}
	c := h.create()
	c.Slot, c.Thin = membership.Slot(h.r.IntN(8)), !h.oneIn(10)
	c.Name = fmt.Sprint("v", c.Slot)
	origin := membership.Origin{Parent: v.ID(), Snapshot: h.uuid(), Name: "s", SizeBytes: 256 << 20,
		Request: h.s.Applied, State: membership.Linked}
	return &membership.Clone{Volume: *c, Origin: origin, Epoch: v.Data.Epoch, ID: h.nextVolume()}
}

func (h *history) replicationEdit(v *membership.Volume) *membership.ReplicationEdit {
	c := &membership.ReplicationEdit{Version: h.s.Replication.Version - uint64(h.r.IntN(8)/7)}
	n := 1 + h.r.IntN(3)
	id := membership.UUID{2, byte(n)}
	name := fmt.Sprint("p", h.r.IntN(4))
	link := &membership.Link{ID: membership.UUID{3, byte(h.r.IntN(4))}, Peer: id, Vol: v.ID(), IntervalSeconds: 60,
		Started: h.oneIn(2), Retention: membership.Retention{Hourly: uint16(n)}}
	switch h.r.IntN(8) {
	case 0:
		c.Invitation = &membership.PeerInvitation{ID: id, Secret: membership.Secret{1}, Name: name,
			ExpiresMs: h.clockMs}
	case 1, 2:
		c.Peer = &membership.Peer{ID: id, Name: name, Key: membership.Secret{byte(h.r.IntN(8))},
			Addresses: []string{"10.0.1.1:7773"}[:h.r.IntN(2)], FirstSlot: 200, Slots: uint16(20 * n)}
		c.DropInvitations = []membership.UUID{id}
	case 3:
		c.Link = link
	case 4:
		c.Link, c.Replica = link, h.create()
		link.Replica, c.Replica.Thin = true, true
	case 5:
		c.Port = &membership.PeerPort{Node: h.node().ID, Addr: fmt.Sprint("10.0.0.1:", n)}
	case 6:
		c.DropPeer = id
	default:
		c.DropLink = link.ID
	}
	return c
}
