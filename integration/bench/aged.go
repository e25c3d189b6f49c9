package main

import (
	"context"
	"fmt"
	"time"

	"clade/raid"
)

const (
	rowAoE  = "AoE"
	rowNVMe = "NVMe/TCP"

	agingTime = 250 * time.Millisecond // of random writes between two looks at their number
)

// A sequential write repairs what it passes. So it is the last load of a round, has no warm-up, and
// should end before it wraps around. Each round ages the volume again.
// Without --against, the baseline is a new thick volume.
var agedBenchmark = benchmark{title: "An aged thin volume, by turns", each: 3 * time.Second, rounds: 8,
	rows: []string{rowAoE, rowNVMe}, loads: []string{"z4", "sd", "w16", "sw"}, baseline: baselineOptional,
	measure: (*bencher).compareAged, goals: agedGoals}

func agedTable(row string) string { return "Aged, " + row + ": new relative to old" }

func (b *bencher) compareAged(ctx context.Context) {
	for _, row := range b.rows {
		spec := b.shape(row21)
		spec.NVMe = row == rowNVMe
		baseline, current := b.bothBuilds(row, spec, (*site).useAgedVolume)
		table := agedTable(row)
		if b.against == "" {
			table = "Aged relative to thick, " + row
			baseline = contender{name: row + ", thick", spec: spec}
		}
		b.ok(b.compareClusters(ctx, &comparison{table, row21, baseline, current}))
	}
}

func (s *site) useAgedVolume(ctx context.Context) error {
	s.contents.aged = true
	return s.useThinVolume(ctx)
}

func (b *bencher) measureAgedPairs(ctx context.Context, c *comparison, turn, rounds int) {
	for round := range rounds {
		if !b.ok(b.ageFurther(ctx, c.baseline.site)) || !b.ok(b.ageFurther(ctx, c.current.site)) {
			return
		}
		for _, l := range b.loads {
			b.measurePair(ctx, c, l, turn+round)
		}
	}
}

// ageFurther takes a snapshot of the site's volume, and overwrites a tenth of it at random.
func (b *bencher) ageFurther(ctx context.Context, s *site) error {
	if !s.contents.aged {
		return nil
	}
	if err := b.fillFor(ctx, s, findLoad("sw")); err != nil {
		return err
	}
	s.contents.snapshots++
	if err := s.operate(ctx, "snapshot", "create", s.addresses[0], fmt.Sprint("s", s.contents.snapshots)); err != nil {
		return err
	}
	size := s.lab.Spec.SizeBytes
	for written := uint64(0); written < size/raid.BlockBytes/10; {
		r, err := b.bench(ctx, s, agingTime, findLoad("w127").args(s.addresses[0], size, 0)...)
		if err != nil {
			return err
		}
		written += r.Writes
	}
	s.awaitWriteback(ctx)
	return s.syncDisks(false)
}

func agedGoals(r *record) (goals []goal) {
	write := findLoad("sw").title
	for _, row := range []string{rowAoE, rowNVMe} {
		goals = append(goals,
			atMost(1.8, r.get(write, row+", new", figWrittenInAll), "x", row+": disk writes per byte of long writes"))
	}
	return goals
}
