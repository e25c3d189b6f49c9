package core

import (
	"maps"
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// StopView returns what report.StopWait needs to know.
func (n *Node) StopView(nowNs int64) *report.StopView {
	w := &report.StopView{View: n.View(nowNs), Term: n.lease.Term(), Permitted: n.lease.Final(),
		InUse: map[raid.VolumeID]bool{}}
	for _, v := range slices.Backward(w.View.State.Volumes) { // clones come before their parents
		used := w.InUse[v.ID()] || n.front.InUse(v.ID()) || n.book.usedOverNVMe(nowNs, v)
		if !used || v.Resting() || v.Lost() {
			continue
		}
		w.InUse[v.ID()] = true
		if v.Origin.Pins() {
			w.InUse[v.Origin.Parent] = true
		}
	}
	return w
}

// ProposeStop proposes the command of a report.StopStep.
func (n *Node) ProposeStop(nowNs int64, c *membership.NodeStop) {
	n.tick(nowNs)
	_, _ = n.ready.propose(c) // lost: the next step returns it again
	n.takeGroup()
}

// AnnounceStop tells the cluster that this node stops, whether or not it is needed.
func (n *Node) AnnounceStop(nowNs int64) {
	if term := n.lease.Term(); term != 0 && !n.lease.Final() {
		n.ProposeStop(nowNs, &membership.NodeStop{Node: n.opt.ID, StopRequest: membership.StopRequest{Term: term}})
	}
}

// hostReturnNs is how long an NVMe host that has lost its connections is expected to reconnect.
const hostReturnNs = 60 * second

// recentHosts remembers the NVMe controllers that the nodes no longer report.
type recentHosts struct {
	uses    map[hostUse]useTimes
	pruneNs int64
}

type hostUse struct {
	volume raid.VolumeID
	host   string
}

type useTimes struct{ connectedNs, shutDownNs int64 }

// connected notes hosts that were connected to a volume at a time.
func (r *recentHosts) connected(atNs int64, id raid.VolumeID, hosts []string) {
	for _, host := range hosts {
		r.note(hostUse{id, host}, useTimes{connectedNs: atNs})
	}
}

// shutDown notes the controllers that hosts have disconnected cleanly.
func (r *recentHosts) shutDown(nowNs int64, controllers wire.Controllers) {
	for id, hosts := range controllers {
		for _, host := range hosts {
			r.note(hostUse{id, host}, useTimes{shutDownNs: nowNs})
		}
	}
}

func (r *recentHosts) note(use hostUse, times useTimes) {
	if r.uses == nil {
		r.uses = map[hostUse]useTimes{}
	}
	if atNs := times.latestNs(); atNs >= r.pruneNs {
		r.pruneNs = atNs + hostReturnNs
		maps.DeleteFunc(r.uses, func(_ hostUse, t useTimes) bool { return atNs-t.latestNs() >= hostReturnNs })
	}
	known := r.uses[use]
	r.uses[use] = useTimes{max(known.connectedNs, times.connectedNs), max(known.shutDownNs, times.shutDownNs)}
}

func (t useTimes) latestNs() int64 { return max(t.connectedNs, t.shutDownNs) }

// follow notes what a peer's heartbeat is about to replace.
func (r *recentHosts) follow(peer *peerRow, hb *wire.Heartbeat) {
	last := peer.reports.controllers.byVolume
	replaced := last
	if hb.Sync.Changes != nil && hb.Term == peer.term {
		replaced = hb.Sync.Changes.Controllers
	}
	for id := range replaced {
		r.connected(peer.heard, id, last[id])
	}
}

// usedOverNVMe reports whether an NVMe host may have cached writes for a volume.
func (b *peerBook) usedOverNVMe(nowNs int64, v *membership.Volume) bool {
	if !v.Access.UsesNVMe() {
		return false
	}
	for _, host := range v.Access.Hosts.Names() {
		times := b.hosts.uses[hostUse{v.ID(), host}]
		for i := range b.rows {
			peer := &b.rows[i]
			if !slices.Contains(peer.reports.controllers.byVolume[v.ID()], host) {
				continue
			}
			if nowNs-peer.heard < report.NodeDownNs {
				return true
			}
			times.connectedNs = max(times.connectedNs, peer.heard)
		}
		if times.connectedNs > times.shutDownNs && nowNs-times.connectedNs < hostReturnNs {
			return true
		}
	}
	return b.catchingUp(nowNs)
}
