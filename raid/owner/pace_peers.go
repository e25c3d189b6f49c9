package owner

import (
	"cmp"
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// A disk serves the owners of all nodes. Nodes therefore exchange a raid.Activity with each
// heartbeat: background work has to yield to the hosts of other nodes too, and their load may
// explain why a disk is late.

const (
	// busyReports is the number of consecutive reports with requests in flight for Activity.Busy.
	busyReports = 8
	// queueingLifeNs covers the pauses between the replies of a saturated disk.
	queueingLifeNs = 5 * second
)

// clusterLoad is what a node knows about the load on all nodes.
type clusterLoad struct {
	loadedReports    int // see busyReports
	peersBusyUntilNs int64
	queueingUntilNs  int64
	peerBytes        map[raid.NodeID]reportedBytes
}

type reportedBytes struct {
	bytes   int
	untilNs int64
}

// Activity returns this node's report for a heartbeat, or nil if the node is idle.
func (p *Pace) Activity(nowNs int64) *raid.Activity {
	p.budgets.hosts.expire(nowNs)
	a := raid.Activity{Classes: p.Classes.local(nowNs), Bytes: p.budgets.hosts.bytes}
	p.cluster.loadedReports++
	if a.Bytes == 0 || len(a.Classes) == 0 {
		p.cluster.loadedReports = 0
	}
	a.Busy = p.cluster.loadedReports >= busyReports
	for id, q := range p.queues {
		a.Queueing = a.Queueing || q.busy(nowNs)
		s := raid.Stall{Disk: id, Ns: q.stalls.at(nowNs), GraceNs: q.grace.at(nowNs)}
		if s.Ns > queuedNs || s.GraceNs > second {
			a.Stalls = append(a.Stalls, s)
		}
	}
	slices.SortFunc(a.Stalls, func(x, y raid.Stall) int { return cmp.Compare(x.Disk, y.Disk) })
	if a.Queueing {
		p.cluster.queueingUntilNs = nowNs + queueingLifeNs
	} else if len(a.Classes)+len(a.Stalls)+a.Bytes == 0 {
		return nil
	}
	return &a
}

// PeerActivity takes the report of another node, which may be nil.
func (p *Pace) PeerActivity(nowNs int64, from raid.NodeID, a *raid.Activity) {
	c := &p.cluster
	if a == nil {
		delete(c.peerBytes, from)
		return
	}
	if c.peerBytes == nil {
		c.peerBytes = map[raid.NodeID]reportedBytes{}
	}
	c.peerBytes[from] = reportedBytes{a.Bytes, nowNs + claimLifeNs}
	if a.Queueing {
		c.queueingUntilNs = nowNs + queueingLifeNs
	}
	for _, s := range a.Stalls {
		q := p.queues[s.Disk]
		if q != nil && !rule.Off("PEER_STALLS") {
			q.peerStalls.add(s.Ns, nowNs)
		}
		if q != nil && !rule.Off("PEER_GRACE") {
			q.peerGrace.extend(s.GraceNs, nowNs)
		}
	}
	if len(a.Classes) == 0 || rule.Off("PEER_HOSTS") {
		return
	}
	p.advance(nowNs)
	p.hostUntilNs = max(p.hostUntilNs, nowNs+hostsPresentNs/2)
	p.Classes.notePeer(nowNs+hostsPresentNs/2, a.Classes)
	if a.Busy {
		c.peersBusyUntilNs = nowNs + hostsPresentNs
	}
}

// Queueing reports whether some node has recently seen a disk work through a queue.
func (p *Pace) Queueing(nowNs int64) bool { return nowNs < p.cluster.queueingUntilNs }

// unmeasuredHosts reports whether only other nodes have busy hosts. The throttle cannot see what
// these lose.
func (p *Pace) unmeasuredHosts() bool {
	return p.nowNs < p.cluster.peersBusyUntilNs && p.cluster.loadedReports < busyReports
}

// clusterBytes returns the size of the requests that all nodes have in flight.
func (p *Pace) clusterBytes(nowNs int64) int {
	bytes := p.budgets.hosts.bytes
	for _, r := range p.cluster.peerBytes {
		if nowNs < r.untilNs {
			bytes += r.bytes
		}
	}
	return bytes
}
