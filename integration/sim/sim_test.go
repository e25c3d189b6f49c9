package sim

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"
)

var (
	seedFlag  = flag.Int64("seed", -1, "TestSeed: run this seed and print its timeline with -v")
	seedsFlag = flag.Int("seeds", 0, "TestManySeeds: run so many seeds")
	forFlag   = flag.Duration("for", 0, "TestManySeeds: begin no further seed after this long")
	startFlag = flag.Uint64("start", 1, "TestManySeeds: the first seed")
	stepFlag  = flag.Uint64("step", 1, "TestManySeeds: from one seed to the next; with 6 all have the same profile")
	linesFlag = flag.Int("lines", 400, "lines of timeline to print for a failure")

	failuresFlag = flag.Int("failures", 0, "TestManySeeds: stop after this many failed seeds")
	lossyFlag    = flag.Bool("lossy", false, "TestManySeeds with -caches: only seeds whose last cut loses writes")
)

// modes shape a run of a seed before genCombined. Only earlierCombinations work together.
type modes struct{ recover, force, move, machines, stand, snap, clone, group, racks, predict, shelves bool }

func (m modes) apply(o options) options {
	o.shelves = o.shelves || m.shelves
	if m.recover {
		o.profile = refounded
	}
	if m.force {
		o.profile = bereft
	}
	if base := o.profile; m.move && (m.recover || m.force) {
		o.profile = func(s *shape) { base(s); withMoves(s) }
	} else if m.move {
		o.profile = moving
	}
	if m.machines {
		o.profile = crowded
	}
	if m.stand {
		o.tweak, o.safetyNs = clocksStand, 5*second
	}
	if m.snap {
		o.tweak = snapshotted
	}
	if m.clone {
		if o.tweak = cloning; !m.recover {
			o.profile = stressed
		}
	}
	if m.group {
		o.tweak, o.script, o.flags = grouping, testGroups(false), " -group -recover"
		if !m.recover {
			o.profile, o.flags = stressed, " -group"
		}
	}
	if m.predict {
		o.quiet, o.profile, o.script, o.flags = true, predictable, testPredictions, " -predict"
	}
	if m.racks && m.predict {
		o.profile, o.flags = func(s *shape) { predictable(s); s.chooseRacks() }, " -racks -predict"
	} else if m.racks {
		o.profile, o.flags = racked, " -racks"
	}
	return o
}

// runSeed runs one seed with all randomness under its control.
func runSeed(t *testing.T, seed uint64, o options) *result {
	t.Helper()
	o.only, o.without = o.only || *onlyFlag, o.without|withoutFlag
	o, err := o.require(seed, flaggedFeatures())
	if err != nil {
		t.Fatal(err)
	}
	cryptotest.SetGlobalRandom(t, seed)
	return run(seed, o)
}

// printRun fails the test with everything that is needed to look into it.
func printRun(t *testing.T, r *result) {
	t.Helper()
	if r.failure == "" {
		return
	}
	lines := strings.Split(r.timeline, "\n")
	if n := len(lines); n > *linesFlag {
		lines = append(lines[:1:1], lines[n-*linesFlag:]...)
	}
	t.Errorf("%s\n\nFAILED at %.6f s: %s\n\nreplay: go test ./integration/sim -run 'TestSeed$' -seed %d%s -v\n\n%s",
		r.shape, float64(r.virtualNs)/1e9, r.failure, r.seed, r.flags, strings.Join(lines, "\n"))
}

// TestSeed replays one seed: go test ./integration/sim -run 'TestSeed$' -seed N -v
func TestSeed(t *testing.T) {
	if *seedFlag < 0 {
		t.Skip("no -seed given")
	}
	o := options{}
	if testing.Verbose() {
		o.echo = func(line string) { fmt.Println(line) }
	}
	r := runSeed(t, uint64(*seedFlag), o)
	t.Log(r.summary())
	printRun(t, r)
}

// fixedSeeds is what every run of the tests checks; each was chosen for the faults it meets: 21006 for a cluster of two
// that has lost its power, 20032 for a Linux host whose volume is deleted while it waits for an answer, the last ones for spare disks.
var fixedSeeds = []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 20032, 21006, 1000034, 1000041}

// TestFixedSeeds runs a small set of seeds, in well under a minute.
func TestFixedSeeds(t *testing.T) {
	var total totals
	for _, seed := range fixedSeeds {
		total.run(t, seed, options{})
	}
	total.checkExemptions(t)
}

// TestRecoverSeeds founds clusters anew that have lost what made them one: 12 and 1084 lose what was founded as well, before all disks know of it. 1000005 gives up what
// missing disks may hold.
func TestRecoverSeeds(t *testing.T) {
	for _, seed := range []uint64{1, 2, 12, 1084, 1000005} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := runSeed(t, seed, options{profile: refounded})
			if printRun(t, r); r.faults.counts["cluster recovered"] == 0 {
				t.Error("it was not recovered")
			}
		})
	}
}

// TestForceSeeds forces volumes that have lost too many disks. Some of those return, and empty ones take the places of others.
func TestForceSeeds(t *testing.T) {
	for _, seed := range []uint64{6, 10} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := runSeed(t, seed, options{profile: bereft})
			if printRun(t, r); r.faults.counts["volume forced"] == 0 || r.faults.counts["empty disk in a lost one's place"] == 0 {
				t.Errorf("no volume was forced, or no disk replaced: %v", r.faults.counts)
			}
		})
	}
}

// TestSameSeedSameHistory runs seeds twice: every frame, message, disk request and time must be the same.
func TestSameSeedSameHistory(t *testing.T) {
	for _, seed := range []uint64{3, 5, 8} {
		o := options{safetyNs: 2 * second}
		a, b := runSeed(t, seed, o), runSeed(t, seed, o)
		if a.hash != b.hash || a.effects != b.effects {
			t.Errorf("seed %d: hash %016x of %d effects, then %016x of %d", seed, a.hash, a.effects, b.hash, b.effects)
		}
		if a.effects < 1000 {
			t.Errorf("seed %d: only %d effects", seed, a.effects)
		}
	}
}

// TestManySeeds is the long run: go test ./integration/sim -run TestManySeeds -seeds 1000 -start 1 -timeout 0
func TestManySeeds(t *testing.T) {
	if *seedsFlag == 0 {
		t.Skip("no -seeds given")
	}
	if _, err := (options{}).require(*startFlag, flaggedFeatures()); err != nil {
		t.Fatal(err)
	}
	// A seed leaves little behind: to collect garbage seldom costs memory that is there, and saves a third of the time.
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(2 << 30))
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	var total totals
	began := time.Now()
	for i, seed := 0, *startFlag; i < *seedsFlag; i, seed = i+1, seed+*stepFlag {
		for *lossyFlag && lastCutKind(newRandom(seed, lastCutConcern)) == 0 {
			seed += *stepFlag
		}
		ok := total.run(t, seed, options{})
		timeIsUp := *forFlag > 0 && time.Since(began) > *forFlag
		if !ok || (i+1)%50 == 0 || i+1 == *seedsFlag || timeIsUp {
			fmt.Fprintln(os.Stderr, total.line(time.Since(began)))
		}
		if timeIsUp || (*failuresFlag > 0 && total.failed >= *failuresFlag) {
			break
		}
	}
	total.checkExemptions(t)
	if len(total.met) > 0 {
		fmt.Fprintln(os.Stderr, total.met)
	}
	if missing := total.met.missing(); *pairsFlag && len(missing) > 0 {
		t.Errorf("%d permitted pairs of features never met", len(missing))
	}
}

// totals sums up a long run.
type totals struct {
	seeds, failed  int
	virtualNs      int64
	ops, checked   uint64
	kinds          []string
	faults         map[string]int
	exempt         exemptions
	exemptRuns     exemptions // counts each run at most once
	failedExamples []uint64
	met            meetings
}

// run runs a seed as a subtest, adds its result, and reports whether it has passed.
func (total *totals) run(t *testing.T, seed uint64, o options) bool {
	return t.Run(fmt.Sprint(seed), func(t *testing.T) {
		r := runSeed(t, seed, o)
		total.add(r)
		if r.exercised != 0 {
			t.Logf("%.1f virtual seconds; took effect: %s; exemptions: %s",
				float64(r.virtualNs)/1e9, r.exercised, r.exempt)
		}
		printRun(t, r)
	})
}

// expect fails the test unless each of the events has occurred in some run.
func (total *totals) expect(t *testing.T, events ...string) {
	t.Helper()
	for _, what := range events {
		if total.faults[what] == 0 {
			t.Errorf("these seeds never have: %s", what)
		}
	}
}

func (total *totals) add(r *result) {
	total.seeds++
	for e, n := range r.exempt {
		total.exempt[e] += n
		total.exemptRuns[e] += min(n, 1)
	}
	total.virtualNs += r.virtualNs
	total.ops += uint64(r.stats.ops)
	total.checked += uint64(r.checked)
	if r.failure != "" {
		total.failed++
		total.failedExamples = append(total.failedExamples, r.seed)
	} else if r.exercised != 0 {
		total.met = append(total.met, r.exercised)
	}
	if total.faults == nil {
		total.faults = map[string]int{}
	}
	for _, k := range r.faults.kinds {
		if total.faults[k] == 0 {
			total.kinds = append(total.kinds, k)
		}
		total.faults[k] += r.faults.counts[k]
	}
}

func (total *totals) line(wall time.Duration) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d seeds, %d failed %v, %.1f seeds/min, %.2f virtual hours, %d operations, %d register operations checked; faults:",
		total.seeds, total.failed, total.failedExamples, float64(total.seeds)/wall.Minutes(),
		float64(total.virtualNs)/3600e9, total.ops, total.checked)
	for _, k := range total.kinds {
		fmt.Fprintf(&b, " %s %d,", k, total.faults[k])
	}
	return b.String() + " exemptions: " + total.exempt.String() + "; in runs: " + total.exemptRuns.String()
}
