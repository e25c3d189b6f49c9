package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"clade/cluster/poll"
	"clade/integration/lab"
)

// resyncCase has a volume that takes long enough to copy.
var resyncCase = scaleCase{name: rowResync, nodes: 3, volumes: 1, sizeBytes: 2 * gib, macs: 1}

const (
	tableResync   = "Resync of a 1 GiB shard"
	tableScrub    = "Scrub of a 2 GiB volume"
	rowNoLoad     = "no load"
	rowLight      = "100 reads a second"
	figWithout    = "IOPS without"
	figDuring     = "IOPS during"
	figP50Without = "p50 µs without"
	figP50During  = "p50 µs during"

	resyncMax  = 90 * time.Second
	sampleTime = 700 * time.Millisecond // of one measurement of the hosts' rate
	samplesMax = 8
)

// hostLoad is a saturating load beside a resync or a scrub.
type hostLoad struct {
	title, op string
	spanBytes uint64
}

var hostLoads = []hostLoad{
	{"reads from memory", "read", scaleSpan}, {"reads from disks", "read", 2 * gib}, {"writes", "write", scaleSpan},
}

// resyncLab is the cluster on which resyncs and scrubs are measured.
type resyncLab struct {
	*bencher
	at *scaleLab
}

func (b *bencher) measureResync(ctx context.Context) error {
	b.measureDisk(ctx, b.rounds, probeBigWrite, probeBigRead, probeCopy)
	at, err := b.startCase(ctx, &resyncCase)
	if err != nil {
		return err
	}
	defer b.remove(&at.site)
	at.pids = nil // nodes will be killed, so their CPU time cannot be measured
	s := resyncLab{b, at}
	steps := []func(context.Context) error{s.overwrite, s.idleResync, s.lightResync, s.idleScrub}
	for _, l := range hostLoads {
		steps = append(steps, func(ctx context.Context) error { return s.busyResync(ctx, l) },
			func(ctx context.Context) error { return s.busyScrub(ctx, l) })
	}
	for range b.rounds {
		for _, step := range steps {
			if err := step(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// progress is how far a resync was at some time, in regions of 1 MiB.
type progress struct {
	at          time.Time
	done, total int
}

// progressIn returns a total of 0 if no resync runs.
func progressIn(st *lab.NodeStatus) progress {
	for i := range st.Volumes {
		for _, j := range st.Volumes[i].Resync {
			return progress{time.Now(), j.Done, j.Total}
		}
	}
	return progress{}
}

func (p progress) mbpsSince(first progress) float64 {
	return float64(p.done-first.done) * mib / p.at.Sub(first.at).Seconds() / 1e6
}

func (s resyncLab) noteRate(row string, first, last progress) {
	mbps := last.mbpsSince(first)
	s.tell("resync beside %s: %.0f MB/s", row, mbps)
	s.add(tableResync, row, figMBps, mbps)
}

// resyncAfter calls outage while a node that is not its owner is dead, restarts the node,
// and waits until its resync has begun.
func (s resyncLab) resyncAfter(ctx context.Context, outage func(context.Context) error) (first progress, err error) {
	ctx, cancel := context.WithTimeout(ctx, resyncMax)
	defer cancel()
	l := s.at.lab
	owner, err := lab.OwnerOf(ctx, l, 1)
	if err != nil {
		return first, err
	}
	victim := l.Nodes[0].Name
	if victim == owner {
		victim = l.Nodes[1].Name
	}
	if err := l.Do(lab.FaultKillAll, victim); err != nil {
		return first, err
	}
	err = lab.Await(ctx, l, "a stale disk", func(st *lab.NodeStatus) bool {
		return len(st.Volumes) == 1 && len(st.Volumes[0].Stale) == 1 && st.Volumes[0].Health == "degraded"
	})
	if err := errors.Join(err, outage(ctx), l.Do(lab.FaultRestart, victim)); err != nil {
		return first, err
	}
	err = lab.Await(ctx, l, "a resync", func(st *lab.NodeStatus) bool {
		first = progressIn(st)
		return first.total > 0
	})
	return first, err
}

// awaitHealth polls seldom: the usual interval would be a heavier load than the light one.
func (s resyncLab) awaitHealth(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, resyncMax)
	defer cancel()
	healthy := func(st *lab.NodeStatus) bool { return lab.IsHealthy(s.at.lab.Shape(), st) }
	return lab.AwaitEvery(ctx, s.at.lab, 200*time.Millisecond, "the end of the resync", healthy)
}

// finishResync waits for the end of a resync, and records its rate.
func (s resyncLab) finishResync(ctx context.Context, row string, first progress) error {
	err := s.awaitHealth(ctx)
	if err == nil {
		s.noteRate(row, first, progress{at: time.Now(), done: first.total})
	}
	return err
}

func (s resyncLab) idleResync(ctx context.Context) error {
	first, err := s.resyncAfter(ctx, s.overwrite)
	if err != nil {
		return err
	}
	return s.finishResync(ctx, rowNoLoad, first)
}

// lightResync measures a resync beside small reads all over the volume, and their latency.
func (s resyncLab) lightResync(ctx context.Context) error {
	latency := func(figure string, during func() error) error {
		us, err := s.at.lab.LightLoad(ctx, 1, int64(s.at.sizeBytes), 10*time.Millisecond, during)
		s.add(tableResync, rowLight, figure, median(us))
		return err
	}
	if err := latency(figP50Without, func() error { return poll.Pause(ctx, 2*time.Second) }); err != nil {
		return err
	}
	first, err := s.resyncAfter(ctx, s.overwrite)
	if err != nil {
		return err
	}
	return latency(figP50During, func() error { return s.finishResync(ctx, rowLight, first) })
}

// busyResync samples a load while a resync runs. A sample counts only if the resync outlasted it.
func (s resyncLab) busyResync(ctx context.Context, l hostLoad) error {
	undisturbed := func() error {
		// Writes are a third slower while disks write back their journals, as they do during a
		// resync.
		if l.op == "write" {
			if err := s.overwrite(ctx); err != nil {
				return err
			}
		}
		return s.sample(ctx, l, tableResync, figWithout, samplesMax/2, nil)
	}
	if err := undisturbed(); err != nil {
		return err
	}
	first, err := s.resyncAfter(ctx, s.overwrite)
	if err != nil {
		return err
	}
	var last progress
	err = s.sample(ctx, l, tableResync, figDuring, samplesMax, func() bool {
		st, err := s.at.lab.AskCluster(ctx)
		if !s.ok(err) || progressIn(st).total == 0 {
			return false
		}
		last = progressIn(st)
		return true
	})
	if err := errors.Join(err, s.awaitHealth(ctx)); err != nil {
		return err
	}
	if last.total == 0 {
		return fmt.Errorf("the resync ended before %s were measured", l.title)
	}
	s.noteRate(l.title, first, last)
	return undisturbed()
}

func (s resyncLab) idleScrub(ctx context.Context) error {
	const perByte = 1.5 // a scrub of 2+1 also reads the parity
	began := time.Now()
	_, err := s.at.lab.Scrub(ctx, 1)
	if err == nil {
		s.add(tableScrub, rowNoLoad, figMBps, perByte*float64(s.at.sizeBytes)/1e6/time.Since(began).Seconds())
	}
	return err
}

// busyScrub samples a load before, during and after continuous scrubbing.
func (s resyncLab) busyScrub(ctx context.Context, l hostLoad) error {
	before := s.sample(ctx, l, tableScrub, figWithout, samplesMax/2, nil)
	scrubbing, stop := context.WithCancel(ctx)
	var scrubs sync.WaitGroup
	scrubs.Go(func() {
		for scrubbing.Err() == nil {
			_, _ = s.at.lab.Scrub(scrubbing, 1) // if the command times out, the scrub continues
		}
	})
	during := s.sample(ctx, l, tableScrub, figDuring, samplesMax, nil)
	stop()
	scrubs.Wait()
	_, ended := s.at.lab.Scrub(ctx, 1) // waits for the last one
	return errors.Join(before, during, ended, s.sample(ctx, l, tableScrub, figWithout, samplesMax/2, nil))
}

// sample records the rate of a load n times, or until valid, if not nil, rejects a sample.
func (s resyncLab) sample(ctx context.Context, l hostLoad, table, figure string, n int, valid func() bool) error {
	if l.op == "read" && l.spanBytes == scaleSpan { // random reads would take seconds to fill the cache
		if err := s.pass(ctx, "read", scaleSpan); err != nil {
			return err
		}
	}
	for range n {
		r, err := s.bench(ctx, &s.at.site, sampleTime, s.at.addresses[0], "--op", l.op,
			"--span", fmt.Sprintf("%dB", l.spanBytes), "--total-depth", fmt.Sprint(scaleDepth))
		if err != nil || valid != nil && !valid() {
			return err
		}
		s.add(table, l.title, figure, r.IOPS)
	}
	return nil
}

func (s resyncLab) overwrite(ctx context.Context) error { return s.pass(ctx, "write", s.at.sizeBytes) }

// pass reads or writes the first bytes of the volume once.
func (s resyncLab) pass(ctx context.Context, op string, bytes uint64) error {
	_, err := s.bench(ctx, &s.at.site, fillTime, s.at.addresses[0], "--op", op, "--fill", "--size", "1MiB",
		"--depth", "4", "--span", fmt.Sprintf("%dB", bytes))
	return err
}
