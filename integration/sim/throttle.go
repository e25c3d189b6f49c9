package sim

import (
	"slices"

	"clade/aoe/initiator"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/health"
	"clade/store"
	"clade/store/device"
)

// Disks, data directories and links normally have a latency, but no limit. A throttle gives them a
// finite rate and a queue, so that they can saturate.

// throttle holds the limits of a host. Zero values mean no limit.
type throttle struct {
	disks              device.Caps
	logWriteNs         int64
	linkBytesPerSecond int64 // for all that it sends on the cluster network
}

// paces reports whether the run's disks act on their measurements. Those of earlier generations
// behave as during an upgrade.
func (s *shape) paces() bool {
	return generation(s.seed) >= genThrottle || s.features.has(featThrottle)
}

// scatters reports whether the run measures an overload. Its disks read asynchronously.
func (s *shape) scatters() bool {
	return slices.ContainsFunc(s.initiators, func(i initiatorShape) bool { return i.scatters })
}

// replayNs returns a disk's store.Config.ReplayNs. It is short, so that small loads park records.
func (s *shape) replayNs(disk int) int64 {
	if s.scatters() {
		return 0
	}
	return int64(1+disk%3) * 200 * ms
}

// journal returns the size of the disks' journals. Measured streams need a realistic one.
func (s *shape) journal() int64 {
	if s.scatters() && s.initiators[0].streams {
		return s.disk.sizeMiB << 20 / 8
	}
	return journalBytes
}

// scrubNs returns the duration of a scrub. Constant scrubbing would distort a measurement.
func (s *shape) scrubNs() int64 {
	if s.scatters() {
		return 24 * 3600 * second
	}
	return 5 * second
}

// throttle replaces the limits of a host.
func (h *host) throttle(t throttle) {
	for _, d := range h.disks {
		d.gate.queue.caps = t.disks
	}
	h.writeNs = t.logWriteNs
	h.w.peers.uplinks[h.index].bytesPerSecond = t.linkBytesPerSecond
}

// injectThrottle limits one host or all for a while, and adds a burst of scattered requests.
func (j *injector) injectThrottle(h *host, ns int64, hit func(string, ...any)) {
	w, r := j.w, j.rnd
	t := throttle{
		disks:              device.Caps{IOPS: pick[int64](r, 100, 100, 375), BytesPerSecond: pick[int64](r, 0, 2e6)},
		logWriteNs:         pick(r, 0, 0, 20*ms, 100*ms),
		linkBytesPerSecond: pick[int64](r, 0, 0, 1e6, 12e6),
	}
	hosts := []*host{h}
	if !w.shape.damage && r.chance(0.6) {
		hosts = w.hosts
	}
	ns += second
	for _, h := range hosts {
		hit("node %d: throttled for %d ms: %+v", h.index+1, ns/ms, t)
		j.lasting(ns, func() { h.throttle(t) }, func() { h.throttle(throttle{}) })
	}
	s := pick(r, w.clients...).sessions[0]
	if s.stopped || s.extra > 0 || w.operator.paused || w.shape.features.has(featGroup) {
		return
	}
	for range 200 {
		s.extra++
		s.begin(s.scattered(sectorsEach, 0.1))
	}
}

// measured returns the next request of a run that measures an overload.
func (s *session) measured(sectors uint64) *initiator.Op {
	n := uint64(s.c.shape.sectorsMax)
	if !s.c.shape.streams {
		return s.scattered(n, s.c.shape.reads)
	}
	lba := s.wrote % sectors
	s.wrote = lba + n
	return s.writeOf(lba, n)
}

// scattered returns a read or a write of n sectors anywhere in the volume.
func (s *session) scattered(n uint64, reads float64) *initiator.Op {
	lba := n * s.c.rnd.Uint64N(uint64(s.vol.sizeMiB)<<20/sectorBytes/n)
	if s.c.rnd.chance(reads) {
		return s.readOf(lba, n)
	}
	return s.writeOf(lba, n)
}

const judgeEveryNs = 50 * ms

// probationNs is how long a disk that was dropped as slow stays out after its backlog has drained.
const probationNs = 5 * second

// judgeDisks passes the disks' measurements to the node, as the daemon's timer does.
func (p *process) judgeDisks() {
	samples := map[raid.DiskID]health.Sample{}
	for _, d := range p.drivers {
		s := d.disk.TakeSample(p.now())
		s.Blocked = d.unblockedNs > p.w.sched.nowNs+judgeEveryNs
		samples[d.id] = s
	}
	probe := p.node.JudgeDisks(p.now(), samples)
	for _, d := range p.drivers {
		if probe.Has(d.id) {
			d.disk.Seal()
			d.kick()
		}
	}
	p.after(judgeEveryNs, p.judgeDisks)
}

// fifo is a resource that does one thing after the other.
type fifo struct{ idleNs int64 }

// enqueue returns when work that arrives now will be done.
func (f *fifo) enqueue(nowNs, costNs int64) int64 {
	f.idleNs = max(f.idleNs, nowNs) + costNs
	return f.idleNs
}

// diskQueue is the queue of a device with caps. Accesses take effect immediately, and the driver
// then waits for their cost.
type diskQueue struct {
	fifo
	sched *scheduler
	caps  device.Caps
	// A device with caps may be slow for only one kind of access.
	slowReads, slowWriteBack detour

	unpaidNs []int64 // the accesses of the current call
	cachedNs int64   // writes that the next Sync pays for
	direct   bool    // WriteAt bypasses the cache
	reads    []queuedRead
}

// detour is a further queue, in which each access takes costNs.
type detour struct {
	fifo
	costNs int64
}

// pass returns when accesses that leave the device's queue at endNs leave this one.
func (d *detour) pass(endNs int64, accesses int) int64 {
	if d.costNs == 0 {
		return endNs
	}
	return d.enqueue(endNs, int64(accesses)*d.costNs)
}

type queuedRead struct {
	*device.Read
	endNs int64
}

func (q *diskQueue) capped() bool { return q.caps != device.Caps{} }

func (q *diskQueue) access(bytes int) {
	if q.capped() {
		q.unpaidNs = append(q.unpaidNs, q.caps.CostNs(bytes))
	}
}

func (q *diskQueue) write(bytes int) {
	if q.direct {
		q.access(bytes)
	} else {
		q.cachedNs += q.caps.CostNs(bytes)
	}
}

func (q *diskQueue) sync() {
	if q.capped() {
		q.unpaidNs = append(q.unpaidNs, q.cachedNs)
	}
	q.cachedNs = 0
}

// pay queues accesses, and returns when the last one ends; 0: there is none.
func (q *diskQueue) pay(costsNs []int64) (endNs int64) {
	for _, ns := range costsNs {
		endNs = q.enqueue(q.sched.nowNs, ns)
	}
	return endNs
}

func (q *diskQueue) takeUnpaid() []int64 {
	costsNs := q.unpaidNs
	q.unpaidNs = nil
	return costsNs
}

// StartReads starts reads in the background. They fail if the process or the disk fails meanwhile.
func (g *gate) StartReads(list []*device.Read, _ int) int {
	q := &g.queue
	if !q.capped() {
		return g.Reads.Start(g, list)
	}
	for _, r := range list {
		_, r.Err = g.read(r.P, r.Off)
		endNs := q.enqueue(q.sched.nowNs, q.caps.CostNs(len(r.P)))
		q.reads = append(q.reads, queuedRead{r, q.slowReads.pass(endNs, 1)})
	}
	return len(list)
}

// EndedReads returns some of the reads that have ended.
func (g *gate) EndedReads(out []*device.Read) []*device.Read {
	for q := &g.queue; len(q.reads) > 0 && q.nextReadNs() == 0; q.reads = q.reads[1:] {
		out = append(out, q.reads[0].Read)
	}
	return g.Reads.Ended(g, out)
}

// nextReadNs returns the time until the oldest queued read ends.
func (q *diskQueue) nextReadNs() int64 {
	if len(q.reads) == 0 || !q.capped() {
		return 0
	}
	return max(q.reads[0].endNs-q.sched.nowNs, 0)
}

// blockedNs returns for how long the holder of the disk still waits for the device.
func (d *driver) blockedNs() int64 {
	q := &d.hd.gate.queue
	d.unblockedNs = max(d.unblockedNs, q.pay(q.takeUnpaid()))
	return max(d.unblockedNs-q.sched.nowNs, 0)
}

// reply gives replies to the core, in order, when the holder is no longer blocked.
func (d *driver) reply(replies []raid.DiskReply) {
	d.outbox = append(d.outbox, replies...)
	if d.blockedNs() == 0 {
		replies, d.outbox = d.outbox, nil
		d.p.diskReplies(replies)
	} else if len(replies) > 0 {
		d.after(0, func() { d.reply(nil) })
	}
}

// runQueued runs a job on a device with caps. Other accesses come between its steps.
func (d *driver) runQueued(job *store.SyncJob, ended func(error)) {
	q := &d.hd.gate.queue
	d.blockedNs() // the accesses so far were the holder's
	q.direct = true
	err := job.Run()
	q.direct = false
	steps := slices.Collect(slices.Chunk(q.takeUnpaid(), device.PlacesMax))
	var next func()
	next = func() {
		if len(steps) == 0 || !q.capped() {
			d.after(0, func() { ended(err) })
			return
		}
		endNs := q.pay(steps[0])
		if job.Applies() {
			endNs = q.slowWriteBack.pass(endNs, len(steps[0]))
		}
		d.p.after(endNs-q.sched.nowNs, next)
		steps = steps[1:]
	}
	next()
}

// uplink is a host's link to the cluster network.
type uplink struct {
	fifo
	bytesPerSecond int64
}

// linkQueueBytes is the queue at which the mesh breaks a connection.
const linkQueueBytes = 256 << 20

// transmit calls deliver when a message has left a host. As in the mesh, control messages overtake
// queued data. It returns false if the queue overflows.
func (u *uplink) transmit(s *scheduler, m *wire.PeerMessage, bytes int, deliver func()) bool {
	control := m.Request == nil && m.Reply == nil && m.TransferBytes() == 0
	if control || (u.bytesPerSecond == 0 && u.idleNs < s.nowNs) {
		deliver()
		return true
	}
	rate := device.Caps{BytesPerSecond: u.bytesPerSecond}
	if u.bytesPerSecond > 0 && u.idleNs-s.nowNs > rate.CostNs(linkQueueBytes) {
		return false
	}
	s.at(u.enqueue(s.nowNs, rate.CostNs(bytes)), deliver)
	return true
}
