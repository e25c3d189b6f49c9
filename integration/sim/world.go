package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"runtime/debug"
	"slices"

	"clade/membership"
	"clade/raid"
)

func init() { raid.SpoilMemory() }

// world is one run.
type world struct {
	shape    shape
	sched    scheduler
	rnd      random // for everything that has no source of its own
	tl       *timeline
	count    faultCount
	stats    stats
	hosts    []*host
	clients  []*client
	switches []*etherSwitch
	peers    *peerNet
	fabric   *fabric
	atlas    *atlas
	inject   *injector
	operator *operator
	lasting  map[membership.Slot]uint32 // by slot of volumes that grow: the number of extents that they began with
	history  *history
	checks   *invariants
	procs    int                       // processes started so far
	disks    int                       // disks that were ever formatted
	called   map[raid.DiskID]*hostDisk // which has a number: the last one that was opened with it
	script   func(*world)              // instead of random faults
	cluster  membership.UUID           // as it was founded last
	cacheNs  int64                     // see lossyCut.allowForCaches

	failure string
}

// stats counts what happened.
type stats struct {
	ops    int
	steps  int
	checks int
	// diskChecks counts the disks that were checked after a crash.
	diskChecks int

	drops, suspensions int // of disks, and of volumes
}

// result is what became of a seed.
type result struct {
	seed      uint64
	flags     string // that a replay needs
	shape     string
	failure   string // empty: passed
	timeline  string
	hash      uint64
	effects   uint64
	virtualNs int64
	stats     stats
	faults    faultCount
	exempt    *exemptions
	checked   int
	exercised featureSet
}

// summary is one line about a run.
func (r *result) summary() string {
	return fmt.Sprintf("%s\n%.1f virtual seconds, %d operations, %d process steps, %d effects, hash %016x, %d register operations checked, faults %v",
		r.shape, float64(r.virtualNs)/1e9, r.stats.ops, r.stats.steps, r.effects, r.hash, r.checked, r.faults.counts) +
		"\nexemptions: " + r.exempt.String()
}

// run plays one seed from beginning to end. The caller has put crypto/rand under the seed's control.
func run(seed uint64, o options) *result {
	w := newWorld(seed, o)
	checked := 0
	func() {
		defer func() {
			if p := recover(); p != nil {
				if _, stopped := p.(failed); !stopped {
					w.failure = fmt.Sprintf("panic: %v\n%s", p, debug.Stack())
				}
			}
		}()
		w.play()
		checked = w.history.judge()
	}()
	r := &result{seed: seed, shape: w.shape.String(), failure: w.failure, hash: w.tl.hash, effects: w.tl.n,
		virtualNs: w.sched.nowNs, stats: w.stats, faults: w.count, checked: checked, exempt: &w.history.exempt}
	if w.shape.recovers {
		r.flags = " -recover"
	}
	if w.shape.loses {
		r.flags = " -force"
	}
	if w.shape.rates[faultEmpty] > 0 {
		r.flags += " -move"
	}
	if w.shape.topology.machines != "" {
		r.flags = " -machines"
	}
	if w.shape.clones() {
		r.flags += " -clone"
	} else if w.shape.volumes[0].snapshots {
		r.flags += " -snap"
	}
	r.flags = cmp.Or(o.flags, r.flags)
	if o.shelves {
		r.flags += " -shelves"
	}
	if o.combines(seed) {
		r.flags = " -only " + w.shape.features.String() + o.without.flag()
		r.exercised = w.shape.features.exercised(&w.count)
	}
	if r.failure != "" {
		r.timeline = w.tl.String()
	}
	return r
}

// failed unwinds a run that has failed.
type failed struct{}

// fail ends the run: the first violation is the one that counts.
func (w *world) fail(format string, args ...any) {
	if w.failure == "" {
		w.failure = fmt.Sprintf(format, args...)
		w.tl.add(w.sched.nowNs, colFault, "FAILED: %s", w.failure)
	}
	panic(failed{})
}

func newWorld(seed uint64, o options) *world {
	w := &world{shape: newShape(seed, o), rnd: newRandom(seed, "world")}
	w.tl = newTimeline(20000, w.shape.nodes)
	w.tl.echo, w.script = o.echo, o.script
	w.history = newHistory(len(w.shape.volumes), w.fail)
	w.checks = newInvariants(w)
	for p := range w.shape.paths {
		w.switches = append(w.switches, &etherSwitch{sched: &w.sched, rnd: newRandom(seed, fmt.Sprint("ether", p)), faults: w.shape.ether, count: &w.count})
	}
	members := w.shape.nodes + w.shape.spares
	w.peers = newPeerNet(&w.sched, newRandom(seed, "peers"), &w.count, members, w.shape.peerDelayNs)
	w.peers.fail = w.fail
	w.peers.hooks = func(n int) *process { return w.hosts[n].proc }
	w.fabric = &fabric{w: w, rnd: newRandom(seed, "fabric"), cutUntilNs: map[route]int64{}}
	w.atlas = newAtlas(w)
	for n := range members {
		w.hosts = append(w.hosts, newHost(w, n))
	}
	w.called, w.cluster = map[raid.DiskID]*hostDisk{}, clusterID
	w.disks = w.shape.nodes * w.shape.disksPerNode
	for i, s := range w.shape.initiators {
		w.clients = append(w.clients, newClient(w, i+1, s))
	}
	w.inject = &injector{w: w, rnd: newRandom(seed, "faults"), without: o.without}
	w.operator = newOperator(w)
	w.operator.level = cmp.Or(o.level, membership.MaxFeatureLevel)
	return w
}

// runUntil runs events until a true time, or until done says so.
func (w *world) runUntil(ns int64, done func() bool) bool {
	for w.sched.step(ns) {
		if done != nil && done() {
			return true
		}
	}
	w.sched.nowNs = max(w.sched.nowNs, ns)
	return done != nil && done()
}

// play is the course of a run: found the cluster, break things, heal, and demand that all is well within ten seconds.
func (w *world) play() {
	w.found()
	for _, c := range w.clients {
		c.start()
	}
	w.planSnapshots()
	w.planClones()
	w.planShelves()
	if w.shape.features != 0 {
		w.playCombined()
		return
	}
	if w.script != nil {
		w.script(w)
	} else if w.shape.recovers {
		w.inject.start()
		w.recoveries()
	} else if w.shape.loses {
		w.inject.start()
		w.losses()
	} else {
		w.inject.start()
		if !w.shape.clones() {
			w.planGrowth()
		}
		w.runUntil(w.sched.nowNs+w.shape.safetyNs, nil)
	}
	w.endFaults()
	w.outlivesMachines()
	w.outlivesRacks()
	if w.operator.grouper != nil { // its checker has read the contents
		w.rest()
		w.checks.everything()
		return
	}
	// There are thousands of these runs, and the others show what scrubbing does.
	short := w.shape.recovers || w.shape.loses || w.shape.clones()
	w.verifyDisks(w.shape.damage || !short)
}

// endFaults ends the safety phase, and demands that the cluster becomes healthy.
func (w *world) endFaults() {
	moved := func(v *membership.Volume) bool { return v.Data.Moved > 0 }
	if s := w.newestState(); s != nil && slices.ContainsFunc(s.Volumes, moved) {
		w.count.hit("shards moved")
	}
	w.note("safety phase over, everything heals")
	w.inject.stop()
	w.heal()
	w.live()
}

// verifyDisks checks what the disks hold at rest.
func (w *world) verifyDisks(scrub bool) {
	if scrub {
		w.settle()
		return
	}
	w.rest()
	w.checks.everything()
	w.settleVolumes()
}

func (w *world) sleep(ns int64) { w.runUntil(w.sched.nowNs+ns, nil) }

func (w *world) note(format string, args ...any) {
	w.tl.add(w.sched.nowNs, colFault, format, args...)
}

// cutAll cuts or heals all wires of one node.
func (w *world) cutAll(n int, cut bool) {
	for o := range w.hosts {
		if o != n {
			w.peers.setCut(n, o, cut)
			w.peers.setCut(o, n, cut)
		}
	}
}

// heal brings back whatever is down.
func (w *world) heal() {
	for n, h := range w.hosts {
		w.cutAll(n, false)
		h.heal()
	}
	w.fabric.heal()
	for _, s := range w.switches {
		s.faults = etherFaults{delayNs: w.shape.ether.delayNs}
	}
}

// live demands what must be true ten seconds after the last fault: every volume served and in-sync, all load done. The load goes on
// for some of that time: it reads what the faults have left.
func (w *world) live() {
	until := w.sched.nowNs + w.shape.livenessNs
	if w.shape.features.has(featThrottle) {
		until += probationNs
	}
	w.runUntil(w.sched.nowNs+w.shape.afterNs, nil)
	for _, c := range w.clients {
		c.stop()
		for _, s := range c.sessions {
			s.release()
		}
	}
	w.demand(until, true)
	w.demand(w.sched.nowNs+90*second, false)
}

// demand runs until all is well, at the latest until a time.
func (w *world) demand(until int64, patient bool) {
	from := w.sched.nowNs
	if !w.runUntil(until, func() bool { return w.stats.steps%16 == 0 && w.unwell(patient) == "" }) {
		if why := w.unwell(patient); why != "" {
			if w.operator.intervene() {
				w.demand(w.sched.nowNs+until-from, patient)
				return
			}
			if state, err := json.Marshal(w.newestState()); err == nil {
				w.note("cluster metadata: %s", state)
			}
			w.fail("liveness: %.0f s after the load has ended %s", float64(until-from)/1e9, why)
		}
	}
}
