package core

import (
	"testing"
	"time"

	"clade/cluster/core/front"
	"clade/cluster/core/wire"
)

const countedBurst = 32

// countedReads returns a function that takes a burst of cached reads through a node, from intake to
// the answers, and the counters that they go to. This is the fastest request that a node serves, so
// the counters have their largest share in it.
func countedReads(t testing.TB) (burst func(), counters *wire.OpCounters) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 7)
	s.read(1, 0)
	node := l.server(1).node
	frames := make([]front.SANFrame, countedBurst)
	for i := range frames {
		frames[i] = front.SANFrame{Data: s.readRequest(1, 0), RxNs: l.now}
	}
	burst = func() {
		node.Frames(l.now, frames)
		node.Turn(l.now)
	}
	burst() // buffers grow to their size
	return burst, &node.vols.of(1).IO.Read
}

func TestCountedReadsDoNotAllocate(t *testing.T) {
	burst, counters := countedReads(t)
	const runs = 100
	before := *counters
	allocations := testing.AllocsPerRun(runs, burst) // it runs once more, to warm up
	ops, bytes := counters.Ops-before.Ops, counters.Bytes-before.Bytes
	if allocations > 0 || ops != (runs+1)*countedBurst || bytes != ops*4096 {
		t.Errorf("%v allocations for each burst; %d reads and %d bytes were counted", allocations, ops, bytes)
	}
}

// BenchmarkCountersOnTheDataPath times the whole path of a read and its counting alone, by turns,
// and reports the counters' share.
func BenchmarkCountersOnTheDataPath(b *testing.B) {
	burst, counters := countedReads(b)
	const bursts = 64 // for each reading of the clock
	var whole, counting time.Duration
	b.ReportAllocs()
	for b.Loop() {
		began := time.Now()
		for range bursts {
			burst()
		}
		between := time.Now()
		for i := range bursts * countedBurst {
			counters.Admit(4096)
			counters.Answer(int64(i))
		}
		whole, counting = whole+between.Sub(began), counting+time.Since(between)
	}
	b.ReportMetric(float64(whole)/float64(b.N*bursts*countedBurst), "ns/read")
	b.ReportMetric(100*float64(counting)/float64(whole), "%counting")
}
