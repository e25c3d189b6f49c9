package core

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/cluster/core/groups"
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/raid/raidtest"
	"clade/raid/rule"
)

// hostWrite returns a host's request to write a block of volume 1.
func (r *rig) hostWrite(block uint64) []byte {
	r.serial++
	s := r.n.State()
	header := aoe.Header{Dst: aoe.ServingMAC(s.Cluster, s.Shelf, 1, 0, 0), Src: alienMAC, Shelf: s.Shelf, Slot: 1,
		Tag: [4]byte{0x80, 0, byte(r.serial >> 8), byte(r.serial)}}
	write := aoe.ATA{AFlags: aoe.AFlagExtended | aoe.AFlagWrite, Sectors: 8, Command: aoe.ATAWriteExt, LBA: 8 * block}
	return append(aoe.AppendATARequest(nil, header, write), bytes.Repeat([]byte{1}, raid.BlockBytes)...)
}

func (r *rig) write() {
	r.receive(0, r.hostWrite(0))
	r.pass(50 * ms)
}

// The previous owner may have executed such a write, and the host may have overwritten it since.
func TestANewOwnerExecutesNoWriteFromItsPredecessorsTime(t *testing.T) {
	for name, c := range map[string]struct {
		before, after func(*rig) // the frame's arrival
		executed      bool
	}{
		"it arrived after the release":  {func(r *rig) { r.release(1) }, func(*rig) {}, true},
		"it arrived before the release": {func(*rig) {}, func(r *rig) { r.release(1) }, false},
		"another owner came between": {func(r *rig) { r.release(1) },
			func(r *rig) { r.serveAt(1, 2); r.release(1) }, false},
		"a snapshot has skipped that owner": {func(r *rig) { r.release(1) }, func(r *rig) {
			r.restore(r.takeover(1, 2), &membership.NodeDead{Node: 2, Term: 1})
		}, false},
		"it arrived after such a snapshot": {func(r *rig) {
			r.release(1)
			r.restore(r.takeover(1, 2), &membership.NodeDead{Node: 2, Term: 1})
		}, func(*rig) {}, true},
		"a snapshot has skipped that owner and its end": {func(r *rig) { r.release(1) }, func(r *rig) {
			r.restore(r.takeover(1, 2), &membership.NodeDead{Node: 2, Term: 1},
				&membership.Takeover{Vol: 1, Epoch: 2, Next: 3, Node: 1, Term: 2})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			c.before(r)
			r.pass(ms)
			frame := front.SANFrame{RxNs: r.now, Data: r.hostWrite(0)}
			r.pass(ms)
			c.after(r)
			if r.pass(ms); !r.hasOwner(1) {
				r.must(r.takeover(1, 1))
			}
			r.n.Frames(r.now, []front.SANFrame{frame})
			r.pass(100 * ms)
			r.expect("it is executed", r.n.Stats().WriteBytes > 0, c.executed)
		})
	}
}

// A recovery depends on these lists.
func TestDisksStoreDatedInSyncListsWithPlaces(t *testing.T) {
	r := servedBy(t, 1)
	r.write()
	r.pass(600 * ms)
	r.close(1)
	r.pass(200 * ms)
	list := r.serve(&raid.ReqFence{Envelope: raid.Envelope{Vol: 1, Disk: 2, Epoch: 1}}).Report.InSyncList
	r.expect("it is dated and has places", list != nil && list.Steps() > 0 && list.Places.Extents > 0, true)
	r.expect("the dropped disk has a watermark", r.volume(1).Data.Member(1).Watermark != raid.Watermark{}, true)
}

func TestAFloorIsProposedOnlyWhenNoWriteCacheCanLoseIt(t *testing.T) {
	r := servedBy(t, 1)
	r.write()
	r.pass(second)
	r.n.floors.nextNs = r.now // saves waiting for the period
	r.pass(floorAgeNs - 100*ms)
	r.expect("the floor before the delay", r.n.State().Floor(1).Seq, 0)
	r.pass(200 * ms)
	r.expect("the floor afterwards", r.n.State().Floor(1).Seq, 1)
}

func TestOnlyAVolumeThatIsSwitchedOffRecordsAFinalFloor(t *testing.T) {
	for name, c := range map[string]struct {
		handoff membership.Handoff
		records bool
	}{
		"it is switched off": {membership.Handoff{Rest: true}, true},
		"it is handed off":   {membership.Handoff{Target: 2}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, statetest.New(t, membership.MinServingLevel, 3, 1))
			r.serveAt(r.create(), 1)
			r.write()
			r.pass(600 * ms)
			c.handoff.Vol, c.handoff.Epoch = 1, 1
			r.must(&c.handoff)
			r.pass(200 * ms)
			r.expect("owners", len(r.n.Owners(r.now)), 0)
			r.expect("a floor is recorded", r.n.State().Floor(1).Steps > 0, c.records)
		})
	}
}

func TestUnreadableBlocksAreLoggedSparingly(t *testing.T) {
	r := following(t)
	r.serveAt(r.create(thinly), 1)
	report := func(e raid.OwnerEvent) {
		r.n.ownerEvent(r.n.vols.of(1), e)
		r.settle()
	}
	for range lossReportsMax + 3 {
		report(raid.OwnerEvent{Kind: raid.EventUnreadable})
	}
	r.expect("events", r.logged("unreadable: ; this offset is in the volume's allocated space"), lossReportsMax)
	r.n.vols.of(1).lossy.beganNs -= lossReportsNs
	report(raid.OwnerEvent{Kind: raid.EventUnreadable, Disk: 1, Blocks: 1})
	r.expect("summaries", r.logged("3 similar reports were suppressed"), 1)
	report(raid.OwnerEvent{Kind: raid.EventRepaired, Disk: 1})
	report(raid.OwnerEvent{Kind: raid.EventRepaired, Disk: 1, Blocks: 2})
	r.pass(ms)
	repairs := r.n.State().Disk(1).Repairs
	r.expect("repairs and their blocks", []uint64{repairs.Places, repairs.Blocks}, "[1 2]")
}

func TestAStoppedVolumeIsReportedUntilAnotherOwnerTriesAgain(t *testing.T) {
	for name, c := range map[string]struct {
		active bool
		then   func(*rig)
		halted bool
		epoch  raid.Epoch
	}{
		"it awaits its reload": {true, func(r *rig) { r.pass(reloadAfterNs) }, true, 1},
		"an operator hands it off": {true,
			func(r *rig) { r.must(&membership.Handoff{Vol: 1, Epoch: 1, Target: 2}) }, false, 2},
		"another node has taken it over": {true, func(r *rig) { r.pass(reloadAfterNs); r.serveAt(1, 2) }, false, 2},
		"it has stopped in its takeover": {false, func(r *rig) { r.pass(reloadAfterNs) }, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			if !c.active {
				r.deaf = raid.DiskSet{1, 2, 3}
			}
			r.must(r.takeover(r.create(), 1))
			r.pass(50 * ms)
			v := r.n.vols.of(1)
			v.Wake()
			rule.WithoutAssertions(func() { v.Owner.Guard().Require(false, "planted") })
			r.settle()
			c.then(r)
			r.pass(100 * ms)
			said := r.lastHeartbeat(2).Volume(1)
			r.expect("it is reported as stopped", said != nil && said.Halted, c.halted)
			r.expect("the epoch", r.volume(1).Data.Epoch, c.epoch)
			r.expect("this node keeps it", v.Owner != nil, !c.active)
		})
	}
}

func TestOnlyAServingOwnerPreparesForAGroupsSnapshot(t *testing.T) {
	prepare := groups.Order{Step: groups.Prepare, Vol: 1, Epoch: 1}
	for name, c := range map[string]struct {
		event          func(*rig, *groups.Order)
		plans, reports int
	}{
		"a thick volume gets its pool":   {func(*rig, *groups.Order) {}, 1, 0},
		"the order is for another epoch": {func(_ *rig, o *groups.Order) { o.Epoch++ }, 0, 0},
		"it is a later step":             {func(_ *rig, o *groups.Order) { o.Step = groups.Cut }, 0, 0},
		"the lease is not valid":         {func(r *rig, _ *groups.Order) { r.loseLease() }, 0, 0},
		"the volume was released":        {func(r *rig, _ *groups.Order) { r.release(1) }, 0, 0},
		"the disks are full":             {func(r *rig, _ *groups.Order) { r.n.State().Disk(2).CapacityMiB = 4 }, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r, order := servedBy(t, 1), prepare
			c.event(r, &order)
			r.from(2, wire.PeerMessage{GroupOrder: &order})
			r.expect("plans", len(proposals[*membership.GrowPool](r)), c.plans)
			r.expect("reports", len(r.receivers(func(m *wire.PeerMessage) bool { return m.GroupReport != nil })),
				c.reports)
		})
	}
}

func TestTheLeaderKnowsWhichVolumesAreReplicas(t *testing.T) {
	r := following(t)
	r.serveAt(r.create(thinly), 3)
	r.serveAt(r.create(thinly), 1)
	isReplica := func(vol raid.VolumeID) bool { return r.n.vols.isReplica(r.now, &r.n.book, r.volume(vol)) }
	for role, want := range map[replication.Role]bool{replication.Primary: false, replication.Replica: true} {
		pool := &wire.PoolReport{Replication: &replication.Report{Role: role}}
		r.say(3, reporting(wire.VolumeReport{Vol: 1, Pool: pool}))
		r.n.vols.of(2).Space = pool // no heartbeat has said so yet
		r.expect("another node's volume", isReplica(1), want)
		r.expect("its own volume", isReplica(2), want)
	}
}

func TestAnIdleNodeProposesNothing(t *testing.T) {
	r := following(t)
	r.serveAt(r.create(thinly), 1)
	r.elect()
	r.pass(300 * ms)
	r.forget()
	r.must(&membership.SetProtected{Vol: 1, On: true})
	r.pass(1500 * ms)
	r.expect("proposals", r.proposed, "[]")
	r.expect("histories", r.receivers(isHistory), nodes{})
	r.expect("heartbeats", len(r.receivers(isHeartbeat)), 2*30)
}

func TestAChangeThatDoesNotWakeItsVolumeIsDetected(t *testing.T) {
	r := servedBy(t, 3)
	r.pass(2 * second)
	r.n.vols.of(1).fence = 7
	if r.n.MissedWork() == nil {
		t.Error("the volume sleeps with an outdated report")
	}
}

// The next takeover may not reach disk 3, and would then serve the old data.
func TestATakeoverRecordsThatDisksHaveLostWrites(t *testing.T) {
	r := servedBy(t, 1)
	r.write()
	r.pass(600 * ms)
	images := map[volumeAt]*raidtest.Disk{}
	for _, at := range []volumeAt{{1, 1}, {2, 1}} {
		images[at] = r.disks[at].Copy()
	}
	r.fill(64)
	r.pass(second)
	r.endTerms(1)
	r.pass(50 * ms)
	maps.Copy(r.disks, images)
	r.must(r.takeover(1, 1))
	r.pass(300 * ms)
	r.expect("the volume is active", r.volume(1).Data.Active, false)
	r.expect("the floor is above the images", r.n.State().Floor(1).Seq > 1, true)
	r.expect("proposals", len(proposals[*membership.RaiseFloors](r)), 1)
}

func TestRowsThatAScrubFindsLostAreRecorded(t *testing.T) {
	r := servedBy(t, 1)
	r.fill(32)
	r.from(2, wire.PeerMessage{ReleaseVolume: &wire.ReleaseVolume{Vol: 1, Epoch: 1}})
	r.pass(100 * ms)
	r.serveAt(1, 1) // with an empty cache, which cannot supply the blocks
	for _, d := range r.disks {
		d.ApplyAll(0)
		for block := range 8 {
			d.Spoil(block)
		}
	}
	r.ask(wire.AdminRequest{Kind: "scrub", Vol: 1})
	r.pass(second)
	r.expect("rows are lost", r.volume(1).Data.LostRows > 0, true)
}

func TestAnOwnerAnnouncesItsVolumeWhenThePathsMayHaveChanged(t *testing.T) {
	for name, c := range map[string]struct {
		event     func(*rig)
		announces bool
	}{
		"another node has a new term": {func(r *rig) { r.restartPeer(3) }, true},
		"another node has died":       {func(r *rig) { r.endTerms(3) }, false},
		"the carrier is back": {func(r *rig) {
			r.n.PathState(r.now, 0, false, true)
			r.n.PathState(r.now, 0, true, true)
			r.settle()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 1)
			c.event(r)
			r.expect("it announces", len(r.out.Frames) > 0, c.announces)
		})
	}
}

func TestAHandoffLetsAStoppedVolumeStartAgainOnTheSameNode(t *testing.T) {
	r := stopped(t)
	r.must(&membership.Handoff{Vol: 1, Epoch: 1, Target: 2})
	r.pass(100 * ms)
	r.release(1)
	r.serveAt(1, 1)
	r.write()
	r.expect("writes", r.n.Stats().Writes, 1)
	r.expect("it is reported as stopped", r.lastHeartbeat(2).Volume(1).Halted, false)
}

// Disk 3 may hold the only copy of a write that the others have lost from their caches.
func TestATakeoverAfterAPowerCutWaitsForADiskThatBootsLate(t *testing.T) {
	for level, waits := range map[membership.Capability]bool{membership.CapSalvage - 1: false,
		membership.CapSalvage: true} {
		t.Run(fmt.Sprint("level ", int(level)), func(t *testing.T) {
			r := newRig(t, statetest.New(t, int(level), 3, 1))
			r.serveAt(r.create(), 2)
			r.release(1)
			r.disconnect(3, true)
			r.endTerms(3)
			for _, d := range r.disks {
				d.LoseTail(1)
			}
			r.must(r.takeover(1, 1))
			r.pass(100 * ms)
			r.expect("it waits", !r.volume(1).Data.Active, waits)
		})
	}
}

// An earlier frame may be meant for a deleted volume that had the same slot.
func TestANewVolumeExecutesOnlyWritesThatFollowItsCreation(t *testing.T) {
	create := statetest.Create(1, 2, 1, 8)
	takeover := &membership.Takeover{Vol: 1, Next: 1, Node: 1, Term: 2}
	for name, c := range map[string]struct {
		before, after []membership.Body // the frame's arrival
		executed      bool
	}{
		"it arrived after the creation": {[]membership.Body{create}, []membership.Body{takeover}, true},
		"it arrived before the creation": {[]membership.Body{&membership.Barrier{}},
			[]membership.Body{create, takeover}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.restore(c.before...)
			r.pass(ms)
			frame := front.SANFrame{RxNs: r.now, Data: r.hostWrite(0)}
			r.pass(ms)
			r.restore(c.after...)
			r.n.Frames(r.now, []front.SANFrame{frame})
			r.pass(50 * ms)
			r.expect("it is executed", r.n.Stats().WriteBytes > 0, c.executed)
		})
	}
}

// The disk's node may be unable to tell Raft, and the next owner may not reach the disk.
func TestAnOwnerRecordsTheForkThatARemoteDiskReports(t *testing.T) {
	r := servedBy(t, 2)
	r.release(1)
	r.serveAt(1, 2)
	r.release(1)
	r.deaf = raid.DiskSet{1, 2, 3}
	r.must(r.takeover(1, 1))
	newer := raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackNewer, Vol: 1, Disk: 3, Epoch: 3, To: 1, Fence: 1,
		Commit: 9}
	r.stalled = true
	r.from(3, wire.PeerMessage{Reply: &newer})
	r.pass(50 * ms)
	r.expect("the fork in its report", r.lastHeartbeat(2).Volume(1).Fork, newer.Fork())
	r.resume()
	r.expect("the fork", r.volume(1).Data.Fork, newer.Fork())
}

func TestANewOwnerDoesNotWaitForANodeThatHasLostItsTerm(t *testing.T) {
	r := following(t)
	r.create()
	r.commit(2, &membership.NodeDead{Node: 3, Term: 1}) // its disk still answers
	r.serveAt(1, 1)
	r.expect("in sync at first", r.volume(1).Data.InSync(), raid.DiskSet{1, 2, 3})
	r.silence(3)
	r.write()
	r.pass(200 * ms)
	r.expect("in sync", r.volume(1).Data.InSync(), raid.DiskSet{1, 2})
}

// The list saves the next owner a search of the disks, but may occupy much memory.
func TestWhatADiskHasMissedIsKeptUntilAnotherNodeServes(t *testing.T) {
	r := servedBy(t, 1)
	r.endTerms(3)
	r.write()
	r.pass(200 * ms)
	r.release(1)
	r.expect("it is kept after the release", r.n.vols.of(1).missed != nil, true)
	r.serveAt(1, 2)
	r.expect("it is kept afterwards", r.n.vols.of(1).missed != nil, false)
}

// stopped returns the owner of a volume that has violated an invariant.
func stopped(t *testing.T) *rig {
	r := servedBy(t, 1)
	v := r.n.vols.of(1)
	v.Wake()
	rule.WithoutAssertions(func() { v.Owner.Guard().Require(false, "planted") })
	r.settle()
	return r
}

func TestAStoppedVolumeGetsNoPool(t *testing.T) {
	r := stopped(t)
	r.release(1)
	r.serveAt(1, 1)
	r.ask(aboutSnapshots(1, wire.SnapshotCreate))
	r.expect("plans", len(proposals[*membership.GrowPool](r)), 0)
}

func TestAStoppedVolumeIsReportedAsReadOnlyOnceItIsReloaded(t *testing.T) {
	r := stopped(t)
	readOnly := func() bool {
		r.pass(50 * ms)
		return strings.HasSuffix(r.lastHeartbeat(2).Volume(1).Suspended, "it is read-only")
	}
	r.expect("before the reload", readOnly(), false)
	r.release(1)
	r.serveAt(1, 1)
	r.expect("afterwards", readOnly(), true)
}

func TestAnOwnerAsksADiskAsSoonAsItHasItsDeferredShards(t *testing.T) {
	r := following(t)
	r.edit(r.create(thinly), func(v *membership.Volume) {
		v.Data.Member(3).InSync = false
		v.Pool.Deferred = []membership.DeferredShards{{Gen: 2, Disks: raid.DiskSet{3}}}
	})
	r.serveAt(1, 1)
	r.expect("while it lacks them", r.asksDiskOf(3), false)
	r.edit(1, func(v *membership.Volume) { v.Pool.Deferred = nil })
	r.expect("afterwards", r.asksDiskOf(3), true)
}

// asksDiskOf reports whether an owner has sent a request to a peer's disk by the next tick.
func (r *rig) asksDiskOf(peer raid.NodeID) bool {
	r.pass(ms)
	return slices.Contains(r.receivers(func(m *wire.PeerMessage) bool { return m.Request != nil }), peer)
}

func TestAnOwnerAsksADiskAsSoonAsItsNodeHasOpenedIt(t *testing.T) {
	r := following(t)
	r.deaf = raid.DiskSet{3}
	r.say(3, func(hb *wire.Heartbeat) { hb.Disks = nil })
	r.edit(r.create(), func(v *membership.Volume) { v.Data.Member(3).InSync = false })
	r.serveAt(1, 1)
	r.forget()
	r.expect("while it is closed", r.asksDiskOf(3), false)
	r.say(3, nil)
	r.expect("afterwards", r.asksDiskOf(3), true)
}

func TestATakeoverWaitsForADiskOnlyWhileItsNodeIsConnected(t *testing.T) {
	r := following(t)
	r.deaf = raid.DiskSet{3}
	r.must(r.takeover(r.create(), 1))
	r.pass(ms)
	r.expect("it is active while the disk is awaited", r.volume(1).Data.Active, false)
	r.disconnect(3, false)
	r.pass(ms)
	r.expect("it is active afterwards", r.volume(1).Data.Active, true)
}
