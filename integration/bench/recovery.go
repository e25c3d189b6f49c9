package main

import (
	"context"
	"errors"
	"time"

	"clade/integration/lab"
)

// recoveryBenchmark repeats two parts of scaleBenchmark with two builds.
var recoveryBenchmark = benchmark{title: "Resync and takeover of two builds, by turns", each: time.Second, rounds: 7,
	rows: []string{rowResync, rowTakeover}, baseline: baselineRequired, measure: (*bencher).compareRecovery}

const tableShare = "Reads from disks at depth 16, as a share of their rate on a healthy volume"

// A trial is one round's measurement on one build's cluster.
type trial func(context.Context) error

func (b *bencher) compareRecovery(ctx context.Context) {
	if b.wants(rowResync) {
		spec := b.shape(row21)
		spec.SizeBytes, spec.CacheBytes = resyncCase.sizeBytes, filledCacheBytes
		b.ok(b.alternate(ctx, spec, b.prepareResync))
	}
	if b.wants(rowTakeover) {
		spec := b.shape(row21)
		spec.SizeBytes = busyVolumeBytes
		b.ok(b.alternate(ctx, spec, b.prepareTakeover))
	}
}

// alternate starts a cluster of each build, and runs their trials by turns.
func (b *bencher) alternate(ctx context.Context, spec lab.Spec,
	prepare func(context.Context, *site) (trial, error)) error {
	baseline, current := b.bothBuilds(row21, spec, nil)
	var trials [2]trial
	for i, x := range []contender{baseline, current} {
		s, err := b.startLab(ctx, x.name, x.spec)
		if err != nil {
			return err
		}
		defer b.remove(s)
		if trials[i], err = prepare(ctx, s); err != nil {
			return err
		}
	}
	for round := range b.rounds {
		for _, run := range byTurns(round, trials[0], trials[1]) {
			if err := run(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *bencher) prepareTakeover(ctx context.Context, s *site) (trial, error) {
	m, err := b.newManyVolumes(s)
	if err != nil {
		return nil, err
	}
	return m.idleAndKill, m.growTo(ctx, volumeCounts[len(volumeCounts)-1])
}

func (m *manyVolumes) idleAndKill(ctx context.Context) error {
	// A node that is short of CPU time after its restart gets no volumes back for ten minutes.
	ctx, cancel := context.WithTimeout(ctx, stepMax+10*time.Minute)
	defer cancel()
	if err := m.measureIdle(ctx); err != nil {
		return err
	}
	node, err := m.follower(ctx)
	if err == nil {
		err = m.measureKill(ctx, node)
	}
	if err == nil {
		err = m.measureRestart(ctx, node)
	}
	if err == nil {
		err = m.awaitBalance(ctx)
	}
	if err != nil {
		return err
	}
	return m.site.look(ctx) // the node has new process IDs
}

func (b *bencher) prepareResync(ctx context.Context, s *site) (trial, error) {
	s.pids = nil // nodes will be killed
	r := resyncLab{b, &scaleLab{*s, &resyncCase}}
	return r.measureShare, r.overwrite(ctx)
}

// measureShare tells apart what hosts lose to the missing disk, and what to the copying.
func (s resyncLab) measureShare(ctx context.Context) error {
	var failed error
	rate := func() float64 {
		r, err := s.bench(ctx, &s.at.site, s.each, findLoad("d16").args(s.at.addresses[0], s.at.sizeBytes, s.each/3)...)
		if err != nil {
			failed = err
			return 0
		}
		return r.IOPS
	}
	if err := s.at.syncDisks(true); err != nil {
		return err
	}
	healthy, degraded := rate(), 0.0
	first, err := s.resyncAfter(ctx, func(ctx context.Context) error {
		degraded = rate()
		return errors.Join(s.pass(ctx, "write", s.at.sizeBytes/2), s.at.syncDisks(true))
	})
	if err != nil {
		return err
	}
	during := rate()
	st, err := s.at.lab.AskCluster(ctx)
	if err := errors.Join(failed, err); err != nil {
		return err
	}
	last := progressIn(st)
	if last.total == 0 {
		return errors.New("the resync ended before the reads did: choose a shorter --each")
	}
	s.tell("%s: %.0f IOPS, %.0f without one disk, %.0f during its resync", s.at.row, healthy, degraded, during)
	s.add(tableShare, s.at.row, "without one disk"+withRange, degraded/healthy)
	s.add(tableShare, s.at.row, "during its resync"+withRange, during/healthy)
	s.add(tableShare, s.at.row, figDuring, during)
	s.add(tableShare, s.at.row, "resync "+figMBps, last.mbpsSince(first))
	return s.awaitHealth(ctx)
}
