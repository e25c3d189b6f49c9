package core

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/owner"
)

// rewindSurvey collects the disks' reports for a wire.KindPlanRewind request. It asks with a Fence
// for the volume's present epoch, which changes no data and excludes no owner that Raft has not
// replaced already.
type rewindSurvey struct {
	id      uint64                       // of its Fences; 0: it has not begun
	ver     uint64                       // of the volume
	reports map[raid.DiskID]*raid.Report // nil for a disk that its node cannot use
}

// surveyStep asks the disks that have yet to report, or answers the request.
func (n *Node) surveyStep(r wire.AdminRequest) {
	s := n.group.State()
	v := s.Volume(r.Vol)
	if v == nil {
		n.adminEnd(r, wire.Failed(errVolumeGone))
		return
	}
	i := slices.IndexFunc(n.admin.open, func(a adminOpen) bool { return a.is(&r) })
	if i < 0 {
		return
	}
	survey := &n.admin.open[i].survey
	if survey.id == 0 || survey.ver != v.Data.Ver {
		*survey = rewindSurvey{id: n.ready.ids.next(), ver: v.Data.Ver, reports: map[raid.DiskID]*raid.Report{}}
	}
	complete := true
	for _, d := range v.Data.RewindCandidates().And(s.Working()) {
		if _, reported := survey.reports[d]; reported {
			continue
		}
		complete = false
		if !v.HasDeferredShards(d) {
			since := s.Floor(r.Vol).FenceSince(v.Data.Member(d))
			n.routeRequest(&raid.ReqFence{Since: since, Shards: v.Data.ShardsOn(d),
				Envelope: raid.Envelope{Vol: r.Vol, Disk: d, Epoch: v.Data.Epoch, ID: survey.id, From: n.opt.ID}})
		}
	}
	if complete {
		reply := survey.reply(v)
		if s.Has(membership.CapSalvage) && survey.needsSalvage(v, reply.Rewind.Disks) {
			reply.Rewind.Salvage = owner.PlanSalvage(v.Data, s.Floor(r.Vol), survey.reports)
		}
		n.adminEnd(r, reply)
	}
}

// reply returns the plan, and names the disks that were restored from older images.
func (x *rewindSurvey) reply(v *membership.Volume) wire.AdminReply {
	plan := x.plan(v)
	for _, m := range v.Data.Members {
		if rep := x.reports[m.Disk]; rep != nil && m.Restored(rep) {
			plan.Restored = append(plan.Restored, m.Disk)
		}
	}
	return wire.AdminReply{Volume: v.ID(), Rewind: plan}
}

// needsSalvage reports whether a salvage would keep more than a rewind to some disks. A rewind
// wipes the other disks, so it loses the whole row of each bad block.
func (x *rewindSurvey) needsSalvage(v *membership.Volume, rewind raid.DiskSet) bool {
	sound := slices.DeleteFunc(slices.Clone(rewind), func(d raid.DiskID) bool { return x.reports[d].BadBlocks })
	return len(rewind) == 0 || v.Data.Active || !v.Data.EveryExtentKeeps(sound)
}

// plan judges the reports. A volume without a block map can mix old and new data, so it does not
// discard a disk that has every write.
func (x *rewindSurvey) plan(v *membership.Volume) *wire.RewindPlan {
	out := &wire.RewindPlan{Ver: x.ver}
	out.Disks, out.Why = owner.PlanRewind(v.Data, x.reports)
	if v.Data.Forked() {
		out.Sides = owner.CompareSides(v.Data, x.reports)
		out.Unheard = slices.DeleteFunc(v.Data.Disks(), func(d raid.DiskID) bool { return x.reports[d] != nil })
		return out
	}
	answering := slices.DeleteFunc(v.Whole(), func(d raid.DiskID) bool { return x.reports[d] == nil })
	if v.Data.EveryExtentKeeps(answering) { // no disk is lost, but some went back in time
		return out
	}
	for _, d := range v.Whole().Minus(out.Disks) {
		if len(out.Disks) > 0 && v.Pool == nil && x.reports[d] != nil && !x.reports[d].Damaged {
			return &wire.RewindPlan{Ver: x.ver, Why: fmt.Sprintf("that would erase the newer writes on disk %d", d)}
		}
	}
	return out
}

// surveyed takes a disk's reply if a survey has asked for it.
func (t *adminTable) surveyed(r *raid.DiskReply) bool {
	if r.ID == 0 || (r.Kind != raid.RepReport && r.Kind != raid.RepNack) {
		return false
	}
	for i := range t.open {
		a := &t.open[i]
		if a.survey.id != r.ID || a.req.Vol != r.Vol {
			continue
		}
		if r.Kind == raid.RepReport || r.Nack == raid.NackGone {
			a.survey.reports[r.Disk] = r.Report
			a.sent = 0 // the next tick continues the request
		}
		return true
	}
	return false
}
