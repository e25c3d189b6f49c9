package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"clade/raid"
)

const (
	rowAoE  = "AoE"
	rowNVMe = "NVMe/TCP"

	// agedWrites is the number of random writes after each snapshot: a tenth of the blocks.
	agedWrites = volumeBytes / raid.BlockBytes / 10
	agingTime  = 250 * time.Millisecond // of writes between two looks at their number
)

// A sequential write repairs what it passes. So each measurement ages the volume again, has no
// warm-up, and should end before the stream wraps around.
var agedBenchmark = benchmark{title: "Two builds by turns, on an aged thin volume", each: 3 * time.Second, rounds: 8,
	rows: []string{rowAoE, rowNVMe}, loads: []string{"sd", "sw", "w16"}, measure: (*bencher).compareAged}

func (b *bencher) compareAged(ctx context.Context) {
	against, err := filepath.Abs(b.against)
	if !b.ok(err) {
		return
	}
	for _, row := range b.rows {
		current := contender{name: row + ", new", spec: b.shape(row21), prepare: (*site).useAgedVolume}
		current.spec.NVMe = row == rowNVMe
		baseline := current
		baseline.name, baseline.spec.Binary = row+", old", against
		table := fmt.Sprintf("Aged, %s: %s relative to %s", row, filepath.Base(b.binary), filepath.Base(against))
		b.ok(b.compareClusters(ctx, &comparison{table, row21, baseline, current}))
	}
}

func (s *site) useAgedVolume(ctx context.Context) error {
	s.contents.aged = true
	if err := s.useThinVolume(ctx); err != nil || !s.lab.Spec.NVMe {
		return err
	}
	return s.useNVMe(ctx)
}

// ageFurther takes a snapshot of the site's volume, and overwrites a tenth of it at random.
func (b *bencher) ageFurther(ctx context.Context, s *site) error {
	s.contents.snapshots++
	if err := s.operate(ctx, "snapshot", "create", s.addresses[0], fmt.Sprint("s", s.contents.snapshots)); err != nil {
		return err
	}
	for written := 0; written < agedWrites; {
		r, err := b.bench(ctx, s, agingTime, findLoad("w64").args(s.addresses[0], volumeBytes, 0)...)
		if err != nil {
			return err
		}
		written += int(r.Writes)
	}
	return s.syncDisks(false)
}
