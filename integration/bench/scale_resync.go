package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"clade/aoe/initiator/bench"
	"clade/integration/lab"
)

// The resync is of a cluster of its own, whose volume takes long enough to copy.
var resyncCase = scaleCase{name: "resync", key: "resync", nodes: 3, volumes: 1, sizeBytes: 2 * gib, macs: 1}

const (
	resyncMax  = 90 * time.Second
	sampleTime = 700 * time.Millisecond // of one foreground measurement; they are repeated
	samplesMax = 8
)

// resyncLoads are the foregrounds beside a resync or scrubbing. Of the reads, some are answered by memory, and others, all over the volume, mostly by
// disks.
var resyncLoads = []struct {
	name, op, title string
	spanBytes       uint64
}{
	{"r16", "read", "reads from memory", scaleSpan},
	{"a16", "read", "reads from disks", 2 * gib},
	{"w16", "write", "writes", scaleSpan},
}

// measureResync lets a disk go stale in all its regions and measures how fast it is filled again: without any load, and under one.
func (s *scaler) measureResync(ctx context.Context) error {
	if err := s.resyncLimits(); err != nil {
		return err
	}
	at, err := s.startCluster(ctx, &resyncCase)
	if err != nil {
		return err
	}
	defer s.remove(&at.site)
	s.tell("resync: filling the volume")
	if err := s.overwrite(ctx, at); err != nil {
		return err
	}
	s.result.Resync = resyncResult{MBps: map[string][]float64{}, Undisturbed: map[string][]float64{}, During: map[string][]float64{}}
	r := &s.result.Resync
	if err := s.oneResync(ctx, at, "", r); err != nil {
		return err
	}
	if err := s.lightResync(ctx, at, r); err != nil {
		return err
	}
	for _, l := range resyncLoads {
		if err := s.oneResync(ctx, at, l.name, r); err != nil {
			return err
		}
	}
	return s.measureScrub(ctx, at)
}

// measureScrub has the volume scrubbed: without any load, and again and again under one.
func (s *scaler) measureScrub(ctx context.Context, at *scaleLab) error {
	r := &s.result.Scrub
	*r = resyncResult{MBps: map[string][]float64{}, Undisturbed: map[string][]float64{}, During: map[string][]float64{}}
	began := time.Now()
	if _, err := at.lab.Scrub(ctx, 1); err != nil {
		return err
	}
	const perByte = 1.5 // of 2+1, which reads its parity as well
	r.MBps[""] = []float64{perByte * float64(at.sizeBytes) / 1e6 / time.Since(began).Seconds()}
	s.tell("scrubbing: %.0f MB/s", r.MBps[""][0])
	for _, l := range resyncLoads {
		if err := s.samples(ctx, at, l.name, r.Undisturbed, samplesMax/2); err != nil {
			return err
		}
		scrubbing, stop := context.WithCancel(ctx)
		var over sync.WaitGroup
		over.Go(func() {
			for scrubbing.Err() == nil {
				_, _ = at.lab.Scrub(scrubbing, 1) // it takes longer than the command may: then it continues, and is started again
			}
		})
		err := s.samples(ctx, at, l.name, r.During, samplesMax)
		stop()
		over.Wait()
		if _, quiet := at.lab.Scrub(ctx, 1); err == nil { // nothing of it is left
			err = quiet
		}
		if err == nil {
			err = s.samples(ctx, at, l.name, r.Undisturbed, samplesMax/2)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resyncLimits measures what the disk gives to one that writes large pieces.
func (s *scaler) resyncLimits() error {
	var probes []diskProbe
	for i := range diskProbes {
		if n := diskProbes[i].name; n == limitBigWrite || n == limitBigRead || n == limitCopy {
			probes = append(probes, diskProbes[i])
		}
	}
	found, err := measureLimits(s.dir, s.each, probes)
	s.result.Limits = append(s.result.Limits, found...)
	return err
}

// oneResync is one of them, under a load or none. The load ends before a long resync does.
func (s *scaler) oneResync(ctx context.Context, at *scaleLab, load string, r *resyncResult) error {
	ctx, cancel := context.WithTimeout(ctx, resyncMax)
	defer cancel()
	if load != "" {
		if err := s.undisturbed(ctx, at, load, r); err != nil {
			return err
		}
	}
	victim, err := at.makeStale(ctx, s)
	if err != nil {
		return err
	}
	if err := at.lab.Do(lab.FaultRestart, victim); err != nil {
		return err
	}
	var first, last resyncSeen
	if load != "" {
		first, last, err = s.besideLoad(ctx, at, load, r)
	} else if first, err = at.resyncNow(ctx); err == nil {
		err = at.awaitResyncEnd(ctx)
		last = resyncSeen{time.Now(), first.total, first.total}
	}
	if err == nil {
		err = lab.AwaitHealthy(ctx, at.lab)
	}
	if err != nil {
		return err
	}
	mbps := float64(last.done-first.done) * mib / last.at.Sub(first.at).Seconds() / 1e6
	s.tell("resync under %s: %d of %d MiB: %.0f MB/s", cmp.Or(load, "none"), last.done-first.done, first.total, mbps)
	r.MBps[load] = append(r.MBps[load], mbps)
	if load != "" {
		return s.undisturbed(ctx, at, load, r)
	}
	return nil
}

// The light load is 100 small reads a second, all over the volume.
const (
	lightLoad     = "light"
	lightTitle    = "100 reads a second"
	lightInterval = 10 * time.Millisecond
	lightAlone    = 2 * time.Second
)

// lightResync measures a whole resync beside the light load, and the load's latency before and
// during the resync.
func (s *scaler) lightResync(ctx context.Context, at *scaleLab, r *resyncResult) error {
	ctx, cancel := context.WithTimeout(ctx, resyncMax)
	defer cancel()
	medianDuring := func(f func() error) (float64, error) {
		us, err := at.lab.LightLoad(ctx, 1, int64(at.sizeBytes), lightInterval, f)
		return median(us), err
	}
	var err error
	if r.LightAloneUs, err = medianDuring(func() error { time.Sleep(lightAlone); return nil }); err != nil {
		return err
	}
	victim, err := at.makeStale(ctx, s)
	if err == nil {
		err = at.lab.Do(lab.FaultRestart, victim)
	}
	if err != nil {
		return err
	}
	first, err := at.resyncNow(ctx)
	if err != nil {
		return err
	}
	var took time.Duration
	r.LightDuringUs, err = medianDuring(func() error {
		err := at.awaitResyncEnd(ctx)
		took = time.Since(first.at)
		return err
	})
	if err != nil {
		return err
	}
	mbps := float64(first.total-first.done) * mib / took.Seconds() / 1e6
	s.tell("resync under %s: %.0f MB/s; median %.0f µs, before %.0f", lightTitle, mbps, r.LightDuringUs, r.LightAloneUs)
	r.MBps[lightLoad] = append(r.MBps[lightLoad], mbps)
	return nil
}

// undisturbed measures the foreground without a resync. Writes come after the volume was overwritten, as they do beside a resync: they are a third
// fewer then, for as long as disks put in place what their journals hold.
func (s *scaler) undisturbed(ctx context.Context, at *scaleLab, load string, r *resyncResult) error {
	if load == "w16" {
		if err := s.overwrite(ctx, at); err != nil {
			return err
		}
	}
	return s.samples(ctx, at, load, r.Undisturbed, samplesMax/2)
}

// overwrite writes all of the volume.
func (s *scaler) overwrite(ctx context.Context, at *scaleLab) error {
	return s.pass(ctx, at, "write", at.sizeBytes)
}

// pass reads or writes the first bytes of the volume once, in order.
func (s *scaler) pass(ctx context.Context, at *scaleLab, op string, bytes uint64) error {
	_, err := s.unwatched(ctx, at, fillTime, "--op", op, "--fill", "--size", "1MiB", "--depth", "4", "--span", fmt.Sprintf("%dB", bytes))
	return err
}

// unwatched runs clade bench without a look at the nodes' processes: one of them may have gone.
func (s *scaler) unwatched(ctx context.Context, at *scaleLab, each time.Duration, args ...string) (*bench.Result, error) {
	quiet := at.site
	quiet.pids = nil
	return s.bench(ctx, &quiet, each, append([]string{at.addresses[0]}, args...)...)
}

// resyncSeen is how far a resync was at some time, in regions of 1 MiB.
type resyncSeen struct {
	at          time.Time
	done, total int
}

// resyncNow waits until a resync is in progress and knows how much there is to copy.
func (at *scaleLab) resyncNow(ctx context.Context) (seen resyncSeen, err error) {
	err = lab.Await(ctx, at.lab, "a resync", func(st *lab.NodeStatus) bool {
		seen, _ = resyncOf(st)
		return seen.total > 0
	})
	return seen, err
}

// awaitResyncEnd asks for the status seldom. Asking as often as lab.Await does would be a heavier
// load than the light one.
func (at *scaleLab) awaitResyncEnd(ctx context.Context) error {
	for {
		time.Sleep(200 * time.Millisecond)
		st, err := at.lab.AskCluster(ctx)
		if err != nil {
			return err
		}
		if lab.IsHealthy(at.lab.Shape(), st) {
			return nil
		}
	}
}

// resyncOf finds the resync in a status.
func resyncOf(st *lab.NodeStatus) (resyncSeen, bool) {
	for i := range st.Volumes {
		for _, j := range st.Volumes[i].Resync {
			return resyncSeen{time.Now(), j.Done, j.Total}, true
		}
	}
	return resyncSeen{}, false
}

// besideLoad measures the foreground for as long as the resync runs, but not longer than samplesMax times; a measurement that it did not
// run through does not count.
func (s *scaler) besideLoad(ctx context.Context, at *scaleLab, load string, r *resyncResult) (first, last resyncSeen, err error) {
	if first, err = at.resyncNow(ctx); err != nil {
		return first, last, err
	}
	if err := s.warm(ctx, at, load); err != nil {
		return first, last, err
	}
	for range samplesMax {
		iops, err := s.sample(ctx, at, load)
		if err != nil {
			return first, last, err
		}
		st, err := at.lab.AskCluster(ctx)
		if err != nil {
			return first, last, err
		}
		seen, runs := resyncOf(st)
		if !runs {
			break
		}
		last = seen
		r.During[load] = append(r.During[load], iops)
	}
	if len(r.During[load]) == 0 {
		return first, last, errors.New("resync: it was over before the foreground was measured")
	}
	return first, last, nil
}

// makeStale kills a node that serves nothing and overwrites the volume. It returns the node.
func (at *scaleLab) makeStale(ctx context.Context, s *scaler) (string, error) {
	owner, err := lab.OwnerOf(ctx, at.lab, 1)
	if err != nil {
		return "", err
	}
	victim := at.lab.Nodes[0].Name
	if victim == owner {
		victim = at.lab.Nodes[1].Name
	}
	if err := at.lab.Do(lab.FaultKillAll, victim); err != nil {
		return "", err
	}
	err = lab.Await(ctx, at.lab, "a stale disk", func(st *lab.NodeStatus) bool {
		return len(st.Volumes) == 1 && len(st.Volumes[0].Stale) == 1 && st.Volumes[0].Health == "degraded"
	})
	if err != nil {
		return "", err
	}
	return victim, s.overwrite(ctx, at)
}

// warm has memory hold what the load reads, if that is all it reads: some seconds of random reads are needed for that else, which is what would be
// measured.
func (s *scaler) warm(ctx context.Context, at *scaleLab, load string) error {
	if load != "r16" {
		return nil
	}
	return s.pass(ctx, at, "read", scaleSpan)
}

// samples measures the foreground some times.
func (s *scaler) samples(ctx context.Context, at *scaleLab, load string, into map[string][]float64, n int) error {
	if err := s.warm(ctx, at, load); err != nil {
		return err
	}
	for range n {
		iops, err := s.sample(ctx, at, load)
		if err != nil {
			return err
		}
		into[load] = append(into[load], iops)
	}
	return nil
}

// sample measures the foreground once.
func (s *scaler) sample(ctx context.Context, at *scaleLab, load string) (float64, error) {
	var args []string
	for _, l := range resyncLoads {
		if l.name == load {
			args = []string{"--op", l.op, "--span", fmt.Sprintf("%dB", l.spanBytes), "--total-depth", fmt.Sprint(scaleDepth)}
		}
	}
	r, err := s.unwatched(ctx, at, sampleTime, args...)
	if err != nil {
		return 0, err
	}
	s.tell("foreground %s: %s IOPS, p99.9 %s µs", load, number(r.IOPS), number(r.Latency.P999))
	return r.IOPS, nil
}
