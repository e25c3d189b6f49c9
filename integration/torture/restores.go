package torture

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"clade/cluster/poll"
	"clade/integration/lab"
)

// With Config.Restores, machines go back to images: a minority, and no more than the layout
// tolerates. That must need no operator, and the load must notice nothing but a stall.

const (
	// recordedAfter is the age from which the manual promises that Raft knows of a write.
	recordedAfter = 15 * time.Second
	// replicatedAfter lets Raft's last entries reach all nodes, but is too short for a failover.
	replicatedAfter = 150 * time.Millisecond
	// headStart is how long restored machines may try to serve without the last of the others.
	headStart = 4 * time.Second
)

// restoreTraits are drawn only on request, because each such round takes half a minute.
var restoreTraits = []trait{{Restore, 10, true, true}, {RestoreAfterOutage, 15, true, true}}

// restorePlan says what an act restores.
type restorePlan struct {
	part             lab.ImagePart
	restored, others []string // machines, in the order in which they start
}

func (n *nemesis) planRestore(a act) restorePlan {
	rnd := rand.New(rand.NewPCG(uint64(a.number), 0))
	machines := n.shuffledMachines(rnd)
	count := 1 + rnd.IntN(max(1, min(n.tolerated, (len(machines)-1)/2)))
	parts := []lab.ImagePart{lab.WholeMachine, lab.WholeMachine, lab.SystemDisk, lab.DataDisks}
	return restorePlan{parts[rnd.IntN(len(parts))], machines[:count], machines[count:]}
}

func (n *nemesis) shuffledMachines(rnd *rand.Rand) (machines []string) {
	for _, i := range rnd.Perm(len(n.lab.Nodes)) {
		if n.lab.Nodes[i].Nth == 0 {
			machines = append(machines, n.lab.Nodes[i].Place())
		}
	}
	return machines
}

// takeImages prepares a restore, and lets the load get ahead of the images.
func (r *run) takeImages(ctx context.Context, a act) error {
	machines := r.nemesis.planRestore(a).restored
	r.say("%s: an image is taken", machines)
	if err := errors.Join(r.lab.TakeImages(machines...), r.healthy(ctx)); err != nil {
		return err
	}
	poll.Sleep(ctx, recordedAfter)
	return r.healthy(ctx)
}

func (n *nemesis) restore(ctx context.Context, a act) error {
	p := n.planRestore(a)
	n.log("%s: restoring the %s", p.restored, p.part)
	if a.kind == RestoreAfterOutage {
		// A restored and a lagging node together could forget an entry, which needs an operator.
		for _, machine := range p.restored {
			if err := n.lab.Do(lab.FaultStop, machine); err != nil {
				return err
			}
		}
		poll.Sleep(ctx, replicatedAfter)
		if err := n.lab.Do(lab.FaultPowerLoss, lab.AllNodes); err != nil {
			return err
		}
	}
	return n.lab.RestoreImages(p.part, p.restored...)
}

// startRestoredFirst ends a RestoreAfterOutage.
func (n *nemesis) startRestoredFirst(ctx context.Context, a act) error {
	p := n.planRestore(a)
	return n.startMajorityFirst(ctx, slices.Concat(p.restored, p.others))
}

// startMajorityFirst gives the first machines a head start.
func (n *nemesis) startMajorityFirst(ctx context.Context, order []string) error {
	for _, machine := range order[:len(order)/2+1] {
		if err := n.lab.Do(lab.FaultRestart, machine); err != nil {
			return err
		}
	}
	poll.Sleep(ctx, headStart)
	return n.lab.Do(lab.FaultRestart, lab.AllNodes)
}

// checkAlarms checks that no node has reported two histories, nor an old disk that lost nothing.
func (r *run) checkAlarms() {
	alarms := []string{lab.AlarmNewerDisk, lab.AlarmHistories}
	if !r.cfg.Restores && !r.cfg.LostCaches {
		alarms = append(alarms, lab.AlarmOldDisk)
	}
	for _, alarm := range alarms {
		if line, err := r.lab.FindInLogs(alarm); err != nil {
			r.note("the nodes' logs", err)
		} else if line != "" {
			r.note("a false alarm", errors.New(line))
		}
	}
}
