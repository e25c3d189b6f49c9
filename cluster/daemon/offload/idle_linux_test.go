package offload

import (
	"math"
	"runtime"
	"testing"
	"time"

	"clade/cluster/local/cgroup"
)

func TestIdleCoresCountOnlyCPUsOfBothSamples(t *testing.T) {
	before := cpuSample{time.Unix(10, 0), map[int64]float64{0: 5, 1: 7, 2: 9}}
	after := cpuSample{time.Unix(12, 0), map[int64]float64{1: 9, 2: 9.5, 3: 100}}
	if got := idleBetween(before, after); got != 1.25 {
		t.Errorf("%g idle cores, want 1.25", got)
	}
	if got := idleBetween(before, cpuSample{}); !math.IsInf(got, 1) {
		t.Errorf("%g idle cores without statistics", got)
	}
}

func TestASampleHasEachUsableCPU(t *testing.T) {
	if got := readCPUs().idleSeconds; len(got) != runtime.NumCPU() {
		t.Errorf("%v, want %d CPUs", got, runtime.NumCPU())
	}
}

func TestOtherProcessesUseUpASharedQuota(t *testing.T) {
	before := quotaSample{time.Unix(10, 0), map[string]cgroup.CPUQuota{"slice": {}, "unit": {}}}
	for slice, want := range map[cgroup.CPUQuota]headroom{
		{Cores: 16, UsedSeconds: 2}:                   {7, 8, false},
		{Cores: 6, UsedSeconds: 11}:                   {0.5, 6, false},
		{Cores: 2, Periods: 20, ThrottledPeriods: 11}: {0, 2, true},
	} {
		groups := map[string]cgroup.CPUQuota{"slice": slice, "unit": {Cores: 8, UsedSeconds: 2}}
		if got := *withinQuotas(50, before, quotaSample{time.Unix(12, 0), groups}); got != want {
			t.Errorf("%+v: got %+v, want %+v", slice, got, want)
		}
	}
}
