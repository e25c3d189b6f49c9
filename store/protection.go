package store

import "clade/raid"

// protects reports whether the disk knows of committed writes that the volume's history has lost.
// It may hold their only copy. v may be nil.
func (d *Disk) protects(v *volume, p raid.Protection) bool {
	if v == nil || raid.AwaitsWipe(d.super.Disk, v.start, v.damaged, v.inSyncList) {
		return false
	}
	return p.Covers(raid.Fork{Disk: d.super.Disk, Epoch: v.start, Commit: v.commit}, v.inSyncList)
}

// refuseToDiscard refuses a request that would begin to erase protected writes.
func (d *Disk) refuseToDiscard(out []raid.DiskReply, v *volume, r raid.DiskRequest) []raid.DiskReply {
	rep := d.nack(r, raid.NackNewer, "")
	rep.Fence, rep.Commit = v.start, v.commit
	return append(out, rep)
}
