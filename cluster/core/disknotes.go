package core

import (
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/rule"
)

// DiskNotes takes the notes on the local disks, except their pace. It proposes to record the
// hardware that they name.
func (n *Node) DiskNotes(notes []wire.DiskNote) {
	for i := range notes {
		if old := report.NoteOn(n.disks.notes, notes[i].Disk); old != nil {
			notes[i].Pace, notes[i].OthersUs, notes[i].LeftOut = old.Pace, old.OthersUs, old.LeftOut
		}
		s := n.group.State()
		hardware := notes[i].Hardware
		if d := s.Disk(notes[i].Disk); hardware != nil && d != nil && s.Has(membership.CapDiskHardware) {
			c := &membership.DiskIdentify{Disk: d.ID, Gen: d.AttachGen, Hardware: *hardware}
			_, _ = n.ready.propose(c) // if it is lost, the next notes name the hardware again
		}
	}
	n.disks.notes = notes
}

// DiskPace takes how long a durable write to each local disk takes now, in µs; 0: too few writes to
// tell. It returns the disks that are so slow that volumes should not use them, if the rest can
// still lose another disk. It is called every few seconds.
func (n *Node) DiskPace(nowNs int64, us map[raid.DiskID]uint32) (leaveOut raid.DiskSet) {
	n.tick(nowNs)
	if n.disks.paces == nil {
		n.disks.paces = map[raid.DiskID]*diskPace{}
	}
	n.disks.notes = slices.Clone(n.disks.notes) // heartbeats that are being sent still use the old slice
	w := n.viewOfNodes(nowNs)
	w.Notes = n.disks.notes
	for i := range n.disks.notes {
		x := &n.disks.notes[i]
		now, ok := us[x.Disk]
		if !ok {
			delete(n.disks.paces, x.Disk) // the disk is not in use; another one may take its number
			x.Pace, x.OthersUs, x.LeftOut = wire.Pace{}, 0, false
			continue
		}
		p := n.disks.paces[x.Disk]
		if p == nil {
			p = &diskPace{}
			n.disks.paces[x.Disk] = p
		}
		others := otherPaces(w, x.Disk)
		slow := p.step(now, others)
		p.dispensable++
		if (p.bad == 0 && !slow) || !dispensable(w, x.Disk) {
			p.dispensable = 0
		}
		_, theirs := medianPace(others)
		x.Pace, x.OthersUs, x.LeftOut = p.Pace, 0, slow && p.dispensable >= paceSlow
		if slow {
			x.OthersUs = max(uint32(theirs), 1)
		}
		if x.LeftOut {
			leaveOut = leaveOut.With(x.Disk)
		}
	}
	return leaveOut
}

// otherPaces returns the known paces of the other disks of a disk's class. A hard disk is not slow
// because SSDs are faster (P8).
func otherPaces(w *report.View, except raid.DiskID) (out []wire.Pace) {
	own := w.State.Disk(except)
	for i := range w.State.Disks {
		if d := &w.State.Disks[i]; d.ID != except && (own == nil || d.Class == own.Class || rule.Off("P8")) {
			if x := w.Note(d); x != nil {
				out = append(out, x.Pace)
			}
		}
	}
	return out
}

// dispensable reports whether all volumes could lose another disk if they did without this one.
func dispensable(w *report.View, d raid.DiskID) bool {
	ok := w.Working().Without(d)
	for _, v := range w.State.Volumes {
		if v.Data.Member(d) == nil {
			continue
		}
		if in := v.Whole().And(ok); !v.Data.EveryExtentKeeps(in) || len(report.Needed(v.Data, in)) > 0 {
			return false
		}
	}
	return true
}
