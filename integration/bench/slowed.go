package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"time"

	"clade/cluster/daemon/offload"
	"clade/integration/lab/outside"
)

// slowedBenchmark models servers with many cores, where the core loop limits a node. Each of three
// nodes owns a busy volume. Without --against, the baseline is the same program, never offloading.
var slowedBenchmark = benchmark{title: "Slowed core loops, by turns", each: 3 * time.Second, rounds: 8,
	rows: []string{rowNVMe, rowAoE}, loads: []string{"d127", "sd", "w127", "sw"}, baseline: baselineOptional,
	measure: (*bencher).compareSlowed}

const figCeiling = "estimated IOPS of an unslowed node"

// deepLoads fill an NVMe/TCP queue.
var deepLoads = []*load{
	{"d127", "4 KiB read from disk, qd 127", "read", true, false, 127},
	{"w127", "4 KiB write, qd 127", "write", false, false, 127},
}

func slowedTable(row string) string { return "Slowed loops, " + row + ": new relative to old" }

func (b *bencher) compareSlowed(ctx context.Context) {
	b.setup.noRestart = true // a restart would not leave one volume on each node
	for _, row := range b.rows {
		spec := b.shape(row21)
		spec.Slots, spec.SizeBytes, spec.NVMe = spec.Nodes, spanBytes, row == rowNVMe
		spec.Loop = outside.Loop{Slowdown: b.setup.slowdown, Offload: offload.AsIfIdle}
		spec.CacheBytes = filledCacheBytes
		baseline, current := b.bothBuilds(row, spec, (*site).useSlowedLoops)
		if b.against == "" {
			baseline.spec.Loop.Offload = offload.Never
		}
		b.ok(b.compareClusters(ctx, &comparison{slowedTable(row), row21, baseline, current}))
		for _, l := range b.loads {
			for _, name := range []string{baseline.name, current.name} {
				perNode := b.get(l.title, name, figIOPS) / float64(spec.Nodes)
				b.add(l.title, name, figCeiling, perNode*float64(b.setup.slowdown))
			}
		}
	}
}

func (s *site) useSlowedLoops(ctx context.Context) error {
	log, err := os.ReadFile(s.lab.LogPath(s.lab.Nodes[0].Name))
	if err != nil {
		return err
	}
	if !bytes.Contains(log, []byte(outside.SlowedMessage)) {
		return fmt.Errorf("%s is too old to slow its core loop: run make bench-slowed", s.lab.Spec.Binary)
	}
	return s.rotateOwners(ctx)
}
