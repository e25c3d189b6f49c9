package sim

import (
	"cmp"
	"testing"

	"clade/cluster/core/wire"
)

// restoreStory plays a plan on three nodes, with hosts of both protocols. A mirror has a witness.
func restoreStory(t *testing.T, seed uint64, k, m int, plan func(hosts []*host) restorePlan) *result {
	tweak := func(s *shape) {
		s.combine(featRestore | featNVMe)
		s.nodes, s.witness, s.disksPerNode = 3, k+m == 2, 1
		s.volumes[0].k, s.volumes[0].m = k, m
		s.volumes[0].resize(2)
	}
	script := func(w *world) {
		p := plan(w.hosts)
		p.order, p.healed = []*host{w.hosts[1], w.hosts[2], w.hosts[0]}, true
		p.gapNs = cmp.Or(p.gapNs, lateBootNs)
		w.playRestore(p)
	}
	return runSeed(t, seed, options{tweak: tweak, script: script})
}

func expectRestores(t *testing.T, seeds []uint64, k, m int, plan func([]*host) restorePlan, events ...string) {
	t.Helper()
	var total totals
	for _, seed := range seeds {
		r := restoreStory(t, seed, k, m, plan)
		printRun(t, r)
		total.add(r)
	}
	total.expect(t, events...)
}

func TestARestoredMirrorNeedsNoOperator(t *testing.T) {
	for _, x := range []outage{powerFails, siteOff} {
		expectRestores(t, []uint64{1}, 1, 1, func(hosts []*host) restorePlan {
			return restorePlan{restored: hosts[1:2], outage: x, aged: x != siteOff}
		}, "restore that must lose nothing")
	}
}

// The image is too recent for Raft to reveal it.
func TestEitherSideOfAForkedMirrorIsKept(t *testing.T) {
	expectRestores(t, []uint64{2, 3}, 1, 1, func(hosts []*host) restorePlan {
		return restorePlan{restored: hosts[1:2], outage: powerFails}
	}, "original side kept", "restored side kept")
}

func TestEitherHistoryOfARestoredMajorityIsKept(t *testing.T) {
	expectRestores(t, []uint64{2, 3}, 1, 2, func(hosts []*host) restorePlan {
		return restorePlan{restored: hosts[1:], outage: cutOff, aged: true}
	}, "history kept, restored: true", "history kept, restored: false")
}

func TestReplacedNodesReturnFromImages(t *testing.T) {
	expectRestores(t, []uint64{1}, 1, 2, func(hosts []*host) restorePlan {
		return restorePlan{restored: hosts[1:], reinstalled: hosts, outage: cutOff}
	}, "cluster recovered")
}

// Only the disks of a machine that is reinstalled afterwards hold the original history.
func TestAReinstalledMachineRevealsTheOriginalHistory(t *testing.T) {
	var total totals
	total.run(t, 10000270120001, options{features: featRestore | featMove, only: true})
	total.expect(t, "cluster recovered")
}

// The restored side has fenced such images for an epoch that the original side has used too.
func TestImagesOfDifferentTimesAreNotMixed(t *testing.T) {
	var total totals
	total.run(t, 10000270119525, options{features: featRestore | featMachines, only: true})
	total.expect(t, "volume needs its backup")
}

// The current disk reveals two images. After a power failure, the restored machines start first.
func TestRevealedImagesAreRemembered(t *testing.T) {
	var total totals
	total.run(t, 10000330050652, options{features: featRestore | featMove, only: true})
	total.expect(t, "volume needs its backup")
}

// The images are taken under load, so they end with a write that may be uncommitted.
func TestImagesOfMostDisksAreAccepted(t *testing.T) {
	expectRestores(t, []uint64{1}, 2, 1, func(hosts []*host) restorePlan {
		return restorePlan{restored: hosts[1:], outage: powerFails, gapNs: ms, aged: true, midWrite: true}
	}, "old data accepted")
}

// A running owner marks the images as damaged, and then loses power. Status must still name them.
func TestDamagedImagesAreReported(t *testing.T) {
	var total totals
	total.run(t, 10000000007074, options{features: featRestore})
	total.expect(t, "volume needs its backup")
}

// The restored nodes elect a leader just before the current node connects, and apply no command.
// They lack only floors, so one side yields, and no operator is needed.
func TestAForkWithoutACommandIsNoticed(t *testing.T) {
	expectRestores(t, []uint64{2}, 1, 2, func(hosts []*host) restorePlan {
		connectAfterElection(hosts[0])
		return restorePlan{restored: hosts[1:], outage: cutOff, aged: true}
	}, "node yields")
}

// connectAfterElection tells restored nodes the history of a host as soon as they have a leader.
func connectAfterElection(current *host) {
	w := current.w
	leads := func(p *process) bool { return p.h != current && p.node.Group().IsLeader() }
	if !w.history.forked || w.findProcess(leads) == nil {
		w.sched.after(100*us, func() { connectAfterElection(current) })
		return
	}
	w.cutAll(current.index, false)
	m := &wire.PeerMessage{History: current.proc.node.History()}
	for _, h := range w.others(current) {
		h.proc.input(func(now int64) { h.proc.node.Peer(now, current.id(), m) })
	}
}

func TestNoSpareReplacesADiskOfAForkedVolume(t *testing.T) {
	printRun(t, runSeed(t, 10000000009182, options{features: featRestore}))
}

// The image of a mirror was taken while the other disk was stale, so it contradicts Raft.
func TestAnUnsureVolumeOverwritesNoNewerDisk(t *testing.T) {
	printRun(t, runSeed(t, 10000270103786, options{features: featRestore}))
}

// loseAWriteAfterAFork audits a volume that lacks an acknowledged write from before the images.
func loseAWriteAfterAFork(w *world) {
	l := w.startLedger(w.shape.volumes[0])
	l.awaitWrite()
	l.paused = true
	l.unused[0].value, l.unused[0].ackedNs = 1, w.sched.nowNs
	w.history.forked = true
	l.fork = &ledgerFork{imageNs: w.sched.nowNs + 1}
	l.audit()
}
