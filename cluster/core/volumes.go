package core

import (
	"cmp"
	"iter"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/owner"
)

// volumes are the volumes of the applied state, sorted by id. Its methods concern those whose owner
// is this node.
type volumes []*volume

// of returns the volume with an id, nil if there is none.
func (l volumes) of(id raid.VolumeID) *volume {
	i, ok := slices.BinarySearchFunc(l, id, func(v *volume, id raid.VolumeID) int { return cmp.Compare(v.id, id) })
	if !ok {
		return nil
	}
	return l[i]
}

// ready returns the volumes that do not sleep.
func (l volumes) ready(fr *front.Front) iter.Seq[*volume] { return l.each(fr.Schedule.Ready()) }

// due returns the volumes that a turn has to visit.
func (l volumes) due(fr *front.Front) iter.Seq[*volume] { return l.each(fr.Schedule.Due()) }

func (l volumes) each(scheduled iter.Seq[*front.Volume]) iter.Seq[*volume] {
	return func(yield func(*volume) bool) {
		for v := range scheduled {
			if !yield(l.of(v.ID)) {
				return
			}
		}
	}
}

// tell calls tell for the owners of the volumes that a disk belongs to.
func (l volumes) tell(d raid.DiskID, tell func(*owner.Owner)) {
	for _, v := range l {
		if v.Owner != nil && v.Conf.Data.Member(d) != nil {
			v.WakeSoon()
			tell(v.Owner)
		}
	}
}

// connected tells every owner whether some disks can be reached.
func (l volumes) connected(nowNs int64, disks []raid.DiskID, up bool) {
	for _, d := range disks {
		l.tell(d, func(o *owner.Owner) { o.Connected(nowNs, d, up) })
	}
}

// alive tells the owners which disks belong to nodes that answer: a takeover waits for those only.
func (l volumes) alive(nowNs int64, disks raid.DiskSet) {
	for _, v := range l {
		if v.Owner != nil {
			v.WakeSoon()
			v.Owner.NodeAlive(nowNs, disks)
		}
	}
}

// reply brings a disk's answer to the owner that asked.
func (l volumes) reply(nowNs int64, r *raid.DiskReply) {
	if v := l.of(r.Vol); v != nil && v.Owner != nil {
		v.WakeSoon() // a disk that has returned answers thousands of owners simultaneously
		v.Owner.Reply(nowNs, r)
	}
}

// release makes an owner release a volume that the leader wants to delete.
func (l volumes) release(nowNs int64, m wire.ReleaseVolume) {
	if v := l.of(m.Vol); v != nil && v.Owner != nil && v.Epoch == m.Epoch {
		v.Wake()
		v.Owner.Release(nowNs)
	}
}

// noSpace returns the volumes for which local disks refuse to make shards.
func (l volumes) noSpace(fr *front.Front) []wire.NoSpaceReport {
	var out []wire.NoSpaceReport
	for v := range l.ready(fr) {
		for i := range v.making {
			if why := v.making[i].why; why != "" {
				out = append(out, wire.NoSpaceReport{Vol: v.ID, Why: why})
			}
		}
	}
	return out
}

func (v *volume) report(nowNs int64, san *sanpaths.Watch) wire.VolumeReport {
	if v.Conf.Data.Active {
		v.behind = nil
	}
	r := wire.VolumeReport{Vol: v.ID, Epoch: v.Epoch, FenceSeen: v.fence, Behind: v.behind}
	if v.Owner != nil {
		s := v.Owner.Status()
		r.State, r.Suspended, r.Resync, r.Scrub, r.Commit, r.Awaited = s.State, s.Suspended, s.Resync, s.Scrub,
			s.Commit, s.Awaited
		r.Unreached, r.CalmNs, r.Pool = san.Unreached(nowNs, v.MACs()), v.CalmNs(nowNs), v.SpaceReport()
		r.Move = s.Move
		if behind := v.Owner.Behind(); len(behind) > 0 {
			r.Behind = behind
		}
		if fork, ok := v.Owner.UnrecordedFork(); ok {
			r.Fork = fork
		}
		r.Throttle = v.Throttle(nowNs)
	}
	v.reportStop(&r)
	return r
}
