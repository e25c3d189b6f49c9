package owner

import (
	"clade/raid"
	"clade/raid/backoff"
	"clade/raid/health"
)

// If all disks are slow, as throttled cloud disks are, dropping one gains nothing and costs
// redundancy. So a disk's timeouts stretch with the latency of the volume's other disks.
const (
	slackFactor = health.SlackFactor
	slackMaxNs  = health.WaitMaxNs
)

// writeLatency is how long a disk took for its latest durable reply.
type writeLatency struct {
	ns         int64
	answeredNs int64
}

// comparesWith reports whether the latency of y says what to expect of x.
func (x *disk) comparesWith(y *disk) bool { return y != x && y.inW && y.link.up }

// slackNs returns for how long x may owe an answer because the other disks of W are slow too. Only
// those count that have had work since x began to owe it, and the fastest of them decides. Silence
// alone gives no slack, because the owner may be cut off.
func (l disks) slackNs(x *disk, t *clock) int64 {
	sinceNs := t.now - x.overdueNs(t)
	fastestNs, provenNs := slackMaxNs, int64(0)
	for _, y := range l {
		last := y.drive.writes
		last.ns = max(last.ns, y.drive.queue.recentWriteNs(t.now))
		if x.comparesWith(y) && (!y.idle() || last.answeredNs >= sinceNs) {
			fastestNs = min(fastestNs, max(last.ns, y.overdueNs(t)))
			provenNs = max(provenNs, last.ns)
		}
	}
	return min(slackFactor*min(fastestNs, provenNs), slackMaxNs)
}

// fenceSlackNs is like slackNs for the reports of a takeover: the fastest report decides. Before
// the first one, an owner that is connected to all in-sync disks waits: no other would do better.
func (l disks) fenceSlackNs(f *fencing) int64 {
	slackNs, reported, connected := slackMaxNs, false, true
	gone := make(map[raid.DiskID]bool, len(f.reports)) // of the disks that have answered
	for _, r := range f.reports {
		gone[r.disk] = r.gone
	}
	for _, x := range l {
		if isGone, answered := gone[x.id]; answered && !isGone {
			reported = true
			slackNs = min(slackNs, slackFactor*x.drive.writes.ns)
		} else if x.inSync && (!x.link.up || answered) {
			connected = false
		}
	}
	if !reported && !connected {
		return 0
	}
	return slackNs
}

// noteReport measures a disk's latency by its first report.
func (x *disk) noteReport(f *fencing, t *clock) {
	if f.lacks(x.id) {
		x.drive.writes = writeLatency{t.now - max(f.startNs, f.restartNs, x.link.backNs, t.sleptNs), t.now}
	}
}

// noteReply measures a disk's latency if a reply has ended the wait for its oldest request, which
// had lasted for waitedNs.
func (x *disk) noteReply(waitedNs int64, t *clock) {
	if x.idle() || x.overdueNs(t) < waitedNs {
		x.drive.writes = writeLatency{waitedNs, t.now}
	}
}

// noteReadTimeout notes that a Read is abandoned for other disks. Up to m-1 of those may hang too,
// so its disk is avoided until they have timed out. Otherwise the hung disks would take turns.
func (o *Owner) noteReadTimeout(out *readOut) {
	out.x.drive.abandonedNs = out.sentNs
	waitedNs := min(o.now-out.sentNs, slackMaxNs)
	avoidNs := int64(o.v.Layout.M-1)*waitedNs + o.cfg.ReadTimeoutNs
	out.x.readFailed = max(out.x.readFailed, o.now+avoidNs)
	for _, w := range out.fetches {
		if w.f != nil {
			w.f.timeouts++
		}
	}
}

var readSlacks = backoff.New(2*second, slackMaxNs)

// slackNs returns how long a Read may take because other disks were slow too. A fetch with more
// timeouts than parities has to use a slow disk, and would otherwise abandon each one in turn.
func (out *readOut) slackNs(parities int) (ns int64) {
	for _, w := range out.fetches {
		if w.f != nil && w.f.timeouts > parities {
			ns = max(ns, readSlacks.After(w.f.timeouts-parities-1))
		}
	}
	return ns
}
