package store

import (
	"clade/raid"
	"clade/store/device"
)

// A checkpoint's appendix has the evidence with which lost writes are found after a power cut. It
// follows the lists behind the image, where older releases do not read:
//
//	length u32, and journal entries with the other disks' acknowledgements (peeracks.go)
//	the pages that were written recently (recentwrites.go)

// appendixRef locates an appendix in its image slot. The zero value means that there is none.
type appendixRef struct{ off, length, crc uint32 }

// appendixShare limits the list of recent pages to this fraction of the journal. A checkpoint is
// due after a quarter of the journal, so the list adds at most 3 % to the journal's writes.
const appendixShare = 128

// appendix returns the appendix of the checkpoint in progress, for a slot of which used bytes are
// taken and space bytes are left. It stays within the space that no metadata backup may claim.
func (c *checkpoints) appendix(used, space int) []byte {
	space = min(space, int(c.space.stateBytes(0, 0))-used) - pageBytes
	acks := c.cp.peerAcks
	if 4+len(acks) > space {
		acks = nil
	}
	recent := c.pages.listForCheckpoint(min(space-4-len(acks), int(c.jrn.size/appendixShare)))
	if len(acks)+len(recent) == 0 {
		return nil
	}
	var w buf
	w.u32(uint32(len(acks)))
	return append(append(w.b, acks...), recent...)
}

// readAppendix returns the appendix of a checkpoint, and whether it is intact.
func (s *super) readAppendix(dev device.Device) (b []byte, intact bool, err error) {
	a := s.appendix
	if a.length == 0 {
		return nil, true, nil
	}
	b = make([]byte, a.length)
	if err := device.ReadFull(dev, b, s.imageAt(s.image)+int64(a.off)); err != nil {
		return nil, false, err
	}
	if raid.ChecksumOf(b) != a.crc {
		return nil, false, nil
	}
	return b, true, nil
}

// adoptAppendix takes the appendix of the checkpoint from which the disk is opened.
func (d *Disk) adoptAppendix(b []byte) {
	r := view{b: b}
	acks := view{b: r.take(int(r.u32()))}
	for len(acks.b) > 0 && !acks.bad {
		e := acks.entry(new([]uint32))
		d.vols.redoPeerAcks(&e)
	}
	d.pages.recent.adopt(r.b)
}
