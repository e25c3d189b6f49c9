package wire_test

import (
	"clade/cluster/core/wire"
	"testing"
)

func TestQuantilesCoverTheIntervalBetweenTwoSamples(t *testing.T) {
	var from, to, got wire.LoadCounts
	if a, b, c := got.Quantiles(); a != 0 || b != 0 || c != 0 {
		t.Errorf("quantiles without any requests: %d %d %d", a, b, c)
	}
	from[9], to[9] = 1000, 1000 // counted before the interval
	to[2], to[5], to[12] = 90, 10, 1
	got.Add(&from, &to)
	typical, slow, slowest := got.Quantiles()
	if typical != wire.LatencyLimitNs(2) || slow != wire.LatencyLimitNs(5) || slowest != wire.LatencyLimitNs(12) {
		t.Errorf("wrong quantiles: typical %d, slow %d, slowest %d ns", typical, slow, slowest)
	}
	typical, slow, _ = (&wire.LoadCounts{1, 2, 0, 97}).Quantiles()
	if typical != wire.LatencyLimitNs(3) || slow != typical {
		t.Errorf("a few fast requests change the quantiles to %d and %d ns", typical, slow)
	}
}

func TestLowerCountersMeanThatANodeHasRestarted(t *testing.T) {
	was := wire.Load{ReadBytes: 10, WriteBytes: 10, Requests: wire.LoadCounts{10}}
	for name, c := range map[string]struct {
		now         wire.Load
		sameProcess bool
	}{
		"an idle node":        {was, true},
		"fewer bytes read":    {wire.Load{ReadBytes: 1, WriteBytes: 20, Requests: wire.LoadCounts{20}}, false},
		"fewer bytes written": {wire.Load{ReadBytes: 20, WriteBytes: 1, Requests: wire.LoadCounts{20}}, false},
		"fewer fast requests": {wire.Load{ReadBytes: 20, WriteBytes: 20, Requests: wire.LoadCounts{1, 20}}, false},
	} {
		if c.now.Follows(&was) != c.sameProcess {
			t.Errorf("%s: the load is attributed to the wrong process", name)
		}
	}
}

func TestAnIntervalWithARestartCountsFromZero(t *testing.T) {
	from := wire.IOCounters{Read: wire.OpCounters{Ops: 10, Bytes: 10, LatencyNs: 10}}
	for name, c := range map[string]struct {
		to      wire.OpCounters
		wantOps uint64
	}{
		"no restart":     {wire.OpCounters{Ops: 12, Bytes: 20, LatencyNs: 20}, 2},
		"fewer requests": {wire.OpCounters{Ops: 3, Bytes: 20, LatencyNs: 20}, 3},
		"fewer bytes":    {wire.OpCounters{Ops: 12, Bytes: 1, LatencyNs: 20}, 12},
		"less time":      {wire.OpCounters{Ops: 12, Bytes: 20, LatencyNs: 1}, 12},
	} {
		var sum wire.IOCounters
		sum.Add(from, wire.IOCounters{Read: c.to})
		if sum.Read.Ops != c.wantOps {
			t.Errorf("%s: %d requests, want %d", name, sum.Read.Ops, c.wantOps)
		}
	}
}
