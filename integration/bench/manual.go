package main

import (
	"cmp"
	"context"
	"strings"
	"time"
)

// Reads are short, or the kernel would cache the volume, and are repeated for --rounds. Each kind
// of write runs once, for --each. Long writes come last, because they repair an aged volume, which
// should be too large for them to wrap around.
var manualBenchmark = benchmark{title: "The manual's table", each: 8 * time.Second, rounds: 3, sizeMiB: 2048,
	rows:  []string{rowAoE + ", new", rowAoE + ", aged", rowNVMe + ", new", rowNVMe + ", aged"},
	loads: []string{"d16", "z4", "sd", "w16", "mw", "sw"}, measure: (*bencher).measureForManual}

const tableManual = "Three nodes, layout 2+1; writes include their write-back"

func (b *bencher) measureForManual(ctx context.Context) {
	b.setup.noRestart = true
	for _, column := range b.rows {
		b.ok(b.measureColumn(ctx, column))
	}
	b.moveToFront(tableManual)
}

func (b *bencher) measureColumn(ctx context.Context, column string) (err error) {
	x := contender{spec: b.shape(row21)}
	x.spec.NVMe = strings.HasPrefix(column, rowNVMe)
	x.spec.CacheBytes = filledCacheBytes
	if strings.HasSuffix(column, "aged") {
		x.prepare = (*site).useAgedVolume
	}
	if x.site, err = b.startLab(ctx, column, x.spec); err != nil {
		return err
	}
	defer b.remove(x.site)
	x.site.contents.whole = true
	if err := x.setUp(ctx); err != nil {
		return err
	}
	if err := b.ageFurther(ctx, x.site); err != nil {
		return err
	}
	for _, l := range b.loads {
		for round := 0; round == 0 || (l.cold && round < b.rounds); round++ {
			if m, err := b.measure(ctx, x.site, l); b.ok(err) {
				b.add(tableManual, l.title+" ("+l.rate()+")", column, m.sustainedRate(l))
			}
		}
	}
	return nil
}

// sustainedRate is in the unit of load.rate.
func (m *measurement) sustainedRate(l *load) float64 {
	iops := cmp.Or(m.sustainedIOPS, m.IOPS)
	if l.large {
		return iops * float64(m.SizeBytes) / 1e6
	}
	return iops
}
