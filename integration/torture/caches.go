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

// With Config.LostCaches, all machines lose power, and some of their disks lose what they have
// acknowledged in the last seconds. That must need no operator, and the load must notice nothing
// but a stall. The data disks of at most m machines lose any subset of their writes. Any system
// disks go back if they lose only bookkeeping, and a single one in any case; these machines then
// start first.

// cacheMax is the longest time whose writes a disk may lose, according to the manual.
const cacheMax = 5 * time.Second

// cacheTraits are drawn only on request.
var cacheTraits = []trait{{DataCaches, 30, true, true}, {SystemCaches, 12, false, true}}

// cachePlan says which disks lose their cache in an act.
type cachePlan struct {
	rnd          *rand.Rand
	lost, others []string // machines
	window       time.Duration
}

func (n *nemesis) planCaches(a act) cachePlan {
	rnd := rand.New(rand.NewPCG(uint64(a.number), 1))
	machines := n.shuffledMachines(rnd)
	count := 1 + rnd.IntN(len(machines))
	window := cacheMax/2 + time.Duration(rnd.Int64N(int64(cacheMax/4)))
	if a.kind == DataCaches {
		isWitness := func(machine string) bool { return lab.Named(n.lab.Nodes, machine)[0] >= n.lab.Spec.Nodes }
		witnesses := slices.DeleteFunc(slices.Clone(machines), func(m string) bool { return !isWitness(m) })
		machines = append(slices.DeleteFunc(machines, isWitness), witnesses...)
		count, window = 1+rnd.IntN(n.tolerated), window>>rnd.IntN(8)
	}
	return cachePlan{rnd, machines[:count], machines[count:], window}
}

// loseCaches cuts the power. It returns false if the loss would have exceeded what must be
// tolerated; the disks then keep everything.
func (n *nemesis) loseCaches(ctx context.Context, a act) (lost bool, _ error) {
	p, l := n.planCaches(a), n.lab
	began := time.Now()
	changed, err := l.LastChange(ctx)
	if err == nil {
		err = l.IgnoreFlushes(p.lost...)
	}
	if err != nil {
		return false, err
	}
	poll.Sleep(ctx, p.window-time.Since(began))
	changedSince, err := l.LastChange(ctx)
	if err := errors.Join(err, l.Do(lab.FaultPowerLoss, lab.AllNodes)); err != nil {
		return false, err
	}
	switch {
	case a.kind == SystemCaches && (changedSince == changed || len(p.lost) == 1):
		n.log("%s: the system disks lose their cache", p.lost)
		return true, l.RestoreImages(lab.SystemDisk, p.lost...)
	case a.kind == DataCaches && time.Since(began) <= cacheMax:
		shares := []float64{1, 1, 0.9, 0.5, 0.05}
		pages, err := l.LoseCaches(shares[p.rnd.IntN(len(shares))], p.rnd, p.lost...)
		n.log("%s: the data disks lose %d pages", p.lost, pages)
		return pages > 0, err
	}
	return false, nil
}

// startAfterLostCaches starts the good copies of lost data together, but lost system disks first.
func (n *nemesis) startAfterLostCaches(ctx context.Context, a act) error {
	p := n.planCaches(a)
	if a.kind == SystemCaches {
		return n.startMajorityFirst(ctx, slices.Concat(p.lost, p.others))
	}
	for _, machine := range slices.Concat(p.others, p.lost) {
		if err := n.lab.Do(lab.FaultRestart, machine); err != nil {
			return err
		}
	}
	return nil
}

// pauseMetadata waits until the load changes no cluster metadata, and returns what resumes it.
func (r *run) pauseMetadata() (resume func()) {
	r.cloning.Lock()
	r.controlling.Lock()
	return func() {
		r.controlling.Unlock()
		r.cloning.Unlock()
	}
}
