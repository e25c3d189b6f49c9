package store

import (
	"clade/raid"
	"clade/store/device"
)

// A hard disk has one head, so a journal write waits for all accesses that are queued before it.
// Reads, write-back and checkpoints therefore each keep at most hardDiskDepth of them queued.
// Long writes go through the journal: a second place would cost a seek for every group, and regions
// that move would fragment their shards.
const (
	hardDiskDepth  = device.PlacesMax
	hardDiskIdleNs = 200_000_000
	// keepAliveNs is how often owners hear from a disk while they wait for its credit.
	keepAliveNs = 1_000_000_000
)

// SetHardDisk changes Config.HardDisk of an open disk.
func (d *Disk) SetHardDisk(hard bool) {
	if d.vols.hardDisk == hard {
		return
	}
	d.vols.hardDisk = hard
	d.vols.pacing.reset()
	d.saved.asked = true // the budget has not counted what was written so far
	for _, v := range d.vols.all {
		if v.stream != 0 {
			d.jrn.offer(v, v.quota.offered)
		}
	}
	d.jrn.seal()
}

// HardDisk reports whether the disk is treated as a hard disk.
func (d *Disk) HardDisk() bool { return d.vols.hardDisk }

// WaitingBlocks returns how many blocks the next group would have if it began now.
func (d *Disk) WaitingBlocks() int { return d.jrn.building.blocks }

// traits returns what the disk tells owners about itself.
func (vs *volumes) traits() uint32 {
	if vs.hardDisk {
		return raid.TraitHardDisk
	}
	return 0
}

// ackTraits returns the traits for an acknowledgement to a volume's owner.
func (vs *volumes) ackTraits(v *volume) uint32 {
	if !vs.hardDisk && len(v.from(releasing)) > 0 {
		return raid.TraitPaced
	}
	return vs.traits()
}

// driveBacklog requests a group if parked records need one and no write brings it: to release
// them, to begin a checkpoint, or to show their owners that the disk still works.
func (d *Disk) driveBacklog() {
	if d.jrn.releasable() != nil && d.jrn.inflight == nil {
		d.jrn.seal()
	}
	if d.vols.checkpointDue() {
		d.saved.ask()
	}
	everyNs := int64(keepAliveNs)
	if !d.vols.hardDisk {
		everyNs = pacedKeepAliveNs
	}
	hung := d.vols.pacing.on && d.jobStuckFor(hungJobNs)
	if d.clockNs-d.busy.keptAliveNs < everyNs || hung {
		return
	}
	d.busy.keptAliveNs = d.clockNs
	for _, v := range d.vols.active {
		if v.stream != 0 && v.nextToRelease() != nil {
			v.quota.unsent = true
			v.activate()
			d.jrn.seal()
		}
	}
}

// copyBacklog copies all records forward if parked ones keep a checkpoint from freeing the journal.
// No job may be writing in place.
func (d *Disk) copyBacklog() error {
	j := &d.jrn
	if d.vols.pacing.on {
		return d.copyUncommitted()
	}
	if !d.vols.hardDisk || j.used() <= j.size/4 || j.distance(j.oldestStart()) <= j.size/4 {
		return nil
	}
	if d.vols.pinned > j.size/8 || !j.fits(d.vols.pinned, j.reserve()) {
		return nil
	}
	if err := d.flush(); err != nil {
		return err
	}
	return j.copyWhile(func() bool { return true })
}

// pagesWithinDepth returns how many of the sorted pages a hard disk writes in about hardDiskDepth
// seek times.
func pagesWithinDepth(pages []*page) int {
	ns := int64(device.SeekNs)
	for i := 1; i < len(pages); i++ {
		ns += min(device.TransferNs(int64(pages[i].chunk-pages[i-1].chunk)*2*pageBytes), device.SeekNs)
		if ns > hardDiskDepth*device.SeekNs {
			return i
		}
	}
	return len(pages)
}
