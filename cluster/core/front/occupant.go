package front

import "clade/aoe"

// tellOccupant answers aoe.CommandOccupant. Every node answers, because a deleted volume has no
// owner. The host fails its I/O if no answer names its volume, so a node stays silent unless it
// knows: it holds a lease, and has applied the creation of the volume that the host last used.
// This also keeps the node silent about slots that another target serves on the same shelf.
func tellOccupant(fr *Front, r *aoe.Request, f *SANFrame) {
	slot, ours := fr.Known.Addresses.SlotAt(r.Shelf, r.Slot)
	if !ours {
		return
	}
	c := fr.Clients.slots.at(slot).find(r.Src)
	v := fr.slots.get(slot)
	if c == nil || (v == nil && !c.use.Open()) {
		return
	}
	knows := fr.lease.Valid(fr.now) && c.use.Vol < fr.Known.NextVolume
	if !knows {
		return
	}
	serial := ""
	if v != nil {
		serial = v.Conf.Identity.Serial
	}
	reply := aoe.AppendOccupantReply(fr.tx.header(aoe.FrameBytesMin), r, fr.cfg.PathMACs[f.Path], serial)
	fr.tx.stage(answer{probe: true, frame: TxFrame{Path: f.Path, Header: reply}})
}
