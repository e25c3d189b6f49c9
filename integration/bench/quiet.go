package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"clade/cluster/daemon/offload"
	"clade/integration/lab"
	"clade/integration/lab/outside"
)

// Each volume has a host of its own with one request in flight, and has shards on all disks.
var quietBenchmark = benchmark{title: "Many quiet volumes on many disks", each: 4 * time.Second, rounds: 4,
	rows: []string{rowWide, rowNarrow, rowHardDisks, rowThin, rowWideAoE, rowOffloading,
		rowThousand, rowReaders},
	defaultRows: []string{rowWide}, measure: (*bencher).compareQuiet,
	goals: quietGoals, baseline: baselineRequired}

const (
	rowWide       = "96 volumes on 24 disks"
	rowNarrow     = "96 volumes on 3 disks"
	rowHardDisks  = "48 volumes on 12 hard disks"
	rowThin       = "96 thin volumes"
	rowWideAoE    = "96 volumes over AoE"
	rowOffloading = "96 volumes, offloading"
	rowThousand   = "1000 volumes"
	rowReaders    = "24 readers"

	figGroupsBefore = "journal writes per write, before"
	figGroups       = "journal writes per write"
	figLatencyRatio = "median latency" + withRange
)

// A quietLoad says what each volume's host does.
type quietLoad struct {
	Title       string
	Bytes       int
	ReadPercent int
	PerSecond   float64 // 0: unlimited
	// Commits gives the first volume sequential writes of 8 KiB instead, and counts only them.
	Commits bool
	For     time.Duration
}

var (
	loadCommits     = quietLoad{Title: "commits beside light volumes", Commits: true}.mix(20)
	loadFullMix     = quietLoad{Title: "the mix, unlimited"}.mix(0)
	loadLightMix    = quietLoad{Title: "the mix, 20 a second"}.mix(20)
	loadRareMix     = quietLoad{Title: "the mix, 4 a second"}.mix(4)
	loadFullWrites  = quietLoad{Title: "4 KiB writes, unlimited", Bytes: 4 << 10}
	loadQuietWrites = quietLoad{Title: "two writes a second", Bytes: 4 << 10, PerSecond: 2}
	loadFullReads   = quietLoad{Title: "4 KiB reads, unlimited", Bytes: 4 << 10, ReadPercent: 100}
	allQuietLoads   = []quietLoad{loadCommits, loadFullMix, loadFullWrites, loadLightMix, loadQuietWrites}
)

// mix returns the load with 70 % reads of 16 KiB.
func (l quietLoad) mix(perSecond float64) quietLoad {
	l.Bytes, l.ReadPercent, l.PerSecond = 16<<10, 70, perSecond
	return l
}

type quietCase struct {
	volumes, disksEach   int
	volumeBytes          uint64 // if set, the volumes are filled, and exceed the caches
	thin, hardDisks, aoe bool
	loop                 outside.Loop
	loads                []quietLoad
}

var quietCases = map[string]quietCase{
	rowWide:      {volumes: 96, disksEach: 8, loads: allQuietLoads},
	rowNarrow:    {volumes: 96, disksEach: 1, loads: []quietLoad{loadCommits}},
	rowHardDisks: {volumes: 48, disksEach: 4, hardDisks: true, loads: []quietLoad{loadRareMix}},
	rowThin:      {volumes: 96, disksEach: 8, thin: true, loads: []quietLoad{loadCommits, loadQuietWrites}},
	rowWideAoE:   {volumes: 96, disksEach: 8, aoe: true, loads: []quietLoad{loadCommits, loadFullMix}},
	rowOffloading: {volumes: 96, disksEach: 8, loads: []quietLoad{loadCommits, loadFullMix},
		loop: outside.Loop{Offload: offload.AsIfIdle, Slowdown: 10}},
	rowReaders:  {volumes: 24, disksEach: 1, volumeBytes: 32 * mib, loads: []quietLoad{loadFullReads}},
	rowThousand: {volumes: 1000, disksEach: 2, loads: []quietLoad{loadQuietWrites}},
}

func quietGoals(r *record) []goal {
	return []goal{
		atMost(8, r.get(rowWide, loadQuietWrites.Title, figGroups), "", "journal writes for a quiet volume's write"),
	}
}

func (b *bencher) compareQuiet(ctx context.Context) {
	for _, row := range b.rows {
		b.ok(b.compareQuietRow(ctx, row))
	}
}

func (b *bencher) compareQuietRow(ctx context.Context, row string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := quietCases[row]
	var sides []*quietHosts // before, and now
	for _, binary := range []string{b.against, b.binary} {
		spec := lab.Spec{NoSAN: !c.aoe, Slots: 1, SizeBytes: idleVolumeBytes, Disks: c.disksEach, DiskBytes: 8 << 30,
			Binary: binary}
		spec.HardDisks, spec.Loop = c.hardDisks, c.loop
		if c.volumeBytes > 0 {
			spec.CacheBytes = filledCacheBytes
		}
		s, err := b.startLab(ctx, row, spec)
		if err != nil {
			return err
		}
		defer b.remove(s)
		hosts, err := b.startQuietHosts(ctx, s, c)
		if err != nil {
			return err
		}
		sides = append(sides, hosts)
	}
	for _, l := range c.loads {
		l.For = b.each
		for round := range b.rounds {
			if err := b.measureQuietPair(ctx, row, l, round, sides); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *bencher) measureQuietPair(ctx context.Context, row string, l quietLoad, round int, sides []*quietHosts) error {
	before, now := sides[0], sides[1]
	results := map[*quietHosts]quietResult{}
	for _, h := range byTurns(round, before, now) {
		groups, seconds := h.site.journalWrites(ctx), cpuTime(h.site.pids)
		r, err := h.run(ctx, l)
		if err != nil {
			return fmt.Errorf("%s: %s: %w", row, l.Title, err)
		}
		r.cpuSeconds = (cpuTime(h.site.pids) - seconds) / r.requests
		r.groups = (h.site.journalWrites(ctx) - groups) / r.writes
		results[h] = r
		b.tell("%-32s %8s requests, %.1f journal writes per write", l.Title, number(r.requests), r.groups)
		h.site.awaitWriteback(ctx)
	}
	if l.PerSecond == 0 || l.Commits {
		b.add(row, l.Title, figRateRatio, results[now].requests/results[before].requests)
	}
	b.add(row, l.Title, figLatencyRatio, results[now].medianNs/results[before].medianNs)
	if !l.Commits { // its counts omit the other volumes
		b.add(row, l.Title, figCPURatio, results[now].cpuSeconds/results[before].cpuSeconds)
		b.add(row, l.Title, figGroupsBefore, results[before].groups)
		b.add(row, l.Title, figGroups, results[now].groups)
	}
	return nil
}

// journalWrites returns the number of durable writes to all journals so far.
func (s *site) journalWrites(ctx context.Context) (sum float64) {
	for _, node := range s.liveNodes() {
		metrics, _ := s.lab.Metrics(ctx, node) // a node that fails also fails the load
		for line := range strings.Lines(string(metrics)) {
			if fields := strings.Fields(line); strings.HasPrefix(line, "clade_disk_sync_seconds_count") {
				count, _ := strconv.ParseFloat(fields[len(fields)-1], 64)
				sum += count
			}
		}
	}
	return sum
}
