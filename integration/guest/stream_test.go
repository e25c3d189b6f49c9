package guest

import (
	"fmt"
	"testing"
	"time"

	"clade/integration/lab"
)

// streamMiB is the length of a stream: several times the cache, which it therefore bypasses.
const streamMiB = 64

// TestAStreamSurvivesFailovers kills the owner's machine while the Linux driver writes a stream,
// and again while it reads one. Disks lose their unsynced data in the test at MTU 1500.
func TestAStreamSurvivesFailovers(t *testing.T) {
	for _, mtu := range []int{9000, 1500} {
		t.Run(fmt.Sprint("MTU ", mtu), func(t *testing.T) {
			if mtu == 1500 {
				needLong(t)
			}
			s := newSite(t, lab.Spec{Nodes: 3, MTU: mtu, SizeBytes: streamMiB << 20, VolatileCache: mtu == 1500})
			for _, n := range s.lab.Nodes {
				s.reconfigure(n.Name, "\n[cache]\n", "\n[cache]\ntotal = '16MiB'\n")
			}
			m := s.boot("g", Features{})
			s.run(m, found("e7.1")+"true")
			load := Load{Name: "stream", Kind: "stream", Path: "/dev/etherd/e7.1", Bytes: streamMiB << 20}
			must(t, m.Start(within(t, progressMax), load))
			for _, at := range []int{streamMiB / 2, streamMiB * 3 / 2} {
				owner := s.owner()
				s.awaitStreamAt(m, at)
				must(t, s.lab.Do(lab.FaultKillAll, owner))
				s.awaitStreamAt(m, at+streamMiB/2)
				must(t, m.Pause(within(t, progressMax), true))
				must(t, s.lab.Do(lab.FaultRestart, owner))
				s.healthy()
				must(t, m.Pause(within(t, progressMax), false))
			}
			result := s.stopLoad(within(t, progressMax), m, load.Name)
			t.Logf("%d MiB written and verified", result.Operations/2)
			s.expectNotLogged(m, "I/O error")
		})
	}
}

// awaitStreamAt waits until the stream is shortly after a position in its cycle of writing and
// reading, in MiB.
func (s *site) awaitStreamAt(m *Machine, position int) {
	const cycle = 2 * streamMiB
	for ctx := within(s.t, progressMax); ; time.Sleep(20 * time.Millisecond) {
		now, err := m.Take(ctx, "stream")
		must(s.t, err)
		s.reportErrors(m, "stream", now)
		if (now.Operations+cycle-position)%cycle < streamMiB/4 {
			return
		}
	}
}
