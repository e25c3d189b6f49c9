package offload

import (
	"math"
	"runtime"
	"testing"
	"time"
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
