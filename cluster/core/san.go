package core

import (
	"fmt"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
)

// PathState says whether a SAN path has carrier, and whether its MTU suffices for the cluster's
// sector count.
func (n *Node) PathState(nowNs int64, path int, carrier, mtuOK bool) {
	n.tick(nowNs)
	back, lost := n.san.Port(path, carrier, mtuOK)
	if back {
		n.front.PathBack()
	}
	if lost {
		n.beatAfter(0)
		n.lease.BeatIn(n.now, confirmLossNs, n.opt.HeartbeatNs)
	}
}

// PathMoved says that a SAN interface may now be behind another switch port.
func (n *Node) PathMoved(nowNs int64) {
	n.tick(nowNs)
	n.front.PathBack()
}

// confirmLossNs is when a node says once more that it has lost a carrier: the leader wants to hear
// it twice. If the switch has died, the other nodes have noticed by then, and no volume moves.
const confirmLossNs = 25 * ms

// PathInterface says how many bytes the interface of a SAN path carries after the Ethernet header.
// fault is why the interface called name has no carrier, if the cause is not the link.
func (n *Node) PathInterface(path, mtu int, fault wire.InterfaceFault, name string) {
	n.san.Fault(path, fault, name)
	n.san.MTU(path, mtu)
	if path >= 0 && path < n.san.Len() {
		n.front.Known.FrameBytes[path] = n.san.FrameBytes(path)
	}
}

// PathSpeed says at how many Mbit/s the interface of a SAN path runs; 0: unknown.
func (n *Node) PathSpeed(path, mbit int) { n.san.Speed(path, mbit) }

// FastestLinks returns the highest speeds that the storage nodes report for each network.
func (n *Node) FastestLinks(nowNs int64) (out wire.LinkSpeeds) {
	for i := range n.book.rows {
		r := &n.book.rows[i]
		row := n.group.State().Node(r.id)
		if row != nil && !row.Witness && r.hb != nil && nowNs-r.heard < report.NodeDownNs {
			out = out.Max(r.hb.LinkSpeeds())
		}
	}
	return out
}

// PathDropped says that this process has dropped beacons or probes that arrived on a SAN path.
func (n *Node) PathDropped(nowNs int64, path int) {
	n.tick(nowNs)
	n.san.Dropped(n.now, path)
}

// sanStep sends the frames by which nodes watch the SAN.
func (n *Node) sanStep() {
	n.san.Quorum, n.san.SendsAlerts = n.lease.Valid(n.now), n.Machine().SendsAlerts
	for _, f := range n.san.Step(n.now, n.group.State()) {
		n.ready.Frames = append(n.ready.Frames,
			front.TxFrame{Path: f.Path, Header: f.Data, Payload: n.front.Filling(f.Filling)})
	}
	n.front.Known.Beacon = n.san.LastBeacon()
	if n.leader.planner != nil {
		n.leader.shelves.step(n.now, n.group.State())
	}
}

// nodeFrame takes a beacon or a probe of another node; it reports whether the frame was one.
func (n *Node) nodeFrame(f *front.SANFrame) bool {
	ok, rivals := n.san.Beacon(n.now, f.RxNs, n.group.State(), f.Path, f.Data)
	n.ready.rivalsAppeared(rivals)
	if ok {
		return true
	}
	p, ok := aoe.ParseProbe(f.Data)
	if !ok || f.Path >= len(n.opt.PathMACs) {
		return ok
	}
	switch me := uint64(n.opt.ID); {
	case p.Cluster != [16]byte(n.opt.Cluster):
	case p.Kind == aoe.ProbeAsk && p.To == me:
		n.front.AnswerProbe(f, &p)
	case p.Kind == aoe.ProbeLost && p.To == me:
		n.macLost(f.Path, p.MAC)
	case p.Kind == aoe.ProbeMissed && p.To == me:
		n.macMissed(f.Path, p.MAC)
	case p.Kind == aoe.ProbeAnswer && p.From == me:
		n.san.Answered(n.now, n.group.State(), f.Path, &p, len(f.Data))
	}
	return true
}

// macMissed takes another node's report of a lost probe.
func (n *Node) macMissed(path int, mac aoe.MAC) {
	if _, serving := n.front.Known.Addresses.SlotOf(mac); serving {
		n.front.AnnounceMAC(path, mac)
	} else if n.san.Moved(n.now, path) {
		n.front.PathBack()
	}
}

// macLost takes another node's report that frames to a serving MAC do not arrive here.
func (n *Node) macLost(path int, mac aoe.MAC) {
	v := n.front.ReceivedAt(path, mac)
	sinceNs := int64(0)
	if v != nil {
		v.Wake() // its report may change
		sinceNs = v.AnnouncedSinceNs()
	}
	if !n.san.Lost(n.now, path, mac, v != nil, sinceNs) {
		return
	}
	n.ready.Link = append(n.ready.Link, front.LinkChange{Path: path, All: true})
	n.ready.event(Event{Kind: EventVolume, Bad: true, Volume: v.ID, Slot: v.Conf.Slot,
		Text: fmt.Sprintf("frames to %v do not arrive on SAN path %d: "+
			"its interface receives everything now (promiscuous mode)", mac, path)})
}
