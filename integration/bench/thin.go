package main

import (
	"context"
	"fmt"
	"time"
)

var thinBenchmark = benchmark{title: "A thin volume and a thick one by turns", each: 2 * time.Second, rounds: 8,
	rows: []string{row21}, loads: []string{"sw", "sd"},
	measure: func(b *bencher, ctx context.Context) { b.ok(b.compareThin(ctx)) }}

// compareThin measures volumes that were filled first, so that writes allocate nothing.
func (b *bencher) compareThin(ctx context.Context) error {
	thick := contender{name: "thick", spec: b.shape(row21)}
	thin := contender{name: "thin", spec: b.shape(row21), prepare: (*site).useThinVolume}
	return b.compareClusters(ctx, &comparison{"Thin relative to thick", row21, thick, thin})
}

// useThinVolume replaces the site's volume with a thin one.
func (s *site) useThinVolume(ctx context.Context) error {
	if err := s.operate(ctx, "volume", "delete", s.addresses[0], "--yes"); err != nil {
		return err
	}
	return s.operate(ctx, "volume", "create", "--thin", "--slot", "1", "--layout", s.lab.Spec.Layout,
		"--size", fmt.Sprintf("%dB", s.lab.Spec.SizeBytes))
}
