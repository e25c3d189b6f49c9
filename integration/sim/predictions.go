package sim

import (
	"errors"
	"fmt"
	"slices"

	"clade/aoe/initiator"
	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// With -predict, the checker takes status at its word. It weakens the cluster, reads the status of
// a random node, and does what that status allows. Volumes must then still accept writes.

const (
	// noticeNs is how long status may take to show a fault.
	noticeNs = 4 * second
	// writeNs is how long a write may take that status has promised, including a failover.
	writeNs = 8 * second
	// predictionRounds is the number of weaknesses in a run.
	predictionRounds = 6
)

// predictable is a cluster without random faults and without load.
func predictable(s *shape) {
	r := newRandom(s.seed, "predictable")
	s.nodes, s.spares, s.disksPerNode, s.paths = 2+r.IntN(4), 0, pick(r, 1, 1, 2), pick(r, 1, 1, 2)
	s.witness, s.damage, s.guardian, s.drift = s.nodes > 2 && r.chance(0.3), false, true, nil
	if r.chance(0.2) {
		s.topology.machines = pick(r, "aabc", "aabbc")
		s.nodes, s.witness = len(s.topology.machines), false
	}
	s.volumes, s.livenessNs, s.afterNs = nil, 30*second, 0
	if s.topology.machines == "" {
		s.chooseVolumes(r)
	} else {
		s.volumes = []volumeShape{{k: 2, m: 1, unitBytes: 4096, sizeMiB: 4, extentMiB: 4}}
	}
	s.initiators = []initiatorShape{{mode: initiator.ModeLibrary, mtu: 9000, sectorsMax: 8, hot: 1, thinkNs: 10 * ms}}
	if s.seed%4 == 0 && s.topology.machines == "" { // the volume is thin, and twice as large as its disks
		s.volumes, s.disksPerNode = s.volumes[:1], 1
		k, m := 1, 1
		if s.storageNodes() > 2 {
			k = 2
		}
		s.volumes[0] = volumeShape{k: k, m: m, unitBytes: 65536, sizeMiB: 2 * overcommittedMiB * s.storageNodes(),
			extentMiB: uint32(2 * k), thin: true, overcommitted: true}
	}
}

// overcommittedMiB is the capacity of each disk below an overcommitted volume.
const overcommittedMiB = 4

// predictor tests the predictions of status.
type predictor struct {
	w      *world
	rnd    random
	broken string   // the weakness of this round; empty: none
	undo   []func() // repairs what world.heal does not
}

func newPredictor(w *world) *predictor {
	return &predictor{w: w, rnd: newRandom(w.shape.seed, "predictor")}
}

// testPredictions is the script of a run with -predict.
func testPredictions(w *world) {
	p := newPredictor(w)
	if w.shape.volumes[0].overcommitted {
		p.fillDisks()
		return
	}
	for range predictionRounds {
		p.round()
	}
}

// round weakens the cluster, tries one promise of status, and repairs everything.
func (p *predictor) round() {
	w := p.w
	p.write("all is well", func(*volumeShape) bool { return true })
	p.weaken()
	if s := p.status(); s != nil {
		p.checkHealth(s)
		if len(s.Racks) > 0 && p.rnd.chance(0.6) {
			p.failRack(s)
		} else {
			pick(p.rnd, p.stopNode, p.stopNode, p.failDisks, p.failDomains)(s)
		}
	}
	for _, undo := range p.undo {
		undo()
	}
	p.undo = nil
	w.heal()
	w.demand(w.sched.nowNs+w.shape.livenessNs, false)
}

// weaken causes one lasting fault, or none, and gives status the time to notice it.
func (p *predictor) weaken() {
	w := p.w
	n := p.rnd.IntN(w.shape.storageNodes())
	h, other := w.hosts[n], (n+1+p.rnd.IntN(w.shape.nodes-1))%w.shape.nodes
	p.broken = pick(p.rnd, "", "is down", "is down", "has lost a disk", "has lost a disk", "has no carrier",
		"is cut off from a node", "is drained")
	if s := w.newestState(); s.Node(h.id()) == nil || s.Node(w.hosts[other].id()) == nil { // it has retired
		p.broken = ""
	}
	switch p.broken {
	case "is down":
		h.powerLoss(forever / 2)
	case "has lost a disk":
		d := pick(p.rnd, h.disks...)
		p.pull(d)
		if w.newestState().DiskUUID(d.uuid) == nil { // it was removed from the cluster
			p.broken = ""
		}
	case "has no carrier":
		if w.shape.paths == 0 {
			w.note("no host reaches node %d", n+1)
			p.broken = "" // hosts with two other paths are healthy
			w.fabric.cutOff(n)
			w.sleep(keepAliveMaxNs)
			break
		}
		h.carrier(0, false)
		p.undo = append(p.undo, func() { h.carrier(0, true) })
	case "is cut off from a node":
		w.peers.setCut(n, other, true)
		w.peers.setCut(other, n, true)
	case "is drained":
		w.operator.drain(h, true)
		p.undo = append(p.undo, func() { w.operator.drain(h, false) })
	}
	if p.broken != "" {
		p.broken = fmt.Sprintf("node %d %s", n+1, p.broken)
		w.note("%s", p.broken)
	}
	w.sleep(noticeNs)
}

func (p *predictor) pull(d *hostDisk) {
	d.gone(true)
	if d.h.proc != nil && d.h.proc.driver(d) != nil {
		d.h.proc.driver(d).fail(errGone)
	}
	p.undo = append(p.undo, func() { d.gone(false) })
}

// status returns the status of a random node, or nil if that has no quorum and so promises nothing.
func (p *predictor) status() *report.LocalStatus {
	asked := p.w.operator.anyone(p.w.newestState())
	view := asked.node.View(asked.now())
	s := &report.LocalStatus{Status: report.Judge(view), Voters: view.State.Voters.Cur,
		FormerVoters: view.State.Voters.Prev}
	p.w.note("node %d says %s: %+v", asked.index+1, s.Health, s.Problems)
	if s.Leader == 0 {
		return nil
	}
	return s
}

// write fails the run unless the chosen volumes accept a write in time.
func (p *predictor) write(promise string, chosen func(*volumeShape) bool) {
	first := uint64(0)
	if p.w.shape.features.has(featGroup) { // the blocks before it are the application's
		first = copyLBA + sectorsEach
	}
	for _, s := range p.w.clients[0].sessions {
		exists := !p.w.shape.clones() || p.w.newestState().Slot(s.vol.slot) != nil
		if exists && chosen(&s.vol) && !p.accepts(s, first+8*p.rnd.Uint64N(16), 8) {
			p.w.fail("prediction: %s, but slot %d accepts no write (weakness: %q)", promise, s.vol.slot, p.broken)
		}
	}
}

// accepts reports whether a write succeeds in time. The operator's last group rollback may come
// this late, so a host that it has fenced gets one more attempt.
func (p *predictor) accepts(s *session, lba, sectors uint64) bool {
	if s.nvme == nil || s.nvme.mount == nil {
		return p.attempt(s, lba, sectors) == nil
	}
	mounted := s.nvme.mount.attachment
	err := p.attempt(s, lba, sectors)
	if p.w.fencedByRollback(err, mounted, s.nvme.attachmentIn(p.w.newestState())) {
		p.w.await("NVMe hosts have reconnected", 3*keepAliveMaxNs, p.w.fabric.connected)
		err = p.attempt(s, lba, sectors)
	}
	return err == nil
}

// fencedByRollback reports whether a write was refused because a group rollback, and nothing else,
// has ended the attachment that its host had mounted.
func (w *world) fencedByRollback(err error, mounted, current attachment) bool {
	rolledBack := w.shape.features.has(featGroup) && current.rollbacks > mounted.rollbacks
	mounted.rollbacks = current.rollbacks
	return w.history.exempt.when(lateRollback, errors.Is(err, nvme.AccessDenied) && rolledBack && mounted == current)
}

func (p *predictor) attempt(s *session, lba, sectors uint64) error {
	op := s.writeOf(lba, sectors)
	op.DeadlineNs = p.w.sched.nowNs + writeNs
	s.extra++
	s.begin(op)
	p.w.await("the write ends or times out", 2*writeNs, func() bool { return !slices.Contains(s.out, op) })
	if op.Err != nil {
		p.w.note("the write to lba %d fails: %v", lba, op.Err)
	}
	return op.Err
}

// volumesOf turns a condition on the status of a volume into one on its shape.
func volumesOf(s *report.LocalStatus, is func(*report.VolumeStatus) bool) func(*volumeShape) bool {
	return func(shape *volumeShape) bool {
		matches := func(v report.VolumeStatus) bool { return v.Slot == shape.slot && is(&v) }
		return slices.ContainsFunc(s.Volumes, matches)
	}
}

// checkHealth: a weakened cluster is not healthy, and volumes that are listed as served are served.
func (p *predictor) checkHealth(s *report.LocalStatus) {
	if s.Health == "healthy" && p.broken != "" {
		p.w.fail("prediction: the cluster is healthy, but %s", p.broken)
	}
	p.write("the volume is served", volumesOf(s, (*report.VolumeStatus).Served))
}

// stopNode stops a node or a machine that may stop.
func (p *predictor) stopNode(s *report.LocalStatus) {
	var may [][]raid.NodeID
	for _, n := range s.Nodes {
		if n.Stop != nil && n.Stop.May {
			may = append(may, []raid.NodeID{n.ID})
		}
	}
	for _, m := range s.Machines {
		if m.Stop != nil && m.Stop.May {
			may = append(may, m.Nodes)
		}
	}
	if len(may) == 0 {
		return
	}
	nodes := pick(p.rnd, may...)
	p.powerOff(nodes)
	p.w.count.hit("may stop")
	p.write(fmt.Sprint("nodes ", nodes, " may stop"), volumesOf(s, (*report.VolumeStatus).Served))
}

// failRack powers off a rack that may fail.
func (p *predictor) failRack(s *report.LocalStatus) {
	may := slices.DeleteFunc(slices.Clone(s.Racks), func(r report.RackStatus) bool {
		return r.Stop == nil || !r.Stop.May
	})
	if len(may) == 0 {
		return
	}
	rack := pick(p.rnd, may...)
	p.powerOff(rack.Nodes)
	if p.broken != "" {
		p.w.count.hit("rack may fail while weakened")
	}
	p.write(rack.Text()+" may fail", volumesOf(s, (*report.VolumeStatus).Served))
}

func (p *predictor) powerOff(nodes []raid.NodeID) {
	p.w.note("nodes %v lose their power", nodes)
	for _, id := range nodes {
		p.w.nodeIn(p.w.cluster, id).powerLoss(forever / 2)
	}
}

// anyVolume returns a random volume, or nil if the cloner has deleted them all.
func (p *predictor) anyVolume(s *report.LocalStatus) *report.VolumeStatus {
	if len(s.Volumes) == 0 {
		return nil
	}
	return &s.Volumes[p.rnd.IntN(len(s.Volumes))]
}

// failDisks fails as many working disks of a volume as it tolerates. A healthy volume must tolerate
// all that its layout does.
func (p *predictor) failDisks(s *report.LocalStatus) {
	v := p.anyVolume(s)
	if v == nil {
		return
	}
	n, promise := report.ProtectionOf(s, v).Disks, "tolerates disks"
	if v.Health == "healthy" {
		n, promise = p.w.newestState().Slot(v.Slot).Data.Layout.M, "is healthy"
	}
	if n == 0 {
		return
	}
	working := slices.DeleteFunc(slices.Clone(v.InSync), func(d raid.DiskID) bool { return p.w.driverOf(d) == nil })
	for _, i := range p.rnd.Perm(len(working))[:min(n, len(working))] {
		p.w.note("disk %d fails", working[i])
		p.pull(p.w.driverOf(working[i]).hd)
	}
	p.w.count.hit(promise)
	p.write(fmt.Sprintf("the volume %s, so %d disks may fail", promise, n),
		func(shape *volumeShape) bool { return shape.slot == v.Slot })
}

// failDomains powers off as many nodes, machines or racks as a volume tolerates.
func (p *predictor) failDomains(s *report.LocalStatus) {
	v := p.anyVolume(s)
	if v == nil {
		return
	}
	protection := report.ProtectionOf(s, v)
	if protection.Domain == membership.DomainDisk || protection.Domains == 0 {
		return
	}
	up := slices.DeleteFunc(report.FailureDomains(s.Status, protection.Domain), func(nodes []raid.NodeID) bool {
		return !slices.ContainsFunc(nodes, func(id raid.NodeID) bool { return p.w.nodeIn(p.w.cluster, id).proc != nil })
	})
	for _, i := range p.rnd.Perm(len(up))[:min(protection.Domains, len(up))] {
		p.powerOff(up[i])
	}
	p.w.count.hit("tolerates nodes")
	p.write(fmt.Sprintf("%d of the %ss may fail", protection.Domains, protection.Domain),
		func(shape *volumeShape) bool { return shape.slot == v.Slot })
}

// fillDisks writes new data for as long as status says that it has space. When a write finally
// waits, the cluster must not be healthy.
func (p *predictor) fillDisks() {
	const (
		stepBytes = streamSectors * sectorBytes
		// The available space includes what the block map and the writes in flight need.
		overheadBytes = 512 << 10
	)
	session, written := p.w.clients[0].sessions[0], uint64(0)
	write := func() bool {
		written += stepBytes
		return p.accepts(session, (written-stepBytes)/sectorBytes, streamSectors)
	}
	for {
		p.w.sleep(noticeNs)
		available := p.status().Volumes[0].Space.AvailableBytes
		if available < overheadBytes+stepBytes {
			break
		}
		for done := uint64(0); done+stepBytes+overheadBytes <= available; done += stepBytes {
			if !write() {
				p.w.fail("prediction: %d KiB are available, but a write waits after %d KiB", available>>10, done>>10)
			}
		}
		p.w.count.hit("has space")
	}
	for write() {
		p.w.note("%d KiB are written", written>>10)
	}
	if s := p.status(); s.Health == "healthy" || !s.Volumes[0].Space.Full {
		p.w.fail("prediction: a write waits for space, but the cluster is %s: %+v", s.Health, s.Volumes[0].Space)
	}
}
