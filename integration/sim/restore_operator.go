package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/owner"
)

// unhealthy returns what keeps the cluster from full service with all its machines, or "".
func (r *restorer) unhealthy() string {
	w := r.w
	if why := cmp.Or(w.unserved(), w.operator.busy()); why != "" {
		return why
	}
	if name := w.unfilled(); name != "" {
		return name + " has stale disks"
	}
	for _, h := range w.hosts {
		if h.proc == nil || h.proc.bootedTerm == 0 {
			return fmt.Sprintf("node %d has no lease term", h.index+1)
		}
	}
	if slices.ContainsFunc(w.newestState().Nodes, func(n membership.Node) bool { return n.Leaving }) {
		return "a replaced node has not left"
	}
	return ""
}

// becomesHealthy waits until the cluster is healthy, and has served new requests to all volumes.
func (r *restorer) becomesHealthy(withinNs int64) bool {
	w, fromNs := r.w, r.w.sched.nowNs
	for ; w.sched.nowNs < fromNs+withinNs; w.sleep(100 * ms) {
		r.switchSite(false)
		if r.unhealthy() == "" && !slices.ContainsFunc(r.ledgers, func(l *ledger) bool { return l.lastNs < fromNs }) {
			return true
		}
	}
	return false
}

func (r *restorer) awaitHealth() {
	if !r.becomesHealthy(60 * second) {
		r.w.failWithStatus("liveness: " + cmp.Or(r.unhealthy(), "hosts get no answers"))
	}
}

// repair follows the advice of status until the cluster is healthy. It returns false if the restore
// has left no complete copy of some volume.
func (r *restorer) repair() bool {
	w := r.w
	for range 12 {
		if r.becomesHealthy(4 * second) {
			return true
		}
		leader := w.findProcess(func(p *process) bool { return p.node.Group().IsLeader() })
		halted := w.findProcess(func(p *process) bool { return p.node.Divergence() != nil })
		obsolete := slices.IndexFunc(w.hosts, func(h *host) bool { return h.proc == nil })
		possible := true
		switch {
		case halted != nil || leader == nil:
			possible = r.recoverCluster()
		case obsolete >= 0:
			r.reinstall(w.hosts[obsolete])
			w.sleep(meetNs)
			r.admitLateEvidence(w.hosts[obsolete])
		default:
			possible = r.forceVolumes(leader)
		}
		if !possible {
			return false
		}
	}
	if r.giveUpDamaged() {
		return false
	}
	r.awaitHealth()
	return true
}

// giveUpDamaged gives up the volumes that the images lack, or hold only on disks that are marked as
// damaged. One for which a preview has promised a copy does not count.
func (r *restorer) giveUpDamaged() (found bool) {
	leader := r.w.findProcess(func(p *process) bool { return p.node.Group().IsLeader() })
	if leader == nil {
		return false
	}
	for i, v := range report.Judge(leader.node.View(leader.now())).Volumes {
		if l := r.ledgers[i]; v.WentBack == nil && l.stoppedByDamage(v.Suspended) {
			r.giveUp(l, v.Suspended)
			found = true
		}
	}
	return found
}

// stoppedByDamage takes the reason why status says that the volume is not served.
func (l *ledger) stoppedByDamage(reason string) bool {
	damaged := strings.HasPrefix(reason, owner.TooFewIntact) || strings.HasSuffix(reason, raid.ReportsDamage)
	return l.w.history.exempt.when(damagedImage, damaged && !l.forced)
}

func (w *world) findProcess(matches func(*process) bool) *process {
	for _, h := range w.hosts {
		if h.proc != nil && matches(h.proc) {
			return h.proc
		}
	}
	return nil
}

// decide is called before a command with which an operator accepts a loss.
func (r *restorer) decide(what string) {
	r.w.note("operator: %s", what)
	r.w.count.hit(what)
	if r.unattended {
		r.w.failWithStatus("this restore must need no operator: " + what)
	}
}

// giveUp accepts that a volume has to come from a backup, unless it is known to be intact.
func (r *restorer) giveUp(l *ledger, why string) bool {
	r.decide("volume needs its backup")
	if !l.mayNeedBackup() {
		r.w.failWithStatus(fmt.Sprintf("volume %d must have a complete copy, but %s", l.vol, why))
	}
	return false
}

func (l *ledger) mayNeedBackup() bool { return l.w.history.exempt.when(needsBackup, !l.intact) }

func (w *world) askAndWait(p *process, request wire.AdminRequest) (reply *wire.AdminReply) {
	p.ask(request, func(x wire.AdminReply) { reply = &x })
	w.await("an answer", operatorAgainNs, func() bool { return reply != nil })
	return reply
}

// forceVolumes runs clade volume force for the volumes whose disks went back in time. They may lose
// only what the preview says.
func (r *restorer) forceVolumes(p *process) (possible bool) {
	for i, v := range report.Judge(p.node.View(p.now())).Volumes {
		l, back := r.ledgers[i], v.WentBack
		if back == nil {
			continue
		}
		preview := r.w.askAndWait(p, wire.AdminRequest{Kind: wire.KindPlanRewind, Vol: v.ID}).Rewind
		if preview == nil {
			continue
		}
		r.w.note("volume %d: %+v, preview %+v", v.ID, *back, *preview)
		c := &membership.KeepSide{Vol: v.ID, LastActive: back.LastActive, Fork: back.Fork, Rewind: preview.Disks}
		switch {
		case len(c.Rewind) == 0 && (l.intact || !back.Forked()):
			return r.giveUp(l, preview.Why)
		case !back.Forked() && l.intact:
			return r.giveUp(l, "it is not served")
		case !back.Forked():
			r.decide("old data accepted")
			l.discardOriginal()
			_, l.fork.staleAt = r.staleImages(l.vol, c.Rewind.Has)
			l.fork.recentNs = 0 // a floor has revealed the images, and the operator uses them nevertheless
		case len(c.Rewind) == 0 || r.rnd.chance(0.4):
			r.decide("restored side kept")
			c.Rewind = nil
			l.discardOriginal()
		default:
			r.decide("original side kept")
			if preview.Sides.Restored > 0 {
				l.discardRestored()
			}
		}
		if reply := r.w.askAndWait(p, proposal(c.CommandType(), c)); reply.Err != "" {
			r.w.failWithStatus("the previewed command fails: " + reply.Err)
		}
		l.forced = true
	}
	return true
}

// recoverCluster runs clade recover with all machines, and keeps the history of a random one. The
// volumes may lose only what the preview says.
func (r *restorer) recoverCluster() (possible bool) {
	w := r.w
	r.decide("cluster recovered")
	for _, h := range w.hosts {
		h.halt(true)
		r.admitLateEvidence(h)
	}
	for _, first := range r.rnd.Perm(len(w.hosts)) {
		machines := slices.Concat(w.hosts[first:], w.hosts[:first])
		f, sources := r.recovery.survey(machines)
		chosen, err := r.chooseHistory(sources, f)
		if errors.Is(err, membership.ErrNoSide) {
			continue
		} else if err != nil {
			w.fail("choice of a state: %v", err)
		}
		needlessLoss := func(x membership.Outcome) bool {
			return x.Loss == membership.LossData && r.ledgers[position(x.Volume.Slot)].intact
		}
		if slices.ContainsFunc(chosen.Outcomes, needlessLoss) {
			continue // the other history must save it
		}
		possible = true
		for i, x := range chosen.Copy.State.Fates(f) {
			w.note("volume %d: loss %q without disks %v", x.ID, x.Loss, x.Missing)
			lostWithSide := chosen.Outcomes != nil && chosen.Outcomes[i].Loss == membership.LossData
			if x.Loss == membership.LossData || lostWithSide {
				possible = r.giveUp(r.ledgers[i], "the recovery loses it")
				r.ledgers[i].discardOriginal()
				r.ledgers[i].discardRestored()
				continue
			}
			if x.Loss == membership.LossNewer && !r.ledgers[i].intact {
				r.ledgers[i].discardOriginal()
			}
			r.ledgers[i].intact = true
		}
		s, snap, err := chosen.Recover(f)
		if err != nil {
			w.fail("recovery: %v", err)
		}
		r.recovery.founded++
		r.recovery.settle(machines, f.Cluster, s, snap)
		w.heal()
		if !possible { // hosts keep reading: a volume that is served nevertheless must not mix its disks
			w.sleep(2 * meetNs)
		}
		return possible
	}
	w.fail("no machine's history can be kept")
	return false
}

func (r *restorer) chooseHistory(sources []membership.Source, f *membership.Recovery) (*membership.Chosen, error) {
	d := membership.FindDivergence(sources, f)
	if d == nil {
		return membership.Choose(sources)
	}
	chosen, err := membership.KeepHistory(sources, f, d)
	if err != nil {
		return nil, err
	}
	keepsRestored := chosen.Copy.State.History().Diverges(r.original.History())
	r.decide(fmt.Sprintf("history kept, restored: %t", keepsRestored))
	r.w.note("%s; kept: %s", report.DivergenceText(d), chosen.Where)
	for i, x := range chosen.Outcomes {
		r.w.note("volume %d: loss %q, erased disks %v", x.Volume.ID(), x.Loss, x.Erased)
		switch {
		case x.Loss != membership.LossOtherWrites && x.Loss != membership.LossOwnWrites:
		case keepsRestored == (x.Loss == membership.LossOtherWrites):
			r.ledgers[i].discardOriginal()
		default:
			r.ledgers[i].discardRestored()
		}
	}
	return chosen, nil
}
