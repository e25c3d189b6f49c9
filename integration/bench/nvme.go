package main

import (
	"context"
	"fmt"
	"time"
)

// nvmeBenchmark compares NVMe/TCP with the AoE of another build. For small reads the baseline is
// that build's NBD bridge, which hosts without an AoE driver use.
var nvmeBenchmark = benchmark{title: "NVMe/TCP against AoE (1 MiB) and its NBD bridge (4 KiB)", each: time.Second,
	rounds: 8, rows: cladeRows, defaultRows: []string{row21}, loads: []string{"sw", "sd", "d1", "d64"},
	measure: (*bencher).compareNVMe, baseline: baselineRequired}

func (b *bencher) compareNVMe(ctx context.Context) {
	for _, row := range b.rows {
		b.ok(b.compareRow(ctx, row, true))
	}
}

// useBridge sends the site's small reads through the NBD bridge.
func (s *site) useBridge(context.Context) error {
	s.bridged = true
	return nil
}

// useNVMe attaches the site's initiator, which from now on uses NVMe/TCP.
func (s *site) useNVMe(ctx context.Context) error {
	if err := s.lab.AttachInitiators(ctx); err != nil {
		return fmt.Errorf("%s: %w", s.row, err)
	}
	report, err := s.lab.Status(ctx)
	if err == nil {
		s.nvme = report.NVMe
	}
	return err
}

// transportArgs tell `clade bench` how to reach the site.
func (s *site) transportArgs() []string {
	if n := s.nvme; n != nil {
		return []string{"--nvme", n.Addresses[0].String(), "--nqn", n.NQN, "--key-file", n.KeyFile}
	}
	return []string{"-i", s.nic}
}
