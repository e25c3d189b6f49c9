package main

import (
	"regexp"
	"slices"
	"testing"

	"clade/aoe/initiator/bench"
)

func (r *record) set(table, row, figure string, v float64) {
	r.add(table, row, figure, v)
	r.find(table, row, figure).Values = []float64{v}
}

// targetsRecord meets all goals.
func targetsRecord() *record {
	r := &record{}
	for _, l := range loads {
		for _, row := range allRows {
			r.addRun(l.title, row, &bench.Result{IOPS: 100_000, MBps: 2000, TargetUsPerIO: 4,
				Latency: bench.Latency{P50: 100, P999: 300}})
		}
		r.set(l.title, rowVblade, figIOPS, 40_000)
	}
	r.set(findLoad("sr").title, row21, figIOPS, 200_000)
	r.set(findLoad("r64").title, row21, figIOPS, 200_000)
	r.set(findLoad(loadRepeated).title, row21, figRead, 1)
	for _, p := range diskProbes {
		r.set(tableDisk, p.title, figIOPS, 50_000)
		r.set(tableDisk, p.title, figP50, 200)
	}
	return r
}

// scaleRecord meets all goals.
func scaleRecord() *record {
	r := &record{}
	for _, c := range scaleCases {
		for figure, v := range map[string]float64{figRSS: 100, figOwned: 1, figShardMiB: 512} {
			r.set(tableFootprint, c.name, figure, v)
		}
		for _, l := range loads {
			r.addRun(l.title, c.name, &bench.Result{Latency: bench.Latency{P50: 100, P999: 500}})
			r.set(l.title, c.name, figEfficiency, 1)
		}
	}
	for _, kind := range []string{takeEmpty, takeFull, takeMany, takeSmall, takeLarge} {
		r.set(tableTakeover, kind, figStall, 600)
	}
	for _, row := range []string{rowNoLoad, rowLight, "reads from memory", "reads from disks", "writes"} {
		for _, figure := range []string{figMBps, figWithout, figDuring, figP50Without, figP50During} {
			r.set(tableResync, row, figure, 1000)
			r.set(tableScrub, row, figure, 1000)
		}
	}
	r.set(tableDisk, probeBigWrite.title, figMBps, 1500)
	r.set(tableDisk, probeCopy.title, figMBps, 800)
	return r
}

// sustainedRecord meets all goals.
func sustainedRecord() *record {
	r := &record{}
	for _, l := range loads {
		for _, row := range sustainedBenchmark.rows {
			r.addRun(l.title, row, &bench.Result{IOPS: 1000, SizeBytes: 10, DiskWritePerIO: 16})
		}
	}
	return r
}

// boundary gives two values of a cell, between which the verdict of a goal changes.
type boundary struct {
	goal               string // a regular expression
	table, row, figure string // a load's name stands for its table
	met, missed        float64
}

// checkGoals checks that a record meets all goals, that an empty one meets none, and the
// boundaries.
func checkGoals(t *testing.T, good func() *record, judge func(*record) []goal, boundaries []boundary) {
	for want, r := range map[string]*record{"met": good(), "not measured": {}} {
		for _, g := range judge(r) {
			if g.verdict() != want {
				t.Errorf("%+v: %s, want %s", g, g.verdict(), want)
			}
		}
	}
	for _, b := range boundaries {
		if slices.Contains(loadNames(), b.table) {
			b.table = findLoad(b.table).title
		}
		for want, v := range map[string]float64{"met": b.met, "MISSED": b.missed} {
			r := good()
			r.set(b.table, b.row, b.figure, v)
			goals, pattern := judge(r), regexp.MustCompile(b.goal)
			i := slices.IndexFunc(goals, func(g goal) bool { return pattern.MatchString(g.text) })
			if i < 0 || goals[i].verdict() != want {
				t.Errorf("%+v: goal %d is not %s with %g", b, i, want, v)
			}
		}
	}
}

func TestTargetGoals(t *testing.T) {
	checkGoals(t, targetsRecord, targetGoals, []boundary{
		{"write, qd 1, relative to the disk", "w1", row21, figIOPS, 14_701, 14_699},
		{"write, qd 16, relative to the disk", "w16", row21, figIOPS, 34_001, 33_999},
		{"write, qd 64, relative to the disk", "w64", row21, figIOPS, 94_001, 93_999},
		{"1: 4 KiB.*memory, qd 16, relative to the null", "r16", row21, figIOPS, 78_001, 77_999},
		{"sequential write", "sw", row21, figIOPS, 32_001, 31_999},
		{"sequential read", "sr", row21, figIOPS, 150_000, 149_999},
		{"repeated stream", loadRepeated, row21, figRead, 1.1, 1.11},
		{"MTU 1500: 4 KiB write, qd 64", "w64", row21Small, figIOPS, 75_000, 74_999},
		{"latency .* fdatasync", "w1", row21, figP50, 300, 301},
		{"memory, qd 1, relative to vblade", "r1", rowRAM, figIOPS, 40_000, 39_999},
		{"memory, qd 1, relative to null", "r1", rowRAM, figIOPS, 75_000, 74_999},
		{"write, qd 64, relative to vblade", "w64", rowRAM, figIOPS, 48_000, 47_999},
		{"CPU .* write, qd 64", "w64", row21, figCPU, 52, 53},
		{"CPU .* memory, qd 64", "r64", row21, figCPU, 6.4, 6.5},
		{"CPU .* disk, qd 64", "d64", row21, figCPU, 34, 35},
		{`4\+2: 4 KiB write, qd 1,`, "w1", row42, figIOPS, 85_000, 84_999},
		{`4\+2: 4 KiB write, qd 64,`, "w64", row42, figIOPS, 60_000, 59_999},
		{`2\+1: p99.9 .* write`, "w16", row21, figP999, 1000, 1001},
	})
}

func TestScaleGoals(t *testing.T) {
	checkGoals(t, scaleRecord, scaleGoals, []boundary{
		{"16 volumes: writes per CPU second", "w16", "16 volumes", figEfficiency, 0.75, 0.74},
		{"9 nodes: reads per CPU second", "r16", "9 nodes", figEfficiency, 0.75, 0.74},
		{"reads .* same cluster", "r16", "2 nodes on a machine, both busy against one", figEfficiency, 0.8, 0.79},
		{"takeover of " + takeFull, tableTakeover, takeFull, figStall, 1200, 1201},
		{"takeover of " + takeLarge, tableTakeover, takeLarge, figStall, 100, 1201},
		{"1 TiB: memory", tableFootprint, "1 TiB", figRSS, 132, 133},
		{"p99.9 of a 4 KiB read", "r16", caseBase, figP999, 1000, 1001},
		{"reads from memory during a resync", tableResync, "reads from memory", figDuring, 600, 599},
		{"reads from disks during a resync", tableResync, "reads from disks", figDuring, 600, 599},
		{"writes during a resync", tableResync, "writes", figDuring, 600, 599},
		{"resync beside 100 reads", tableResync, rowLight, figMBps, 750, 749},
		{"median latency of 100 reads", tableResync, rowLight, figP50During, 2000, 2001},
		{"resync beside writes", tableResync, "writes", figMBps, 250, 249},
		{"writes during a scrub", tableScrub, "writes", figDuring, 700, 699},
		{"idle cluster.*random overwrite", tableResync, rowNoLoad, figMBps, 750, 749},
		{"idle cluster.*two reads", tableResync, rowNoLoad, figMBps, 400, 399},
	})
	r := scaleRecord()
	r.set(tableFootprint, "16 volumes", figOwned, 6)
	r.set(tableFootprint, "16 volumes", figShardMiB, 512+512*1024)
	if g := memoryGoal(r, "16 volumes"); g.limit != 2*(5*64+8)+32 {
		t.Errorf("five more volumes and 512 GiB more of shards: %+v", g)
	}
}

func TestSustainedGoals(t *testing.T) {
	checkGoals(t, sustainedRecord, sustainedGoals, []boundary{
		{"bytes written", "sw", rowPlain, figWritten, 1.65, 1.66},
		{"^thin", "w16", "thin", figIOPS, 900, 899},
		{"^first writes", "w16", "first writes after a snapshot", figIOPS, 600, 599},
	})
}
