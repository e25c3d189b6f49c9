package main

import (
	"context"
	"fmt"
	"time"
)

var thinBenchmark = benchmark{title: "A thin volume and a thick one by turns", each: 2 * time.Second, rounds: 7,
	rows: []string{row21}, loads: []string{"sw", "sd"},
	measure: func(b *bencher, ctx context.Context) { b.ok(b.compareThin(ctx)) }}

// compareThin measures volumes that were filled first, so that writes allocate nothing.
func (b *bencher) compareThin(ctx context.Context) error {
	thick, err := b.startLab(ctx, "thick", b.shape(row21))
	if err != nil {
		return err
	}
	defer b.remove(thick)
	thin, err := b.startLab(ctx, "thin", b.shape(row21))
	if err != nil {
		return err
	}
	defer b.remove(thin)
	if err := thin.operate(ctx, "volume", "delete", thin.addresses[0], "--yes"); err != nil {
		return err
	}
	err = thin.operate(ctx, "volume", "create", "--thin", "--slot", "1", "--size", fmt.Sprintf("%dB", volumeBytes),
		"--layout", thin.lab.Spec.Layout)
	if err != nil {
		return err
	}
	const table = "Thin relative to thick"
	b.measurePairs(ctx, table, row21, thick, thin)
	b.moveToFront(table)
	return nil
}
