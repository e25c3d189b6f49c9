package sim

import (
	"slices"

	"clade/raid"
	"clade/raid/raidtest"
	"clade/store"
	"clade/store/disktest"
)

// machineImage is a crash-consistent copy of a host, such as a hypervisor's snapshot.
type machineImage struct {
	host    *host
	takenNs int64
	system  *directory // nil: the system disk is not part of the image
	disks   []diskImage
}

type diskImage struct {
	of       *hostDisk
	identity store.Identity
	contents *disktest.Device
	staleAt  map[raid.VolumeID]raid.Seq // it may lack the later batches of these volumes
}

// takeImage copies a host's system disk and all its data disks. The host may be running.
func (h *host) takeImage() *machineImage {
	h.w.note("node %d: image taken", h.index+1)
	image := &machineImage{host: h, takenNs: h.w.sched.nowNs, system: new(h.directory)}
	image.system.log = h.log.Clone()
	for _, d := range h.disks {
		contents := d.dev.Clone(h.w.rnd.Uint64())
		contents.Crash()
		image.disks = append(image.disks, diskImage{d, d.identity(), contents, d.staleVolumes()})
	}
	return image
}

// restore cuts the host's power, and overwrites its disks. The host stays off.
func (image *machineImage) restore() {
	h, w := image.host, image.host.w
	h.halt(true)
	w.count.hit(imageRestored)
	w.note("node %d: restored to %.3f s: system disk %t, %d of %d data disks", h.index+1,
		float64(image.takenNs)/1e9, image.system != nil, len(image.disks), len(h.disks))
	if image.system != nil {
		h.directory = *image.system
		h.log = h.log.Clone()
	}
	for _, x := range image.disks {
		d := x.of
		d.id, d.gen = x.identity.Disk, x.identity.AttachGen
		d.replace(x.contents.Clone(w.rnd.Uint64()))
		d.restored = true
		w.checks.forgetDisk(d)
	}
}

const imageRestored = "image restored"

// durableCommit returns the commit point of a volume that the disk would show after a power loss.
func (d *hostDisk) durableCommit(vol raid.VolumeID) raid.Seq {
	var views []store.VolumeView
	if p := d.h.proc; p != nil && p.driver(d) != nil {
		views = p.driver(d).disk.Inspect(nil)
	} else {
		disk, err := store.Open(d.dev.Clone(0), store.Config{AttachGen: d.gen, CacheBytes: 256 << 10})
		if err != nil {
			d.h.w.fail("a copy of disk %d cannot be opened: %v", d.number, err)
		}
		views = disk.Inspect(nil)
	}
	i := slices.IndexFunc(views, func(v store.VolumeView) bool { return v.Vol == vol && !v.Damaged })
	if i < 0 {
		return 0
	}
	return views[i].Commit
}

// staleVolumes returns the commit points at which volumes have continued without a disk.
func (d *hostDisk) staleVolumes() map[raid.VolumeID]raid.Seq {
	stale := map[raid.VolumeID]raid.Seq{}
	for _, v := range d.h.w.checks.latest {
		if m := v.Data.Member(d.id); m != nil && !m.InSync {
			stale[v.ID()] = m.Stale
		}
	}
	return stale
}

// staleImages returns those of the given disks that were stale in their images, and the commit
// points at which a volume had continued without them.
func (r *restorer) staleImages(vol raid.VolumeID, among func(raid.DiskID) bool) (disks raid.DiskSet, at []raid.Seq) {
	for _, image := range r.images {
		for _, d := range image.disks {
			if seq, stale := d.staleAt[vol]; stale && among(d.identity.Disk) {
				disks, at = disks.With(d.identity.Disk), append(at, seq)
			}
		}
	}
	return disks, at
}

// servableStaleImages returns the commit points of the restored disks that were stale in their
// images, if a surviving log counts them as in sync again, and they suffice to serve the volume.
func (r *restorer) servableStaleImages(vol raid.VolumeID) []raid.Seq {
	disks, staleAt := r.staleImages(vol, func(raid.DiskID) bool { return true })
	logSurvives := slices.ContainsFunc(r.w.hosts, func(h *host) bool { return !r.losesLog(h) })
	for _, v := range r.w.checks.latest {
		if v.ID() == vol && logSurvives && raidtest.Readable(v.Data, disks.And(v.Data.InSync())) {
			return staleAt
		}
	}
	return nil
}
