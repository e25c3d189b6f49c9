package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
	"clade/raid/raidtest"
)

// With the feature caches, the power fails during an ordinary run, and some disks lose writes of
// their last seconds (cache.go). With the feature images, one machine goes back to an image. These
// losses stay within what redundancy covers, so all other features and all usual checks continue:
//
//   - Data disks of at most m hosts lose writes, and every extent keeps k shards that Raft
//     still knows as current. The machines with the good copies start within bootSpreadNs of the
//     first majority.
//   - System disks lose only bookkeeping, unless every majority includes a node that lost nothing.
//     The machines start in any order.
//
// The cluster must then heal without an operator, and without wiping a disk that has lost nothing.
// powercut_loss.go ends some runs with a cut beyond these limits.

// featCuts are the features in which disks lose acknowledged writes during an ordinary run.
const featCuts = featCaches | featImages

// Events that show that a cut has taken effect.
const (
	cacheLost     = "power cut with lost caches"
	imageInRun    = "image restored within tolerance"
	honestCut     = "power cut without a loss"
	wideVolumeCut = "wide volume loses a cache"
)

// cutKinds is a set of the things that power cuts may do. Leaving some out reduces a failure.
type cutKinds uint8

const (
	cutData   cutKinds = 1 << iota // data disks lose their last writes
	cutSubset                      // or any subset of them
	cutSystem                      // system disks lose their last writes
	cutExcess                      // more than m disks lose writes
	cutLate                        // the good copy returns late
)

var cutKindNames = []string{"data", "subset", "system", "excess", "late"}

// flag returns the flag that leaves these kinds out.
func (k cutKinds) flag() string {
	var names []string
	for i, name := range cutKindNames {
		if k&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	if names == nil {
		return ""
	}
	return " -without=" + strings.Join(names, ",")
}

// addCuts adds a host that reads back what was written before a cut, and widens some volumes.
func addCuts(s *shape, r random) {
	if last := s.initiators[len(s.initiators)-1]; last.readsBack { // the run has both features
		return
	}
	if s.topology == (topology{}) && r.chance(0.15) { // one disk of a mirror suffices for a takeover
		s.nodes, s.witness = 3, true
		for i := range s.volumes {
			s.volumes[i].k, s.volumes[i].m = 1, 1
			s.volumes[i].resize(1)
		}
	}
	if r.chance(0.4) && !s.topology.classes {
		s.disksPerNode = 2
		for i := range s.volumes {
			s.volumes[i].resize(2)
		}
	}
	if v := &s.volumes[0]; len(s.volumes) == 1 && !v.snapshots {
		v.thin = r.chance(0.4)
	}
	if !s.features.has(featGroup) && r.chance(0.25) {
		s.initiators[0].streams, s.lateBytes = true, 32<<20
	}
	for i := range s.initiators { // these runs are longer
		s.initiators[i].thinkNs *= 2
	}
	s.faultEachNs *= 2
	reader := pick(r, s.initiators...)
	s.initiators = append(s.initiators,
		initiatorShape{mode: reader.mode, mtu: reader.mtu, nvme: reader.nvme, readsBack: true})
}

// powerCut is one outage.
type powerCut struct {
	w   *world
	rnd random

	image    bool // a machine goes back to an image
	rough    bool // the other faults continue until the cut
	windowNs int64
	off      []*host
	data     []*hostDisk // that ignore flushes; after the cut, those that have lost writes
	system   []*systemCache

	established []*membership.Volume // see noteWipes
}

// powerCuts is a part of the safety phase.
func (w *world) powerCuts() {
	r := newRandom(w.shape.seed, "power cuts")
	for range pick(r, 1, 1, 2) {
		w.inject.calm, w.inject.hostsIdle = false, false
		w.sleep(r.between(100, 1000) * ms)
		c := &powerCut{w: w, rnd: r, off: w.hosts, rough: r.chance(0.35)}
		c.image = w.shape.features.has(featImages) && (!w.shape.features.has(featCaches) || r.chance(0.5))
		c.play()
	}
	w.inject.calm = false
}

func (c *powerCut) play() {
	w, r := c.w, c.rnd
	if !c.rough && !c.image {
		c.awaitCalm()
	}
	if c.image {
		c.takeImage()
	} else {
		c.chooseCaches()
	}
	idleNs := min(c.windowNs, pick(r, 0, 0, r.between(1, 30)*ms, r.between(30, 1200)*ms))
	w.sleep(c.windowNs - idleNs)
	if !c.rough && c.image {
		c.awaitCalm()
	}
	w.inject.hostsIdle = idleNs > 0
	w.sleep(idleNs)
	c.noteWipes()
	c.cut()
	// Further writes would soon overwrite the lost ones.
	w.inject.hostsIdle, w.operator.paused = r.chance(0.7), false
	c.boot()
	w.readBack()
	if r.chance(0.2) {
		w.sleep(r.between(1, 2000) * ms)
		w.note("the power fails again")
		c.off = w.hosts
		c.switchOff()
		w.startInOrder(c.shuffled(w.hosts), 0)
	}
	w.awaitHealth()
	if !c.rough && !w.shape.features.has(featMove) {
		c.checkWipes()
	}
	if r.chance(0.3) {
		c.failAnotherNode()
	}
}

// awaitCalm ends the other faults, and waits until the cluster is healthy.
func (c *powerCut) awaitCalm() {
	c.w.inject.pause()
	c.w.heal()
	c.w.sleep(100 * ms) // a crash may be imminent
	c.w.heal()
	c.w.awaitHealth()
}

// drawWindow returns for how long a drive ignores flushes.
func (c *powerCut) drawWindow() int64 {
	return c.rnd.between(1, pick(c.rnd, 50*ms, 500*ms, 500*ms, 2*second, cacheMaxNs))
}

// chooseCaches lets some disks ignore flushes, each from its own time on.
func (c *powerCut) chooseCaches() {
	w, r := c.w, c.rnd
	kinds := pick(r, 0, cutData, cutData, cutData, cutData, cutSystem, cutSystem, cutData|cutSystem)
	if without := w.inject.without & (cutData | cutSystem); kinds != 0 && without != 0 {
		kinds = (cutData | cutSystem) &^ without
	}
	c.windowNs = c.drawWindow()
	if kinds&cutSystem != 0 {
		c.chooseSystemCaches()
	}
	if kinds&cutData == 0 {
		return
	}
	hosts := c.storageHosts()[:1+r.IntN(w.shape.volumes[0].m)]
	for _, h := range hosts {
		c.data = append(c.data, h.disks[r.IntN(len(h.disks)):]...)
	}
	c.fillCaches()
	if kinds == cutData && len(hosts) == 1 && !c.rough && r.chance(0.25) {
		c.off = hosts[0].machine()
	}
}

// chooseSystemCaches mostly waits until there is some bookkeeping to lose. Floors are rare.
func (c *powerCut) chooseSystemCaches() {
	w, r, all := c.w, c.rnd, len(c.w.hosts)
	for _, h := range c.shuffled(w.hosts)[:pick(r, 1, all/2+1, all-1, 1+r.IntN(all))] {
		x := &systemCache{host: h, keepsNs: pick(r, cacheMaxNs, cacheMaxNs, r.Int64N(cacheMaxNs))}
		c.system = append(c.system, x)
		x.record()
	}
	if r.chance(0.2) {
		return
	}
	w.operator.paused, c.windowNs = true, min(c.windowNs, c.drawWindow())
	before := lastIndex(w.hosts[0].log)
	for untilNs := w.sched.nowNs + 15*second; w.sched.nowNs < untilNs; w.sleep(20 * ms) {
		if e := w.lastNeededEntry(); e != nil && max(e.index, before) < w.newestState().Applied {
			return
		}
	}
}

// fillCaches has the first data disk ignore flushes from now on, and the others from some time.
func (c *powerCut) fillCaches() {
	for i, d := range c.data {
		c.w.sched.after(max(0, c.windowNs-c.drawWindow())*int64(min(i, 1)), d.ignoreFlushes)
	}
}

// takeImage copies the system disk of a host, its data disks, or both.
func (c *powerCut) takeImage() {
	r, h := c.rnd, c.storageHosts()[0]
	c.windowNs = r.between(second, 4*second)
	parts := pick(r, cutData, cutSystem, cutData|cutSystem, cutData|cutSystem) &^ c.w.inject.without
	c.w.note("node %d: image taken", h.index+1)
	if parts&cutSystem != 0 {
		c.system = []*systemCache{{host: h, keepsNs: forever}}
		c.system[0].record()
	}
	if parts&cutData != 0 {
		c.data = slices.Clone(h.disks)
		for _, d := range c.data {
			d.ignoreFlushes()
			d.gate.cache.medium.Crash()
		}
	}
	if !c.rough && r.chance(0.5) {
		c.off = h.machine()
	}
}

func (c *powerCut) shuffled(hosts []*host) []*host {
	hosts = slices.Clone(hosts)
	c.rnd.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	return hosts
}

// storageHosts returns the hosts that have disks in random order, but those with shards first.
func (c *powerCut) storageHosts() []*host {
	var used, unused []*host
	for _, h := range c.shuffled(c.w.hosts) {
		holdsShards := slices.ContainsFunc(h.disks, func(d *hostDisk) bool {
			return slices.ContainsFunc(c.w.checks.latest,
				func(v *membership.Volume) bool { return v.Data.Member(d.id) != nil })
		})
		if holdsShards {
			used = append(used, h)
		} else if len(h.disks) > 0 {
			unused = append(unused, h)
		}
	}
	return append(used, unused...)
}

// cut switches the machines off, and lets their disks lose as much as must be tolerated.
func (c *powerCut) cut() {
	w := c.w
	// An entry that has yet to apply may declare a good copy stale.
	settled := !c.rough || len(c.data) == 0 || w.allApplied() || w.runUntil(w.sched.nowNs+second, w.allApplied)
	s, needed := w.newestState(), w.lastNeededEntry()
	changes := w.syncChangesAfter(needed)
	w.inject.calm = true
	w.note("power cut of %d nodes", len(c.off))
	c.switchOff()
	w.inject.pause()
	lostBefore := w.count.counts[entriesLost]
	c.loseSystemCaches(s, needed)
	stale := w.forgottenResyncs(s, changes)
	var lost raid.DiskSet
	c.data = slices.DeleteFunc(c.data, func(d *hostDisk) bool {
		if s == nil || !settled || !w.tolerates(s, lost.With(d.id), stale) || !d.loseCache(c.drawPattern(), c.rnd) {
			d.gate.cache = nil
			return true
		}
		lost = lost.With(d.id)
		return false
	})
	switch {
	case len(lost) == 0 && w.count.counts[entriesLost] == lostBefore:
		w.count.hit(honestCut)
	case c.image:
		w.count.hit(imageInRun)
	default:
		w.count.hit(cacheLost)
	}
	for _, v := range w.checks.latest {
		if len(v.Data.Disks().And(lost)) > 0 && len(v.Data.Members) > v.Data.Layout.Width() {
			w.count.hit(wideVolumeCut)
		}
	}
}

func (c *powerCut) switchOff() {
	for _, h := range c.off {
		h.halt(true)
	}
}

func (c *powerCut) drawPattern() lossPattern {
	pattern := pick(c.rnd, loseAll, loseAll, loseAll, loseOlder, loseOne, loseWrites, losePages, loseAreas, loseAreas)
	if c.image || c.w.inject.without&cutSubset != 0 {
		return loseAll
	}
	return pattern
}

// tolerates reports whether every extent has k current shards without some disks.
func (w *world) tolerates(s *membership.State, lost raid.DiskSet, stale map[raid.VolumeID]raid.DiskSet) bool {
	return !slices.ContainsFunc(slices.Concat(s.Volumes, w.checks.latest), func(v *membership.Volume) bool {
		return s.Volume(v.ID()) != nil && !raidtest.Readable(v.Data, v.Data.InSync().Minus(lost).Minus(stale[v.ID()]))
	})
}

func (c *powerCut) lostData(h *host) bool {
	return slices.ContainsFunc(c.data, func(d *hostDisk) bool { return d.h == h })
}

func (c *powerCut) keptData(h *host) bool { return !c.lostData(h) }

// A takeover waits for machines that boot within bootSpreadNs, but not for lateBootNs.
const (
	bootSpreadNs = 8 * second
	lateBootNs   = 15 * second
)

// boot starts the machines in random order.
func (c *powerCut) boot() {
	w, r := c.w, c.rnd
	w.sleep(r.between(1000, 1500) * ms)
	order := c.shuffled(c.off)
	gaps := int64(max(len(order)/2, 1))
	switch {
	case len(c.data) == 0:
		if r.chance(0.6) { // the worst order: the longest log comes last
			byLength := func(a, b *host) int { return cmp.Compare(lastIndex(a.log), lastIndex(b.log)) }
			slices.SortStableFunc(order, byLength)
		}
		w.startInOrder(order, min(pick(r, 0, 100*ms, 700*ms, 1500*ms, 3*second), bootSpreadNs/gaps))
	case r.chance(0.2):
		w.startInOrder(slices.DeleteFunc(slices.Clone(order), c.lostData), 0)
		w.sleep(r.between(100, 3000) * ms)
		w.startInOrder(order, 0)
	case r.chance(0.6): // the worst order: the good copies come last
		order = slices.Concat(slices.DeleteFunc(slices.Clone(order), c.keptData), slices.DeleteFunc(order, c.lostData))
		w.startInOrder(order, r.Int64N(pick(r, 100*ms, second, bootSpreadNs))/gaps)
	default:
		w.startInOrder(order, r.Int64N(10*ms))
	}
}

// startInOrder starts hosts. From a majority on, gapNs passes between two of them.
func (w *world) startInOrder(order []*host, gapNs int64) {
	for i, h := range order {
		h.start()
		if i >= len(order)/2 && i < len(order)-1 {
			w.sleep(gapNs)
		}
	}
}

// readBack has a host read the blocks that were written last. The history judges the answers.
func (w *world) readBack() {
	const blocksMax = 24
	for _, s := range w.clients[len(w.clients)-1].sessions {
		volumes := w.history.slots[position(s.vol.slot)]
		if len(volumes) == 0 || w.operator.doomed[raid.VolumeID(volumes[len(volumes)-1].vol)] {
			continue
		}
		var blocks []uint64
		for _, c := range slices.Backward(volumes[len(volumes)-1].copies) {
			if block := c.lba / sectorsEach; len(blocks) < blocksMax && !slices.Contains(blocks, block) {
				blocks = append(blocks, block)
				s.extra++
				s.begin(s.readOf(block*sectorsEach, sectorsEach))
			}
		}
	}
}

// unhealed returns what keeps the cluster from full service with all its machines, or "".
func (w *world) unhealed() string {
	for _, h := range w.hosts {
		if h.proc == nil || h.proc.bootedTerm == 0 {
			return fmt.Sprintf("node %d has no lease term", h.index+1)
		}
	}
	if name := w.unfilled(); name != "" {
		return cmp.Or(w.unserved(), name+" has stale disks")
	}
	return w.unserved()
}

// heals waits until the cluster has been healthy for a while, so that owners have heard all disks.
func (w *world) heals(withinNs int64) bool {
	const lookNs, looks = 50 * ms, 6
	healthy := 0
	for untilNs := w.sched.nowNs + withinNs; healthy < looks && w.sched.nowNs < untilNs; w.sleep(lookNs) {
		if healthy++; w.unhealed() != "" {
			healthy = 0
		}
	}
	return healthy == looks
}

func (w *world) awaitHealth() {
	if !w.heals(30 * second) {
		w.failWithStatus("liveness: without an operator, " + cmp.Or(w.unhealed(), "the cluster does not stay healthy"))
	}
}

// failWithStatus adds each node's problems to the timeline, and fails the run.
func (w *world) failWithStatus(why string) {
	for _, h := range w.hosts {
		if p := h.proc; p != nil {
			p.note("status: %+v", report.Judge(p.node.View(p.now())).Problems)
		}
	}
	w.fail("%s", why)
}

// wipe is the start of a resync from scratch.
type wipe struct {
	disk *hostDisk
	vol  raid.VolumeID
}

// noteWipes remembers the volumes that hosts have used for a while. A disk of a newer volume may
// be stale from its first write on.
func (c *powerCut) noteWipes() {
	c.w.checks.wiped, c.w.checks.accused = nil, nil
	for _, v := range c.w.checks.latest {
		if len(c.w.checks.committed[v.ID()]) > establishedBatches {
			c.established = append(c.established, v)
		}
	}
}

// establishedBatches is more than the batches that a disk has without knowing of their commit.
const establishedBatches = 8

// checkWipes fails if a disk was resynced from scratch without a loss, or without an event.
func (c *powerCut) checkWipes() {
	for _, x := range c.w.checks.wiped {
		held := slices.ContainsFunc(c.established, func(v *membership.Volume) bool {
			return v.ID() == x.vol && v.Data.InSync().Has(x.disk.id)
		})
		switch {
		case !held:
		case !slices.Contains(c.data, x.disk):
			c.w.fail("disk %d has lost nothing, but volume %d was resynced from scratch", x.disk.number, x.vol)
		case !c.w.checks.accused.Has(x.disk.id):
			c.w.fail("disk %d has lost writes of volume %d, but no event names it", x.disk.number, x.vol)
		}
	}
}

// failAnotherNode makes hosts depend on the disks that have lost writes.
func (c *powerCut) failAnotherNode() {
	h := slices.DeleteFunc(c.storageHosts(), c.lostData)[0]
	c.w.note("node %d: power lost after the cluster has healed", h.index+1)
	c.w.count.hit("further node fails")
	h.powerLoss(2 * second)
	c.w.readBack()
	c.w.awaitHealth()
}
