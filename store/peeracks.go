package store

import "clade/raid"

// With each commit point the owner says which batches the volume's other disks have acknowledged.
// The disk keeps the newest one for each of them, until the next epoch starts. A takeover uses them
// to find disks that have lost writes (docs/dev/power-cuts.md).
//
// In the journal they have the form of a Start whose volume id has peerAcksBit set: older releases
// know no such volume, and skip it. A checkpoint stores them in its appendix.
const peerAcksBit raid.VolumeID = 1 << 61

// peerAckBytes is the length of an acknowledgement in the journal.
const peerAckBytes = 24

// peerAcks are the acknowledgements of other disks in a volume's last started epoch.
type peerAcks struct {
	list   []raid.PeerAck
	group  uint64 // the group, counted as in journal.formed, whose entry refers to list
	logged int    // the length of list in that entry
}

// logPeerAcks stores acknowledgements with the next group. A group needs only one entry for each
// volume, because the entry shares the list's memory until the group is formed.
func (j *journal) logPeerAcks(v *volume, more []raid.PeerAck) {
	p := &v.peerAcks
	list, changed := raid.MergeAcks(p.list, more)
	if !changed || (p.group == j.formed+1 && p.logged == len(list)) {
		return
	}
	*p = peerAcks{list: list, group: j.formed + 1, logged: len(list)}
	j.log(entry{kind: entryPeerAcks, vol: v.id, epoch: v.start, acks: list})
}

// peerAcksEntry encodes an entry of the kind entryPeerAcks.
func (w *buf) peerAcksEntry(e *entry) {
	w.entry(&entry{kind: entryStart, vol: e.vol | peerAcksBit, epoch: e.epoch})
	w.b = w.b[:len(w.b)-4] // the length of its history
	w.u32(uint32(len(e.acks)))
	for _, ack := range e.acks {
		w.u64(uint64(ack.Disk))
		w.u64(0)
		w.u64(uint64(ack.Seq))
	}
}

// redoPeerAcks takes acknowledgements from the journal or a checkpoint, if the entry has them.
func (vs *volumes) redoPeerAcks(e *entry) bool {
	if e.kind != entryStart || e.vol&peerAcksBit == 0 {
		return false
	}
	v := vs.find(e.vol &^ peerAcksBit)
	if v == nil || v.start != e.epoch {
		return true
	}
	for _, h := range e.hist {
		v.peerAcks.list, _ = raid.MergeAcks(v.peerAcks.list, []raid.PeerAck{{Disk: raid.DiskID(h.From), Seq: h.End}})
	}
	return true
}

// encodePeerAcks returns the acknowledgements of all volumes as journal entries.
func (vs *volumes) encodePeerAcks() []byte {
	var w buf
	for _, v := range vs.all {
		if len(v.peerAcks.list) > 0 {
			w.peerAcksEntry(&entry{vol: v.id, epoch: v.start, acks: v.peerAcks.list})
		}
	}
	return w.b
}
