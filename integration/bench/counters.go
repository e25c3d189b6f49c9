package main

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"
)

// counters holds metrics of all nodes, which count from their start.
type counters struct {
	at                 time.Time
	bytes, collections float64   // allocations and garbage collections, summed
	coreSeconds        []float64 // busy time of each node's core loop
	diskSeconds        float64   // time with a durable write in flight, as the mean over the nodes
}

// busiestCore returns the longest time that a core loop has been busy since before, or 0.
func (c counters) busiestCore(before counters) (seconds float64) {
	for i := range min(len(c.coreSeconds), len(before.coreSeconds)) {
		seconds = max(seconds, c.coreSeconds[i]-before.coreSeconds[i])
	}
	return seconds
}

// readCounters returns NaN if the target is not Clade, or if a node does not answer.
func (s *site) readCounters(ctx context.Context) counters {
	sum, unknown := counters{at: time.Now()}, counters{time.Now(), math.NaN(), math.NaN(), nil, math.NaN()}
	if s.lab == nil {
		return unknown
	}
	for _, node := range s.liveNodes() {
		metrics, err := s.lab.Metrics(ctx, node)
		if err != nil {
			return unknown
		}
		value := func(name string) float64 {
			_, rest, _ := strings.Cut(string(metrics), "\n"+name)
			_, rest, _ = strings.Cut(rest, " ") // after the labels
			v := math.NaN()
			_, _ = fmt.Sscan(rest, &v) // a missing metric stays NaN
			return v
		}
		sum.bytes += value("go_memstats_alloc_bytes_total")
		sum.collections += value("go_gc_duration_seconds_count")
		sum.coreSeconds = append(sum.coreSeconds, value("clade_core_turn_seconds_sum"))
		sum.diskSeconds += value("clade_disk_sync_seconds_sum") / float64(len(s.liveNodes()))
	}
	return sum
}
