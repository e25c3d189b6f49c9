package core

import (
	"testing"

	"clade/cluster/core/front"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// fullDisks returns a cluster without free space, and its three thin volumes.
func fullDisks(t *testing.T) (*membership.State, []poolView) {
	c := threeNodes(t)
	var pools []poolView
	for slot := range membership.Slot(3) {
		create := statetest.Create(slot, 2, 1, 1024)
		create.Thin = true
		pools = append(pools, poolView{conf: c.State.Volume(c.Must(1, create).Volume)})
	}
	for i := range c.State.Disks {
		c.State.Disks[i].CapacityMiB = c.State.UsedMiB(c.State.Disks[i].ID)
	}
	return c.State, pools
}

func offering(step wire.ReclaimStep, oldestMs int64) wire.PoolReport {
	return wire.PoolReport{Offer: wire.Offer{Step: step, OldestMs: oldestMs}}
}

func growing(v *membership.Volume) { v.Growth = &membership.Growth{} }

func TestWhichVolumeReleasesSpaceForWhich(t *testing.T) {
	type reports = [3]wire.PoolReport
	short, relieving := wire.PoolReport{Short: true}, wire.PoolReport{Short: true, Relieves: true}
	unused, snapshot := offering(wire.ReclaimUnused, 0), offering(wire.ReclaimSnapshot, 5)
	points := offering(wire.ReclaimPoints, 0)
	primary := func(expendable bool) wire.PoolReport {
		return wire.PoolReport{Short: true, Replication: &replication.Report{Expendable: expendable}}
	}
	s, pools := fullDisks(t)
	turn := func() (needyAndGiver []raid.VolumeID) {
		if needy, giver := neediest(s, pools); giver != nil {
			return []raid.VolumeID{needy.conf.ID(), giver.conf.ID()}
		}
		return nil
	}
	for name, c := range map[string]struct {
		reports reports
		want    string
	}{
		"no volume is short":           {reports{{}, snapshot}, "[]"},
		"the cheaper step comes first": {reports{short, snapshot, unused}, "[1 3]"},
		"the older snapshot goes first": {reports{short, snapshot,
			offering(wire.ReclaimSnapshot, 4)}, "[1 3]"},
		"the newer snapshot stays":           {reports{short, snapshot, offering(wire.ReclaimSnapshot, 6)}, "[1 2]"},
		"a volume does not give to itself":   {reports{{Short: true, Offer: unused.Offer}}, "[]"},
		"own snapshots before others'":       {reports{relieving, snapshot}, "[]"},
		"unused space before own snapshots":  {reports{relieving, unused}, "[1 2]"},
		"a volume without snapshots first":   {reports{relieving, short, unused}, "[2 3]"},
		"own recovery points before others'": {reports{primary(true), points}, "[]"},
		"own backups before others' points": {reports{{Short: true, BackupExpendable: true},
			points}, "[]"},
		"others' snapshots before own points":                      {reports{primary(true), snapshot}, "[1 2]"},
		"own points that would not help":                           {reports{primary(false), points}, "[1 2]"},
		"no points are discarded while a short volume has its own": {reports{primary(true), short, points}, "[]"},
	} {
		for i := range pools {
			pools[i].PoolReport = c.reports[i]
		}
		expectSame(t, name, turn(), c.want)
	}
	pools[0].PoolReport, pools[1].PoolReport, pools[2].PoolReport = short, snapshot, wire.PoolReport{}
	idle := pools[0].conf
	pools[0].conf = edited(idle, growing)
	expectSame(t, "the short volume is growing", turn(), "[]")
	pools[0].conf = idle
	for i := range s.Disks {
		s.Disks[i].CapacityMiB += 100
	}
	expectSame(t, "the disks have space", turn(), "[]")
}

func TestAFullClassDoesNotHoldUpAnother(t *testing.T) {
	c := ssdsAndHardDisks(t)
	var pools []poolView
	for i, class := range []string{"ssd", "hdd", "hdd"} {
		create := statetest.Create(membership.Slot(i), 2, 1, 1024)
		create.Thin, create.Class = true, membership.NamedClass(class)
		pools = append(pools, poolView{conf: c.State.Volume(c.Must(1, create).Volume)})
	}
	for i := range c.State.Disks {
		c.State.Disks[i].CapacityMiB = c.State.UsedMiB(c.State.Disks[i].ID)
	}
	pools[0].Short, pools[1].Short = true, true
	pools[2].PoolReport = offering(wire.ReclaimUnused, 0)
	if needy, _ := neediest(c.State, pools); needy != &pools[1] {
		t.Errorf("space is released for %+v", needy)
	}
	pools[0].Bytes = 90 << 20
	expectSame(t, "MiB that hard disks reserve for SSDs", reservedMiB(c.State, pools[1].conf, pools), 0)
}

func TestAShortVolumeDeletesItsSnapshotsOnlyAfterCheaperSteps(t *testing.T) {
	_, pools := fullDisks(t)
	own := pools[0].conf
	for name, c := range map[string]struct {
		own, other wire.ReclaimStep
		conf       *membership.Volume
		waits      bool
	}{
		"another volume has unused space": {0, wire.ReclaimUnused, own, true},
		"it has only snapshots":           {0, wire.ReclaimSnapshot, own, false},
		"it offers nothing":               {0, 0, own, false},
		"only this volume offers space":   {wire.ReclaimUnused, 0, own, false},
		"this volume waits for a disk":    {0, wire.ReclaimUnused, edited(own, growing), false},
	} {
		pools[0].Offer.Step, pools[1].Offer.Step = c.own, c.other
		var g poolGrowth
		expectSame(t, name, g.waitsForOthers(second, c.conf, pools, wire.ReclaimSnapshot), c.waits)
	}
	var g poolGrowth
	pools[1].Offer.Step = wire.ReclaimUnused
	g.waitsForOthers(second, own, pools, wire.ReclaimSnapshot)
	pools[1].Offer.Step = 0
	expectSame(t, "the space was just released", g.waitsForOthers(2*second, own, pools, wire.ReclaimSnapshot), true)
	g.askedNs = 2 * second
	expectSame(t, "the volume has not got it", g.waitsForOthers(2*second, own, pools, wire.ReclaimSnapshot), false)
}

// The other volume has used all of its 9000 MiB, so it needs another 1000 to stay below 90 %.
func TestHowMuchACopyLeavesToAnotherVolume(t *testing.T) {
	s, pools := fullDisks(t)
	role := func(role replication.Role) *replication.Report { return &replication.Report{Role: role} }
	pools[0].PoolReport = wire.PoolReport{Bytes: 90000 << 20, Snapshots: 1} // the copy's own volume
	pools[1].conf = edited(pools[1].conf, func(v *membership.Volume) { v.Pool.SizeBytes = 1 << 20 })
	for name, c := range map[string]struct {
		report wire.PoolReport
		mib    int
	}{
		"it has snapshots":               {wire.PoolReport{Snapshots: 1}, 1000},
		"it will have snapshots":         {wire.PoolReport{Schedule: wire.Schedule{Daily: 1}}, 1000},
		"it cannot use more than it has": {wire.PoolReport{}, 0},
		"it has enough free space":       {wire.PoolReport{Snapshots: 1, FreeBytes: 1000 << 20}, 0},
		"it receives a copy itself":      {wire.PoolReport{Snapshots: 1, Receiving: true}, 0},
		"it is a replica":                {wire.PoolReport{Snapshots: 1, Replication: role(replication.Replica)}, 0},
		"it is a primary":                {wire.PoolReport{Snapshots: 1, Replication: role(replication.Primary)}, 1000},
	} {
		pools[1].PoolReport = c.report
		pools[1].Bytes = 9000 << 20
		expectSame(t, name, reservedMiB(s, pools[0].conf, pools), c.mib)
	}
}

func TestOnlyACurrentOfferCounts(t *testing.T) {
	for name, c := range map[string]struct {
		offer wire.ReclaimStep
		then  func(*rig)
		want  wire.ReclaimStep
	}{
		"a current offer":   {wire.ReclaimCopy, func(*rig) {}, wire.ReclaimCopy},
		"its owner is down": {wire.ReclaimCopy, func(r *rig) { r.silence(3); r.pass(report.NodeDownNs) }, 0},
		"it has no owner": {wire.ReclaimCopy,
			func(r *rig) { r.edit(1, func(v *membership.Volume) { v.Data.Owner = 0 }) }, 0},
		"its pool has grown": {wire.ReclaimCopy,
			func(r *rig) { r.edit(1, func(v *membership.Volume) { v.Pool.Parts = []uint64{1, 2} }) }, 0},
		"its pool is shrinking": {wire.ReclaimSnapshot, func(r *rig) {
			r.edit(1,
				func(v *membership.Volume) { v.Pool.Shrink = &membership.Shrink{Stage: membership.ShrinkLeaving} })
		}, wire.ReclaimUnused},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.serveAt(r.create(thinly), 3)
			r.create()
			r.say(3, reporting(wire.VolumeReport{Vol: 1,
				Pool: &wire.PoolReport{Parts: 1, Offer: wire.Offer{Step: c.offer}}}))
			c.then(r)
			pools := r.n.vols.poolViews(r.now, r.n.State(), &r.n.book)
			r.expect("volumes with a pool", len(pools), 1)
			r.expect("the offer", pools[0].Offer.Step, c.want)
		})
	}
}

// Volume 1 is served here, and volume 2 by node 3.
func TestAnOwnerFollowsThePressureOnOtherVolumes(t *testing.T) {
	r := following(t)
	r.serveAt(r.create(thinly), 1)
	r.serveAt(r.create(thinly), 3)
	r.create(thinly)
	reports := func(free uint64, short bool) {
		pool := &wire.PoolReport{Parts: 1, Bytes: 900 << 20, FreeBytes: free << 20, Snapshots: 1, Short: short}
		r.says[3] = reporting(wire.VolumeReport{Vol: 2, Pool: pool})
		r.pass(2 * reclaimEveryNs)
	}
	own := &r.n.vols.of(1).pool
	reports(500, true)
	r.expect("it holds back for a short volume", own.othersShort, true)
	reports(0, false)
	r.expect("MiB that it leaves to a full pool", own.reservedMiB, 100)
	r.says[2] = missedChange
	reports(500, false)
	r.expect("MiB while another report is unknown", own.reservedMiB, 100)
	r.silence(2)
	r.leader = 3
	r.pass(report.NodeDownNs + reclaimEveryNs)
	r.expect("MiB when the pressure is over", own.reservedMiB, 0)
	reports(0, true)
	r.release(1)
	reports(500, false)
	r.expect("MiB for its next time as the owner", own.reservedMiB, 0)
}

func TestWhichReportsAreFollowedClosely(t *testing.T) {
	pool := func(p wire.PoolReport) wire.VolumeReport {
		p.Bytes, p.FreeBytes = 100, 50
		return wire.VolumeReport{Pool: &p}
	}
	for name, c := range map[string]struct {
		report wire.VolumeReport
		want   bool
	}{
		"a half empty pool": {pool(wire.PoolReport{}), false},
		"a set gives way": {pool(wire.PoolReport{SetEvictions: wire.SetEvictions{Evicting: &membership.SetID{}}}),
			true},
		"a recent limit": {wire.VolumeReport{Throttle: wire.Throttle{Lately: true}}, true},
	} {
		var set reportSet
		set.put(0, &c.report)
		expectSame(t, name, len(set.notable) > 0, c.want)
	}
}

func TestAMemberOfAGroupSeesItsSiblingsPools(t *testing.T) {
	r := following(t)
	for _, options := range [][]func(*membership.Create){{thinly}, {}, {thinly}, {thinly}} {
		r.create(options...)
	}
	r.must(&membership.GroupCreate{Name: "g", Volumes: []raid.VolumeID{1, 2, 3}})
	pools := r.n.vols.poolViews(r.now, r.n.State(), &r.n.book)
	if got := siblingReports(r.n.State(), 1, pools); len(got) != 1 || got[0] != &pools[1].PoolReport {
		t.Errorf("the siblings are %v, want only volume 3", got)
	}
}

// Otherwise a cancelled flatten could discard the last readable copy of a block.
func TestAFlattenGivesWayOnlyIfItsParentIsHealthy(t *testing.T) {
	all := raid.DiskSet{1, 2, 3}
	origin := func(c wire.CloneReport) wire.VolumeReport {
		return wire.VolumeReport{Pool: &wire.PoolReport{Clone: &c}}
	}
	for name, c := range map[string]struct {
		event               func(*rig)
		works               raid.DiskSet
		report              wire.VolumeReport
		healthy, unreported bool
	}{
		"a healthy parent":           {works: all, healthy: true},
		"a parent that is a clone":   {works: all, report: origin(wire.CloneReport{}), healthy: true},
		"its own origin is missing":  {works: all, report: origin(wire.CloneReport{Missing: true})},
		"its own origin is damaged":  {works: all, report: origin(wire.CloneReport{Unreadable: true})},
		"it has lost rows":           {works: all, report: wire.VolumeReport{Scrub: raid.ScrubStatus{Lost: 1}}},
		"it awaits blocks":           {works: all, report: wire.VolumeReport{Awaited: raid.AwaitedStatus{Blocks: 1}}},
		"its owner has not reported": {works: all, unreported: true},
		"a disk is out of reach":     {works: all[:2]},
		"its owner is dead":          {works: all, event: func(r *rig) { r.endTerms(3) }},
		"it is being taken over":     {works: all, event: func(r *rig) { r.release(1); r.must(r.takeover(1, 2)) }},
		"it is gone":                 {works: all, event: func(r *rig) { r.edit(2, cloneOf(9)) }},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			r.edit(r.create(thinly), cloneOf(1))
			if c.event != nil {
				c.event(r)
			}
			said := func(*raid.Volume) *wire.VolumeReport { return &c.report }
			if c.unreported {
				said = func(*raid.Volume) *wire.VolumeReport { return nil }
			}
			r.expect("healthy", flattenConditions(r.n.vols.of(2), r.n.State(), c.works, said).AncestorsHealthy,
				c.healthy)
		})
	}
}

func TestAFlattenPausesOrStopsWhenSpaceRunsOut(t *testing.T) {
	for name, c := range map[string]struct {
		freeMiB, reservedMiB uint64
		grows, paused, full  bool
	}{
		"plenty of space":          {freeMiB: 100},
		"more than others need":    {freeMiB: 100, reservedMiB: 10},
		"only what others need":    {freeMiB: 100, reservedMiB: 1000, paused: true},
		"no space":                 {full: true},
		"its growth took the rest": {grows: true},
	} {
		s, pools := fullDisks(t)
		for i := range s.Disks {
			s.Disks[i].CapacityMiB += c.freeMiB
		}
		v := &volume{Volume: &front.Volume{}, pool: poolGrowth{reservedMiB: c.reservedMiB}}
		if v.Conf = pools[0].conf; c.grows {
			v.Conf = edited(v.Conf, growing)
		}
		got := flattenConditions(v, s, nil, nil)
		expectSame(t, name, []bool{got.Paused, got.DisksFull}, []bool{c.paused, c.full})
	}
}
