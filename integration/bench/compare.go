package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"
)

var compareBenchmark = benchmark{title: "Two builds by turns", each: 2 * time.Second, rounds: 7,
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

func (b *bencher) compareRow(ctx context.Context, row string, overNVMe bool) (err error) {
	spec := b.shape(row)
	spec.NVMe = overNVMe
	current, err := b.startLab(ctx, row+", new", spec)
	if err != nil {
		return err
	}
	defer b.remove(current)
	spec.NVMe = false
	if spec.Binary, err = filepath.Abs(b.against); err != nil {
		return err
	}
	baseline, err := b.startLab(ctx, row+", old", spec)
	if err != nil {
		return err
	}
	defer b.remove(baseline)
	if overNVMe {
		baseline.bridged = true
		if err := current.useNVMe(ctx); err != nil {
			return err
		}
	}
	table := fmt.Sprintf("%s: %s relative to %s", row, filepath.Base(b.binary), filepath.Base(b.against))
	b.measurePairs(ctx, table, row, baseline, current)
	if b.stalls && spec.Nodes >= 3 { // fewer nodes have no quorum without the owner
		b.compareStalls(ctx, baseline, current)
		b.moveToFront(tableStall)
	}
	b.moveToFront(table)
	return nil
}

func (b *bencher) measurePairs(ctx context.Context, table, row string, baseline, current *site) {
	for _, l := range b.loads {
		for round := 0; round < b.rounds && l.appliesTo(row); round++ {
			results := map[*site]*measurement{}
			for _, s := range byTurns(round, baseline, current) {
				if r, err := b.measure(ctx, s, l); b.ok(err) {
					results[s] = r
				}
			}
			if now, before := results[current], results[baseline]; now != nil && before != nil {
				b.add(table, l.title, figRateRatio, now.IOPS/before.IOPS)
				b.add(table, l.title, figCPURatio, known(now.TargetUsPerIO)/before.TargetUsPerIO)
				b.add(table, l.title, figCoreRatio, now.coreUs/before.coreUs)
			}
		}
	}
}
