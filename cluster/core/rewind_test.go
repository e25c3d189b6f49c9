package core

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// surveyRig returns a follower whose 2+1 volume has lost its owner. The test answers for the disks.
func surveyRig(t *testing.T) *rig {
	r := servedBy(t, 3)
	r.release(1)
	r.must(r.takeover(1, 2))
	r.deaf = raid.DiskSet{1, 2, 3}
	r.forget()
	return r
}

// diskAnswers replies to the node's last Fence in the name of a disk.
func (r *rig) diskAnswers(d raid.DiskID, reply raid.DiskReply) {
	for _, p := range r.out.Peers {
		if q, ok := p.Msg.Request.(*raid.ReqFence); ok {
			reply.ID = q.ID
		}
	}
	reply.Disk, reply.To = d, 1
	if d == 1 {
		r.diskSays(reply)
	} else {
		r.from(raid.NodeID(d), wire.PeerMessage{Reply: &reply})
	}
	r.pass(ms)
}

// holdingUpTo returns the reply of a disk that has all batches up to a commit point.
func holdingUpTo(commit raid.Seq, options ...func(*raid.Report)) raid.DiskReply {
	report := &raid.Report{Start: 1, Commit: commit, Applied: commit, EndSeq: commit,
		InSyncList: &raid.InSyncList{Epoch: 1, No: 1, In: raid.DiskSet{1, 2, 3}}}
	for _, change := range options {
		change(report)
	}
	return raid.DiskReply{Kind: raid.RepReport, Vol: 1, Report: report}
}

var (
	diskGone   = raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackGone, Vol: 1}
	planRewind = wire.AdminRequest{Kind: wire.KindPlanRewind, Vol: 1}
)

func damaged(r *raid.Report) { r.Damaged = true }

func TestASurveyWaitsForAnAnswerOfEachDisk(t *testing.T) {
	r := surveyRig(t)
	call := r.ask(planRewind)
	r.diskAnswers(1, holdingUpTo(5))
	r.diskAnswers(2, holdingUpTo(5))
	r.diskAnswers(3, raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackFence, Vol: 1})
	r.diskAnswers(3, raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackGone, Vol: 2})
	r.expectReply(call, waits)
	r.edit(1, func(v *membership.Volume) { v.Data.Ver++ }) // the earlier answers may be outdated
	r.diskAnswers(3, diskGone)
	r.expectReply(call, waits)
	for d := range raid.DiskID(3) {
		r.diskAnswers(d+1, diskGone)
	}
	r.expectReply(call, succeeds)
}

func TestWhenASalvageIsOffered(t *testing.T) {
	bad := func(r *raid.Report) { r.BadBlocks = true }
	flawed := [3]raid.DiskReply{holdingUpTo(5, bad), holdingUpTo(5), holdingUpTo(4, damaged)}
	sound := [3]raid.DiskReply{holdingUpTo(5), holdingUpTo(5), holdingUpTo(4, damaged)}
	for name, c := range map[string]struct {
		prepare func(*rig)
		replies [3]raid.DiskReply
		offered bool
	}{
		"enough disks are sound":     {func(*rig) {}, sound, false},
		"one of them has bad blocks": {func(*rig) {}, flawed, true},
		"the volume is active": {func(r *rig) { r.edit(1, func(v *membership.Volume) { v.Data.Active = true }) },
			sound, true},
		"before the upgrade": {func(r *rig) { r.n.State().FeatureLevel = int(membership.CapSalvage) - 1 }, flawed,
			false},
	} {
		t.Run(name, func(t *testing.T) {
			r := surveyRig(t)
			c.prepare(r)
			call := r.ask(planRewind)
			for i, reply := range c.replies {
				r.diskAnswers(raid.DiskID(i+1), reply)
			}
			plan := r.replies[call].Rewind
			r.expect("the disks of a rewind", plan.Disks, raid.DiskSet{1, 2})
			r.expect("a salvage is offered", len(plan.Salvage) > 0, c.offered)
		})
	}
}

// Disks 1 and 2 of a 2+2 volume were dropped at batch 5. Disks 3 and 4 went on to batch 9.
func TestARewindErasesNewerWritesOnlyIfTheyAreOfNoUse(t *testing.T) {
	all := func(r *raid.Report) { r.InSyncList.In = raid.DiskSet{1, 2, 3, 4} }
	later := func(r *raid.Report) { r.InSyncList.No, r.InSyncList.In = 2, raid.DiskSet{3, 4} }
	old, newer := holdingUpTo(5, all).Report, holdingUpTo(9, later).Report
	broken := holdingUpTo(9, later, damaged).Report
	type reports = map[raid.DiskID]*raid.Report
	for name, c := range map[string]struct {
		reports reports
		change  func(*membership.Volume)
		want    wire.RewindPlan
	}{
		"one newer disk is left": {reports: reports{1: old, 2: old, 3: newer},
			want: wire.RewindPlan{Why: "that would erase the newer writes on disk 3"}},
		"that disk is damaged": {reports: reports{1: old, 2: old, 3: broken},
			want: wire.RewindPlan{Disks: raid.DiskSet{1, 2}}},
		"a block map cannot mix old and new data": {reports{1: old, 2: old, 3: newer},
			func(v *membership.Volume) { v.Pool = &membership.Pool{} }, wire.RewindPlan{Disks: raid.DiskSet{1, 2}}},
		"no disk is lost, but one has lost writes": {reports: reports{1: old, 2: old, 3: newer, 4: broken},
			want: wire.RewindPlan{Disks: raid.DiskSet{1, 2}}},
		"there is no old data": {reports: reports{3: newer},
			want: wire.RewindPlan{Why: "too few of the available disks hold old data"}},
		"a fork names the disks that have not answered": {reports{3: newer},
			func(v *membership.Volume) { v.Data.Fork = raid.Fork{Disk: 3, Epoch: 1, Commit: 9} },
			wire.RewindPlan{Why: "too few of the available disks hold the original data",
				Sides: raid.Sides{Original: 9, Restored: 5}, Unheard: raid.DiskSet{1, 2, 4}}},
	} {
		v := &membership.Volume{Data: &raid.Volume{Layout: raid.Layout{K: 2, M: 2}, Epoch: 1, LastActive: 1,
			Extents: []raid.Extent{{Regions: 1, Shards: []raid.Placement{{Disk: 1}, {Disk: 2}, {Disk: 3}, {Disk: 4}}}},
			Members: []raid.Member{{Disk: 1, Since: 1, Stale: 5}, {Disk: 2, Since: 1, Stale: 5},
				{Disk: 3, Since: 1, InSync: true}, {Disk: 4, Since: 1, InSync: true}}}}
		if c.change != nil {
			c.change(v)
		}
		survey := rewindSurvey{reports: c.reports}
		expectSame(t, name, *survey.reply(v).Rewind, c.want)
	}
}
