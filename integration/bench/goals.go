package main

import (
	"fmt"
	"math"
)

// timesCeph lists the wanted multiples of Ceph's rates. rate is what Ceph had on the machine on
// which the goals were set, and stands in if Ceph is not measured.
var timesCeph = []struct {
	load        string
	times, rate float64
}{
	{"w1", 6, 158}, {"w16", 20, 343}, {"w64", 40, 520}, {"r1", 24, 777}, {"r16", 30, 1723}, {"r64", 27, 2380},
	{"sw", 2, 143}, {"sr", 2, 412},
}

// ofWire is the wanted share of the null target's reads. On that machine ggaoed, the fastest other
// AoE target, had 0.94, 0.60 and 0.80 at the depths 1, 16 and 64.
const ofWire = 0.75

// targetGoals judges the benchmark "targets". The limits were set about a fifth below the measured
// values, so that a regression shows.
func targetGoals(r *record) (goals []goal) {
	for _, c := range timesCeph {
		l := findLoad(c.load)
		ceph, source := r.get(l.title, rowCeph, l.rate()), "in this run"
		if math.IsNaN(ceph) {
			ceph, source = c.rate, "on another machine"
		}
		goals = append(goals, atLeast(c.times*ceph, r.get(l.title, row21, l.rate()), l.rate(),
			fmt.Sprintf("%s: %s, %g times Ceph's rate %s", row21, l.title, c.times, source)))
	}
	share := func(row, reference, load string, least float64) goal {
		l := findLoad(load)
		return atLeast(least, r.ratio(l.title, row, reference, l.rate()), "x",
			fmt.Sprintf("%s: %s, relative to %s", row, l.title, reference))
	}
	cpu := func(load string, most float64) goal {
		l := findLoad(load)
		return atMost(most, r.get(l.title, row21, figCPU), "µs", row21+": CPU of all processes for a "+l.title)
	}
	return append(goals,
		share(row21Small, row21, "w1", 0.75), share(row21Small, row21, "w16", 0.75),
		share(row21Small, row21, "w64", 0.75),
		atMost(1.5*r.get(tableDisk, probeAppend3.title, figP50), r.get(findLoad("w1").title, row21, figP50), "µs",
			row21+": latency of a 4 KiB write at qd 1, against 1.5 appends with fdatasync, three in parallel"),
		share(rowRAM, rowVblade, "r1", 1), share(rowRAM, rowVblade, "r16", 1.6), share(rowRAM, rowVblade, "r64", 2),
		share(rowRAM, rowNull, "r1", ofWire), share(rowRAM, rowNull, "r16", ofWire),
		share(rowRAM, rowNull, "r64", ofWire),
		share(rowRAM, rowVblade, "w16", 1), share(rowRAM, rowVblade, "w64", 1.2),
		cpu("w64", 40), cpu("r64", 5), cpu("d64", 26),
		share(row42, row12, "w1", 0.85), share(row42, row12, "w64", 0.6),
		tailGoal(r, rowRAM, "w16"), tailGoal(r, rowRAM, "r16"), tailGoal(r, row21, "w16"), tailGoal(r, row21, "r16"))
}

func tailGoal(r *record, row, load string) goal {
	title := findLoad(load).title
	return atMost(10, r.get(title, row, figP999)/r.get(title, row, figP50), "x",
		fmt.Sprintf("%s: p99.9 of a %s, relative to its median", row, title))
}
