package main

import (
	"context"
	"slices"
	"time"
)

// The rows of the benchmark "targets".
const (
	rowNull    = "null (wire alone)"
	rowVblade  = "vblade on tmpfs"
	rowRAM     = "Clade 1+0 on tmpfs"
	row10      = "Clade 1+0"
	row11      = "Clade 1+1"
	row21      = "Clade 2+1"
	row21Small = "Clade 2+1 at MTU 1500"
	row12      = "Clade 1+2"
	row42      = "Clade 4+2"
)

var (
	cladeRows = []string{rowRAM, row10, row11, row21, row21Small, row12, row42} // all but the first on disk
	allRows   = append([]string{rowNull, rowVblade}, cladeRows...)
)

var targetsBenchmark = benchmark{title: "Clade and other targets", each: 2 * time.Second, rounds: 2,
	rows: allRows, loads: loadNames(), measure: (*bencher).measureTargets, goals: targetGoals}

// measureTargets measures the targets in memory by turns, so that a disturbance affects them all,
// and then the others one by one. The disk itself is measured before and after.
func (b *bencher) measureTargets(ctx context.Context) {
	onDisk := slices.DeleteFunc(slices.Clone(cladeRows[1:]), func(row string) bool { return !b.wants(row) })
	measureDisk := func(rounds int) {
		if len(onDisk) > 0 {
			b.measureDisk(ctx, rounds, diskProbes...)
		}
	}
	measureDisk((b.rounds + 1) / 2)
	b.measureRows(ctx, rowNull, rowVblade, rowRAM)
	for _, row := range onDisk {
		b.measureRows(ctx, row)
	}
	measureDisk(b.rounds / 2)
	b.addRatios()
}

// measureRows starts the targets of some rows, and measures them by turns.
func (b *bencher) measureRows(ctx context.Context, rows ...string) {
	var sites []*site
	for _, row := range rows {
		if !b.wants(row) {
			continue
		}
		if s, err := b.start(ctx, row); b.ok(err) {
			defer b.remove(s)
			sites = append(sites, s)
		}
	}
	for _, l := range b.loads {
		for range b.rounds {
			for _, s := range sites {
				if l.appliesTo(s.row) {
					_, err := b.measure(ctx, s, l)
					b.ok(err)
				}
			}
		}
	}
}

func (b *bencher) start(ctx context.Context, row string) (*site, error) {
	switch row {
	case rowNull:
		return b.startNull(ctx)
	case rowVblade:
		return b.startVblade(ctx)
	}
	return b.startLab(ctx, row, b.shape(row))
}

// diskLimits maps a load to the probe whose rate no target on one disk can exceed. Writes at depth
// 1 are compared with one of three parallel appends, because the three nodes of a lab share a disk.
var diskLimits = map[string]diskProbe{"w1": probeAppend3, "w16": probeDsync16, "w64": probeDsync16,
	"d1": probeRead1, "d16": probeRead16, "d64": probeRead64, "sw": probeBigWrite}

// addRatios compares the rate of each row with the other targets and with the disk.
func (r *record) addRatios() {
	for _, l := range loads {
		limit := r.get(tableDisk, diskLimits[l.name].title, figIOPS)
		if l.name == "w1" {
			limit /= float64(probeAppend3.workers)
		}
		for _, row := range allRows {
			r.add(l.title, row, "of the wire", r.ratio(l.title, row, rowNull, figIOPS))
			r.add(l.title, row, "of vblade", r.ratio(l.title, row, rowVblade, figIOPS))
			if row != rowNull && row != rowVblade && row != rowRAM {
				r.add(l.title, row, "of the disk", r.get(l.title, row, figIOPS)/limit)
			}
		}
	}
}
