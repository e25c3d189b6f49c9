package sim

import (
	"strings"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/placement"
	"clade/raid"
	"clade/store"
)

// An exemptionCase plays a situation that an exemption excuses if legal is true. Otherwise it plays
// the nearest real violation. It returns the checker's verdict and the counts.
type exemptionCase struct {
	violation string // part of the verdict
	play      func(t *testing.T, legal bool) (string, *exemptions)
}

func choose[T any](legal bool, ifLegal, otherwise T) T {
	if legal {
		return ifLegal
	}
	return otherwise
}

func historyCase(violation string, play func(s *scriptedHistory, legal bool)) exemptionCase {
	return exemptionCase{violation, func(_ *testing.T, legal bool) (string, *exemptions) {
		s := newScripted()
		play(s, legal)
		s.judge()
		return strings.Join(s.failures, "\n"), &s.exempt
	}}
}

func stateCase(violation string, play func(b *badState, legal bool)) exemptionCase {
	return exemptionCase{violation, func(t *testing.T, legal bool) (string, *exemptions) {
		b := newBadState(t)
		return b.outcome(func() { play(b, legal) }), &b.w.history.exempt
	}}
}

// predicateCase is for an exemption that is a predicate: the check that it guards runs if it is
// false.
func predicateCase(excuses func(b *badState, legal bool) bool) exemptionCase {
	return stateCase("not excused", func(b *badState, legal bool) {
		if !excuses(b, legal) {
			b.w.fail("not excused")
		}
	})
}

// config plays a successful config command that is answered with text.
func (s *scriptedHistory) config(at int64, mac aoe.MAC, tag uint32, ccmd byte, text string) {
	s.delivered(at, 1, 1, true, configFrame(mac, tag, ccmd, text, false, false))
	s.emitted(at+5, 1, 1, configFrame(mac, tag, ccmd, text, true, false))
}

// unlistedSnapshot plays a snapshot that first appears after a rewind. It holds a value that was
// overwritten before an earlier list, which was requested at 40 and answered at 45.
func (s *scriptedHistory) unlistedSnapshot(snapshot wire.Snapshot, rewind goneBack) {
	s.write(10, 1, macX, 1, 5, 100)
	s.write(30, 1, macX, 2, 5, 200)
	w, m := &world{history: s.history}, &s.volume(0, 1).moments
	w.sched.nowNs = 45
	m.listed(w, nil, 40)
	m.rewinds = append(m.rewinds, rewind)
	w.sched.nowNs = 75
	m.listed(w, []wire.Snapshot{snapshot}, 70)
	m.all[0].saw(w, map[uint64]uint64{5: 100}, "read")
}

func TestWhichUnlistedSnapshotsARewindRestores(t *testing.T) {
	for name, c := range map[string]struct {
		snapshot wire.Snapshot
		rewind   goneBack
		legal    bool
	}{
		"temporary":               {wire.Snapshot{Name: "clone-1"}, goneBack{38, 60}, true},
		"manual":                  {wire.Snapshot{Name: "s1"}, goneBack{38, 60}, false},
		"listed after the rewind": {wire.Snapshot{Scheduled: true}, goneBack{38, 39}, false},
	} {
		s := newScripted()
		s.unlistedSnapshot(c.snapshot, c.rewind)
		s.judge()
		if (len(s.failures) == 0) != c.legal {
			t.Errorf("%s: the checker reports %q", name, s.failures)
		}
	}
}

var historyExemptions = map[exemption]exemptionCase{
	repeatedAnswer: historyCase("an answer to nothing", func(s *scriptedHistory, legal bool) {
		s.write(10, 1, macX, 1, 5, 100)
		s.emitted(choose(legal, second, 2*againNs), 2, 2, answer(macX, 1, 5, 0, false))
	}),
	lateRefusal: historyCase("reservation", func(s *scriptedHistory, legal bool) { s.lateRefusal(true, legal) }),
	formerCopy: historyCase("config string", func(s *scriptedHistory, legal bool) {
		for i := range choose(legal, 2, 1) {
			s.delivered(10+int64(i), 1, 1, true, configFrame(macX, 1, 3, "x", false, false))
		}
		s.config(20, macY, 2, 0, "x")
		s.config(30, macY, 3, 4, "y")
		s.emitted(40, 1, 1, configFrame(macX, 1, 3, "y", true, true))
	}),
	stoppedClock: historyCase("config string", func(s *scriptedHistory, legal bool) {
		s.stood = true
		s.config(10, macX, 1, 3, "x")
		s.config(20, macY, 2, choose[byte](legal, 0, 3), "y") // a stale read, or a second winner
	}),
	settingWithoutBackup: historyCase("config string", func(s *scriptedHistory, legal bool) {
		s.uncopied = true
		s.config(10, macX, 1, 4, "x")
		s.volume(0, 1).control.refounded(&aoe.Control{}, choose(legal, 20, 2*settingsLostNs), 3*second, true)
	}),
	lostData: historyCase("ATA status", func(s *scriptedHistory, legal bool) {
		s.sender = &raid.Volume{Layout: raid.Layout{K: 1, UnitBytes: 4096}, Size: 1 << 20, Epoch: 1, ForcedIn: 1,
			Holes: true, Extents: []raid.Extent{{Regions: 1, Shards: []raid.Placement{{Disk: 1}}}}}
		if !legal {
			s.write(10, 1, macX, 1, 5, 100)
		}
		s.delivered(20, 1, 1, true, request(macX, 2, ataRead, 5, 0))
		failure := answer(macX, 2, 5, 0, false)
		failure[offATACmd], failure[offATAErr] = ataStatusErr, ataErrorUNC
		s.emitted(30, 1, 1, failure)
	}),
	unreadOrigin: historyCase("not linearizable", func(s *scriptedHistory, legal bool) {
		sent := &dataCopy{at: choose[int64](legal, 10, 30), lba: 5, values: []uint64{100}}
		parent := &volumeHistory{copies: []*dataCopy{sent}, losses: lossHistory{forced: true}}
		s.volume(0, 1).origin = &origin{parent: parent, seenNs: 20}
		s.delivered(40, 1, 1, true, request(macX, 2, ataRead, 5, 0))
		s.emitted(50, 1, 1, answer(macX, 2, 5, 100, true))
	}),
	oldData: historyCase("not linearizable", func(s *scriptedHistory, legal bool) {
		s.write(10, 1, macX, 1, 5, 100)
		s.write(30, 1, macX, 2, 5, 200)
		s.volume(0, 1).losses.backs = []goneBack{{since: choose[int64](legal, 25, 45), at: 50}}
		s.read(60, 1, macX, 3, 5, 100)
	}),
	rewoundListing: historyCase("not linearizable", func(s *scriptedHistory, legal bool) {
		s.unlistedSnapshot(wire.Snapshot{Scheduled: true}, goneBack{since: choose[int64](legal, 45, 46), at: 60})
	}),
	unansweredRollback: historyCase("not linearizable", func(s *scriptedHistory, legal bool) {
		s.write(10, 1, macX, 1, 5, 100)
		s.write(20, 1, macX, 2, 5, 200)
		s.volume(0, 1).moments.rolling = &rollback{to: &moment{values: map[uint64]uint64{5: 100}}, fromNs: 30}
		s.read(40, 1, macX, 3, 5, choose[uint64](legal, 100, 0))
		s.volume(0, 2)
	}),
}

func (b *badState) look(fence, start raid.Epoch, damaged bool) {
	b.c.look(b.d, b.s, store.VolumeView{Vol: 1, Fence: fence, Start: start, Damaged: damaged})
}

// victim makes the disk's node one that the run may damage, or one that it must not.
func (b *badState) victim(is bool) {
	b.w.shape.damage = true
	b.w.atlas.victims = map[bool][]int{true: {0}, false: {1}}[is]
}

var diskExemptions = map[exemption]exemptionCase{
	remadeVolume: stateCase("I6", func(b *badState, legal bool) {
		b.look(3, 3, false)
		b.s.comes = true
		b.look(2, choose[raid.Epoch](legal, 0, 2), false)
	}),
	remadeImage: predicateCase(func(b *badState, legal bool) bool {
		b.mv.Growth = &membership.Growth{Disks: raid.DiskSet{choose[raid.DiskID](legal, 2, 1)}}
		return b.c.repeatsMigration(1, b.mv)
	}),
	leftVolume: stateCase("I6", func(b *badState, legal bool) {
		b.look(3, 3, false)
		b.s.left = true
		b.look(0, 0, legal)
	}),
	liarHasLeft: predicateCase(func(b *badState, legal bool) bool {
		b.c.lying = []*shadow{b.s}
		b.mv.Data.Members[0].InSync = false // a stale member could return with its old data
		b.mv.Data.Members = b.mv.Data.Members[choose(legal, 1, 0):]
		b.c.excuseFormerMember(b.d.hd, b.mv.Data)
		return len(b.c.lying) == 0
	}),
	deletedVolume: stateCase("I6", func(b *badState, legal bool) {
		b.s.fenceSaid, b.w.operator.doomed[choose[raid.VolumeID](legal, 1, 2)] = 3, true
		b.c.opened(b.d)
		b.look(0, 0, false)
	}),
	rottenJournal: stateCase("I6", func(b *badState, legal bool) {
		b.victim(legal)
		b.s.fenceSaid = 3
		b.c.opened(b.d)
		b.look(0, 0, false)
	}),
	abandonedDisk: stateCase("I3", func(b *badState, legal bool) {
		epoch := choose[raid.Epoch](legal, 1, 2)
		b.s.rolled, b.c.forcedIn[1], b.c.ended[ownerKey{1, epoch}] = true, 2, 4
		b.c.applied(b.s, 5, epoch)
	}),
	voidEpoch: stateCase("I3", func(b *badState, legal bool) {
		b.c.begun, b.c.ended[ownerKey{1, 1}] = map[raid.VolumeID]raid.Epoch{}, choose[raid.Seq](legal, 0, 4)
		b.c.applied(b.s, 5, 1)
	}),
	laterMember: stateCase("I4", func(b *badState, legal bool) {
		b.mv.Data.Members[0].Came = choose[raid.Epoch](legal, 2, 1)
		b.prepare(1, 1, 9, 1, 3)
		b.c.committedTo(b.mv, 1, 1)
	}),
	supersededDisk: stateCase("I4", func(b *badState, legal bool) {
		b.d.gen, b.c.attachGen[diskIn{b.w.cluster, 1}] = 1, choose[uint64](legal, 2, 1)
		b.prepare(1, 1, 9, 1, 3)
		b.c.committedTo(b.mv, 1, 1)
	}),
	untrustedDisk: stateCase("I4", func(b *badState, legal bool) {
		b.victim(legal)
		b.prepare(1, 1, 9, 1, 3)
		b.c.committedTo(b.mv, 1, 1)
	}),
}

var finalExemptions = map[exemption]exemptionCase{
	replacedEvidence: predicateCase(func(b *badState, legal bool) bool {
		s := &membership.State{Disks: []membership.Disk{{ID: 1, UUID: diskUUID(choose(legal, 2, 1)), AttachGen: 2}}}
		return b.w.replacedWhileDown(s, &hostDisk{id: 1, uuid: diskUUID(1), gen: 1})
	}),
	supersededEvidence: predicateCase(func(b *badState, legal bool) bool {
		b.w.shape.features |= featRestore
		h := b.d.hd.h
		node := membership.Node{ID: h.id(), Successor: choose[raid.NodeID](legal, 4, 0)}
		return h.staysDown(&membership.Backup{State: &membership.State{Nodes: []membership.Node{node}}})
	}),
	staleImage: predicateCase(func(b *badState, legal bool) bool {
		excused := func(commit raid.Seq, ackedNs, metNs int64) bool {
			fork := &ledgerFork{imageNs: 2, staleAt: []raid.Seq{4}, restoredNs: 3, metNs: metNs, commit: 9}
			return !(&ledger{w: b.w, fork: fork}).required(&ledgerEntry{ackedNs: ackedNs, commit: commit})
		}
		if legal {
			return excused(5, 1, forever)
		}
		return excused(4, 1, forever) || excused(5, 0, forever) || excused(5, 1, 0)
	}),
	forgottenTakeover: predicateCase(func(b *badState, legal bool) bool {
		fenced, active := ownerKey{1, 7}, ownerKey{1, 8}
		b.c.commits[active] = 0
		withoutLoss := b.c.takeoverForgotten(fenced)
		b.w.count.hit(entriesLost)
		return withoutLoss || b.c.takeoverForgotten(choose(legal, fenced, active))
	}),
	splitOriginal: predicateCase(func(b *badState, legal bool) bool {
		mirror := &raid.Volume{Layout: raid.Layout{K: 1, M: 1}, Members: make([]raid.Member, choose(legal, 4, 2))}
		return b.w.originalMayBeSplit(mirror)
	}),
	unjournaledBlock: predicateCase(func(b *badState, legal bool) bool {
		d := &hostDisk{unjournaled: true}
		if !legal { // another disk knew the batch
			b.w.checks.wiped = []wipe{{disk: d}}
		}
		return (&lossyCut{powerCut: powerCut{w: b.w, data: []*hostDisk{d, {}}}}).needsScrub()
	}),
	needsBackup: predicateCase(func(b *badState, legal bool) bool {
		return (&ledger{w: b.w, intact: !legal}).mayNeedBackup()
	}),
	damagedImage: predicateCase(func(b *badState, legal bool) bool {
		if legal {
			return (&ledger{w: b.w}).stoppedByDamage(raid.ReportsDamage)
		}
		return (&ledger{w: b.w, forced: true}).stoppedByDamage(raid.ReportsDamage) ||
			(&ledger{w: b.w}).stoppedByDamage("it cannot be reached")
	}),
	rewoundClone: predicateCase(func(b *badState, legal bool) bool {
		excused := func(unflattened, doomed bool) bool {
			parent, clone := b.w.history.volume(0, 8), b.w.history.volume(0, 9)
			parent.moments.byID = map[string]*moment{"s": {doomed: doomed}}
			clone.origin = &origin{parent: parent, snapshot: "s"}
			clone.losses = lossHistory{mapped: true, rewound: true, unflattened: unflattened}
			return clone.mayFail(b.w.history, nil, nil)
		}
		if legal {
			return excused(true, true)
		}
		return excused(true, false) || excused(false, true)
	}),
	twoHistories: {"has lost write", func(t *testing.T, legal bool) (string, *exemptions) {
		r := restoreStory(t, 2, 1, 1, func(hosts []*host) restorePlan {
			if !legal {
				loseAWriteAfterAFork(hosts[0].w)
			}
			return restorePlan{restored: hosts[1:2], outage: powerFails}
		})
		return r.failure, r.exempt
	}},
	leakedBlock: predicateCase(func(b *badState, legal bool) bool {
		b.mv.Pool = &membership.Pool{Parts: []uint64{128}}
		excused := func(allocated byte, referenced bool) bool {
			bitmap := make([]byte, raid.BlockBytes)
			bitmap[96/8] = allocated
			f := &foundMap{w: b.w, mv: b.mv, image: map[uint64][]byte{64: bitmap}}
			f.named = map[uint64]bool{96: referenced}
			defer func() { b.w.failure = "" }()
			return b.outcome(func() { f.checkBitmaps(1) }) == ""
		}
		if legal {
			return excused(0b01, false)
		}
		return excused(0b11, false) || excused(0, true)
	}),
	noWorkspace: predicateCase(func(b *badState, legal bool) bool {
		return b.w.lacksWorkspace(wire.DefragmentOutOfSpace, choose(legal, 70, 69)) ||
			b.w.lacksWorkspace(wire.DefragmentIncomplete, 100)
	}),
	dueToGrow: predicateCase(func(b *badState, legal bool) bool {
		b.mv.Pool = &membership.Pool{Parts: []uint64{512}} // 2 MiB; it grows below 256 free blocks
		excused := func(freeBlocks, grownToMiB uint64) bool {
			had := &wire.PoolReport{FreeBytes: freeBlocks * raid.BlockBytes, Snapshots: 1}
			return b.w.wasDueToGrow(b.mv, had, grownToMiB)
		}
		if legal {
			return excused(259, 4)
		}
		return excused(260, 4) || excused(259, 8)
	}),
	lateZeros: predicateCase(func(b *badState, legal bool) bool {
		mapped := &membership.Volume{Pool: &membership.Pool{}}
		return b.w.mayChangeNothing(&dataCopy{values: []uint64{0, choose[uint64](legal, 0, 1)}}, mapped) ||
			b.w.mayChangeNothing(&dataCopy{values: []uint64{0}, command: nvme.OpWriteZeroes}, mapped) ||
			b.w.mayChangeNothing(&dataCopy{values: []uint64{0}}, &membership.Volume{})
	}),
	thawedAnswer: predicateCase(func(b *badState, legal bool) bool {
		fence := reservationState{shownBy: 6}
		thawed, caughtUp := &host{staleNs: b.w.sched.nowNs + 1}, &host{staleNs: b.w.sched.nowNs}
		return b.w.wasFrozenDuring(fence, &host{}, 5) || b.w.wasFrozenDuring(fence, caughtUp, 5) ||
			b.w.wasFrozenDuring(fence, thawed, choose[raid.Epoch](legal, 5, 6))
	}),
	waitsForSpace: predicateCase(func(b *badState, legal bool) bool {
		s := b.w.clients[0].sessions[0]
		s.out = []*initiator.Op{{Kind: initiator.OpRead}}
		onlyReads := s.waitsForSpace(true)
		s.out[0].Kind = initiator.OpWrite
		return onlyReads || s.waitsForSpace(legal)
	}),
	stuckRollback: predicateCase(func(b *badState, legal bool) bool {
		b.w.history.volume(0, 8).losses.forced = true
		b.w.history.volume(0, 9)
		rollback := &membership.Restoration{Pending: []raid.VolumeID{choose[raid.VolumeID](legal, 8, 9)}}
		var s membership.State
		s.Groups.All = []*membership.Group{{ID: theGroup, Volumes: []raid.VolumeID{8, 9}, Rollback: rollback}}
		return b.w.rollbackIsStuck(&s)
	}),
	orphanedRegions: stateCase("holds 13 regions", func(b *badState, legal bool) {
		b.w.checkRegions(b.d.hd, choose[uint64](legal, 12, 13), 10, 2)
	}),
	overtakenRelease: predicateCase(func(b *badState, legal bool) bool {
		s := b.w.clients[0].sessions[0]
		s.out, s.reserveTag = []*initiator.Op{{Kind: initiator.OpReserve}}, [4]byte{choose[byte](legal, 1, 2)}
		b.mv.Control.Reserved = []aoe.MAC{macY}
		return s.overtaken(&membership.State{Volumes: []*membership.Volume{b.mv},
			Dedupe: []membership.Dedupe{{Vol: 1, Src: s.c.mac, Tag: [4]byte{1}}}})
	}),
	twoMachines: predicateCase(func(b *badState, legal bool) bool {
		b.w.shape.topology.machines = "abc"
		nodes := []membership.Node{{ID: 1}, {ID: 2}, {ID: 3}}
		return b.w.tooFewMachines(&membership.State{Nodes: nodes[:choose(legal, 2, 3)]})
	}),
	rottenDisk: predicateCase(func(b *badState, legal bool) bool {
		s := &report.Status{Disks: []report.DiskStatus{{ID: 1, BadPlaces: 8}}}
		atRisk := &report.StopStatus{AtRisk: true}
		withoutRot := b.w.atRiskFromRot(s, atRisk)
		b.d.hd.rotData(b.w.rnd)
		if legal {
			return b.w.atRiskFromRot(s, atRisk)
		}
		return withoutRot || b.w.atRiskFromRot(s, nil) || b.w.atRiskFromRot(s, &report.StopStatus{})
	}),
	fullRack: predicateCase(func(b *badState, legal bool) bool {
		warning := &report.Status{Problems: []report.Problem{{Key: "volume-9-rack", Of: "e7.9"}},
			Notices: []report.Problem{{Key: "shards-in-one-rack", What: "would stop e7.1 to e7.3, e7.40"},
				{Key: "parting", What: "shards of e7.5 (v) have yet to be moved apart"}}}
		shards := b.mv.Data.Extents[0].Shards
		b.mv.Data.Extents = []raid.Extent{{Regions: 2, Shards: shards}, {Regions: 1, Shards: shards}}
		excused := func(address string, rack raid.NodeID, unused placement.Disk) bool {
			space := diskSpace{1: {Machine: 1, Rack: 1}, 2: {Machine: 2, Rack: 1}, 3: {Machine: 3, Rack: 3}, 4: unused}
			warned := warnsOfSharedRack(warning, address) || awaitsSeparation(warning, address)
			return warned && b.w.mustShareRack(b.mv.Data, rack, space)
		}
		full, free := placement.Disk{Machine: 4, Rack: 4}, placement.Disk{Machine: 4, Rack: 4, FreeMiB: 1}
		if legal {
			return excused("e7.2", 1, full) && excused("e7.5", 1, full) &&
				excused("e7.9", 1, placement.Disk{Machine: 4, Rack: 3, FreeMiB: 9})
		}
		return excused("e7.2", 1, free) || excused("e7.5", 1, free) ||
			excused("e7.4", 1, full) || excused("e7.2", 3, full)
	}),
	lateRollback: predicateCase(func(b *badState, legal bool) bool {
		b.w.shape.features |= featGroup
		excused := func(err error, current attachment) bool { return b.w.fencedByRollback(err, attachment{}, current) }
		if legal {
			return excused(nvme.AccessDenied, attachment{rollbacks: 1})
		}
		return excused(nvme.AccessDenied, attachment{}) || excused(nvme.ReadError, attachment{rollbacks: 1}) ||
			excused(nvme.AccessDenied, attachment{index: 1, rollbacks: 1})
	}),
	notADrill: predicateCase(func(b *badState, legal bool) bool {
		return (&recovery{w: b.w, founded: choose(legal, 1, 0)}).recoveredBefore()
	}),
	unavoidableLoss: predicateCase(func(b *badState, legal bool) bool {
		b.w.shape.damage = legal
		return (&recovery{w: b.w}).lossIsUnavoidable()
	}),
	unusedClone: predicateCase(func(b *badState, legal bool) bool {
		clone := b.w.history.volume(0, 9)
		if clone.origin = (&origin{}); !legal {
			clone.answers[0] = []sectorAnswer{{}}
		}
		return b.w.history.unused(9)
	}),
	// A disk is newer than the recovered metadata, or is simply gone.
	forgottenDisk: recoveryCase("is not in-sync", 2, func(w *world, d *hostDisk, legal bool) func() {
		w.disks++
		d.number, d.id, d.gen, d.uuid = w.disks, 0, 0, diskUUID(w.disks)
		d.replace(blank(d))
		if !legal {
			d.h.disks = nil
		}
		return func() {}
	}),
	// Half of a mirror is damaged right after the recovery, or merely does not answer.
	damagedBeforeActive: recoveryCase("no active owner", 1, func(w *world, d *hostDisk, legal bool) func() {
		return func() {
			w.shape.damage, w.atlas.victims = true, []int{d.h.index}
			if d.replace(blank(d)); !legal {
				d.h.disks = nil
			}
			w.checks.forgetDisk(d)
		}
	}),
}

// recoveryCase recovers a k+1 volume from its disks. harm is called for one of these before the
// recovery, and its result after the recovery.
func recoveryCase(violation string, k int, harm func(w *world, d *hostDisk, legal bool) func()) exemptionCase {
	tweak := func(s *shape) {
		calm(3, k, 1)(s)
		s.recovers, s.spareNs, s.afterNs, s.livenessNs = true, 300*ms, 100*ms, 7*second
	}
	return exemptionCase{violation, func(t *testing.T, legal bool) (string, *exemptions) {
		r := runSeed(t, 1, options{quiet: true, nodes: 3, tweak: tweak, script: func(w *world) {
			w.sleep(300 * ms)
			d := w.called[w.newestState().Slot(0).Data.Members[1].Disk]
			w.loseAllLogs()
			later := harm(w, d, legal)
			if !(&recovery{w: w, rnd: newRandom(w.shape.seed, "recover")}).recover(w.hosts) {
				w.fail("the cluster is not recovered")
			}
			later()
		}})
		return r.failure, r.exempt
	}}
}

// exemptionsMax only falls. An exemption is no fix: if the checker reports a fault of the product,
// change the product.
const exemptionsMax = 49

func TestExemptionsDoNotMultiply(t *testing.T) {
	if exemptionKinds != exemptionsMax {
		t.Errorf("there are %d exemptions; the limit is %d, and may only be lowered", exemptionKinds, exemptionsMax)
	}
}

// TestExemptions shows that each exemption is counted when it applies, and that the checker still
// catches a real violation beside it.
func TestExemptions(t *testing.T) {
	for e := range exemptionKinds {
		t.Run(exemptionNames[e], func(t *testing.T) {
			var c exemptionCase
			for _, table := range []map[exemption]exemptionCase{historyExemptions, diskExemptions, finalExemptions} {
				if found, ok := table[e]; ok {
					c = found
				}
			}
			if c.play == nil || exemptionNames[e] == "" {
				t.Fatal("an exemption needs a name and a case")
			}
			c.check(t, e)
		})
	}
}

func (c exemptionCase) check(t *testing.T, e exemption) {
	t.Helper()
	if verdict, counts := c.play(t, true); verdict != "" || counts[e] == 0 {
		t.Errorf("the legal case: verdict %q, exemptions: %s", verdict, counts)
	}
	if verdict, _ := c.play(t, false); !strings.Contains(verdict, c.violation) {
		t.Errorf("the violation: verdict %q, want %q", verdict, c.violation)
	}
}

func TestOnlyAnEpochBeforeARecoveryBecomesVoidAfterItWasApplied(t *testing.T) {
	stateCase("I3", func(b *badState, legal bool) {
		b.c.begun = map[raid.VolumeID]raid.Epoch{1: choose[raid.Epoch](legal, 2, 1)}
		b.c.applied(b.s, 5, 2)
		b.c.closed(ownerKey{1, 2}, 0)
	}).check(t, voidEpoch)
}
