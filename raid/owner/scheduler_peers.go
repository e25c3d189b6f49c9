package owner

import (
	"clade/raid"
	"clade/raid/health"
)

// A disk serves the owners of all nodes. Nodes therefore exchange a raid.Activity with each
// heartbeat: background work has to yield to the hosts of other nodes too, and only a disk's own
// node can tell why the disk is late.

const (
	// busyReports is the number of consecutive reports with requests in flight for Activity.Busy.
	busyReports = 8
	// queueingLifeNs covers the pauses between the replies of a saturated disk.
	queueingLifeNs = 5 * second

	// A saturated link is assumed to carry at least 250 KB/s of hosts' requests.
	linkNsPerByte  = second / 250_000
	linkDelayMaxNs = 12 * second
	linkMemory     = 8 // a backlog is remembered this much longer than other peaks, until it has drained
)

// clusterLoad is what a node knows about the load on all nodes.
type clusterLoad struct {
	loadedReports    int // see busyReports
	peersBusyUntilNs int64
	queueingUntilNs  int64
	linkDelay        health.Peak
}

// linkDelayNs returns how long a link may need for the largest recent backlog of any node.
func (c *clusterLoad) linkDelayNs(nowNs int64) int64 { return c.linkDelay.At(nowNs / linkMemory) }

// Activity takes the verdicts on this node's disks. It returns the node's report for a heartbeat,
// or nil if there is nothing to report.
func (p *Scheduler) Activity(nowNs int64, disks []raid.DiskHealth) *raid.Activity {
	p.budgets.hosts.expire(nowNs)
	a := raid.Activity{Classes: p.Classes.local(nowNs), Bytes: p.budgets.hosts.bytes, Disks: disks}
	p.cluster.loadedReports++
	if a.Bytes == 0 || len(a.Classes) == 0 {
		p.cluster.loadedReports = 0
	}
	a.Busy = p.cluster.loadedReports >= busyReports
	for _, q := range p.queues {
		a.Queueing = a.Queueing || q.busy(nowNs)
	}
	p.noteVerdicts(nowNs, &a)
	if a.Queueing {
		p.cluster.queueingUntilNs = nowNs + queueingLifeNs
	} else if len(a.Classes)+len(a.Disks)+a.Bytes == 0 {
		return nil
	}
	return &a
}

// PeerActivity takes the report of another node, which may be nil.
func (p *Scheduler) PeerActivity(nowNs int64, a *raid.Activity) {
	c := &p.cluster
	if a == nil {
		return
	}
	if a.Queueing {
		c.queueingUntilNs = nowNs + queueingLifeNs
	}
	p.noteVerdicts(nowNs, a)
	if len(a.Classes) == 0 {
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
func (p *Scheduler) Queueing(nowNs int64) bool { return nowNs < p.cluster.queueingUntilNs }

// unmeasuredHosts reports whether only other nodes have busy hosts. The throttle cannot see what
// these lose.
func (p *Scheduler) unmeasuredHosts() bool {
	return p.nowNs < p.cluster.peersBusyUntilNs && p.cluster.loadedReports < busyReports
}

// noteVerdicts passes a node's verdicts and backlog to the owners.
func (p *Scheduler) noteVerdicts(nowNs int64, a *raid.Activity) {
	p.cluster.linkDelay.Add(min(int64(a.Bytes)*linkNsPerByte, linkDelayMaxNs), nowNs/linkMemory)
	for _, h := range a.Disks {
		if q := p.queues[h.Disk]; q != nil {
			q.health = h
			q.healthUntilNs = nowNs + verdictLifeNs
		}
	}
}
