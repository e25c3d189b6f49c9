package front

import (
	"clade/aoe"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// frontend implements mapped.Frontend for one volume.
type frontend struct {
	fr *Front
	v  *Volume
}

func (f *frontend) Wake()                    { f.v.Wake() }
func (f *frontend) NoteUse()                 { f.fr.cache.use(f.fr.now, f.v) }
func (f *frontend) Opened() bool             { return f.v.opened }
func (f *frontend) HandingOff() bool         { return f.v.handoff.beganNs != 0 }
func (f *frontend) Announce()                { f.v.startAnnouncing(f.fr.now) }
func (f *frontend) Finish(c raid.Completion) { f.fr.finish(f.v, c) }
func (f *frontend) AoEHosts() []string       { return f.fr.Clients.open(f.v) }

func (f *frontend) Occupant(slot membership.Slot) string {
	if v := f.fr.slots.get(slot); v != nil {
		return v.Conf.Name
	}
	return ""
}

// admitting reports whether a volume or an exported snapshot takes a host's request now. During a
// handoff they take none, even if its frame cannot be forwarded: the next owner executes the
// forwarded writes last, and would overwrite what was acknowledged here after them (A.4.9).
func (v *Volume) admitting(read bool) bool {
	if of := v.shown.of; of != nil {
		return of.handoff.beganNs == 0 && of.Admitting(read, true)
	}
	return v.handoff.beganNs == 0 && v.Admitting(read, false)
}

// read admits a read of a volume or of an exported snapshot.
func (v *Volume) read(io *raid.IO) {
	if of := v.shown.of; of != nil {
		of.Map.Blocks.ReadOf(io, v.shown.snapshot)
		return
	}
	v.Read(io)
}

// find admits an initiator's question where a thin volume has data, from a byte on.
func (v *Volume) find(token, offset uint64) {
	const sectors = raid.BlockBytes / raid.SectorBytes
	lba := offset / raid.SectorBytes
	v.Map.Blocks.Find(token, blockmap.Range{From: offset / raid.BlockBytes, To: v.Conf.SizeBytes() / raid.BlockBytes},
		func(r blockmap.Range) []byte {
			return aoe.DataRange{From: max(r.From*sectors, lba), To: r.To * sectors}.Sector()
		})
}
