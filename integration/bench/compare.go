package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"clade/cluster/poll"
	"clade/integration/lab"
)

var compareBenchmark = benchmark{title: "Two builds by turns", each: 2 * time.Second, rounds: 8,
	rows: cladeRows, defaultRows: []string{row21}, loads: append(loadNames(extraLoads...), loadStall, loadIdle),
	measure: (*bencher).compare, baseline: baselineRequired}

const (
	figRateRatio      = "rate" + withRange
	figSustainedRatio = "rate with deferred writes" + withRange
	figMemoryRatio    = "memory" + withRange
	figCPURatio       = "CPU time per operation" + withRange
	figCoreRatio      = "core loop time per operation" + withRange
)

// compare measures two builds in pairs. Both clusters stay up and are used by the same initiator,
// so that only the nodes differ. Ratios are taken within each pair.
func (b *bencher) compare(ctx context.Context) {
	for _, row := range b.rows {
		b.ok(b.compareRow(ctx, row))
	}
}

func (b *bencher) compareRow(ctx context.Context, row string) error {
	spec := b.shape(row)
	spec.NVMe = b.setup.nvme
	b.setup.noRestart = b.setup.noRestart || b.setup.degraded
	var prepare preparation
	if b.setup.thin {
		prepare = (*site).useThinVolume
	}
	baseline, current := b.bothBuilds(row, spec, prepare)
	table := fmt.Sprintf("%s: %s relative to %s", row, filepath.Base(b.binary), filepath.Base(b.against))
	return b.compareClusters(ctx, &comparison{table, row, baseline, current})
}

// bothBuilds returns the same kind of cluster with the baseline program and the measured one.
func (b *bencher) bothBuilds(name string, spec lab.Spec, prepare preparation) (baseline, current contender) {
	current = contender{name: name + ", new", spec: spec, prepare: prepare}
	spec.Binary = b.against
	return contender{name: name + ", old", spec: spec, prepare: prepare}, current
}

// A preparation changes a cluster that has just started.
type preparation func(*site, context.Context) error

// comparison is two kinds of cluster, and the table that gets their ratios.
type comparison struct {
	table, row        string
	baseline, current contender
}

type contender struct {
	name    string
	spec    lab.Spec
	prepare preparation // may be nil
	site    *site       // its running cluster
}

// setUp prepares a cluster that has just started.
func (x *contender) setUp(ctx context.Context) (err error) {
	if x.prepare != nil {
		err = x.prepare(x.site, ctx)
	}
	if err == nil && x.spec.NVMe {
		err = x.site.useNVMe(ctx)
	}
	return err
}

// clustersEach is the default number of clusters over which each side's rounds are spread. Two
// clusters of one build can differ by a tenth or more for as long as they run, which no number of
// rounds on the same two would average out.
const clustersEach = 4

func (b *bencher) compareClusters(ctx context.Context, c *comparison) error {
	defer b.moveToFront(c.table)
	for turn := range min(b.setup.clusters, b.rounds) {
		rounds := (b.rounds - turn + b.setup.clusters - 1) / b.setup.clusters
		if err := b.compareOnNewClusters(ctx, c, turn, rounds); err != nil {
			return err
		}
	}
	return nil
}

// compareOnNewClusters measures some rounds. The parity of turn says which side goes first.
func (b *bencher) compareOnNewClusters(ctx context.Context, c *comparison, turn, rounds int) (err error) {
	for _, x := range byTurns(turn, &c.baseline, &c.current) {
		if x.site, err = b.startLab(ctx, x.name, x.spec); err != nil {
			return err
		}
		defer b.remove(x.site)
		if err := x.setUp(ctx); err != nil {
			return err
		}
		if b.setup.degraded {
			if err := b.degrade(ctx, x.site); err != nil {
				return err
			}
		}
	}
	if b.idle {
		b.compareIdle(ctx, c)
	}
	b.measurePairs(ctx, c, turn, rounds)
	if b.stalls && c.current.spec.Nodes >= 3 { // fewer nodes have no quorum without the owner
		b.compareStalls(ctx, c, turn, rounds)
		b.moveToFront(tableStall)
	}
	return nil
}

// loadIdle is the name by which --loads selects the comparison of idle nodes.
const loadIdle = "idle"

// compareIdle measures both clusters during the same minute, in which all periodic work recurs.
func (b *bencher) compareIdle(ctx context.Context, c *comparison) {
	before, now := cpuTime(c.baseline.site.pids), cpuTime(c.current.site.pids)
	if poll.Sleep(ctx, time.Minute) {
		before, now = cpuTime(c.baseline.site.pids)-before, cpuTime(c.current.site.pids)-now
		b.add(c.table, "no load", "CPU time"+withRange, now/before)
	}
}

// degrade fills the site's volume, and kills the last node.
func (b *bencher) degrade(ctx context.Context, s *site) error {
	if err := b.fillFor(ctx, s, findLoad("sd")); err != nil {
		return err
	}
	nodes := s.lab.NodeNames()
	if err := s.lab.Place(ctx, 1, nodes[0]); err != nil {
		return err
	}
	s.killed = nodes[len(nodes)-1]
	return errors.Join(s.lab.Do(lab.FaultKillAll, s.killed), s.look(ctx))
}

func (b *bencher) measurePairs(ctx context.Context, c *comparison, turn, rounds int) {
	if c.current.site.contents.aged {
		b.measureAgedPairs(ctx, c, turn, rounds)
		return
	}
	for _, l := range b.loads {
		for round := 0; round < rounds && l.appliesTo(c.row); round++ {
			b.measurePair(ctx, c, l, turn+round)
		}
	}
}

func (b *bencher) measurePair(ctx context.Context, c *comparison, l *load, round int) {
	results := map[*site]*measurement{}
	for _, s := range byTurns(round, c.baseline.site, c.current.site) {
		r, err := b.measure(ctx, s, l)
		if !b.ok(err) {
			return
		}
		results[s] = r
	}
	now, before := results[c.current.site], results[c.baseline.site]
	b.add(c.table, l.title, figRateRatio, now.IOPS/before.IOPS)
	b.add(c.table, l.title, figSustainedRatio, now.sustainedIOPS/before.sustainedIOPS)
	b.add(c.table, l.title, figCPURatio, known(now.TargetUsPerIO)/before.TargetUsPerIO)
	b.add(c.table, l.title, figCoreRatio, now.coreUs/before.coreUs)
	b.add(c.table, l.title, figMemoryRatio, known(float64(now.rssBytes))/float64(before.rssBytes))
}
