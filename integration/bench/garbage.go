package main

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"
)

// heaps holds the allocations and garbage collections of all nodes since they started.
type heaps struct {
	at                 time.Time
	bytes, collections float64
}

// readHeaps returns NaN if the target is not Clade, or if a node does not answer.
func (s *site) readHeaps(ctx context.Context) heaps {
	sum, unknown := heaps{at: time.Now()}, heaps{time.Now(), math.NaN(), math.NaN()}
	if s.lab == nil {
		return unknown
	}
	for _, node := range s.lab.NodeNames() {
		metrics, err := s.lab.Metrics(ctx, node)
		if err != nil {
			return unknown
		}
		value := func(name string) float64 {
			_, rest, _ := strings.Cut(string(metrics), "\n"+name+" ")
			v := math.NaN()
			_, _ = fmt.Sscan(rest, &v) // a missing metric stays NaN
			return v
		}
		sum.bytes += value("go_memstats_alloc_bytes_total")
		sum.collections += value("go_gc_duration_seconds_count")
	}
	return sum
}
