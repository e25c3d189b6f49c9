package core

import (
	"slices"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/membership/statetest"
	"clade/raid"
)

// lastHeartbeat returns the newest heartbeat that the node has sent to a peer, or through another.
func (r *rig) lastHeartbeat(to raid.NodeID) (hb *wire.Heartbeat) {
	for _, p := range r.out.Peers {
		if relay := p.Msg.Relay; isHeartbeat(p.Msg) &&
			((relay == nil && p.To == to) || (relay != nil && relay.To == to)) {
			hb = p.Msg.Heartbeat
		}
	}
	return hb
}

func (r *rig) restartPeer(id raid.NodeID) {
	r.t.Helper()
	r.must(&membership.NodeBoot{Node: id, Term: r.n.State().Node(id).Term, Proof: true, Physical: true,
		Info: statetest.Info(int(id), membership.MaxFeatureLevel)})
}

func TestWhichPeersGetAllReports(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*rig)
		whole bool
	}{
		"one that follows the changes": {func(*rig) {}, false},
		"one that does not":            {func(r *rig) { r.says[3] = nil }, true},
		"one that is silent":           {func(r *rig) { r.silence(3); r.pass(plan.SuspectNs) }, true},
		"one behind a relay":           {func(r *rig) { r.disconnect(3, false) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 1)
			r.say(3, func(hb *wire.Heartbeat) { hb.Sync.Follows = []membership.NodeTerm{{Node: 1, Term: 2}} })
			c.event(r)
			r.pass(100 * ms)
			before := r.lastHeartbeat(3).Sync.Seq
			r.n.vols.of(1).Wake()
			r.pass(50 * ms)
			hb := r.lastHeartbeat(3)
			r.expect("the version of the unchanged reports", hb.Sync.Seq, before)
			r.expect("its own reports in a view", len(r.n.View(r.now).Heard[0].Said.Volumes), 1)
			r.expect("reports", len(hb.Volumes) == 1, c.whole)
			peer := membership.NodeTerm{Node: 3, Term: 1}
			r.expect("it follows the peer", slices.Contains(hb.Sync.Follows, peer), true)
		})
	}
}

func TestWhenAPeersReportsAreKnown(t *testing.T) {
	changes := func(hb *wire.Heartbeat) {
		hb.Sync.Changes = &wire.ReportChanges{Changed: []wire.VolumeReport{{Vol: 1, Commit: 9}}}
	}
	for name, c := range map[string]struct {
		event       func(*rig)
		commits     string
		controllers int
	}{
		"a change follows":       {func(r *rig) { r.say(3, changes) }, "[9]", 1},
		"a change was missed":    {func(r *rig) { r.say(3, missedChange); r.say(3, changes) }, "[]", 1},
		"the peer has restarted": {func(r *rig) { r.restartPeer(3); r.say(3, changes) }, "[]", 0},
		"a heartbeat of its previous process is late": {func(r *rig) {
			r.restartPeer(3)
			r.heartbeats()
			r.say(3, func(hb *wire.Heartbeat) { hb.Term, hb.Volumes = 1, []wire.VolumeReport{{Vol: 1, Commit: 2}} })
		}, "[5]", 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			r.create()
			r.create()
			r.say(3, func(hb *wire.Heartbeat) {
				hb.Volumes = []wire.VolumeReport{{Vol: 1, Commit: 5}}
				hb.Sync.Controllers = wire.Controllers{1: {"web"}}
			})
			c.event(r)
			for _, view := range []*report.View{r.n.View(r.now), r.n.View(r.now), r.n.View(r.now, "v1", "v2")} {
				var commits []raid.Seq
				said := view.Heard[2].Said
				for _, v := range said.Volumes {
					commits = append(commits, v.Commit)
				}
				r.expect("commit points", commits, c.commits)
				r.expect("volumes with controllers", len(said.Sync.Controllers), c.controllers)
			}
		})
	}
}

func TestAViewOfOneVolumeHasOnlyItsReports(t *testing.T) {
	r := newRig(t, statetest.New(t, membership.MaxFeatureLevel, 4, 1))
	r.serveAt(r.create(), 3)
	r.create()
	r.silence(4)
	r.n.book.forget(4)
	r.restartPeer(4) // so it has a term, and no heartbeat
	r.setWall()
	r.say(3, reporting(wire.VolumeReport{Vol: 1}, wire.VolumeReport{Vol: 2}))
	r.pass(50 * ms)
	view := r.n.View(r.now, "v2")
	r.expect("volumes and reports", []int{len(view.Volumes), len(view.Heard[2].Said.Volumes)}, "[1 1]")
	r.expect("node 4 is heard", r.n.Hears(4, r.now) || len(r.n.book.present(r.now, 1)) != 2, false)
	r.expect("the peers that this node follows", r.lastHeartbeat(2).Sync.Follows, "[{2 1} {3 1}]")
	r.expect("known speeds", len(r.n.knownVerdicts(r.now)), 0)
}

func TestAPreviousOwnerReportsWhatTheNextOneNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		event    raid.OwnerEvent
		reported bool
	}{
		"nothing":             {raid.OwnerEvent{Kind: raid.EventResumed}, false},
		"a higher fence":      {raid.OwnerEvent{Kind: raid.EventFenced, Fence: 7}, true},
		"disks that were old": {raid.OwnerEvent{Kind: raid.EventBehind, Disks: raid.DiskSet{2}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.deaf = raid.DiskSet{1, 2, 3}
			r.must(r.takeover(r.create(), 1))
			r.n.ownerEvent(r.n.vols.of(1), c.event)
			r.release(1)
			r.pass(100 * ms)
			r.expect("it is reported", len(r.lastHeartbeat(2).Volumes) > 0, c.reported)
			r.serveAt(1, 2)
			r.pass(100 * ms)
			r.expect("once the volume is served", len(r.lastHeartbeat(2).Volumes) > 0, c.event.Fence != 0)
			r.release(1)
			r.must(r.takeover(1, 3))
			r.pass(50 * ms)
			r.expect("in a later takeover", len(r.lastHeartbeat(2).Volumes) > 0, c.event.Fence != 0)
		})
	}
}

func TestAScrubResumesWhereTheLatestOwnerHasLeftIt(t *testing.T) {
	r := servedBy(t, 3)
	scrub := func(epoch raid.Epoch, s raid.ScrubStatus) func(*wire.Heartbeat) {
		return reporting(wire.VolumeReport{Vol: 1, Epoch: epoch, Scrub: s})
	}
	latest := raid.ScrubStatus{Total: 9, Left: 2}
	r.say(2, scrub(3, latest))
	r.say(3, scrub(2, raid.ScrubStatus{Total: 9, Left: 7}))
	r.expect("with an earlier owner's report", r.n.book.scrubbed(1, 1, raid.ScrubStatus{}), latest)
	r.say(3, scrub(4, raid.ScrubStatus{}))
	r.expect("after an owner that has not scrubbed", r.n.book.scrubbed(1, 1, raid.ScrubStatus{}), latest)
}

func TestALoadIsSentEveryTwoSeconds(t *testing.T) {
	r := servedBy(t, 3)
	r.create()
	space := &wire.DiskSpace{ByVolume: map[raid.VolumeID]raid.ShardUsage{2: {MiB: 4}}}
	r.n.DiskNotes([]wire.DiskNote{{Disk: 1, Space: space}})
	r.writeLogSlowly()
	r.pass(loadEveryNs)
	var loads []*wire.Load
	for _, p := range r.out.Peers {
		if p.To == 2 && isHeartbeat(p.Msg) && p.Msg.Heartbeat.Load != nil {
			loads = append(loads, p.Msg.Heartbeat.Load)
		}
	}
	if len(loads) != 1 {
		t.Fatalf("%d loads were sent", len(loads))
	}
	r.expect("shares", loads[0].Volumes, []wire.VolumeLoad{{Vol: 2, ShardsMiB: 4}})
	r.expect("the last write of the log", loads[0].Log.LastNs, 250*ms)
	r.expect("notes", len(r.lastHeartbeat(2).Notes), 1)
}

func TestChangesOfALoadApplyOnlyToTheSameProcess(t *testing.T) {
	if got := completeLoad(&wire.Load{StartedNs: 1}, &wire.Load{StartedNs: 2, Partial: true}); got != nil {
		t.Errorf("the load is %+v", got)
	}
	var sent sentLoads
	for range 2 { // releases before feature level 11 do not know changes
		small := &wire.Load{Volumes: []wire.VolumeLoad{{Vol: 1, ShardsMiB: 1}}}
		sent.shorten(small)
		expectSame(t, "shares in a small load", len(small.Volumes), 1)
	}
}

func TestOnlyNodesWithAClockAreCompared(t *testing.T) {
	r := following(t)
	showing := func(aheadMs int64) func(*wire.Heartbeat) {
		return func(hb *wire.Heartbeat) { hb.WallMs = wallMs + (r.now-second)/ms + aheadMs }
	}
	ahead := func() []int64 { h := r.n.View(r.now).Heard; return []int64{h[1].AheadMs, h[2].AheadMs} }
	offset := func() int64 { return r.n.ClusterTimeMs(r.now) - wallMs - (r.now-second)/ms }
	r.say(2, showing(0))
	r.pass(clockLookNs)
	r.expect("the time before this node has a clock", r.n.ClusterTimeMs(r.now), 0)
	r.expect("offsets before this node has a clock", ahead(), "[0 0]")
	r.n.Machine().WallNs = wallMs*ms - second
	r.say(2, showing(5000))
	r.expect("offsets", ahead(), "[5000 0]")
	r.expect("the correction for a small difference", offset(), 0)
	r.expect("the doubt", r.n.Clock(r.now).DoubtMs, 0)
	r.says[2], r.says[3] = showing(hourMs), showing(hourMs)
	r.pass(clockLookNs)
	r.expect("the correction when both peers are ahead", offset(), hourMs)
	r.n.Machine().WallNs += hourMs * ms
	r.expect("immediately after this node's clock is set", offset(), hourMs)
}

func TestOnlyNewTermsCountAsStarts(t *testing.T) {
	c := threeNodes(t)
	r := startRig(t, c)
	r.leader, r.stalled = 2, true
	r.n.PeerUp(r.now, 2)
	r.heartbeats()
	r.restartPeer(3) // this may be from long ago
	r.resume()
	starts := func() int { return r.n.View(r.now).Heard[2].Starts }
	r.expect("starts from before this node's term", starts(), 0)
	r.commit(2, &membership.NodeDead{Node: 3, Term: 2})
	r.commit(2, &membership.NodeDead{Node: 3, Term: 2})
	r.must(&membership.NodeBoot{Node: 3, Term: 3, Info: statetest.Info(3, membership.MaxFeatureLevel)})
	r.commit(2, &membership.NodeDead{Node: 3, Term: 2})
	r.expect("starts", starts(), 1)
}

func TestARemovedNodeThatASnapshotOmitsIsForgotten(t *testing.T) {
	r := newRig(t, withLearners(t, 1, 2, 3))
	r.restore(&membership.NodeDead{Node: 5, Term: 1}, &membership.NodeLeave{Node: 5}, &membership.NodeRemove{Node: 5})
	r.expect("nodes that were heard", len(r.n.View(r.now).Heard), 4)
}

func TestHeartbeatsOfStrangersDoNotFillTheMemory(t *testing.T) {
	var book peerBook
	for id := range raid.NodeID(membership.MaxNodes + 1) {
		if _, noted := book.heard(second, id+1, &wire.Heartbeat{}); noted != (id < membership.MaxNodes) {
			t.Errorf("the heartbeat of node %d is noted: %t", id+1, noted)
		}
	}
}

func TestALateHeartbeatOfAPreviousProcessIsIgnored(t *testing.T) {
	r := following(t)
	r.setWall()
	r.restartPeer(3)
	r.heartbeats()
	r.say(3, func(hb *wire.Heartbeat) { hb.Term, hb.WallMs = 1, wallMs+hourMs })
	r.expect("ms that its clock is ahead", r.n.book.last(3).aheadMs, 0)
}

func TestTheLongestSilentPeerMakesWayForANewOne(t *testing.T) {
	var peers peerTable
	for id := range raid.NodeID(membership.MaxNodes + 1) {
		peers.beat(id+1, second+int64(id))
	}
	expectSame(t, "peers", len(peers.beats), membership.MaxNodes)
	expectSame(t, "the oldest one", peers.beats[0].id, 2)
}
