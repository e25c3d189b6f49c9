package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"clade/integration/lab"
)

var compareBenchmark = benchmark{title: "Two builds by turns", each: 2 * time.Second, rounds: 8,
	rows: cladeRows, defaultRows: []string{row21}, loads: append(loadNames(), loadStall), measure: (*bencher).compare}

const (
	figRateRatio = "rate" + withRange
	figCPURatio  = "CPU time per operation" + withRange
	figCoreRatio = "core loop time per operation" + withRange
)

// compare measures two builds in pairs. Both clusters stay up and are used by the same initiator,
// so that only the nodes differ. Ratios are taken within each pair.
func (b *bencher) compare(ctx context.Context) {
	for _, row := range b.rows {
		b.ok(b.compareRow(ctx, row, false))
	}
}

func (b *bencher) compareRow(ctx context.Context, row string, overNVMe bool) error {
	against, err := filepath.Abs(b.against)
	if err != nil {
		return err
	}
	baseline := contender{name: row + ", old", spec: b.shape(row)}
	baseline.spec.Binary = against
	current := contender{name: row + ", new", spec: b.shape(row)}
	if overNVMe {
		baseline.prepare = (*site).useBridge
		current.prepare = (*site).useNVMe
		current.spec.NVMe = true
	}
	table := fmt.Sprintf("%s: %s relative to %s", row, filepath.Base(b.binary), filepath.Base(b.against))
	return b.compareClusters(ctx, &comparison{table, row, baseline, current})
}

// comparison is two kinds of cluster, and the table that gets their ratios.
type comparison struct {
	table, row        string
	baseline, current contender
}

type contender struct {
	name    string
	spec    lab.Spec
	prepare func(*site, context.Context) error // may be nil
	site    *site                              // its running cluster
}

// clustersEach is the number of clusters over which each side's rounds are distributed. Two
// clusters of one build can differ by a tenth or more for as long as they run, which no number of
// rounds on the same two would average out.
const clustersEach = 4

func (b *bencher) compareClusters(ctx context.Context, c *comparison) error {
	defer b.moveToFront(c.table)
	for turn := range min(clustersEach, b.rounds) {
		rounds := (b.rounds - turn + clustersEach - 1) / clustersEach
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
		if x.prepare == nil {
			continue
		}
		if err := x.prepare(x.site, ctx); err != nil {
			return err
		}
	}
	b.measurePairs(ctx, c, turn, rounds)
	if b.stalls && c.current.spec.Nodes >= 3 { // fewer nodes have no quorum without the owner
		b.compareStalls(ctx, c, turn, rounds)
		b.moveToFront(tableStall)
	}
	return nil
}

func (b *bencher) measurePairs(ctx context.Context, c *comparison, turn, rounds int) {
	baseline, current := c.baseline.site, c.current.site
	for _, l := range b.loads {
		for round := 0; round < rounds && l.appliesTo(c.row); round++ {
			results := map[*site]*measurement{}
			for _, s := range byTurns(turn+round, baseline, current) {
				if r, err := b.measure(ctx, s, l); b.ok(err) {
					results[s] = r
				}
			}
			if now, before := results[current], results[baseline]; now != nil && before != nil {
				b.add(c.table, l.title, figRateRatio, now.IOPS/before.IOPS)
				b.add(c.table, l.title, figCPURatio, known(now.TargetUsPerIO)/before.TargetUsPerIO)
				b.add(c.table, l.title, figCoreRatio, now.coreUs/before.coreUs)
			}
		}
	}
}
