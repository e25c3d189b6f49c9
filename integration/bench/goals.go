package main

import "fmt"

// ofCeiling lists the wanted rates, as multiples of each load's ceiling. Deep queues of writes can
// exceed the disk's rate, because they share journal writes.
var ofCeiling = []struct {
	load  string
	least float64
}{
	{"w1", 0.294}, {"w16", 0.68}, {"w64", 1.88}, {"sw", 0.64},
	{"r1", 0.888}, {"r16", 0.78}, {"r64", 1.053}, {"sr", 1.5},
}

// ceiling returns the rate of what limits a load: the disk for writes, and the network for reads.
func (l *load) ceiling(r *record) (iops float64, name string) {
	if l.op == "write" {
		return r.get(tableDisk, diskLimits[l.name].title, figIOPS), "the disk"
	}
	return r.get(l.title, rowNull, figIOPS), "the null target"
}

// ofWire is the wanted share of the null target's reads. ggaoed, the fastest other AoE target,
// had 0.94, 0.60 and 0.80 at the depths 1, 16 and 64.
const ofWire = 0.75

// targetGoals judges the benchmark "targets". Each goal is a ratio within one run.
func targetGoals(r *record) (goals []goal) {
	for _, c := range ofCeiling {
		l := findLoad(c.load)
		limit, name := l.ceiling(r)
		goals = append(goals, atLeast(c.least, r.get(l.title, row21, figIOPS)/limit, "x",
			fmt.Sprintf("%s: %s, relative to %s", row21, l.title, name)))
	}
	share := func(row, reference, load string, least float64) goal {
		l := findLoad(load)
		return atLeast(least, r.ratio(l.title, row, reference, l.rate()), "x",
			fmt.Sprintf("%s: %s, relative to %s", row, l.title, reference))
	}
	cpu := func(load, reference string, most float64) goal {
		title, wire := findLoad(load).title, r.get(findLoad(reference).title, rowNull, figCPU)
		return atMost(most, r.get(title, row21, figCPU)/wire, "x",
			row21+": CPU of all processes for a "+title+", relative to the null target")
	}
	return append(goals,
		share(row21Small, row21, "w1", 0.75), share(row21Small, row21, "w16", 0.75),
		share(row21Small, row21, "w64", 0.75),
		atMost(1.5, r.get(findLoad("w1").title, row21, figP50)/r.get(tableDisk, probeAppend3.title, figP50), "x",
			row21+": latency of a 4 KiB write at qd 1, relative to appends with fdatasync, three in parallel"),
		share(rowRAM, rowVblade, "r1", 1), share(rowRAM, rowVblade, "r16", 1.6), share(rowRAM, rowVblade, "r64", 2),
		share(rowRAM, rowNull, "r1", ofWire), share(rowRAM, rowNull, "r16", ofWire),
		share(rowRAM, rowNull, "r64", ofWire),
		share(rowRAM, rowVblade, "w16", 1), share(rowRAM, rowVblade, "w64", 1.2),
		cpu("w64", "w64", 13), cpu("r64", "r64", 1.6), cpu("d64", "r64", 8.5),
		atMost(1.1, r.get(findLoad(loadRepeated).title, row21, figRead), "x",
			row21+": bytes read from disk for each byte of a repeated stream"),
		share(row42, row12, "w1", 0.85), share(row42, row12, "w64", 0.6),
		tailGoal(r, rowRAM, "w16"), tailGoal(r, rowRAM, "r16"), tailGoal(r, row21, "w16"), tailGoal(r, row21, "r16"))
}

func tailGoal(r *record, row, load string) goal {
	title := findLoad(load).title
	return atMost(10, r.get(title, row, figP999)/r.get(title, row, figP50), "x",
		fmt.Sprintf("%s: p99.9 of a %s, relative to its median", row, title))
}
