package plan

import (
	"cmp"
	"slices"

	"clade/membership"
	"clade/raid"
)

// Rebalancing starts when free space differs by startPercent of the larger machine or disk, and
// ends when it differs by less than endPercent.
const (
	startPercent = 10
	endPercent   = 3
)

// rebalancer evens out free space: first between machines, then between the disks of each machine.
// It compares only disks of one class (P4). No step overshoots, so no shard migrates back.
type rebalancer struct {
	*scheduler
	percent int64
	passed  map[route]int // the number of a disk's extents examined for a machine in this pass
}

type route struct {
	from raid.DiskID
	to   *machineState
}

func newRebalancer(p *scheduler) *rebalancer {
	return &rebalancer{scheduler: p, percent: startPercent, passed: map[route]int{}}
}

// rebalance passes over the extents until a pass finds nothing to migrate. already says that
// rebalancing is in progress.
func (p *rebalancer) rebalance(already bool) {
	if already {
		p.percent = endPercent
	}
	for planned := -1; planned != len(p.plan.Moves); clear(p.passed) {
		planned = len(p.plan.Moves)
		for !p.enough() && p.betweenMachines() {
			p.percent = endPercent
		}
		for _, g := range p.groups {
			for !p.enough() && p.moveOne(g, g) {
				p.percent = endPercent
			}
		}
	}
}

// betweenMachines schedules one shard from a fuller machine to an emptier one, if their free space
// differs enough.
func (p *rebalancer) betweenMachines() bool {
	slices.SortStableFunc(p.groups, func(a, b *machineState) int { return cmp.Compare(a.free, b.free) })
	for i, a := range p.groups {
		for _, b := range slices.Backward(p.groups[i+1:]) {
			if a.class == b.class && p.differs(b.free-a.free, max(a.size, b.size)) && p.moveOne(a, b) {
				return true
			}
		}
	}
	return false
}

func (p *rebalancer) differs(more, of int64) bool { return more*100 >= p.percent*of }

// moveOne schedules one shard from the fullest disk of a that can give one up to the emptiest disk
// of b that can take it.
func (p *rebalancer) moveOne(a, b *machineState) bool {
	for _, g := range []*machineState{a, b} {
		slices.SortFunc(g.disks, func(x, y *diskState) int {
			return cmp.Or(cmp.Compare(x.FreeMiB, y.FreeMiB), cmp.Compare(y.ID, x.ID))
		})
	}
	for _, from := range a.disks {
		if a == b && !p.differs(b.disks[len(b.disks)-1].FreeMiB-from.FreeMiB, from.size) {
			continue
		}
		p.index()
		way := route{from.ID, b}
		for i := p.passed[way]; i < len(from.on) && p.steps < searchMax; i++ {
			k := from.on[i]
			if to := p.destination(k, from, b); to != nil {
				p.passed[way] = i + 1
				p.move(k, from.ID, to.ID, membership.MoveRebalance)
				return true
			}
		}
		p.passed[way] = len(from.on)
	}
	return false
}

// destination returns the disk of machine g to which a shard should be rebalanced, or nil.
func (p *rebalancer) destination(k extentKey, from *diskState, g *machineState) *diskState {
	p.steps++
	v, mib := k.vol, p.mib(k)
	pinned := len(v.Choice.Disks) > 0
	if pinned || v.Frozen() || v.Choice.Busy() || v.Choice.Suits(from.row) < membership.Suitable {
		return nil
	}
	if g != from.group && g.free-from.group.free < 2*mib {
		return nil
	}
	at := p.at(k)
	if !slices.Contains(at, from.ID) {
		return nil
	}
	// such a volume was placed by the disks' free space, regardless of machines
	byDisks := g == from.group || v.Domain == membership.DomainDisk
	for _, to := range slices.Backward(g.disks) {
		more := to.FreeMiB - from.FreeMiB
		switch {
		case to.FreeMiB < mib || (byDisks && more < 2*mib):
			return nil
		case (!byDisks || p.differs(more, max(from.size, to.size))) && p.apart(v, at, from.ID, to):
			if worse, _ := p.concentrates(v, at, from.ID, to); !worse && !p.crowdsRack(at, from.ID, to) {
				return to
			}
		}
		p.steps++
	}
	return nil
}
