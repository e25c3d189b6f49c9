package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

func TestStatusNamesTheBottleneck(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	l.create(2, 2, 1)
	host, lba := l.station(1), uint64(0)
	write := func(seconds int) {
		for range 2 * seconds {
			lba += 16
			l.transmit(nil, host.write(1, lba, 1))
			l.transmit(nil, host.write(2, lba, 1))
			l.transmit(nil, host.write(2, 8000+lba, 1))
			l.pass(second / 2)
		}
	}
	saturate := func(s wire.Saturation, disks bool) {
		for _, b := range l.boxes {
			if disks {
				s.Disks = []wire.SaturatedDisk{{Disk: b.disks[0], IOPS: 300, BytesPerSecond: 2e6}}
			}
			b.node.Machine().Saturation = s
		}
	}
	expect := func(health string, resource report.Resource, texts ...string) {
		t.Helper()
		s := l.box(3).status()
		said, got := fmt.Sprint(s.Problems, s.Notices), report.Resource("")
		for _, b := range s.Bottlenecks {
			got += b.Resource
		}
		missing := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) })
		if s.Health != health || got != resource || missing || strings.Contains(said, "drain") {
			t.Errorf("%s, bottleneck %q: %s", s.Health, got, said)
		}
	}

	saturate(wire.Saturation{}, true)
	write(6)
	expect("healthy", "") // hosts do not notice it

	l.diskDelayNs = 50 * ms
	saturate(wire.Saturation{Peers: []raid.NodeID{1, 2}, SentBytesPerSecond: 12e6}, false)
	write(8)
	expect("healthy", report.ResourceLink, "12.0 MB/s each from n1, n2 and n3,", "clade volume limit v2 --mbps N")

	saturate(wire.Saturation{Peers: []raid.NodeID{3}, SentBytesPerSecond: 12e6}, false)
	l.box(3).node.Machine().Saturation = wire.Saturation{}
	write(8)
	expect("healthy", report.ResourceLink, "from n1 and n2 to n3,")

	saturate(wire.Saturation{CoreLoop: true, CPUQuota: true}, true)
	write(8)
	expect("healthy", report.ResourceCPU, "CPU quota")

	l.diskDelayNs = 1200 * ms
	saturate(wire.Saturation{}, false)
	write(14)
	expect("degraded", "", "wait for more than a second") // on two nodes, so neither is to be drained

	saturate(wire.Saturation{}, true)
	write(6)
	expect("degraded", report.ResourceDisks, "are saturated at 300 IOPS and 2.0 MB/s each",
		"the busiest volume is v2", "clade volume limit v2 --iops N")

	l.diskDelayNs = 0
	saturate(wire.Saturation{}, false)
	write(8)
	expect("healthy", "")
}
