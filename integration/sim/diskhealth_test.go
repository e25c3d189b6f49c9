package sim

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"

	"clade/aoe/initiator"
	"clade/store/device"
)

var (
	diskTable = flag.Bool("disk-table", false, "TestBusyAndFailingDisks: run all rows")
	loadSeeds = flag.Uint64("load-seeds", 1, "TestLoadAloneDropsNoDisk: number of seeds, beginning at -start")
)

var (
	fastSSD  = throttle{disks: device.Caps{IOPS: 10000, BytesPerSecond: 200e6}}
	tinyDisk = throttle{disks: device.Caps{IOPS: 100, BytesPerSecond: 1e6}}
)

// A diskScenario is something that happens to the disks or links of a cluster.
type diskScenario struct {
	name    string
	limits  throttle // of all hosts, at first
	sectors uint64   // of each write
	seconds int64
	uneven  bool // there are two more nodes, and two volumes get most of the load
	hard    bool
	failing bool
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
		iops := max(int64(200*math.Exp2(-float64(ns)/2e9)), 1)
		h.throttle(throttle{disks: device.Caps{IOPS: iops, BytesPerSecond: iops * 64e3}})
	}},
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
	againMs        int64 // of the writes that began after their volume had dropped the victim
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
}

func (r diskRow) run(t *testing.T, seed uint64) (out diskOutcome) {
	script := func(w *world) {
		overload{limits: r.limits}.begin(w)
		for _, h := range w.hosts {
			h.proc.drivers[0].disk.SetHardDisk(r.hard)
		}
		out = r.measure(w)
		panic(failed{}) // ends the run: other tests verify the disks, which takes longer than a row
	}
	opt := options{quiet: true, nodes: 3, tweak: r.shape, script: script}
	printRun(t, runSeed(t, firstSeeds[genThrottle]+seed, opt))
	return out
}

// offer starts the writes of one step. An idle cluster gets five a second. A busy one gets bursts,
// which saturate all but the fast disks and links.
func (r diskRow) offer(c *client, ns int64, outstanding int) {
	count, everyNs := 1-outstanding, 200*ms
	if r.load == "busy" {
		count, everyNs = 127-outstanding, 500*ms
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
	others := w.others(w.owner())
	victim := others[slices.IndexFunc(others, func(h *host) bool {
		return w.newestState().Slot(0).Data.Member(h.disks[0].id) != nil
	})]
	c, before := w.clients[0], w.stats
	beganNs, droppedNs := map[*initiator.Op]int64{}, map[*session]int64{}
	outstanding := 0
	for ns := diskStepNs; ns < r.seconds*second; ns += diskStepNs {
		if r.step != nil {
			r.step(victim, ns)
		}
		r.offer(c, ns, outstanding)
		w.sleep(diskStepNs)
		outstanding = 0
		state := w.newestState()
		for _, s := range c.sessions {
			for _, m := range state.Slot(s.vol.slot).Data.Members {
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
	if r.failing && (out.longestMs > 3000 || out.againMs > 500) {
		t.Error("the failing disk has delayed writes for too long")
	}
}

// The rules are in docs/dev/overload.md.
func TestBusyAndFailingDisks(t *testing.T) {
	for _, r := range diskRows() {
		if *diskTable || (r.load == "busy" && r.m == 1 && r.volumes == 1 && (r.failing || !testing.Short())) {
			t.Run(r.String(), func(t *testing.T) { r.check(t, 0) })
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
