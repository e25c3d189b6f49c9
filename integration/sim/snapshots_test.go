package sim

import (
	"fmt"
	"testing"

	"clade/aoe/initiator"
	"clade/cluster/core/wire"
)

// TestSnapshotSeeds creates, exports, deletes and rolls back snapshots while nodes and disks fail
// and the disks fill up.
func TestSnapshotSeeds(t *testing.T) {
	var total totals
	for _, seed := range []uint64{5, 10} {
		total.run(t, seed, options{tweak: snapshotted})
	}
	// Few seeds fill the disks, and any change of the protocol changes which.
	for seed := uint64(11); seed <= 60 && total.faults["disks full"] == 0; seed++ {
		total.run(t, seed, options{tweak: snapshotted})
	}
	total.expect(t, "snapshot taken", "snapshot read", "shown snapshot read", "snapshot deleted", "rolled back",
		"scheduled snapshot", "disks full")
}

// slowestWrite keeps 16 writes of 4 KiB in flight for a while, and returns the maximum latency.
func (w *world) slowestWrite(ns int64, s *session) (longest int64) {
	began := map[*initiator.Op]int64{}
	w.runUntil(w.sched.nowNs+ns, func() bool {
		for len(s.out) < 16 {
			s.begin(s.writeOf(8*s.c.rnd.Uint64N(uint64(s.vol.sizeMiB)<<8), 8))
		}
		for _, op := range s.out {
			if began[op] == 0 {
				began[op] = w.sched.nowNs
			}
			longest = max(longest, w.sched.nowNs-began[op])
		}
		return false
	})
	return longest
}

// The tolerance is 10 ms. Creating or growing the pool may cost a handoff.
func TestSnapshotsDelayNoWrite(t *testing.T) {
	tweak := func(s *shape) {
		calm(3, 2, 1)(s)
		s.drift, s.ether, s.disk.opNs, s.disk.syncNs, s.lateBytes = []float64{1, 1, 1}, etherFaults{delayNs: 20 * us}, 20*us, 300*us, 32<<20
		s.volumes, s.cacheBytes, s.disk.sizeMiB = []volumeShape{{k: 2, m: 1, unitBytes: 4096, sizeMiB: 2, extentMiB: 2}}, 32<<20, 256
		s.initiators[0].depth, s.initiators[1].depth = 0, 0
	}
	printRun(t, runSeed(t, 1, options{quiet: true, nodes: 3, tweak: tweak, script: func(w *world) {
		w.clients[0].stop()
		w.clients[1].stop()
		host, asked, taken := w.clients[0].sessions[0], 0, 0
		snapshot := func() {
			asked++
			q := &wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: fmt.Sprint("s", asked)}
			w.hosts[0].proc.ask(wire.AdminRequest{Kind: "snapshot", Vol: w.newestState().Slot(0).ID(), Snapshot: q}, func(r wire.AdminReply) {
				if taken++; r.Err != "" {
					t.Error(r.Err)
				}
			})
		}
		w.slowestWrite(200*ms, host) // the first write to a region takes longer
		plain := w.slowestWrite(200*ms, host)
		w.sched.after(10*ms, snapshot)
		first := w.slowestWrite(second, host)
		later, growths := int64(0), 0
		for range 8 {
			parts := len(w.newestState().Slot(0).Pool.Parts)
			w.sched.after(5*ms, snapshot)
			took := w.slowestWrite(40*ms, host)
			if w.sleep(50 * ms); len(w.newestState().Slot(0).Pool.Parts) > parts {
				first, growths = max(first, took), growths+1
			} else {
				later = max(later, took)
			}
		}
		t.Logf("the slowest write takes %.1f ms; %.1f ms when the pool is made or enlarged, %.1f ms around other snapshots",
			float64(plain)/1e6, float64(first)/1e6, float64(later)/1e6)
		if taken != asked || growths > 4 || first > plain+150*ms || later > plain+10*ms {
			t.Errorf("%d of %d were taken, and the pool grew %d times; want at most 150 and 10 ms more", taken, asked, growths)
		}
	}}))
}
