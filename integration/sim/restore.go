package sim

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/raidtest"
	"clade/store/raftlog"
)

// With the feature restore, machines are restored from images, and start in any order. One property
// must hold: a committed write that still exists on some disk is destroyed only by an operator's
// command, and once the evidence is reachable, no host reads older data without such a command.
// image.go copies the machines, restore_ledger.go judges the data, and restore_operator.go follows
// the advice of status.

const (
	// recordedNs is the age from which the manual promises that Raft knows of a write.
	recordedNs = 15 * second
	// datedNs is the age from which the manual promises that other disks reveal an image.
	datedNs = second
	// meetNs is how long running nodes may take to notice that they have different histories.
	meetNs = 3 * second
)

// addRestores replaces the random load by ledgers.
func addRestores(s *shape, r random) {
	if s.topology == (topology{}) && r.chance(0.3) { // one disk of a mirror suffices for a takeover
		s.nodes, s.witness = 3, true
		s.volumes[0].k, s.volumes[0].m = 1, 1
	}
	for i := range s.volumes {
		v := &s.volumes[i]
		v.thin = r.chance(0.4)
		v.resize(max(2/v.k, pick(r, 1, 2)))
	}
	for i := range s.initiators {
		s.initiators[i].depth = 0
	}
}

// outage is what happens to the machines that are not restored.
type outage string

const (
	keepRunning outage = "others keep running"
	cutOff      outage = "others are cut off"
	powerFails  outage = "others lose power"
	siteOff     outage = "site is off"
)

// restorePlan is the course of a run.
type restorePlan struct {
	restored    []*host
	reinstalled []*host // after the images
	order       []*host // in which the machines return
	gapNs       int64   // between two of them
	outage      outage

	faults    bool // before the outage; they begin epochs, which make an old disk easy to recognize
	partial   bool // an image may lack the system disk, or data disks
	midWrite  bool // the disks do not know yet that the images' last write has committed
	staggered bool // the images are from different moments
	aged      bool // they lack a write that is recordedNs old
	healed    bool // the cluster is healthy before the outage
}

func (w *world) drawRestorePlan() restorePlan {
	r := newRandom(w.shape.seed, "restore plan")
	some := func(count int) (hosts []*host) {
		for _, i := range r.Perm(len(w.hosts))[:count] {
			hosts = append(hosts, w.hosts[i])
		}
		return hosts
	}
	all := len(w.hosts)
	p := restorePlan{
		restored:  some(pick(r, 1, 1, 1, all/2+1, all-1, all, 1+r.IntN(all))),
		order:     some(all),
		gapNs:     pick(r, 0, 100*ms, 3*second, lateBootNs, lateBootNs),
		outage:    pick(r, keepRunning, cutOff, powerFails, powerFails, siteOff),
		faults:    r.chance(0.5) || w.shape.features.has(featMove|featSpare),
		partial:   r.chance(0.4),
		staggered: r.chance(0.3),
		aged:      r.chance(0.4),
		healed:    r.chance(0.6),
		midWrite:  r.chance(0.4),
	}
	if len(p.restored) == 1 {
		p.restored, p.staggered = p.restored[0].machine(), false
	}
	if r.chance(0.2) {
		p.reinstalled = some(pick(r, 1, all))
	}
	if r.chance(0.6) { // the worst order: the current data comes last
		s := w.newestState()
		others := slices.DeleteFunc(p.order, p.restores)
		shards := func(h *host) int { return len(s.Volumes[0].Data.Disks().And(s.DisksOf(h.id()))) }
		slices.SortStableFunc(others, func(a, b *host) int { return shards(a) - shards(b) })
		p.order = slices.Concat(p.restored, others)
	}
	p.healed = p.healed || p.aged || p.outage == siteOff || p.reinstalled != nil
	return p
}

func (p restorePlan) restores(h *host) bool { return slices.Contains(p.restored, h) }

// restorer carries out a plan.
type restorer struct {
	restorePlan

	w        *world
	rnd      random
	recovery *recovery
	ledgers  []*ledger
	images   []*machineImage
	failedNs int64             // when the outage began
	original *membership.State // at that time

	unattended bool // the restore must need no decision about data
}

func (w *world) playRestore(plan restorePlan) {
	r := &restorer{restorePlan: plan, w: w, rnd: newRandom(w.shape.seed, "restore")}
	r.recovery = &recovery{w: w, rnd: r.rnd}
	for _, v := range w.shape.volumes {
		r.ledgers = append(r.ledgers, w.startLedger(v))
	}
	if r.faults {
		w.inject.start()
	}
	r.takeImages()
	r.moveOn()
	r.beginOutage()
	r.surveyOriginal()
	harmless := r.harmless()
	for _, image := range r.images {
		image.restore()
	}
	if harmless {
		w.count.hit("restore that must lose nothing")
		r.startMachines()
	} else {
		r.fork()
	}
	oneMoment := len(r.restored) == len(w.hosts) && !r.staggered && !r.partial
	r.unattended = harmless || oneMoment
	if !r.repair() {
		return
	}
	for _, l := range r.ledgers {
		l.paused = true
	}
	for _, l := range r.ledgers {
		l.audit()
	}
	w.verifyDisks(false)
}

func (r *restorer) takeImages() {
	r.w.sleep(r.rnd.between(1, 1000) * ms)
	if r.midWrite {
		r.w.inject.calm = true
		r.ledgers[0].awaitWrite()
		r.w.inject.calm = false
	}
	for i, h := range r.restored {
		if i > 0 && r.staggered && r.rnd.chance(0.6) {
			r.w.inject.calm = true
			r.outdateImages()
			r.w.inject.calm = false
		}
		image := h.takeImage()
		switch {
		case !r.partial || len(h.disks) == 0:
		case r.rnd.chance(0.4):
			image.disks = nil
		case r.rnd.chance(0.8):
			image.system = nil
			image.disks = image.disks[r.rnd.IntN(len(image.disks)):]
		}
		r.images = append(r.images, image)
	}
}

// moveOn lets the cluster get ahead of the images.
func (r *restorer) moveOn() {
	w := r.w
	w.sleep(r.rnd.between(100, 2000) * ms)
	w.inject.stop()
	w.heal()
	if r.outage != siteOff || len(r.restored) > 1 {
		r.outdateImages()
	}
	if !r.healed {
		return
	}
	r.awaitHealth()
	for _, h := range r.reinstalled {
		r.reinstall(h)
		r.awaitHealth()
	}
	for _, l := range r.ledgers {
		l.awaitWrite()
	}
	if r.aged {
		w.sleep(recordedNs)
	}
}

// outdateImages continues the load for as long as the manual requires to tell an image from the
// present disks.
func (r *restorer) outdateImages() {
	for range 3 {
		for _, l := range r.ledgers {
			l.awaitWrite()
		}
		r.w.sleep(datedNs / 2)
	}
}

// surveyOriginal notes what the cluster has just before the restore.
func (r *restorer) surveyOriginal() {
	var restored raid.DiskSet
	for _, image := range r.images {
		for _, d := range image.disks {
			restored = restored.With(d.of.id)
		}
	}
	for i, v := range r.w.checks.latest {
		r.ledgers[i].intact = raidtest.Readable(v.Data, v.Data.InSync().Minus(restored))
	}
}

// harmless reports whether the restore must go unnoticed by hosts, and need no operator's decision.
func (r *restorer) harmless() bool {
	oneMachine := slices.Equal(r.restored, r.restored[0].machine())
	tolerated := !slices.ContainsFunc(r.ledgers, func(l *ledger) bool { return !l.intact })
	recorded := r.aged || r.outage == siteOff || r.outage == keepRunning
	// Together with the restored node, one that lacks an entry may be a majority that forgets it.
	lagging := r.losesLog(r.restored[0]) && slices.ContainsFunc(r.w.hosts, func(h *host) bool {
		last, _ := h.log.LastIndex()
		return !r.restores(h) && last < r.original.History().Last.Index
	})
	return oneMachine && r.healed && tolerated && recorded && !lagging
}

func (r *restorer) beginOutage() {
	w := r.w
	w.note("outage: %s", r.outage)
	w.count.hit(string(r.outage))
	if r.outage == siteOff {
		r.switchSite(true)
		w.await("the site is off", 30*second, func() bool {
			return w.operator.busy() == "" && !slices.ContainsFunc(w.newestState().Volumes,
				func(v *membership.Volume) bool { return w.newestState().OwnerLives(v.Data) })
		})
		w.sleep(100 * ms)
	}
	r.failedNs, r.original = w.sched.nowNs, w.newestState().Clone()
	for _, h := range w.hosts {
		switch {
		case r.restores(h) || r.outage == powerFails || r.outage == siteOff:
			h.halt(true)
		case r.outage == cutOff:
			w.cutAll(h.index, true)
		}
	}
	w.sleep(2 * second) // no machine is restored within the term of a lease
}

// switchSite has the operator switch all volumes off or on, unless they already are.
func (r *restorer) switchSite(off bool) {
	for _, l := range r.ledgers {
		done := func(s *membership.State) bool { return s.Volume(l.vol) == nil || s.Volume(l.vol).Resting() == off }
		if s := r.w.newestState(); s == nil || done(s) || len(r.w.operator.tasks) > len(r.ledgers) {
			continue
		}
		r.w.operator.want(&task{
			what: fmt.Sprintf("volume %d rests: %t", l.vol, off),
			done: done,
			next: func(s *membership.State) wire.AdminRequest {
				epoch := s.Volume(l.vol).Data.Epoch
				return proposal("handoff", &membership.Handoff{Vol: l.vol, Epoch: epoch, Rest: off})
			},
		})
	}
}

func (r *restorer) startMachines() {
	w := r.w
	for i, h := range r.order {
		r.admitEvidence(h)
		h.start()
		for _, o := range r.order[:i] {
			w.peers.setCut(h.index, o.index, false)
			w.peers.setCut(o.index, h.index, false)
		}
		if i >= len(r.order)/2 && i < len(r.order)-1 { // a majority is up
			w.sleep(r.gapNs / 2)
			r.switchSite(false)
			w.sleep(r.gapNs / 2)
		}
	}
	w.note("all machines are back")
}

// fork starts the machines after a restore that may begin a second history. The usual checks assume
// a single one, so they end here. The ledgers judge the rest, and I8 once the sides have met.
func (r *restorer) fork() {
	w := r.w
	w.history.judge()
	w.history.rolledBack, w.history.forked, w.history.apart = true, true, true
	for _, l := range r.ledgers {
		l.fork = r.evidence(l.vol)
		w.note("volume %d: Raft knows the writes up to %d ns", l.vol, l.fork.recordedNs)
	}
	r.startMachines()
	for _, l := range r.ledgers {
		l.fork.metNs = w.sched.nowNs + meetNs
	}
	w.sleep(meetNs)
	w.history.apart = false
	if r.faults && r.rnd.chance(0.4) { // the nodes must remember what they have found
		for _, h := range w.hosts {
			h.powerLoss(r.rnd.between(1, 3000) * ms)
		}
		w.sleep(3 * second)
	}
}

// evidence finds the writes that some disk or Raft log still knows to be committed.
func (r *restorer) evidence(vol raid.VolumeID) *ledgerFork {
	nowNs := r.w.sched.nowNs
	f := &ledgerFork{imageNs: r.images[0].takenNs, restoredNs: nowNs, keptFromNs: nowNs, metNs: forever,
		known: map[*hostDisk]raid.Seq{}, unreached: map[*host]raid.Seq{}}
	f.staleAt, f.recentNs = r.servableStaleImages(vol), r.failedNs-recordedNs
	for _, h := range r.w.hosts {
		for _, d := range h.disks {
			f.known[d] = d.durableCommit(vol)
		}
		switch {
		case r.losesLog(h):
		case r.outage == siteOff:
			f.recordedNs = r.failedNs
		case r.aged:
			f.recordedNs = r.failedNs - recordedNs
		}
	}
	return f
}

// admitEvidence counts the commit points on a machine's disks, just before the machine starts.
func (r *restorer) admitEvidence(h *host) {
	s := cmp.Or(r.w.newestState(), &membership.State{})
	last, _ := h.log.LastIndex()
	if !r.losesLog(h) && last >= r.original.Applied && s.Applied < last { // its own log knows of the spares
		s = r.original
	}
	for _, l := range r.ledgers {
		for _, d := range h.disks {
			switch f := l.fork; {
			case f == nil || f.known[d] <= f.commit || r.w.replacedWhileDown(s, d):
			case h.staysDown(h.newestCopy()) || h.isRefused(s):
				f.unreached[h] = max(f.unreached[h], f.known[d])
			default:
				f.commit = f.known[d]
			}
		}
	}
}

// admitLateEvidence counts the commit points of a machine whose node has refused to start.
func (r *restorer) admitLateEvidence(h *host) {
	for _, l := range r.ledgers {
		if f := l.fork; f != nil {
			f.commit = max(f.commit, f.unreached[h])
		}
	}
}

// replacedWhileDown reports whether a spare has taken a disk's place. No node opens such a disk
// again, so its newer writes stay on it unnoticed. The manual states that limit.
func (w *world) replacedWhileDown(s *membership.State, d *hostDisk) bool {
	row := s.Disk(d.id)
	return w.history.exempt.when(replacedEvidence, row != nil && row.UUID != d.uuid && row.AttachGen > d.gen)
}

// staysDown reports whether a node's disks say that it has a successor. It then refuses to start,
// so no running node can reach the writes on these disks. The manual states that limit.
func (h *host) staysDown(onDisks *membership.Backup) bool {
	return h.w.history.exempt.when(supersededEvidence, onDisks != nil && h.replacedIn(onDisks.State))
}

// isRefused is staysDown for a node whose disks have no backup of its replacement yet. It starts,
// but exits before it has opened a disk, because the other nodes know its successor.
func (h *host) isRefused(peers *membership.State) bool {
	return h.staysDown(&membership.Backup{State: peers})
}

func (r *restorer) losesLog(h *host) bool {
	return slices.ContainsFunc(r.images, func(x *machineImage) bool { return x.host == h && x.system != nil })
}

// reinstall gives a machine an empty system disk, and lets it replace its node.
func (r *restorer) reinstall(h *host) {
	w := r.w
	h.halt(true)
	join := membership.NodeJoin{Name: fmt.Sprint("n", h.index+1), Key: membership.UUID{'r', byte(w.procs)},
		Witness: h.witness, Node: w.nodeInfo(h.index), Secret: membership.Hash{'r', byte(w.procs)}}
	var successor raid.NodeID
	w.operator.want(&task{
		what: join.Name + " is reinstalled",
		done: func(s *membership.State) bool {
			if n := s.NodeNamed(join.Name); n != nil && n.Key == join.Key {
				successor = n.ID
			}
			return successor != 0
		},
		next: func(s *membership.State) wire.AdminRequest {
			old := s.NodeNamed(join.Name)
			if old == nil || s.Invited(join.Secret, 0) != nil {
				invite := membership.Invite{Secret: join.Secret, UntilMs: 1}
				return proposal("node_invite", &membership.NodeInvite{Invite: invite})
			}
			c := &membership.NodeReplace{Old: membership.NodeTerm{Node: old.ID, Term: old.Term}, Join: join}
			c.Confirmed = old.ID
			for _, d := range h.disks {
				c.Disks = append(c.Disks, membership.ClaimedDisk{UUID: d.uuid})
			}
			return wire.AdminRequest{Kind: "propose", Type: c.CommandType(), Command: c}
		},
	})
	w.await(join.Name+" has a successor", 30*second, func() bool { return successor != 0 })
	w.count.hit("machine reinstalled")
	h.directory = directory{node: successor, cluster: w.cluster, log: raftlog.NewMemory()}
	h.start()
}

// judged reports whether the checks that assume a single history apply to a process.
func (p *process) judged() bool { return p.current() && !p.w.checks.paused && p.w.history.single() }

// single reports whether epochs and seqs still identify batches, as most checks assume.
func (h *history) single() bool { return !h.exempt.when(twoHistories, h.forked) }
