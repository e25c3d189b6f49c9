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
			s.interruptStream(m, 0)
			s.interruptStream(m, streamMiB)
			result := s.stopLoad(within(t, progressMax), m, load.Name)
			t.Logf("%d MiB written and verified", result.Operations/2)
			s.expectNotLogged(m, "I/O error")
		})
	}
}

// TestAStreamSurvivesFailoversOverNVMe does the same with a thin volume. After each kill, the new
// owner serves the rest of the stream without one of the disks.
func TestAStreamSurvivesFailoversOverNVMe(t *testing.T) {
	needLong(t)
	spec := lab.Spec{NoSAN: true}
	spec.CacheBytes = 16 << 20
	s := newNVMeLab(t, spec).bootNVMe(Features{Kernel: Linux612}, Spec{Name: "nv"}, 1)
	defer s.logEvidence()
	s.attachGuest(nvmeHostNQN, nvmeNoAuth)
	device := s.sh("clade host connect db --nvme 10.78.0.1")
	s.awaitPaths()
	load := Load{Name: "stream", Kind: "stream", Path: device, Bytes: streamMiB << 20}
	must(t, s.m.Start(within(t, progressMax), load))
	s.interruptStream(s.m, 0)
	s.interruptStream(s.m, streamMiB)
	result := s.stopLoad(within(t, progressMax), s.m, load.Name)
	t.Logf("%d MiB written and verified", result.Operations/2)
	s.expectNotLogged(s.m, "(WRITE", "Buffer I/O error")
}

// interruptStream kills the owner during the pass that begins at an offset of the load's cycle, in
// MiB. It tries again if the pass may have ended before the kill.
func (s *site) interruptStream(m *Machine, start int) {
	ctx := within(s.t, progressMax)
	await := func(reached func(mib int) bool) int {
		for ; ; time.Sleep(20 * time.Millisecond) {
			now, err := m.Take(ctx, "stream")
			must(s.t, err)
			s.reportErrors(m, "stream", now)
			if reached(now.Operations) {
				return now.Operations
			}
		}
	}
	for interrupted := false; !interrupted; {
		owner := s.owner()
		before := await(func(mib int) bool {
			done := mib%(2*streamMiB) - start
			return streamMiB/4 <= done && done < streamMiB/2
		})
		must(s.t, s.lab.Do(lab.FaultKillAll, owner))
		after := await(func(int) bool { return true })
		interrupted = before/streamMiB == after/streamMiB
		await(func(mib int) bool { return mib/streamMiB > after/streamMiB })
		must(s.t, m.Pause(ctx, true))
		must(s.t, s.lab.Do(lab.FaultRestart, owner))
		s.healthy()
		must(s.t, m.Pause(ctx, false))
	}
}
