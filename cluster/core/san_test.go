package core

import (
	"testing"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// receive delivers a frame, and returns how many frames the node sends in response.
func (r *rig) receive(path int, data []byte) int {
	r.forget()
	r.n.Frames(r.now, []front.SANFrame{{Path: path, RxNs: r.now, Data: data}})
	r.settle()
	return len(r.out.Frames)
}

func TestWhichProbesANodeActsOn(t *testing.T) {
	const nothing, responds, promiscuous = "nothing", "responds", "promiscuous"
	for name, c := range map[string]struct {
		probe   aoe.Probe
		foreign bool
		want    string
	}{
		"a probe for it":                 {aoe.Probe{Kind: aoe.ProbeAsk, From: 2, To: 1}, false, responds},
		"a probe for another node":       {aoe.Probe{Kind: aoe.ProbeAsk, From: 2, To: 3}, false, nothing},
		"a probe of another cluster":     {aoe.Probe{Kind: aoe.ProbeAsk, From: 2, To: 1}, true, nothing},
		"a probe for it was missed":      {aoe.Probe{Kind: aoe.ProbeMissed, From: 2, To: 1}, false, responds},
		"another node's was missed":      {aoe.Probe{Kind: aoe.ProbeMissed, From: 2, To: 3}, false, nothing},
		"its frames are lost":            {aoe.Probe{Kind: aoe.ProbeLost, From: 2, To: 1}, false, promiscuous},
		"another node's frames are lost": {aoe.Probe{Kind: aoe.ProbeLost, From: 2, To: 3}, false, nothing},
		"an answer to it":                {aoe.Probe{Kind: aoe.ProbeAnswer, From: 2, To: 1}, false, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 1)
			p, s := c.probe, r.n.State()
			p.MAC = aoe.ServingMAC(s.Cluster, s.Shelf, 1, 0, 0)
			if !c.foreign {
				p.Cluster = s.Cluster
			}
			got := nothing
			if r.receive(0, aoe.AppendProbe(nil, p.MAC, alienMAC, &p)) > 0 {
				got = responds
			}
			if r.logged("promiscuous mode") > 0 {
				got = promiscuous
			}
			r.expect("the reaction", got, c.want)
		})
	}
}

func TestFramesThatAreNoRequestsAreCountedAndDropped(t *testing.T) {
	r := servedBy(t, 1)
	s := r.n.State()
	header := aoe.Header{Dst: aoe.Broadcast, Src: alienMAC, Shelf: s.Shelf, Slot: 1}
	query := aoe.AppendConfigRequest(nil, header, aoe.ConfigRead, nil)
	beacon := aoe.AppendNodeBeacon(nil, alienMAC, aoe.NodeBeacon{Cluster: s.Cluster, Node: 2, Shelf: s.Shelf})
	for _, c := range []struct {
		name    string
		path    int
		data    []byte
		dropped int
	}{
		{"a query", 0, query, 0},
		{"a query from before the first path", -1, query, 1},
		{"a query from beyond the last path", 1, query, 1},
		{"a beacon", 0, beacon, 0},
		{"a beacon without its contents", 0, beacon[:aoe.EthernetBytes], 1},
		{"a part of an Ethernet header", 0, beacon[:5:5], 1},
	} {
		before := r.n.Stats()
		r.receive(c.path, c.data)
		after := r.n.Stats()
		r.expect(c.name+": dropped", after.DropOther-before.DropOther, c.dropped)
	}
	for _, path := range []int{-1, 1} {
		r.n.PathInterface(path, 1500, "", "eth0")
	}
	r.expect("frame sizes after news of unknown paths", r.n.front.Known.FrameBytes, "[0]")
}

func TestALostCarrierIsReportedImmediately(t *testing.T) {
	r := servedBy(t, 1)
	r.n.PathState(r.now, 0, false, true)
	r.settle()
	r.expect("heartbeats", r.receivers(isHeartbeat), nodes{2, 3})
}

func TestOnlyRunningStorageNodesCountForTheFastestLinks(t *testing.T) {
	r := newRig(t, withLearners(t, 1, 2, 3))
	for id, mbit := range map[raid.NodeID]int{2: 1000, 3: 10_000, 4: 25_000, 5: 40_000} {
		r.say(id, func(hb *wire.Heartbeat) { hb.ClusterMbit = mbit })
	}
	r.n.State().Node(4).Witness = true
	r.silence(3)
	r.pass(report.NodeDownNs)
	r.n.State().Nodes = r.n.State().Nodes[:4] // node 5 has just been removed
	r.expect("Mbit/s", r.n.FastestLinks(r.now).At(0), 1000)
}

func TestAShelfIsClaimedWithoutASearchOnlyIfThereIsNoSAN(t *testing.T) {
	for name, c := range map[string]struct {
		paths     int
		listeners membership.Listeners
		claimed   bool
	}{
		"NVMe/TCP only":           {0, "10.0.0.2:4420", true},
		"both transports":         {1, "10.0.0.2:4420", false},
		"a SAN that is not ready": {0, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := leading(t, 0)
			for i := range r.n.State().Nodes {
				r.n.State().Nodes[i].SANPaths = c.paths
			}
			r.n.State().Node(2).NVMe = c.listeners
			r.n.PathState(r.now, 0, false, true)
			for _, id := range r.peers() {
				r.says[id] = func(hb *wire.Heartbeat) { hb.Paths = nil }
			}
			r.must(&membership.ShelfSeek{Number: furtherShelf})
			r.pass(4 * shelfStepNs)
			r.expect("claimed", len(r.n.State().Shelves.Further) > 0, c.claimed)
			r.expect("activated once", len(proposals[*membership.ShelfReady](r)) == 1, c.claimed)
		})
	}
}

func TestAutomaticShelvesAreSoughtRarely(t *testing.T) {
	r := leading(t, 0)
	r.must(&membership.ShelfRetire{Number: r.n.State().Shelf})
	r.pass(2 * shelfStepNs)
	r.expect("searches while the option is off", len(proposals[*membership.ShelfSeek](r)), 0)
	r.must(&membership.SetAutoShelves{On: true})
	r.stalled = true
	r.pass(4 * shelfStepNs)
	r.expect("searches", len(proposals[*membership.ShelfSeek](r)), 1)
}

// Frames of the node's own machine say nothing about the cable.
func TestOnlyAnotherMachinesRequestShowsThatHostsReachAPath(t *testing.T) {
	r := servedBy(t, 1)
	heard := func(from aoe.MAC) bool {
		header := aoe.Header{Dst: aoe.Broadcast, Src: from, Shelf: r.n.State().Shelf, Slot: 1}
		r.receive(0, aoe.AppendConfigRequest(nil, header, aoe.ConfigRead, nil))
		r.pass(50 * ms)
		return r.lastHeartbeat(2).Paths[0].InitiatorAge >= 0
	}
	r.expect("its own machine", heard(r.n.opt.PathMACs[0]), false)
	r.expect("another machine", heard(alienMAC), true)
}

// aboutVolume returns a probe of node 2 about the serving MAC of volume 1.
func (r *rig) aboutVolume(kind aoe.ProbeKind) []byte {
	s := r.n.State()
	p := aoe.Probe{Kind: kind, Cluster: s.Cluster, From: 2, To: 1, MAC: aoe.ServingMAC(s.Cluster, s.Shelf, 1, 0, 0)}
	return aoe.AppendProbe(nil, r.n.opt.PathMACs[0], alienMAC, &p)
}

func TestAMissedProbeAnnouncesOnlyItsVolume(t *testing.T) {
	one, two := servedBy(t, 1), servedBy(t, 1)
	two.serveAt(two.create(), 1)
	missed := one.aboutVolume(aoe.ProbeMissed)
	expectSame(t, "frames with a second volume", two.receive(0, missed), one.receive(0, missed))
}

func TestATruncatedFrameIsDroppedWhileAMACIsLost(t *testing.T) {
	r := servedBy(t, 1)
	r.receive(0, r.aboutVolume(aoe.ProbeLost))
	r.receive(0, make([]byte, 5))
	r.expect("dropped", r.n.Stats().DropOther, 1)
}

func TestNoShelfIsSoughtAutomaticallyDuringASearch(t *testing.T) {
	r := leading(t, 0)
	r.must(&membership.ShelfRetire{Number: r.n.State().Shelf})
	r.must(&membership.ShelfSeek{Number: furtherShelf})
	r.must(&membership.SetAutoShelves{On: true})
	r.pass(2 * shelfStepNs)
	r.expect("searches", len(proposals[*membership.ShelfSeek](r)), 0)
}

func TestQueuedFramesAreFlushedBeforeAnInterfaceChanges(t *testing.T) {
	r := servedBy(t, 1)
	r.receive(0, r.aboutVolume(aoe.ProbeMissed))
	r.expect("for an announcement", r.out.Flush, false)
	r.receive(0, r.aboutVolume(aoe.ProbeLost))
	r.expect("for promiscuous mode", r.out.Flush, true)
}
