package owner

import (
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

// model is a node in simulated time. Hosts and copies share one resource, which executes their
// operations in order of arrival. A copy is copySteps operations in a row, and waits for the
// network before each of them.
type model struct {
	scheduler Scheduler
	requestNs int64 // service time of a host's request
	stepNs    int64 // service time of one step of a copy
	depth     int   // of a host that sends its next request as soon as one is answered
	perSecond int   // of a host that sends requests at random times
	degraded  int   // percent of the requests; they need a second read
	volumes   []modelVolume

	rnd       *rand.Rand
	now, free int64
	events    []modelEvent
	latencies []int64
	mostUnder int
}

type modelVolume struct {
	urgency urgency
	kind    jobKind
	left    int // regions that are not begun
	under   int
	done    int
	doneNs  int64
}

type modelEvent struct {
	atNs int64
	do   func()
}

const (
	copySteps   = 8
	modelWireNs = 100_000
	endless     = 1 << 30
)

func (m *model) at(ns int64, do func()) {
	i, _ := slices.BinarySearchFunc(m.events, ns+1, func(e modelEvent, ns int64) int { return int(e.atNs - ns) })
	m.events = slices.Insert(m.events, i, modelEvent{ns, do})
}

func (m *model) execute(ns int64, then func()) {
	m.free = max(m.free, m.now) + ns
	m.at(m.free, then)
}

func (m *model) request(then func()) {
	since := m.now
	m.scheduler.admitted(since)
	ns := m.requestNs
	if m.degraded > 0 && m.rnd.IntN(100) < m.degraded {
		m.scheduler.readDegraded()
		ns += ns * 2 / 3
	}
	m.execute(ns, func() {
		m.scheduler.advance(m.now)
		m.scheduler.served(since)
		m.latencies = append(m.latencies, m.now-since+modelWireNs)
		m.at(m.now+modelWireNs, then)
	})
}

func (m *model) closedLoop() { m.request(m.closedLoop) }

func (m *model) openLoop() {
	m.request(func() {})
	m.at(m.now+int64(m.rnd.ExpFloat64()*float64(second)/float64(m.perSecond)), m.openLoop)
}

func (m *model) copyStep(v *modelVolume, t ticket, steps int) {
	if steps > 0 {
		m.at(m.now+modelWireNs, func() { m.execute(m.stepNs, func() { m.copyStep(v, t, steps-1) }) })
		return
	}
	v.under, v.done, v.doneNs = v.under-1, v.done+1, m.now
	m.scheduler.end(m.now, t, true)
	m.turn()
}

// turn does what the owners of a node do in one turn.
func (m *model) turn() {
	under := 0
	for i := range m.volumes {
		v := &m.volumes[i]
		for v.left > 0 && v.under < m.scheduler.volumeWindow(4) &&
			m.scheduler.may(m.now, v.urgency, v.kind, v.left, nil) {
			v.left, v.under = v.left-1, v.under+1
			m.copyStep(v, m.scheduler.begin(v.urgency, raid.BlocksPerRegion), copySteps)
		}
		under += v.under
	}
	m.mostUnder = max(m.mostUnder, under)
	if m.scheduler.wakeNs > m.now {
		m.at(m.scheduler.wakeNs, m.turn)
	}
}

func (m *model) tick() {
	m.turn()
	m.at(m.now+50*ms, m.tick)
}

// outcome is what a run has achieved.
type outcome struct{ regions, requests, medianNs float64 }

// run runs a copy of the model with these volumes.
func (m model) run(ns int64, volumes ...modelVolume) (outcome, *model) {
	m.volumes, m.rnd, m.now = volumes, rand.New(rand.NewPCG(1, 2)), 1
	for range m.depth {
		m.closedLoop()
	}
	if m.perSecond > 0 {
		m.openLoop()
	}
	for m.tick(); m.now < ns; {
		e := m.events[0]
		m.now, m.events = e.atNs, m.events[1:]
		e.do()
	}
	o := outcome{requests: float64(len(m.latencies))}
	for _, v := range m.volumes {
		o.regions += float64(v.done)
	}
	if slices.Sort(m.latencies); len(m.latencies) > 0 {
		o.medianNs = float64(m.latencies[len(m.latencies)/2])
	}
	return o, &m
}

// shares returns the outcome of a run with hosts and copies, relative to each of them alone.
func (m model) shares(ns int64, v modelVolume) outcome {
	both, _ := m.run(ns, v)
	m.degraded = 0
	hosts, _ := m.run(ns)
	m.depth, m.perSecond = 0, 0
	idle, _ := m.run(ns, v)
	return outcome{both.regions / idle.regions, both.requests / hosts.requests, both.medianNs / hosts.medianNs}
}

var (
	rebuilding = modelVolume{urgency: urgencyNoParity, kind: jobResync, left: endless}
	migrating  = modelVolume{urgency: urgencyRoutine, kind: jobMigrate, left: endless}
)

func ssd(depth, perSecond int) model {
	return model{requestNs: 100_000, stepNs: 150_000, depth: depth, perSecond: perSecond}
}

func hdd(depth, perSecond int) model {
	return model{requestNs: 8 * ms, stepNs: 2 * ms, depth: depth, perSecond: perSecond}
}

func (m model) with(p raid.RebuildPriority, fast bool) model {
	m.scheduler.Priority, m.scheduler.Fast = p, fast
	return m
}

func TestCopiesTakeWhatHostsDoNotNeed(t *testing.T) {
	const hosts, redundancy = raid.PriorityHosts, raid.PriorityRedundancy
	for _, c := range []struct {
		name    string
		m       model
		work    modelVolume
		seconds int64
		want    outcome // the least regions and requests, and the highest median; 0: any
	}{
		{"10 requests a second", ssd(0, 10), rebuilding, 20, outcome{0.75, 0.99, 2}},
		{"100 requests a second", ssd(0, 100), rebuilding, 10, outcome{0.75, 0.99, 2}},
		{"1000 requests a second", ssd(0, 1000), migrating, 10, outcome{0.75, 0.99, 2}},
		{"two regions would delay requests too much", model{requestNs: 100_000, stepNs: 250_000, perSecond: 100},
			rebuilding, 20, outcome{0.7, 0.99, 2}},
		{"saturated at depth 1", ssd(1, 0), rebuilding, 5, outcome{0.25, 0.6, 0}},
		{"saturated at depth 4", ssd(4, 0), migrating, 5, outcome{0.25, 0.6, 0}},
		{"saturated at depth 16", ssd(16, 0), rebuilding, 5, outcome{0.25, 0.6, 0}},
		{"saturated at depth 64", ssd(64, 0), rebuilding, 20, outcome{0.25, 0.6, 0}},
		{"saturated by degraded reads", model{requestNs: 100_000, stepNs: 150_000, depth: 4, degraded: 40},
			rebuilding, 5, outcome{0.15, 0.6, 0}},
		{"hard disk, light load", hdd(0, 10), rebuilding, 120, outcome{0.75, 0.99, 2}},
		{"hard disk, saturated", hdd(1, 0), rebuilding, 120, outcome{0.25, 0.6, 0}},
		{"priority hosts, saturated", ssd(4, 0).with(hosts, false), rebuilding, 5, outcome{0.07, 0.88, 1.1}},
		{"priority hosts, light load", ssd(0, 100).with(hosts, false), rebuilding, 10, outcome{0.2, 0.99, 1.3}},
		{"priority redundancy", ssd(4, 0).with(redundancy, false), rebuilding, 5, outcome{0.55, 0.1, 0}},
		{"priority redundancy, migration", ssd(4, 0).with(redundancy, false), migrating, 5, outcome{0.25, 0.6, 0}},
		{"fast migration", ssd(4, 0).with(hosts, true), migrating, 5, outcome{0.55, 0.1, 0}},
		{"fast does not apply to a resync", ssd(4, 0).with("", true), rebuilding, 5, outcome{0.25, 0.6, 0}},
	} {
		got := c.m.shares(c.seconds*second, c.work)
		t.Logf("%s: %.2f", c.name, got)
		if got.regions < c.want.regions || got.requests < c.want.requests ||
			(c.want.medianNs > 0 && got.medianNs > c.want.medianNs) {
			t.Errorf("%s: copy rate, host rate and median latency are %.2f, want %.2f", c.name, got, c.want)
		}
	}
}

func TestTheWindowRecoversWhenTheLoadIsTooLightToMeasure(t *testing.T) {
	g := goalsOf("")
	th := newThrottle(g)
	for range latenciesMin {
		th.observe(ms, false, false)
		th.observe(3*ms, true, false)
	}
	if th.adjust(g, g.windowFirst); th.window != 1 {
		t.Fatalf("copies triple the latency, and the window is %d", th.window)
	}
	if th.adjust(g, 1); th.window != g.windowFirst {
		t.Errorf("without requests the window is %d, want %d", th.window, g.windowFirst)
	}
}

func TestASaturatingLoadCutsTheDutyAndNotTheWindow(t *testing.T) {
	g := goalsOf("")
	th := newThrottle(g)
	th.elapse(100*ms, false)
	th.elapse(300*ms, true)
	for range 100 {
		th.observe(ms, false, false)
		th.observe(3*ms, true, false)
	}
	if th.adjust(g, g.windowFirst); th.window != g.windowFirst || th.duty > 0.5 {
		t.Errorf("window %d, duty %.2f", th.window, th.duty)
	}
}

func TestOneCycleWithoutLossOnlyDoublesTheBurst(t *testing.T) {
	g := goalsOf("")
	th := newThrottle(g)
	first := th.burstNs()
	th.adjust(g, g.windowFirst)
	if got := th.burstNs(); got <= first || got > 2*first+ms {
		t.Errorf("a burst of %d ns follows one of %d", got, first)
	}
}

func TestVolumesWithoutParityGoFirst(t *testing.T) {
	for _, m := range []model{ssd(0, 0), ssd(0, 100), ssd(4, 0)} {
		_, after := m.run(5*second,
			modelVolume{urgency: urgencyRoutine, kind: jobMigrate, left: 20},
			modelVolume{urgency: urgencyRebuild, kind: jobResync, left: 100},
			modelVolume{urgency: urgencyNoParity, kind: jobResync, left: 400})
		v := after.volumes
		if v[0].done != 20 || v[2].doneNs > v[1].doneNs || v[1].doneNs > v[0].doneNs {
			t.Errorf("depth %d, %d a second: %+v", m.depth, m.perSecond, v)
		}
	}
}

func TestAShortResyncDoesNotWaitForALongRebuild(t *testing.T) {
	short := rebuilding
	short.left = 20
	_, after := ssd(4, 0).run(second, rebuilding, short)
	if v := after.volumes; v[1].done != short.left || v[0].done == 0 {
		t.Errorf("%+v", v)
	}
}

func TestManyVolumesShareOneWindow(t *testing.T) {
	one, _ := ssd(0, 0).run(second, rebuilding)
	many, after := ssd(0, 0).run(second, slices.Repeat([]modelVolume{rebuilding}, 30)...)
	if after.mostUnder > regionsInFlightMax || many.regions < 0.95*one.regions {
		t.Errorf("%d regions in flight; %v regions copied, and %v of one volume", after.mostUnder, many.regions,
			one.regions)
	}
}

// The copies of a dead owner never end, and an urgent rebuild may hang on a disk.
func TestCopiesThatNeverEndBlockNoOthers(t *testing.T) {
	var p Scheduler
	for p.may(1, urgencyNoParity, jobResync, 1, nil) {
		p.begin(urgencyNoParity, raid.BlocksPerRegion)
	}
	if p.may(ms, urgencyRoutine, jobMigrate, 1, nil) || p.mayScrub(ms) {
		t.Fatal("routine work does not wait for the rebuild")
	}
	if now := ticketLifeMinNs + ms; !p.may(now, urgencyRoutine, jobMigrate, 1, nil) || !p.mayScrub(now) {
		t.Fatal("routine work waits for copies that hang")
	}
}

func TestUrgencyFollowsTheWorstExtent(t *testing.T) {
	extent := func(ids ...raid.DiskID) raid.Extent {
		x := raid.Extent{Regions: 1}
		for _, id := range ids {
			x.Shards = append(x.Shards, raid.Placement{Disk: id, Gen: 1})
		}
		return x
	}
	for _, c := range []struct {
		lost raid.DiskSet
		want urgency
	}{
		{raid.DiskSet{1}, urgencyRebuild},
		{raid.DiskSet{1, 5}, urgencyRebuild}, // in different extents
		{raid.DiskSet{4, 5}, urgencyNoParity},
	} {
		v := &raid.Volume{Layout: raid.Layout{K: 2, M: 2, UnitBytes: raid.BlockBytes},
			Extents: []raid.Extent{extent(1, 2, 3, 4), extent(2, 3, 4, 5)}}
		var all disks
		for id := raid.DiskID(1); id <= 5; id++ {
			all = append(all, &disk{id: id, inSync: !c.lost.Has(id)})
		}
		shards := newShardMap(v, raid.NewGeometry(v), all)
		if got := shards.rebuildUrgency(v); got != c.want {
			t.Errorf("without disks %v: urgency %d, want %d", c.lost, got, c.want)
		}
	}
}
