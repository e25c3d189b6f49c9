package owner

import (
	"cmp"
	"slices"

	"clade/raid"
)

// Scheduler schedules the background work of one node: rebuilds, migrations, and the jobs of
// scheduler_jobs.go. Its owners share it, as they share CPUs and disks. One goroutine calls it.
// The zero value is ready for use.
//
// While any node has hosts, copying runs in cycles. Copies start during a burst, and when the last
// one has ended there is a rest. The throttle compares how hosts fare with and without copies in
// flight, and sets the share of the bursts and the number of regions in flight. Without hosts there
// are no rests.
type Scheduler struct {
	Priority raid.RebuildPriority
	Fast     bool // migrations are not throttled
	Stopped  bool // no copying to another layout begins. Other migrations are rolled back instead
	Classes  ClassActivity

	nowNs       int64
	hostUntilNs int64               // hosts count as present until then
	wantedNs    [urgencyCount]int64 // until then, work of this urgency holds back less urgent work
	shortest    [urgencyCount]waiter
	nextScrub   waiter
	refusedNs   int64 // until then, some owner is waiting for permission
	wakeNs      int64 // when waiting owners should ask again

	flight   inFlight
	cycle    cycle
	throttle throttle
	budgets  budgets
	queues   diskQueues
	cluster  clusterLoad
}

// urgency orders background work. Lower values go first.
type urgency uint8

const (
	urgencyNoParity urgency = iota // a rebuild of a volume that would not survive another failure
	urgencyRebuild                 // any other rebuild or resync
	urgencyRoutine                 // a migration that restores no redundancy
	urgencyCount
)

// waiter is the refused work that has the lowest rank. It gets the next permission.
type waiter struct {
	rank    int64
	untilNs int64 // it is forgotten then, unless it asks again
}

// grants reports whether work of a rank may begin. free says that its window has space.
func (w *waiter) grants(nowNs, rank int64, free bool) bool {
	switch {
	case nowNs < w.untilNs && w.rank < rank:
	case !free:
		*w = waiter{rank, nowNs + wantedForNs}
	default:
		*w = waiter{}
		return true
	}
	return false
}

// cycle is one burst and the rest that follows it. The zero value means that no cycle is running.
type cycle struct {
	beganNs    int64
	burstEndNs int64
	restEndNs  int64 // 0 until the last copy of the burst has ended
	copyingNs  int64 // how long copies were in flight
}

const (
	hostsPresentNs = second   // after a request
	wantedForNs    = 100 * ms // after an owner has asked; a waiting owner asks at least every 50 ms
	workOverNs     = second   // if no owner has asked for this long, the measurements are discarded
)

// advance lets time pass, and moves the cycle on.
func (p *Scheduler) advance(nowNs int64) {
	if nowNs <= p.nowNs {
		return
	}
	if c := &p.cycle; c.burstEndNs != 0 {
		copying := p.flight.blocks > 0
		p.throttle.elapse(nowNs-p.nowNs, copying)
		if copying {
			c.copyingNs += nowNs - p.nowNs
		}
	}
	p.nowNs = nowNs
	p.flight.expire(nowNs)
	p.stepCycle()
}

func (p *Scheduler) stepCycle() {
	switch c := &p.cycle; {
	case c.burstEndNs == 0:
	case p.nowNs >= p.hostUntilNs, p.flight.blocks == 0 && p.nowNs >= slices.Max(p.wantedNs[:])+workOverNs:
		p.cycle, p.throttle = cycle{}, throttle{}
	case c.restEndNs == 0 && p.nowNs >= c.burstEndNs && p.flight.blocks == 0:
		c.restEndNs = p.nowNs + p.throttle.restNs(c.copyingNs)
		p.wakeNs = c.restEndNs
	case c.restEndNs != 0 && p.nowNs >= c.restEndNs:
		p.throttle.adjust(goalsOf(p.Priority), p.flight.takePeak())
		if p.unmeasuredHosts() { // assume that copying stops them completely
			p.throttle.duty = min(p.throttle.duty, goalsOf(p.Priority).lossBudget)
		}
		p.beginCycle()
	}
}

func (p *Scheduler) beginCycle() {
	p.cycle = cycle{beganNs: p.nowNs, burstEndNs: p.nowNs + p.throttle.burstNs()}
}

// hostActivity tells the hosts that work on a volume from those that merely check it now and then,
// as an idle 'clade host connect' does. It goes by the pauses between requests and not by their
// rate, because a busy host that copying has slowed down has a low rate too.
type hostActivity struct {
	lastNs int64 // when a request last arrived or ended
	streak int   // requests since the last pause

	disks   raid.DiskSet // of the volume
	notedNs int64        // when Scheduler.Classes was last told of them
}

const (
	hostPauseNs = 200 * ms
	hostStreak  = 4 // the checks of a few hosts may coincide
)

// admitted notes that a request of a host has arrived.
func (a *hostActivity) admitted(nowNs int64, p *Scheduler) {
	if nowNs-a.lastNs >= hostPauseNs {
		a.streak = 0
	}
	a.lastNs, a.streak = nowNs, min(a.streak+1, hostStreak)
	if a.streak < hostStreak {
		return
	}
	p.admitted(nowNs)
	if a.notedNs == 0 || nowNs-a.notedNs >= classNoteNs {
		a.notedNs = nowNs
		p.Classes.note(nowNs, a.disks)
	}
}

// served notes that a request that arrived at sinceNs has been executed.
func (a *hostActivity) served(sinceNs int64, p *Scheduler) {
	a.lastNs = max(a.lastNs, p.nowNs)
	p.served(sinceNs)
}

// noteWaitingHosts keeps an active host present while slow disks hold all of its requests.
func (q *queue) noteWaitingHosts(nowNs int64) {
	if q.hosts.streak < hostStreak || q.scheduler.hostUntilNs-nowNs > hostsPresentNs/2 {
		return
	}
	ofHost := func(list []*request) bool { return slices.ContainsFunc(list, func(r *request) bool { return r.host }) }
	committing := slices.ContainsFunc(q.batches, func(b *batch) bool { return ofHost(b.reqs) })
	if committing || ofHost(q.writes) || ofHost(q.reads) {
		q.scheduler.admitted(nowNs)
		q.scheduler.Classes.note(nowNs, q.hosts.disks)
	}
}

// admitted notes that a request of an active host has arrived.
func (p *Scheduler) admitted(nowNs int64) {
	p.advance(nowNs)
	p.hostUntilNs = nowNs + hostsPresentNs
}

// served notes that a request that arrived at sinceNs has been executed.
func (p *Scheduler) served(sinceNs int64) {
	if p.cycle.burstEndNs != 0 {
		p.throttle.observe(p.nowNs-sinceNs, p.flight.blocks > 0, sinceNs < p.flight.emptyNs)
	}
}

// readDegraded notes that a row was reconstructed for a read.
func (p *Scheduler) readDegraded() {
	if p.cycle.burstEndNs != 0 {
		p.throttle.degradedReads++
	}
}

// may reports whether a copy may begin, for work that has left regions to go in a volume on the
// given disks. Call it only when there is something to copy, because asking holds back less urgent
// work.
func (p *Scheduler) may(nowNs int64, u urgency, kind jobKind, left int, disks raid.DiskSet) bool {
	p.advance(nowNs)
	p.wantedNs[u] = p.nowNs + wantedForNs
	window := regionsInFlightMax
	switch {
	case p.heldBack(u):
		window = 0
	case p.nowNs >= p.hostUntilNs, u != urgencyRoutine && p.Classes.idle(p.nowNs, disks):
	case p.Fast && kind != jobResync, p.Priority == raid.PriorityRedundancy && u != urgencyRoutine:
		p.cycle, p.throttle = cycle{}, throttle{}
	default:
		window = p.throttledWindow()
	}
	// A short resync must not wait for hours behind the rebuild of a large volume.
	if p.shortest[u].grants(p.nowNs, int64(left), p.flight.jobBlocks[copyJob] < window*raid.BlocksPerRegion) {
		return true
	}
	p.refusedNs = p.nowNs + wantedForNs
	return false
}

// throttledWindow returns how many regions may be in flight beside active hosts; 0: it is time for
// a rest. It starts a cycle if none is running.
func (p *Scheduler) throttledWindow() int {
	if p.cycle.burstEndNs == 0 {
		p.throttle = newThrottle(goalsOf(p.Priority))
		p.beginCycle()
	}
	if p.nowNs >= p.cycle.burstEndNs {
		return 0
	}
	return p.throttle.window
}

// volumeWindow returns how many regions one volume may have in flight. Beside deep queues of hosts,
// the configured number would get too small a share.
func (p *Scheduler) volumeWindow(configured int) int { return max(configured, p.throttle.window) }

// heldBack reports whether more urgent work is waiting or making progress. Work that is stuck stops
// asking, so it does not block the rest.
func (p *Scheduler) heldBack(u urgency) bool {
	return slices.ContainsFunc(p.wantedNs[:u], func(ns int64) bool { return p.nowNs < ns })
}

// begin notes that a copy of the given size has begun.
func (p *Scheduler) begin(u urgency, blocks int) ticket {
	return p.flight.add(ticket{beganNs: p.nowNs, blocks: blocks, urgency: u})
}

// end notes that a copy has ended, successfully or not.
func (p *Scheduler) end(nowNs int64, t ticket, succeeded bool) {
	p.advance(nowNs)
	p.flight.remove(p.nowNs, t, succeeded)
	if p.nowNs < p.refusedNs {
		p.wakeNs = max(p.nowNs, p.cycle.restEndNs)
	}
	p.stepCycle()
}

// ticket stands for one copy in flight.
type ticket struct {
	id      uint64
	beganNs int64
	blocks  int
	urgency urgency
	job     Job
}

// inFlight counts the copies in flight. A ticket expires if its copy takes far longer than usual,
// so a copy that hangs, or vanishes with its owner, does not block the others.
type inFlight struct {
	tickets []ticket // oldest first
	lastID  uint64
	blocks  int   // of all tickets
	peak    int   // the maximum of blocks since takePeak
	emptyNs int64 // when blocks last fell to 0

	jobBlocks [jobCount]int
	usualNs   [jobCount]int64 // moving average of the duration of successful copies
}

// regionsInFlightMax bounds the unthrottled copying of a node, however many volumes it has. More
// would only fill memory and the queues between nodes, where heartbeats have to get through.
const regionsInFlightMax = 16

const (
	ticketLifeMinNs = 250 * ms
	ticketLifeMaxNs = slackMaxNs
)

func (f *inFlight) add(t ticket) ticket {
	f.lastID++
	t.id = f.lastID
	f.tickets = append(f.tickets, t)
	f.blocks += t.blocks
	f.jobBlocks[t.job] += t.blocks
	f.peak = max(f.peak, f.blocks)
	return t
}

func (f *inFlight) remove(nowNs int64, t ticket, succeeded bool) {
	if succeeded {
		tookNs := min(nowNs-t.beganNs, 2*f.lifeNs(t.job)) // it may have waited for a missing disk
		usualNs := cmp.Or(f.usualNs[t.job], tookNs)
		f.usualNs[t.job] = usualNs + (tookNs-usualNs)/8
	}
	if i := slices.Index(f.tickets, t); i >= 0 {
		f.tickets = slices.Delete(f.tickets, i, i+1)
		f.jobBlocks[t.job] -= t.blocks
		if f.blocks -= t.blocks; f.blocks == 0 {
			f.emptyNs = nowNs
		}
	}
}

func (f *inFlight) lifeNs(job Job) int64 {
	return min(max(4*f.usualNs[job], ticketLifeMinNs), ticketLifeMaxNs)
}

func (f *inFlight) expire(nowNs int64) {
	for i := 0; i < len(f.tickets) && nowNs-f.tickets[i].beganNs >= ticketLifeMinNs; {
		if t := f.tickets[i]; nowNs-t.beganNs >= f.lifeNs(t.job) {
			f.remove(nowNs, t, false)
		} else {
			i++
		}
	}
}

// takePeak returns the largest number of regions in flight since the last call, rounded up.
func (f *inFlight) takePeak() int {
	regions := (f.peak + raid.BlocksPerRegion - 1) / raid.BlocksPerRegion
	f.peak = f.blocks
	return regions
}
