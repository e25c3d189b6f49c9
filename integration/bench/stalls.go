package main

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"clade/integration/lab"
)

var stallsBenchmark = benchmark{title: "Stalls after faults", each: time.Second, rounds: 4,
	rows: slices.Sorted(maps.Keys(stallCases)), baseline: baselineOptional, measure: (*bencher).measureStalls}

const tableFaults = "Longest write after a fault of the owner, ms"

// stallCase is a fault of a volume's owner. In a lab with racks, it hits the owner's whole rack.
type stallCase struct {
	faults    []lab.Fault // nil: a drain
	spec      lab.Spec
	rackDelay time.Duration
}

var (
	// Unlike a killed process, a machine without power resets no connection.
	powerCut = []lab.Fault{lab.FaultStop, lab.FaultCutCluster, lab.FaultCutSAN}
	twoRacks = lab.Spec{Nodes: 4, Racks: 2, Witnesses: 1, Layout: "2+2"}

	stallCases = map[string]stallCase{
		"drain":                       {},
		"process killed":              {faults: []lab.Fault{lab.FaultKill}},
		"machine dead":                {faults: powerCut},
		"SAN cable cut":               {faults: []lab.Fault{lab.FaultCutSAN}},
		"one-way SAN link":            {faults: []lab.Fault{lab.FaultCutSANOneway}},
		"one-way cluster link":        {faults: []lab.Fault{lab.FaultCutClusterOneway}},
		"small frames only":           {faults: []lab.Fault{lab.FaultSmallFrames}},
		"one of three racks":          {powerCut, lab.Spec{Nodes: 6, Racks: 3}, 0},
		"one of two racks 1 ms apart": {powerCut, twoRacks, time.Millisecond},
		"one of two racks 5 ms apart": {powerCut, twoRacks, 5 * time.Millisecond},
	}
)

func (b *bencher) measureStalls(ctx context.Context) {
	for round := range b.rounds {
		for _, row := range b.rows {
			c := stallCases[row]
			builds := []contender{{name: row, spec: c.spec}}
			if b.against != "" {
				baseline, current := b.bothBuilds(row, c.spec, nil)
				builds = byTurns(round, baseline, current)
			}
			for _, build := range builds {
				b.ok(b.stallNewLab(ctx, c, build, false))
				b.ok(b.stallNewLab(ctx, c, build, true))
			}
		}
	}
}

// stallNewLab uses a lab only once, because each handoff makes the next one wait longer.
func (b *bencher) stallNewLab(ctx context.Context, c stallCase, build contender, leads bool) error {
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	s, err := b.startLab(ctx, build.name, build.spec)
	if err != nil {
		return err
	}
	defer b.remove(s)
	if c.rackDelay > 0 {
		if err := errors.Join(s.lab.DelayRacks(c.rackDelay), lab.AwaitHealthy(ctx, s.lab)); err != nil {
			return err
		}
	}
	return b.measureStall(ctx, s, tableFaults, leads, rand.N(100*time.Millisecond), func(owner string) error {
		if err := c.inject(ctx, s.lab, owner); err != nil {
			return err
		}
		return lab.Await(ctx, s.lab, "another owner than "+owner, func(st *lab.NodeStatus) bool {
			current := lab.OwnerIn(st, 1)
			return current != "" && current != owner
		})
	})
}

func (c stallCase) inject(ctx context.Context, l *lab.Lab, target string) (err error) {
	if c.faults == nil {
		return l.Drain(ctx, target, false)
	}
	if c.spec.Racks > 0 {
		target = l.Nodes[lab.Named(l.Nodes, target)[0]].Rack
	}
	for _, f := range c.faults {
		err = errors.Join(err, l.Do(f, target))
	}
	return err
}
