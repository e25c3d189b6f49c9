package disktest

import (
	"slices"

	"clade/raid"
	"clade/store"
)

// vol returns the volume with this id, or the one that has replaced it.
func (h *History) vol(id raid.VolumeID) *volume { return h.vols[(int(id)-1)%h.Volumes] }

// remake deletes a volume and creates another. In format 3, it takes all the fragmented free space.
func (h *History) remake(old *volume) error {
	if h.rng.IntN(2) == 0 { // otherwise the work in progress continues, and may concern the volume
		if err := h.settle(); err != nil {
			return err
		}
	}
	h.Counts["remake"]++
	regions := []uint32{3, 2}
	if h.Format == Converted && (!h.Long || h.rng.IntN(3) == 0) {
		freeMiB, err := store.CapacityMiB(h.Dev)
		if err != nil {
			return err
		}
		for _, v := range h.vols {
			for _, n := range v.regions {
				if v != old {
					freeMiB -= uint64(n)
				}
			}
		}
		first := 1 + uint32(h.rng.IntN(int(freeMiB)-1))
		regions = []uint32{first, uint32(freeMiB) - first}
	}
	v := newVolume(old.id+raid.VolumeID(h.Volumes), regions...)
	h.vols[slices.Index(h.vols, old)] = v
	h.gone = append(h.gone, old.id)
	h.log("v%d is deleted, v%d made with %v", old.id, v.id, regions)
	if err := h.remove(old.id); err != nil {
		return err
	}
	if err := h.send(v, &raid.ReqShards{Shards: v.shards()}, func(r *raid.DiskReply) error { return expect(r, raid.RepShards) }); err != nil {
		return err
	}
	if err := h.settle(); err != nil {
		return err
	}
	return h.takeover(v)
}

// remove deletes a volume.
func (h *History) remove(id raid.VolumeID) error {
	return h.send(&volume{id: id}, &raid.ReqDelete{}, func(r *raid.DiskReply) error { return expect(r, raid.RepShards) })
}
