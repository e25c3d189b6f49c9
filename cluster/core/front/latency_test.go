package front

import (
	"testing"

	"clade/cluster/core/wire"
)

func TestAnExportedSnapshotCountsForItsVolume(t *testing.T) {
	volume, node := &Volume{}, &Latencies{}
	read := answer{v: &Volume{shown: exports{of: volume}}, counted: OpRead, rxNs: 100}
	write := answer{v: volume, counted: OpWrite, rxNs: 100}
	read.observe(350, node)
	write.observe(1100, node)
	want := wire.IOCounters{Read: wire.OpCounters{Ops: 1, LatencyNs: 250}, Write: wire.OpCounters{Ops: 1,
		LatencyNs: 1000}}
	if volume.IO != want || node.Read.SumNs != 250 || node.Write.SumNs != 1000 {
		t.Errorf("volume: %+v, node: %+v", volume.IO, node)
	}
	if n := testing.AllocsPerRun(100, func() { write.observe(1100, node) }); n > 0 {
		t.Errorf("counting a request allocates %v times", n)
	}
}

// BenchmarkCountRequest is all that the data path spends on the I/O statistics of node and volume.
func BenchmarkCountRequest(b *testing.B) {
	a, node := answer{v: &Volume{}, counted: OpWrite}, &Latencies{}
	b.ReportAllocs()
	for b.Loop() {
		a.v.counters(a.counted).Admit(4096)
		a.observe(200_000, node)
	}
}
