package main

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"clade/aoe/initiator/bench"
)

const (
	volumeBytes = 1 << 30
	spanBytes   = 256 << 20 // the part of the volume that loads use

	// filledCacheBytes is a cache that fills during the warm-up, like that of a node in service.
	// While a cache grows, page faults take up to 40 % of the core loop's time.
	filledCacheBytes = 64 << 20

	coldTime   = 600 * time.Millisecond  // of reads from disk: a fast target caches the whole span in a second
	warmTime   = 1500 * time.Millisecond // of load before a measurement
	newWarmUps = 3                       // on a new target: virtual machines fault in memory slowly
	coldTries  = 3

	// loadRepeated does not restart the nodes, so they remember what they have read before.
	loadRepeated = "sa"
)

// load is one way to use a volume.
type load struct {
	name  string // for --loads
	title string
	op    string // "read", "write" or "mixed"
	cold  bool   // all caches are emptied first
	large bool   // 1 MiB in sequence, instead of 4 KiB at random
	depth int
}

// loads are measured in this order.
var loads = []*load{
	{"sw", "1 MiB sequential write", "write", false, true, 4},
	{"sr", "1 MiB sequential read from memory", "read", false, true, 4},
	{"w1", "4 KiB write, qd 1", "write", false, false, 1},
	{"w16", "4 KiB write, qd 16", "write", false, false, 16},
	{"w64", "4 KiB write, qd 64", "write", false, false, 64},
	{"r1", "4 KiB read from memory, qd 1", "read", false, false, 1},
	{"r16", "4 KiB read from memory, qd 16", "read", false, false, 16},
	{"r64", "4 KiB read from memory, qd 64", "read", false, false, 64},
	{"d1", "4 KiB read from disk, qd 1", "read", true, false, 1},
	{"d16", "4 KiB read from disk, qd 16", "read", true, false, 16},
	{"d64", "4 KiB read from disk, qd 64", "read", true, false, 64},
	{"z4", "128 KiB random read from disk, qd 4", "read", true, true, 4},
	{"sd", "1 MiB sequential read from disk", "read", true, true, 4},
	{loadRepeated, "1 MiB sequential read from disk, repeated", "read", true, true, 4},
}

// extraLoads are measured only when two builds are compared, or for the manual.
var extraLoads = []*load{
	{"s1", "1 MiB sequential read from disk, qd 1", "read", true, true, 1},
	{"m1", "1 MiB random read from disk, qd 1", "read", true, true, 1},
	{"scan", "8 KiB sequential read from disk, qd 1", "read", true, true, 1},
	{"mix", "4 KiB reads and writes, qd 16", "mixed", false, false, 16},
	{"mw", "1 MiB random write", "write", false, true, 4},
}

// patterns has the large loads that are not 1 MiB in sequence.
var patterns = map[string][]string{
	"z4":   {"--size", "128KiB", "--random"}, // the default record size of ZFS
	"m1":   {"--size", "1MiB", "--random"},
	"mw":   {"--size", "1MiB", "--random"},
	"scan": {"--size", "8KiB", "--sequential"},
}

func loadNames(extra ...*load) (names []string) {
	for _, l := range slices.Concat(loads, extra) {
		names = append(names, l.name)
	}
	return names
}

func findLoad(name string) *load {
	all := slices.Concat(loads, extraLoads, deepLoads)
	return all[slices.IndexFunc(all, func(l *load) bool { return l.name == name })]
}

// rate returns the figure by which targets are compared under this load.
func (l *load) rate() string {
	if l.large {
		return figMBps
	}
	return figIOPS
}

// appliesTo reports whether a row is measured under this load.
func (l *load) appliesTo(row string) bool {
	if l.name == loadRepeated && row == row10 { // it needs a second node
		return false
	}
	return !l.cold || !slices.Contains([]string{rowNull, rowVblade, rowRAM}, row)
}

// args returns the arguments of `clade bench`.
func (l *load) args(volume string, span uint64, warmUp time.Duration) []string {
	args := []string{volume, "--op", l.op, "--depth", fmt.Sprint(l.depth), "--span", fmt.Sprintf("%dB", span),
		"--warm-up", fmt.Sprint(warmUp.Seconds())}
	if pattern := patterns[l.name]; pattern != nil {
		return append(args, pattern...)
	}
	if l.large {
		args = append(args, "--size", "1MiB", "--sequential")
	}
	return args
}

// argsFor is args for all volumes of a site.
func (l *load) argsFor(s *site, warmUp time.Duration) []string {
	return append(l.args(s.addresses[0], l.span(s), warmUp), s.addresses[1:]...)
}

// fromDisk reports whether at least half of what was read came from a disk.
func fromDisk(r *bench.Result) bool { return r.DiskReadPerIO >= float64(r.SizeBytes)/2 }

// span returns the part of the volume that the load uses. A stream from disk has to outlast the
// measurement.
func (l *load) span(s *site) uint64 {
	if s.contents.cached {
		return filledCacheBytes / 8
	}
	if s.contents.aged || s.contents.whole || (l.cold && l.large) {
		return s.lab.Spec.SizeBytes
	}
	return spanBytes
}

// emptyCaches prepares a site for a measurement, if the load reads from disk.
func (b *bencher) emptyCaches(ctx context.Context, s *site, l *load) error {
	switch {
	case l.name == loadRepeated, l.cold && b.setup.noRestart && len(s.lab.Nodes) > 1:
		return s.emptyCachesOnline(ctx)
	case l.cold:
		return s.emptyCaches(ctx)
	}
	return nil
}

// measurement is the result of one load.
type measurement struct {
	*bench.Result
	coreUs        float64 // for each operation, in the busiest core loop
	sustainedIOPS float64 // of writes, if the time of their writeback is included
	rssBytes      int     // of the largest process; 0: unknown
}

// fillFor writes the part of the site's volumes that a load uses, unless that has been done.
func (b *bencher) fillFor(ctx context.Context, s *site, l *load) error {
	if s.contents.filled >= l.span(s) {
		return nil
	}
	if _, err := b.bench(ctx, s, fillTime, append(l.argsFor(s, newWarmUps*b.warmUp), "--fill")...); err != nil {
		return err
	}
	s.contents.filled = l.span(s)
	s.awaitWriteback(ctx)
	return nil
}

// measure runs a load on a site, and records the result.
func (b *bencher) measure(ctx context.Context, s *site, l *load) (*measurement, error) {
	if err := b.fillFor(ctx, s, l); err != nil {
		return nil, err
	}
	each, warmUp := b.each, b.warmUp
	if s.contents.aged {
		warmUp = 0
	}
	if l.cold {
		each = min(each, coldTime)
		warmUp = each / 3
	}
	for range coldTries {
		if err := b.emptyCaches(ctx, s, l); err != nil {
			return nil, fmt.Errorf("%s: emptying the caches: %w", s.row, err)
		}
		before, written := s.readCounters(ctx), s.writtenBytes()
		r, err := b.bench(ctx, s, each, l.argsFor(s, warmUp)...)
		if err != nil {
			return nil, err
		}
		if l.cold && !fromDisk(r) { // pages that were being written have stayed in memory
			continue
		}
		ended := time.Now()
		after := s.readCounters(ctx)
		seconds := after.at.Sub(before.at).Seconds()
		b.note(l, s.row, r)
		b.add(l.title, s.row, "bytes allocated", (after.bytes-before.bytes)/(r.IOPS*seconds))
		b.add(l.title, s.row, "GCs per second", (after.collections-before.collections)/seconds)
		coreUs := known(after.busiestCore(before)) * 1e6 / (r.IOPS * (each + warmUp).Seconds())
		b.add(l.title, s.row, "core loop µs", coreUs)
		busyCores := (known(r.TargetUsPerIO)+r.ClientUsPerIO)*r.IOPS/1e6 + r.Others
		b.add(l.title, s.row, "cores busy %", 100*busyCores/float64(runtime.NumCPU()))
		m := &measurement{Result: r, coreUs: coreUs}
		m.rssBytes, _ = largestRSS(s.pids)
		if l.op != "read" {
			b.add(l.title, s.row, "disks busy %", 100*(after.diskSeconds-before.diskSeconds)/(each+warmUp).Seconds())
			deferred := time.Since(ended) + s.awaitWriteback(ctx)
			ops := r.IOPS * (each + warmUp).Seconds()
			m.sustainedIOPS = ops / (each + warmUp + deferred).Seconds()
			b.add(l.title, s.row, figWrittenInAll, known(s.writtenBytes()-written)/ops/float64(r.SizeBytes))
		}
		return m, nil
	}
	return nil, fmt.Errorf("%s: %s: most reads were answered from memory", s.row, l.title)
}

// note records a result and logs it.
func (b *bencher) note(l *load, row string, r *bench.Result) {
	b.tell("%-34s %-34s %8s IOPS, CPU %s µs", row, l.title, number(r.IOPS), number(r.TargetUsPerIO))
	b.addRun(l.title, row, r)
}
