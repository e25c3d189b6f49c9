package sim

import (
	"slices"

	"clade/aoe/initiator"
	"clade/membership"
	"clade/raid"
)

// combine shapes a run of genCombined: a small cluster whose nodes and links fail, plus what each
// feature adds. Runs are short and lightly loaded, so that many combinations fit into a minute.
// Each feature has its own random source: leaving one out keeps the choices of the others.
func (s *shape) combine(set featureSet) {
	stressed(s)
	r := newRandom(s.seed, "combined")
	if set.has(featNoSAN | featReserve) {
		set |= featNVMe
	}
	s.features = set
	s.spares = 0
	s.disksPerNode = pick(r, 1, 1, 2)
	s.guardian = r.chance(0.7)
	s.safetyNs = r.between(2000, 4000) * ms
	s.afterNs = 200 * ms
	s.faultEachNs = r.between(100, 400) * ms
	v := &s.volumes[0]
	if r.chance(0.15) {
		v.k, v.m = pick(r, 2, 3), 2
		s.nodes = 5
	}
	v.resize(pick(r, 1, 2))
	s.initiators = slices.Repeat([]initiatorShape{{mode: initiator.ModeLibrary, mtu: 9000, depth: 2, reads: 0.4,
		sectorsMax: pick(r, 8, 16), hot: 3, thinkNs: 20 * ms}}, 2)
	s.rates = [faultKinds]float64{}
	addFaults(0.3, faultCrash, faultPower, faultPartition, faultCutOneWay, faultReset, faultPause, faultHandoff)(s, r)
	addFaults(0.08, faultCrashNoProof, faultPowerAll, faultFreeze, faultSlowDisk, faultDrain, faultClockSet)(s, r)
	for _, x := range features {
		if set.has(x.id) && x.add != nil {
			x.add(s, newRandom(s.seed, "feature "+x.name))
		}
	}
	if generation(s.seed) >= genUnaligned {
		s.initiators[1].unaligned = r.chance(0.4)
	}
}

// resize gives a volume a number of extents of the smallest size.
func (v *volumeShape) resize(extents int) {
	v.extentMiB = uint32(v.k)
	v.sizeMiB = extents * v.k
}

// addFaults returns a feature that injects some faults, each at about the given rate.
func addFaults(rate float64, kinds ...faultKind) func(*shape, random) {
	return func(s *shape, r random) {
		for _, kind := range kinds {
			s.rates[kind] += rate * (0.25 + 1.5*r.Float64())
		}
	}
}

func addMachines(s *shape, r random) {
	s.topology.machines = pick(r, "aabc", "aaabc", "aabbc", "aabcd")
	s.nodes = len(s.topology.machines)
	if v := &s.volumes[0]; v.k+v.m > 3 {
		v.k, v.m = 2, 1
		v.resize(2)
	}
	addFaults(0.4, faultPower, faultHandoff)(s, r)
}

func addRacks(s *shape, r random) {
	switch s.topology.machines {
	case "":
		s.chooseRacks()
	case "aabcd":
		s.topology.racks = pick(r, "aaabc", "aabbc")
	default:
		s.topology.racks = s.topology.machines
	}
	addFaults(0.6, faultPower)(s, r)
}

func addClones(s *shape, r random) {
	v := s.volumes[0]
	v.resize(1)
	v.snapshots = true
	v.thin = r.chance(0.6)
	s.volumes = []volumeShape{v}
	for range pick(r, 1, 2, 2, 3) {
		v.slot++
		v.clone, v.thin = true, true
		s.volumes = append(s.volumes, v)
	}
	for i := range s.initiators { // the load is per volume
		s.initiators[i].depth = 1
		s.initiators[i].thinkNs = 30 * ms
	}
}

func addGroup(s *shape, r random) {
	v := s.volumes[0]
	v.resize(1)
	v.grouped = true
	s.volumes = nil
	for slot := range membership.Slot(pick(r, 2, 2, membersMax)) {
		v.slot = slot
		v.thin = r.chance(0.6) || s.features.has(featFull)
		s.volumes = append(s.volumes, v)
	}
	s.runApplication()
	s.faultEachNs *= 2 // the grouper provokes more
}

// runApplication prepares the hosts and the SAN for the load of application.go.
func (s *shape) runApplication() {
	s.initiators = slices.Repeat([]initiatorShape{{mode: initiator.ModeLibrary, mtu: 9000}}, 3)
	s.ether.dup, s.ether.late = 0, 0 // AoE executes a late duplicate of a write again, and that is no step
	s.cacheBytes = raid.BlockBytes   // the minimum, so that reads come from disks
}

func addSnapshots(s *shape, r random) {
	for i := range s.volumes {
		v := &s.volumes[i]
		v.snapshots = true
		v.thin = v.clone || r.chance(0.5)
	}
	s.initiators[0].streams = r.chance(0.25) // pools grow and shrink
}

// addFullDisks makes the disks small. Clones and groups fill them; without these, snapshots do.
func addFullDisks(s *shape, r random) {
	if !s.features.has(featClone | featGroup) {
		s.volumes = s.volumes[:1]
		s.volumes[0].snapshots = true
		s.initiators[0].streams = true
	}
	mirror := s.topology.racks == "" && r.chance(0.8) // it has the smallest pools
	if s.features.has(featForce) && r.chance(0.5) {   // but never gets holes
		mirror = false
	}
	for i := range s.volumes {
		v := &s.volumes[i]
		v.tight = true
		if mirror {
			v.k, v.m = 1, 2
		}
		v.resize(1)
	}
	if mirror && s.topology.machines == "" {
		s.nodes = 3
	}
	if !s.topology.classes {
		s.disksPerNode = 1
	}
}

func addControl(s *shape, _ random) {
	for i := range s.initiators {
		s.initiators[i].control = 0.1
	}
}

func addMembers(s *shape, r random) {
	s.spares = pick(r, 1, 2)
	addFaults(0.7, faultJoin, faultLeave)(s, r)
}

func addSANFaults(s *shape, r random) {
	s.paths = pick(r, 1, 2)
	addFaults(0.3, faultPort, faultPath, faultSmallOnly, faultMACLost)(s, r)
	if !s.features.has(featGroup) { // a storm duplicates frames: see runApplication
		addFaults(0.3, faultStorm)(s, r)
	}
}

func addStoppedClocks(s *shape, r random) {
	for i := range s.volumes {
		s.volumes[i].strict = true
	}
	addFaults(1, faultClockStands)(s, r)
}

func addSpares(s *shape, r random) {
	s.disksPerNode = max(s.disksPerNode+1, min(len(s.volumes)+1, 3))
	s.spareNs = r.between(300, 700) * ms
	addFaults(1.5, faultDiskFails)(s, r)
	addFaults(0.3, faultSlowRecovery, faultPower)(s, r)
}

// disksOf returns the number of a node's disks. If every node had spares, pools would grow into
// them, and the disks would never be full.
func (s *shape) disksOf(node int) int {
	if s.features.has(featSpare) && s.features.has(featFull) && node == s.nodes-1 && !s.topology.classes {
		return 1
	}
	return s.disksPerNode
}

// addDamage leaves out disks that lie: only the owner of the same epoch can detect those, and most
// features begin epochs.
func addDamage(s *shape, r random) {
	s.damage = true
	addFaults(0.8, faultRot, faultDiskGone, faultReads)(s, r)
}

// awaits reports whether the run has one of some features that has not taken effect yet.
func (w *world) awaits(some featureSet) bool {
	some &= w.shape.features
	return some.exercised(&w.count) != some
}

// prolong continues the faults for up to four seconds, while slow features have yet to take effect.
func (w *world) prolong() {
	for i := 0; i < 8 && !w.inject.stopped && w.awaits(featFull|featSpare|featRecreate|featMembers); i++ {
		w.sleep(500 * ms)
	}
}

// playCombined is the course of a run of genCombined, once the load has started. All operators work
// simultaneously. The disasters come one after the other, and then what status promises is tried on
// the cluster that this history has left.
func (w *world) playCombined() {
	has := w.shape.features.has
	if w.script != nil {
		w.script(w)
		return
	}
	if has(featRestore) {
		w.playRestore(w.drawRestorePlan())
		return
	}
	if has(featGrow) {
		w.scheduleGrowth(newRandom(w.shape.seed, "growth"))
	}
	var access *fencer
	if has(featAccess) {
		access = w.startFencer()
	}
	if has(featGroup) {
		w.startGrouper(false)
	}
	endNs := w.sched.nowNs + w.shape.safetyNs
	w.inject.start()
	if has(featNVMe) {
		w.fabric.injectFaults()
	}
	if has(featReserve) {
		w.fabric.startReservers()
	}
	if has(featCuts) {
		w.powerCuts()
	}
	if has(featRecover) {
		w.sleep(w.shape.safetyNs / 3)
		w.prolong()
		w.recoveries()
		w.heal()
	}
	if has(featRecover) && has(featForce) {
		w.await("all machines have rejoined", 90*second, func() bool {
			return w.operator.busy() == "" && w.unfilled() == ""
		})
	}
	if has(featForce) {
		w.losses()
	}
	if has(featMapped) && w.history.any((*volumeHistory).salvaged) {
		w.salvage()
		return
	}
	w.runUntil(endNs, nil)
	w.prolong()
	if access != nil {
		access.finish()
	}
	if has(featReserve) {
		w.endReservations()
	}
	w.endFaults()
	// Scrubbing is slow, and a forced volume has just been scrubbed.
	scrubs := has(featDamage) || (!has(featForce) && w.rnd.chance(0.1))
	w.verifyDisks(scrubs)
	if scrubs && has(featMachines|featRacks|featPredict) {
		// The rot before the scrub may have hit the journal's copy of a long write, which a scrub
		// does not read. A crash would reveal it, until the disk makes a checkpoint.
		for range 3 {
			w.emptyJournals()
		}
	}
	w.outlivesMachines()
	w.outlivesRacks()
	if has(featPredict) && has(featControl) { // a late reservation may have overtaken the last release
		w.live()
	}
	if has(featPredict) {
		newPredictor(w).round()
	}
	w.demandSpace()
	if has(featCuts) {
		w.mayLoseWrites()
	}
}
