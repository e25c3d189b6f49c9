package sim

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/raidtest"
	"clade/store"
)

// intervene handles two outcomes of a recovery that Clade rightly leaves to an operator. It is
// called when the cluster has not healed automatically, and reports whether it found either one.
// The operator gets one such chance in a run.
func (o *operator) intervene() bool {
	s := o.w.newestState()
	if !o.w.shape.recovers || s == nil || o.intervened {
		return false
	}
	replaced := o.replaceWithForgottenDisk(s)
	forced := o.abandonDamagedDisks(s)
	o.intervened = replaced || forced
	return o.intervened
}

// replaceWithForgottenDisk runs `clade disk replace` for a disk that the recovery has not found, if
// a machine has a disk that is newer than the recovered metadata. In seed 9009589, a failed disk is
// replaced by a spare, formatted and added again just before the disaster. The recovered cluster
// knows only the disk's previous identity, and never replaces a detached disk automatically.
func (o *operator) replaceWithForgottenDisk(s *membership.State) bool {
	w := o.w
	i := slices.IndexFunc(s.Disks, func(d membership.Disk) bool { return d.Node == 0 && s.UsedMiB(d.ID) > 0 })
	if i < 0 {
		return false
	}
	lost := s.Disks[i]
	for _, h := range w.hosts {
		for _, d := range h.disks {
			forgotten := h.proc != nil && d.cluster != w.cluster && s.DiskUUID(d.uuid) == nil
			if !w.history.exempt.when(forgottenDisk, forgotten) {
				continue
			}
			d.id, d.gen, d.cluster = 0, 0, w.cluster
			d.replace(blank(d))
			w.checks.tookOver(s, d, lost.ID)
			add := w.diskAdd(d)
			o.want(&task{
				what: fmt.Sprintf("disk %d replaces the missing disk %d", d.number, lost.ID),
				done: func(s *membership.State) bool { return s.DiskUUID(d.uuid) != nil },
				next: func(*membership.State) wire.AdminRequest {
					return proposal("disk_replace", &membership.DiskReplace{Disk: lost.ID, Gen: lost.AttachGen,
						Node: add.Node, UUID: add.UUID, CapacityMiB: add.CapacityMiB, Label: add.Label})
				},
				then: func() { h.proc.disks.use(d) },
			})
			return true
		}
	}
	return false
}

// abandonDamagedDisks forces the volumes that wait for a disk which was damaged between the
// recovery and their first activation. If that disk is half of a mirror, it may have
// taken writes alone, and the record of that would be lost with the metadata and its journal.
func (o *operator) abandonDamagedDisks(s *membership.State) (found bool) {
	w := o.w
	for _, v := range s.Volumes {
		var damaged raid.DiskSet
		for _, id := range v.Data.Disks() {
			d := w.driverOf(id)
			if d != nil && w.shape.damage && w.atlas.victim(d.p.index) && slices.ContainsFunc(d.disk.Inspect(nil),
				func(x store.VolumeView) bool { return x.Vol == v.ID() && x.Damaged }) {
				damaged = damaged.With(id)
			}
		}
		servedAlone := raidtest.Readable(v.Data, damaged) || raidtest.ReadableAfterCutover(v.Data, damaged)
		if !w.history.exempt.when(damagedBeforeActive, v.Data.Unsure && len(damaged) > 0 && servedAlone) {
			continue
		}
		found = true
		o.want(&task{
			what: fmt.Sprintf("slot %d continues without disks %v", v.Slot, damaged),
			done: func(s *membership.State) bool { return s.Volume(v.ID()) == nil || !s.Volume(v.ID()).Data.Unsure },
			next: func(s *membership.State) wire.AdminRequest {
				now := s.Volume(v.ID()).Data
				return proposal("force", &membership.Force{Vol: now.ID, Epoch: now.Epoch, Ver: now.Ver, Gone: damaged})
			},
		})
	}
	return found
}
