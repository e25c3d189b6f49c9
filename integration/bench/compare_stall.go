package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"clade/aoe/initiator"
	"clade/cluster/poll"
	"clade/integration/lab"
)

// loadStall is the name by which --loads selects the comparison of failovers.
const loadStall = "stall"

const tableStall = "Longest write when the owner's machine dies, ms"

// stallHosts are the hosts that write meanwhile. The Linux driver retransmits on a tick of 100 ms,
// which hides or magnifies small changes. The other host shows when the takeover has ended.
var stallHosts = []struct {
	config initiator.Config
	figure string
}{
	{initiator.Config{Mode: initiator.ModeLinux}, "Linux timing" + withRange},
	{initiator.Config{RTOMinNs: 10e6, RTOStartNs: 10e6, RTOMaxNs: 10e6}, "retries every 10 ms" + withRange},
}

// compareStalls kills the owner of each site by turns. The leader's death also costs an election,
// so each round has both cases.
func (b *bencher) compareStalls(ctx context.Context, c *comparison, turn, rounds int) {
	phases := rand.New(rand.NewPCG(1, uint64(turn)))
	for round := range rounds {
		for _, leads := range []bool{false, true} {
			// A fixed delay would always meet heartbeats and the driver's tick in the same phase.
			delay := time.Duration(phases.Int64N(int64(100 * time.Millisecond)))
			for _, s := range byTurns(turn+round, c.baseline.site, c.current.site) {
				b.ok(b.killOwner(ctx, s, leads, delay))
			}
		}
	}
}

func (b *bencher) killOwner(ctx context.Context, s *site, leads bool, delay time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	var killed string
	err := b.measureStall(ctx, s, tableStall, leads, delay, func(owner string) error {
		killed = owner
		return s.lab.Do(lab.FaultKillAll, owner)
	})
	if err != nil {
		return err
	}
	return errors.Join(s.lab.Do(lab.FaultRestart, killed), lab.AwaitHealthy(ctx, s.lab))
}

// measureStall records the longest write of each of stallHosts around a fault.
func (b *bencher) measureStall(ctx context.Context, s *site, table string, leads bool, delay time.Duration,
	fault func(owner string) error) error {
	if err := s.placeVolume(ctx, leads); err != nil {
		return err
	}
	h, err := s.lab.OpenHost()
	if err != nil {
		return err
	}
	defer h.Close() //nolint:errcheck // also ends the probers
	var probers lab.Probers
	for i, host := range stallHosts {
		host.config.Shelf, host.config.Slot = s.lab.Spec.Shelf, 1
		p, err := lab.StartProberWith(ctx, h, host.config, int64(i)<<20)
		if err != nil {
			return err
		}
		probers = append(probers, p)
	}
	const settle = 2 * time.Second // a node that has just started has a longer lease
	if err := errors.Join(poll.Pause(ctx, settle), probers.Await(ctx, lab.WarmUpWrites)); err != nil {
		return err
	}
	st, err := s.lab.AskCluster(ctx)
	if err = errors.Join(err, poll.Pause(ctx, delay)); err != nil {
		return err
	}
	owner, row := lab.OwnerIn(st, 1), s.row+", follower"
	if owner == st.LeaderName {
		row = s.row + ", leader"
	}
	probers.Reset()
	if err := errors.Join(fault(owner), probers.Await(ctx, 10)); err != nil {
		return err
	}
	for i, host := range stallHosts {
		b.add(table, row, host.figure, float64(probers[i].Longest().Milliseconds()))
	}
	return nil
}

// placeVolume has the leader serve the volume, or a follower. A witness cannot serve it.
func (s *site) placeVolume(ctx context.Context, onLeader bool) error {
	st, err := s.lab.AskCluster(ctx)
	if err != nil {
		return err
	}
	fits := func(node string) bool { return (node == st.LeaderName) == onLeader }
	for _, n := range st.Nodes {
		if fits(n.Name) && !n.Witness && !fits(lab.OwnerIn(st, 1)) {
			return s.lab.Place(ctx, 1, n.Name)
		}
	}
	return nil
}
