package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"clade/aoe/initiator/bench"
	"clade/cluster/poll"
	"clade/integration/lab"
)

var scaleBenchmark = benchmark{title: "Cost at scale, takeover and resync", each: 2 * time.Second, rounds: 2,
	rows: append(caseNames(), rowTakeover, rowResync, rowVolumes), defaultRows: []string{rowVolumes},
	loads: []string{"r16", "w16"}, measure: (*bencher).measureScale, goals: measuredGoals}

// measuredGoals leaves out the goals of a part of the benchmark that has not run.
func measuredGoals(r *record) (goals []goal) {
	measured := func(tables ...string) bool {
		return slices.ContainsFunc(r.Cells, func(c *cell) bool { return slices.Contains(tables, c.Table) })
	}
	if measured(tableIdle) {
		goals = volumeGoals(r)
	}
	if measured(tableFootprint, tableResync) {
		goals = append(goals, scaleGoals(r)...)
	}
	return goals
}

// These choices of --rows are parts of the benchmark, not cases.
const (
	rowTakeover = "takeover"
	rowResync   = "resync"
)

const (
	tableFootprint = "Footprint of a node"
	figRSS         = "largest RSS MiB"
	figOwned       = "volumes owned"
	figShardMiB    = "MiB of shards"
	figEfficiency  = "operations per CPU second, of the base" + withRange
)

// scaleLab is the lab of a case.
type scaleLab struct {
	site
	*scaleCase
}

func (b *bencher) measureScale(ctx context.Context) {
	if b.wants(rowVolumes) {
		b.ok(b.measureVolumeCounts(ctx))
	}
	if slices.ContainsFunc(b.rows, func(row string) bool { return row != rowResync && row != rowVolumes }) {
		b.ok(b.measureCases(ctx))
	}
	if b.wants(rowResync) {
		b.ok(b.measureResync(ctx))
	}
}

// measureCases keeps the base case's cluster up, because each case is measured by turns with it.
func (b *bencher) measureCases(ctx context.Context) error {
	base, err := b.startCase(ctx, &scaleCases[0])
	if err != nil {
		return err
	}
	defer b.remove(&base.site)
	b.ok(b.measureIdle(ctx, base))
	for i := 1; i < len(scaleCases); i++ {
		if b.wants(scaleCases[i].name) {
			b.ok(b.measureCase(ctx, base, &scaleCases[i]))
		}
	}
	if !b.wants(caseBase) {
		return nil
	}
	return errors.Join(b.measureCost(ctx, base, base), b.measureMemory(ctx, base),
		b.measureTakeovers(ctx, base, takeEmpty, takeFull))
}

func (b *bencher) measureCase(ctx context.Context, base *scaleLab, c *scaleCase) (err error) {
	at := &scaleLab{base.site, c}
	if c.own {
		if at, err = b.startCase(ctx, c); err != nil {
			return err
		}
		defer b.remove(&at.site)
		b.ok(b.measureIdle(ctx, at))
	}
	err = errors.Join(b.measureCost(ctx, base, at), b.measureMemory(ctx, at), b.measureMemory(ctx, base))
	for i := range scaleCases {
		if scaleCases[i].with == c.name {
			err = errors.Join(err, b.measureCost(ctx, base, &scaleLab{at.site, &scaleCases[i]}))
		}
	}
	if c.take != "" {
		err = errors.Join(err, b.measureTakeovers(ctx, at, c.take))
	}
	return err
}

// measureCost runs the loads on a case and on the base, by turns.
func (b *bencher) measureCost(ctx context.Context, base, at *scaleLab) error {
	if at.ofOne() {
		base = at.firstAlone()
	}
	for round := range b.rounds {
		for _, l := range b.loads {
			cpu := map[*scaleLab]float64{}
			for _, x := range byTurns(round, base, at) {
				r, err := b.bench(ctx, &x.site, b.each, x.args(l.op, false, at.usedBytes())...)
				if err != nil {
					return err
				}
				cpu[x] = known(r.TargetUsPerIO)
				if x == at || at.usedBytes() == scaleSpan { // else the base ran on a smaller span than usual
					b.note(l, x.name, r)
				}
			}
			if at != base {
				b.add(l.title, at.name, figEfficiency, cpu[base]/cpu[at])
			}
		}
	}
	return nil
}

// startCase creates the lab of a case, and fills the part of its volumes that will be used.
func (b *bencher) startCase(ctx context.Context, c *scaleCase) (*scaleLab, error) {
	s, err := b.startLab(ctx, c.name,
		lab.Spec{Nodes: c.nodes, PerMachine: c.perMachine, Slots: c.volumes, SizeBytes: c.sizeBytes})
	if err != nil {
		return nil, err
	}
	at := &scaleLab{*s, c}
	if err := b.fill(ctx, at); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", c.name, err), s.down())
	}
	return at, nil
}

// fill syncs the disk files before and after. Otherwise the writeback of a large volume's new
// tables would compete with the measurements for minutes.
func (b *bencher) fill(ctx context.Context, at *scaleLab) error {
	ctx, cancel := context.WithTimeout(ctx, 3*takeoverMax)
	defer cancel()
	for i := range at.perMachine {
		// The leader leaves a volume where it was handed to.
		if err := at.lab.Place(ctx, uint8(i+1), at.lab.Nodes[i].Name); err != nil {
			return err
		}
	}
	if err := at.syncDisks(false); err != nil {
		return err
	}
	if _, err := b.bench(ctx, &at.site, fillTime, at.args("write", true, at.usedBytes())...); err != nil {
		return err
	}
	return errors.Join(at.syncDisks(false), lab.AwaitHealthy(ctx, at.lab))
}

func (b *bencher) measureIdle(ctx context.Context, at *scaleLab) error {
	for range b.rounds {
		before, began := cpuTime(at.pids), time.Now()
		if err := poll.Pause(ctx, b.each); err != nil {
			return err
		}
		cores := (cpuTime(at.pids) - before) / time.Since(began).Seconds()
		b.add(tableFootprint, at.name, "idle, % of a core", 100*cores/float64(at.nodes))
	}
	return nil
}

// cpuTime returns the CPU seconds that some processes have used, or NaN if one has exited.
func cpuTime(pids []int) (seconds float64) {
	for _, pid := range pids {
		_, ns, err := bench.ProcessTime(pid)
		if err != nil {
			return math.NaN()
		}
		seconds += float64(ns) / 1e9
	}
	return seconds
}

// measureMemory records the footprint of a cluster once, after its first loads.
func (b *bencher) measureMemory(ctx context.Context, at *scaleLab) error {
	if b.find(tableFootprint, at.name, figRSS) != nil {
		return nil
	}
	largest, err := largestRSS(at.pids)
	if err != nil {
		return fmt.Errorf("%s: %w", at.name, err)
	}
	owned := 0
	err = lab.Await(ctx, at.lab, "an answer", func(st *lab.NodeStatus) bool {
		for i := range st.Nodes {
			owned = max(owned, st.Nodes[i].Owns)
		}
		return true
	})
	b.add(tableFootprint, at.name, figRSS, float64(largest)/mib)
	b.add(tableFootprint, at.name, figOwned, float64(owned))
	b.add(tableFootprint, at.name, figShardMiB, at.shardMiB())
	return err
}

// largestRSS returns the resident bytes of the largest process.
func largestRSS(pids []int) (largest int, _ error) {
	for _, pid := range pids {
		var size, residentPages int
		raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
		if _, malformed := fmt.Sscan(string(raw), &size, &residentPages); malformed != nil {
			return 0, fmt.Errorf("memory of process %d: %w", pid, errors.Join(err, malformed))
		}
		largest = max(largest, residentPages*os.Getpagesize())
	}
	return largest, nil
}
