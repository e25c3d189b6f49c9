package front

import (
	"slices"

	"clade/aoe"
	"clade/cluster/core/mapped"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/owner"
)

// Volume is one volume as initiators see it. All volumes of the cluster are here, because frames
// for one that moves may come to any node.
type Volume struct {
	mapped.Volume

	FreeNs int64 // when the previous owner's end applied here; 0: the volume has a living owner

	IO wire.IOCounters // what this process has served, in all epochs

	access       access
	writers      writers
	reservations reservationQueue
	limiter      limiter
	scheduled    scheduled

	shown         exports
	target        aoe.Target
	macs          [][]aoe.MAC // by path: the serving MACs
	joined        bool        // this node receives what is sent to them
	announcements announced
	heard         heard

	strict   bool         // Conf.Strict when the owner started
	opened   bool         // the owner admits requests: frames go straight to it
	early    []earlyFrame // frames received before that (A.4.12)
	handoff  handoff
	queued   map[Host]int // requests in progress by initiator
	controls []*pendingControl
	placed   backupWait // for metadata backups of its newest extents' placement
	settings backupWait // for backups of its config string, mask and reservation

	backedUpBytes uint64 // while placed waits
}

// heard is when initiators were heard last.
type heard struct {
	spokeNs int64
	askedNs int64 // the last request other than a write
	calmNs  int64 // since when they were heard without a gap

	usedNs int64 // the last read or write, also by this node; 0: none
	cached bool  // it was in use when the cache was last divided
}

// hear wakes the volume for a host's request.
func (v *Volume) hear(nowNs int64) {
	v.Wake()
	if v.heard.spokeNs == 0 || nowNs-v.heard.spokeNs > second {
		v.heard.calmNs = nowNs
	}
	v.heard.spokeNs = nowNs
}

// Add makes a volume known. Change has to follow.
func (fr *Front) Add(mv *membership.Volume) *Volume {
	v := &Volume{queued: map[Host]int{}, macs: make([][]aoe.MAC, fr.cfg.Paths)}
	v.Volume = fr.Mapped.NewVolume(mv, &frontend{fr, v})
	v.target.Identity = aoe.Identity{Shelf: fr.Known.Addresses.Shelf(mv.Slot), Slot: mv.Slot.Minor(),
		Sectors: mv.SizeBytes() / raid.SectorBytes,
		Serial:  mv.Identity.Serial,
		Model:   mv.Identity.Model, Firmware: mv.Identity.Firmware, BufCount: mv.Identity.BufCount,
		FirmwareWord: mv.Identity.FirmwareWord,
		SectorCount:  fr.Known.SectorCount}
	v.target.Blank, v.scheduled.in = v.blank, &fr.Schedule
	fr.setMACs(v)
	i, _ := fr.index(v.ID)
	fr.vols = slices.Insert(fr.vols, i, v)
	*fr.slots.at(mv.Slot) = v
	return v
}

// Remove forgets a volume that was deleted.
func (fr *Front) Remove(v *Volume) {
	v.followExports(fr, nil)
	if v.Owner != nil {
		fr.abandon(v)
		v.Stop()
		fr.cache.stale = true
	}
	v.receive(&fr.Wants, false)
	fr.Schedule.remove(v)
	if i, ok := fr.index(v.ID); ok {
		fr.vols = slices.Delete(fr.vols, i, i+1)
	}
	if fr.slots[v.Conf.Slot] == v {
		fr.slots[v.Conf.Slot] = nil
	}
	fr.Schedule.wakeParent(v)
	v.FollowFamily(v.Conf)
}

// Change takes a volume's new replicated state; first says that this process hears of the volume
// for the first time.
func (fr *Front) Change(v *Volume, mv *membership.Volume, first bool) {
	v.Wake()
	fr.followConf(v, mv, first)
	was := v.Conf
	v.Conf = mv
	if was.Access.ShutOut != mv.Access.ShutOut {
		v.announcements.wantedNs = fr.now
	}
	fr.setMACs(v)
	v.target.Identity.Sectors, v.target.Identity.Features = mv.SizeBytes()/raid.SectorBytes, v.features()
	v.followExports(fr, mv.Exports)
	fr.Schedule.wakeParent(v)
	v.FollowFamily(was)
}

// setMACs updates the serving MACs. MACs are only ever added.
func (fr *Front) setMACs(v *Volume) {
	for p := range v.macs {
		for i := len(v.macs[p]); i < v.Conf.Identity.MACsPerPath(); i++ {
			m := fr.Known.Addresses.MAC(v.Conf.Slot, p, i)
			v.macs[p] = append(v.macs[p], m)
			if v.joined {
				fr.Wants.Links = append(fr.Wants.Links, LinkChange{Path: p, MAC: m, Join: true})
				v.startAnnouncing(fr.now)
			}
		}
	}
}

// self returns the MAC that answers a frame sent to dst on a path: dst, if it serves the volume
// there, otherwise the first.
func (v *Volume) self(path int, dst aoe.MAC) aoe.MAC {
	if slices.Contains(v.macs[path], dst) {
		return dst
	}
	return v.macs[path][0]
}

// MACs returns the serving MACs by path.
func (v *Volume) MACs() [][]aoe.MAC { return v.macs }

// framesMax returns how many frames of one initiator may wait: its windows for all MACs of all
// paths, which may share one wire. A time-out closes the window of one MAC only, so the others may
// fill again while the timed-out frames are still here.
func (v *Volume) framesMax() int {
	return int(v.target.Identity.BufCount) * (2*v.Conf.Identity.MACsPerPath()*len(v.macs) - 1)
}

// CalmNs returns for how long initiators have been heard without a gap; 0: none is heard now.
func (v *Volume) CalmNs(nowNs int64) int64 {
	if v.heard.spokeNs == 0 || nowNs-v.heard.spokeNs >= 3*second {
		return 0
	}
	return nowNs - v.heard.calmNs
}

// Take begins to own a volume in a new epoch. The MACs are joined immediately, to receive frames
// that initiators send meanwhile. They are executed only after Activate (B: L3).
func (fr *Front) Take(v *Volume, cfg owner.Config) {
	v.Wake()
	fr.Schedule.noteTakeover()
	cfg.Node, cfg.Strict, cfg.Blocks, cfg.Scheduler = fr.cfg.Node, v.Conf.Strict, &fr.blocks, &fr.scheduler
	cfg.Contents = owner.Contents{Written: writtenBy, Recognizes: blockmap.Recognizes}
	v.strict = cfg.Strict
	v.handoff.freeNs = v.FreeNs
	v.handoff.overNs = 0 // otherwise it could forward a write, and then execute a newer one (A.4.9)
	fr.scheduler.Classes.Of = fr.Known.classOf
	v.Start(owner.New(cfg, v.Conf.Data, fr.now))
	fr.cache.stale = true
	v.early, v.opened, v.announcements = nil, false, announced{repeatedNs: v.announcements.repeatedNs,
		wantedNs: v.announcements.wantedNs}
	v.receive(&fr.Wants, true)
}

// StrictChanged reports whether the volume is served in another mode than it now asks for. Only a
// new owner changes the mode, because reads and caches of the old mode must not outlive it.
func (v *Volume) StrictChanged() bool { return v.strict != v.Conf.Strict && v.Serving() }

// Drop ends an owner that is gone: there is another epoch, or our term is over.
func (fr *Front) Drop(v *Volume) {
	v.Wake()
	for _, x := range v.shown.slots {
		fr.Drop(x)
	}
	fr.abandon(v)
	v.Stop()
	v.early = nil
	v.announcements.nextNs = 0
	fr.cache.stale = true
	v.controls = nil
	clear(v.queued)
	fr.ownerChanged(v)
}

// Step lets time pass for a volume's owner, or for what is left to do after it.
func (fr *Front) Step(v *Volume) {
	v.scheduled.visited = true
	if v.Owner == nil {
		if v.handoff.overNs != 0 && fr.now-v.handoff.overNs >= IntakeAgeNs { // switches have learned who serves it now
			v.handoff.overNs = 0
			v.receive(&fr.Wants, false)
		}
		return
	}
	if v.handoff.beganNs != 0 {
		v.releaseWhenDrained(fr.now)
	}
	v.Owner.Tick(fr.now)
	fr.stepReservations(v)
	if v.Map != nil {
		v.Maintain()
	}
}
