package sim

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"

	"clade/aoe/initiator"
	"clade/store/device"
)

var (
	diskTable = flag.Bool("disk-table", false, "run all scenarios of busy and failing disks")
	loadSeeds = flag.Uint64("load-seeds", 1, "TestLoadAloneDropsNoDisk: number of seeds, beginning at -start")
)

var (
	fastSSD  = throttle{disks: device.Caps{IOPS: 10000, BytesPerSecond: 200e6}}
	tinyDisk = throttle{disks: device.Caps{IOPS: 100, BytesPerSecond: 1e6}}
)

// A diskScenario is something that happens to the disks or links of a cluster.
type diskScenario struct {
	name      string
	limits    throttle // of all hosts, at first
	sectors   uint64   // of each write
	seconds   int64
	uneven    bool // there are two more nodes, and two volumes get most of the load
	hard      bool
	failing   bool
	limitMs   int64               // by which the failure may delay a write; 0: 3 s
	cluster   func(*shape)        // may be nil
	recovered func(ns int64) bool // whether the victim works again; may be nil
	// step is called every diskStepNs. The victim stores the first volume, but is not its owner.
	step func(victim *host, ns int64)
}

const diskStepNs = 10 * ms

var diskScenarios = []diskScenario{
	{name: "even", limits: burstless, sectors: 8, seconds: 10},
	{name: "uneven", limits: tinyDisk, sectors: 128, seconds: 12, uneven: true},
	{name: "sudden-cap", limits: fastSSD, sectors: 128, seconds: 10, step: func(h *host, ns int64) {
		if ns == 200*ms {
			h.w.throttleAll(tinyDisk)
		}
	}},
	// A cloud disk is fast until it reaches its cap, so only the busiest disk may seem to have one.
	{name: "one-at-cap", limits: fastSSD, sectors: 8, seconds: 10, step: func(h *host, _ int64) {
		h.throttle(throttle{disks: device.Caps{IOPS: 100, BytesPerSecond: 16e6}})
	}},
	{name: "link", limits: throttle{disks: fastSSD.disks, linkBytesPerSecond: 1e6}, sectors: 64, seconds: 10},
	{name: "hard-disks", limits: throttle{disks: device.Caps{IOPS: 150, BytesPerSecond: 150e6}}, sectors: 8,
		seconds: 10, hard: true},
	{name: "hangs", limits: fastSSD, sectors: 8, seconds: 6, failing: true, step: func(h *host, ns int64) {
		if ns == second {
			h.disks[0].gate.queue.enqueue(h.w.sched.nowNs, 60*second)
		}
	}},
	{name: "stutters", limits: fastSSD, sectors: 8, seconds: 12, failing: true, step: func(h *host, ns int64) {
		if ns%(6*second) == second {
			h.disks[0].gate.queue.enqueue(h.w.sched.nowNs, 4*second)
		}
	}},
	{name: "slows", limits: fastSSD, sectors: 32, seconds: 20, failing: true, step: func(h *host, ns int64) {
		h.throttle(throttle{disks: dyingDisk(ns, 2*second)})
	}},
}

// dyingDisk returns the speed of a disk that began to slow down ns ago.
func dyingDisk(ns, halfLifeNs int64) device.Caps {
	iops := max(int64(200*math.Exp2(-float64(ns)/float64(halfLifeNs))), 1)
	return device.Caps{IOPS: iops, BytesPerSecond: iops * 64e3}
}

// healthyNs is how long the rows with a full load run before the failure.
const healthyNs = 2 * second

// saturatedRows has further failures and clusters. Their hosts saturate the healthy disks too.
func saturatedRows() (rows []diskRow) {
	slows := func(h *host, ns int64) { h.disks[0].gate.queue.caps = dyingDisk(ns, 2*second) }
	creeps := func(h *host, ns int64) { h.disks[0].gate.queue.caps = dyingDisk(ns+8*second, 8*second) }
	costNs := func(ns int64) int64 { return second / dyingDisk(ns, 2*second).IOPS }
	writeBack := func(h *host) *detour { return &h.disks[0].gate.queue.slowWriteBack }
	reads := func(h *host) *detour { return &h.disks[0].gate.queue.slowReads }
	for _, s := range []diskScenario{
		// With long writes queued on the disk, the delay is 2 to 5 s, depending on the seed.
		{name: "slows-64KiB", sectors: 128, limitMs: 6000, step: slows},
		{name: "creeps", step: creeps},
		{name: "creeps-64KiB", sectors: 128, step: creeps},
		{name: "write-back-slows", step: func(h *host, ns int64) { writeBack(h).costNs = costNs(ns) }},
		{name: "write-back-hangs", limitMs: 10_000, step: func(h *host, _ int64) { writeBack(h).costNs = 60 * second }},
		{name: "reads-slow", seconds: 16, step: func(h *host, ns int64) { reads(h).costNs = costNs(ns) }},
		{name: "reads-hang", seconds: 6, step: func(h *host, _ int64) { reads(h).costNs = 60 * second }},
		{name: "mirror", step: slows, cluster: func(s *shape) { s.witness, s.volumes[0].k = true, 1 }},
		{name: "one-node", step: slows, cluster: func(s *shape) {
			s.nodes, s.disksPerNode, s.volumes[0].perDisk = 1, 3, true
		}},
		{name: "two-classes", step: slows, cluster: func(s *shape) { s.disksPerNode, s.topology.classes = 2, true }},
		{name: "whole-node", cluster: func(s *shape) { s.disksPerNode = 3 }, step: func(h *host, ns int64) {
			h.throttle(throttle{disks: dyingDisk(ns, 2*second)})
		}},
	} {
		fail := s.step
		s.step = func(h *host, ns int64) {
			if ns > healthyNs {
				fail(h, ns-healthyNs)
			}
		}
		s.limits = throttle{disks: dyingDisk(0, second)}
		s.sectors = cmp.Or(s.sectors, 8)
		s.seconds = cmp.Or(s.seconds, 40)
		s.failing = true
		rows = append(rows, diskRow{s, "full", 2, 1, 1})
	}
	return rows
}

// recoveringRows has disks that work again after each failure, in volumes that need them.
func recoveringRows() (rows []diskRow) {
	for _, s := range []struct {
		name                      string
		caps                      device.Caps // while it fails; zero: it completes nothing
		failsNs, periodNs, rounds int64
	}{
		{"stalls", device.Caps{}, 3 * second, 25 * second, 9},
		{"stalls-long", device.Caps{}, 35 * second, 60 * second, 2},
		{"slow-spells", device.Caps{IOPS: 1, BytesPerSecond: 4e3}, 35 * second, 60 * second, 2},
	} {
		step := func(h *host, ns int64) {
			switch queue := &h.disks[0].gate.queue; {
			case ns%s.periodNs == second+s.failsNs:
				queue.caps = fastSSD.disks
			case ns%s.periodNs != second:
			case s.caps == device.Caps{}:
				queue.enqueue(h.w.sched.nowNs, s.failsNs)
			default:
				queue.caps = s.caps
			}
		}
		rows = append(rows, diskRow{diskScenario{name: s.name, limits: fastSSD, sectors: 8, failing: true,
			seconds: s.rounds * s.periodNs / second, step: step,
			recovered: func(ns int64) bool { return ns%s.periodNs >= second+s.failsNs }}, "idle", 2, 1, 1})
	}
	return rows
}

// A diskRow is a scenario on one kind of cluster.
type diskRow struct {
	diskScenario
	load    string
	k, m    int
	volumes int
}

func (r diskRow) String() string {
	return fmt.Sprintf("%s,%s,%d+%d,%d", r.name, r.load, r.k, r.m, r.volumes)
}

func diskRows() (rows []diskRow) {
	for _, s := range diskScenarios {
		for _, load := range []string{"idle", "busy"} {
			for m := 1; m <= 2; m++ {
				rows = append(rows, diskRow{s, load, 2 * m, m, 1}, diskRow{s, load, 2 * m, m, 100})
			}
		}
	}
	return rows
}

// diskOutcome is what hosts and operators notice of a row.
type diskOutcome struct {
	writes         int
	longestMs      int64 // of all writes
	healthyMs      int64 // likewise, under a full load before the failure
	againMs        int64 // of the writes that began after their volume had dropped the victim
	exposedMs      int64 // the longest time for which a volume has lacked the recovered victim
	drops          int
	suspensions    int
	healthyDropped bool
}

func (r diskRow) shape(s *shape) {
	overload{volume: volumeShape{k: r.k, m: r.m}, volumes: r.volumes, sectors: r.sectors}.shape(s)
	s.initiators[0].streams = true // for a journal of realistic size
	s.disk.sizeMiB = 1024
	if r.uneven {
		s.nodes += 2
		s.drift = append(s.drift, 1)
	}
	if r.cluster != nil {
		r.cluster(s)
	}
}

func (r diskRow) run(t *testing.T, seed uint64) (out diskOutcome) {
	script := func(w *world) {
		overload{limits: r.limits}.begin(w)
		for _, h := range w.hosts {
			for _, d := range h.proc.drivers {
				d.disk.SetHardDisk(r.hard)
			}
		}
		out = r.measure(w)
		panic(failed{}) // ends the run: other tests verify the disks, which takes longer than a row
	}
	opt := options{quiet: true, nodes: 3, tweak: r.shape, script: script}
	printRun(t, runSeed(t, firstSeeds[genThrottle]+seed, opt))
	return out
}

// offer starts the writes of one step. An idle cluster gets five a second. A busy one gets bursts,
// which saturate all but the fast disks and links. A full one always has 127 outstanding.
func (r diskRow) offer(c *client, ns int64, outstanding int) {
	count, everyNs := 1-outstanding, 200*ms
	switch r.load {
	case "busy":
		count, everyNs = 127-outstanding, 500*ms
	case "full":
		count, everyNs = 127-outstanding, diskStepNs
	}
	for i := 0; i < count && ns%everyNs == 0; i++ {
		s := pick(c.rnd, c.sessions...)
		if r.uneven && c.rnd.chance(0.9) {
			s = pick(c.rnd, c.sessions[:min(2, r.volumes)]...)
		}
		s.begin(s.scattered(r.sectors, 0))
	}
}

func (r diskRow) measure(w *world) (out diskOutcome) {
	hosts := append(w.others(w.owner()), w.owner())
	victim := hosts[slices.IndexFunc(hosts, func(h *host) bool {
		return len(h.disks) > 0 && w.newestState().Slot(0).Data.Member(h.disks[0].id) != nil
	})]
	c, before := w.clients[0], w.stats
	beganNs, droppedNs := map[*initiator.Op]int64{}, map[*session]int64{}
	outstanding, failedNs := 0, int64(0)
	for ns := diskStepNs; ns < r.seconds*second; ns += diskStepNs {
		if r.step != nil {
			r.step(victim, ns)
		}
		if r.recovered == nil || !r.recovered(ns) {
			failedNs = ns
		}
		if r.load == "full" && ns == healthyNs {
			out.healthyMs = out.longestMs
		}
		if r.load == "full" && len(droppedNs) > 0 { // the rest only has to show that the volume has recovered
			r.load, r.seconds = "busy", ns/second+3
		}
		r.offer(c, ns, outstanding)
		w.sleep(diskStepNs)
		outstanding = 0
		state := w.newestState()
		for _, s := range c.sessions {
			for _, m := range state.Slot(s.vol.slot).Data.Members {
				if !m.InSync {
					out.exposedMs = max(out.exposedMs, (ns-failedNs)/ms)
				}
				if !m.InSync && (!r.failing || m.Disk != victim.disks[0].id) {
					out.healthyDropped = true
				} else if !m.InSync && droppedNs[s] == 0 {
					droppedNs[s] = ns
				}
			}
			outstanding += len(s.out)
			for _, op := range s.out {
				if beganNs[op] == 0 {
					beganNs[op] = ns
				}
				waitedMs := (ns + diskStepNs - beganNs[op]) / ms
				out.longestMs = max(out.longestMs, waitedMs)
				if droppedNs[s] != 0 && beganNs[op] > droppedNs[s] {
					out.againMs = max(out.againMs, waitedMs)
				}
			}
		}
	}
	out.writes = w.stats.ops - before.ops
	out.drops = w.stats.drops - before.drops
	out.suspensions = w.stats.suspensions - before.suspensions
	return out
}

func (r diskRow) check(t *testing.T, seed uint64) {
	out := r.run(t, seed)
	t.Logf("%v: %+v", r, out)
	if out.healthyDropped || out.suspensions > 0 || out.writes == 0 {
		t.Error("a healthy disk was dropped, or a volume has stopped")
	}
	if r.recovered != nil {
		if out.exposedMs > 20_000 || out.drops == 0 {
			t.Error("the recovered disk has stayed out for too long, or was never dropped")
		}
		out.againMs = 0 // it is back in use when it fails again
	}
	if r.failing && (out.longestMs > out.healthyMs+cmp.Or(r.limitMs, 3000) || out.againMs > 2*out.healthyMs+500) {
		t.Error("the failing disk has delayed writes for too long")
	}
}

// The rules are in docs/dev/overload.md.
func TestBusyAndFailingDisks(t *testing.T) {
	for _, r := range diskRows() {
		// With a hundred volumes, checkpoints of hard disks are long, and handoffs meet full links.
		usual := r.load == "busy" && r.m == 1 && (r.volumes == 1 || r.hard || r.limits.linkBytesPerSecond > 0)
		if *diskTable || (usual && (r.failing || !testing.Short())) {
			t.Run(r.String(), func(t *testing.T) { r.check(t, 0) })
		}
	}
}

func TestFailingDisksBesideSaturatedOnes(t *testing.T) {
	for _, r := range saturatedRows() {
		usual := slices.Contains([]string{"slows-64KiB", "write-back-slows", "reads-slow"}, r.name)
		if *diskTable || (usual && !testing.Short()) {
			t.Run(r.name, func(t *testing.T) { r.check(t, 0) })
		}
	}
}

func TestFailingDisksThatRecover(t *testing.T) {
	for _, r := range recoveringRows() {
		if *diskTable || r.name == "stalls" {
			t.Run(r.name, func(t *testing.T) { r.check(t, 0) })
		}
	}
}

func TestLoadAloneDropsNoDisk(t *testing.T) {
	rows := slices.DeleteFunc(diskRows(), func(r diskRow) bool { return r.failing || r.load == "idle" })
	for seed := *startFlag; seed < *startFlag+*loadSeeds; seed++ {
		rnd := newRandom(seed, "load")
		r := pick(rnd, rows...)
		r.volumes = 1 + rnd.IntN(6)
		t.Run(fmt.Sprint(seed), func(t *testing.T) { r.check(t, seed) })
	}
}
