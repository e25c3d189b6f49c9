package front

import (
	"slices"

	"clade/aoe"
	"clade/membership"
)

// exports ties exported snapshots to their volume. An exported snapshot is a Volume to initiators,
// with its own identity, MACs and clients. But the node does not know it: it borrows the Owner of
// its volume, and reads through that one's map.
type exports struct {
	of       *Volume   // of an exported snapshot: its volume
	snapshot [16]byte  // and its id there
	slots    []*Volume // of a volume: one for each of Conf.Exports
}

// Snapshots returns the volume's exported snapshots, in the order of Conf.Exports.
func (v *Volume) Snapshots() []*Volume { return v.shown.slots }

// features returns what IDENTIFY tells of a volume beyond ATA.
func (v *Volume) features() aoe.Features {
	return aoe.Features{Thin: v.Conf.Thin(), ReadOnly: v.shown.of != nil, Rollbacks: v.Conf.Rollbacks()}
}

// exportConf describes an exported snapshot as a volume. It admits the hosts that its volume does.
// The reservation is left out: that keeps writers apart, and a backup is usually made by another
// host.
func exportConf(mv *membership.Volume, x *membership.Export) *membership.Volume {
	d := *mv.Data
	d.ID, d.Size, d.Extents = x.ID, x.SizeBytes, nil // it uses its volume's extents
	c := &membership.Volume{Data: &d, Slot: x.Slot, Name: mv.Name + "@" + x.Name, Identity: x.Identity,
		Strictness: mv.Strictness, Access: mv.Access}
	c.Control.Mask = mv.Control.Mask
	return c
}

// followExports adds, changes and removes the exported snapshots of a volume, until they are those
// of a list. New ones get their owner in the next turn: by then the previous user of the slot has
// left its MACs.
func (v *Volume) followExports(fr *Front, list []membership.Export) {
	was := v.shown.slots
	v.shown.slots = nil
	for _, x := range was {
		if !slices.ContainsFunc(list, func(s membership.Export) bool { return s.ID == x.ID }) {
			x.Owner = nil // its reads that are under way keep their tokens, and get no answers
			fr.Remove(x)
		}
	}
	for i := range list {
		conf := exportConf(v.Conf, &list[i])
		k := slices.IndexFunc(was, func(x *Volume) bool { return x.ID == list[i].ID })
		var x *Volume
		if k >= 0 {
			x = was[k]
		} else {
			x = fr.Add(conf)
			x.shown = exports{of: v, snapshot: list[i].Snapshot}
		}
		fr.Change(x, conf, k < 0)
		v.shown.slots = append(v.shown.slots, x)
	}
	if v.Map != nil {
		v.Map.UpdatePins()
	}
}

// openExports lets the exported snapshots of a volume that is owned here follow its takeover. It
// reports whether one has begun to admit frames.
func (v *Volume) openExports(fr *Front) (opened bool) {
	for _, x := range v.shown.slots {
		if x.Owner == nil {
			x.Owner, x.Epoch, x.opened, x.announcements = v.Owner, v.Epoch, false, announced{}
			x.receive(&fr.Wants, true)
		}
		if v.announcements.activeNs != 0 && x.announcements.activeNs == 0 {
			x.Active(fr.now)
		}
		opened = fr.Open(x) || opened
	}
	return opened
}
