package core

import (
	"clade/aoe"
	"clade/cluster/core/front"
	"clade/cluster/core/wire"
)

// Frames takes the frames of all SAN paths, merged by kernel receive time.
func (n *Node) Frames(nowNs int64, frames []front.SANFrame) {
	n.tick(nowNs)
	if n.front.Holding() {
		n.front.Hold(frames)
		return
	}
	for i := range frames {
		f := &frames[i]
		n.front.Stats.FramesIn++
		if n.san.Misses() && len(f.Data) >= aoe.EthernetBytes && !front.FromOwnHost(n.opt.PathMACs, f) {
			n.san.Arrived(n.now, f.Path, aoe.MAC(f.Data[0:6]))
		}
		if f.Path < 0 || f.Path >= n.san.Len() {
			n.front.Stats.DropOther++
			continue
		}
		if len(f.Data) >= aoe.EthernetBytes && f.Data[12] == aoe.BeaconEtherType>>8 &&
			f.Data[13] == aoe.BeaconEtherType&0xff && n.nodeFrame(f) {
			continue
		}
		switch n.front.Frame(f) {
		case front.Other:
			n.san.Response(n.now, n.group.State(), f.Data)
		case front.FromHost:
			if !front.FromOwnHost(n.opt.PathMACs, f) {
				n.san.Initiator(n.now, f.Path)
			}
		}
		n.takeFront()
	}
}

// takeFront carries out what the volumes' front wants.
func (n *Node) takeFront() {
	w := &n.front.Wants
	if !w.Any() {
		return
	}
	n.ready.Link = append(n.ready.Link, w.Links...)
	for i := range w.Controls {
		if id, err := n.ready.propose(w.Controls[i].Command); err == nil {
			w.Controls[i].Proposed(id)
		}
	}
	for _, c := range w.Commands {
		_, _ = n.ready.propose(c) // lost: the operator's request is executed again
	}
	for _, p := range w.Passed {
		n.peers.send(p.To, &wire.PeerMessage{Passed: p.Frame})
	}
	for _, f := range w.Fetches {
		n.peers.control(n.group.State(), f.To, f.Msg)
	}
	for _, e := range w.Ended {
		n.adminEnd(*e.Request, e.Reply)
	}
	for _, s := range w.Shown {
		n.san.Showed(n.now, s.Path, s.What)
	}
	for _, x := range w.Notices {
		n.ready.event(Event{Kind: EventVolume, Deletes: !x.Failed, Bad: x.Failed, Volume: x.Volume.ID(),
			Slot: x.Volume.Slot, Text: x.Text})
	}
	if w.Copies {
		n.copies.want(n.group.Applied(), &n.ready)
	}
	tell, reports := w.Tell, w.Reports
	w.Done()
	for _, r := range reports {
		n.leader.groups.report(n, r.To, r.Report)
	}
	if tell {
		n.beatAfter(0)
	}
}
