package main

import "fmt"

func scaleGoals(r *record) (goals []goal) {
	add := func(more ...goal) { goals = append(goals, more...) }
	for _, c := range scaleCases[1:] {
		least, reference := 0.75, "the base case"
		if c.perMachine > 1 { // the nodes of a machine share its interface
			least = 0.8
		}
		if c.ofOne() {
			reference = "one volume of the same cluster"
		}
		for _, l := range []*load{findLoad("r16"), findLoad("w16")} {
			add(atLeast(least, r.get(l.title, c.name, figEfficiency), "x",
				fmt.Sprintf("%s: %ss per CPU second, relative to %s", c.name, l.op, reference)))
		}
		if c.own {
			add(memoryGoal(r, c.name))
		}
	}
	for _, kind := range []string{takeFull, takeMany, takeSmall, takeLarge} {
		add(atMost(2, r.ratio(tableTakeover, kind, takeEmpty, figStall), "x",
			"takeover of "+kind+", relative to "+takeEmpty))
	}
	add(tailGoal(r, caseBase, "r16"), tailGoal(r, caseBase, "w16"))

	ofIdle := func(row string, least float64) goal {
		return atLeast(least, r.ratio(tableResync, row, rowNoLoad, figMBps), "x",
			"resync beside "+row+", relative to its idle rate")
	}
	during := func(table, row string) float64 { return r.get(table, row, figDuring) / r.get(table, row, figWithout) }
	slowdown := r.get(tableResync, rowLight, figP50During) / r.get(tableResync, rowLight, figP50Without)
	add(ofIdle(rowLight, 0.75),
		atMost(2, slowdown, "x", "median latency of "+rowLight+" during a resync, relative to before"))
	for _, l := range hostLoads {
		add(atLeast(0.6, during(tableResync, l.title), "x", l.title+" during a resync, relative to before"),
			ofIdle(l.title, 0.25),
			atLeast(0.7, during(tableScrub, l.title), "x", l.title+" during a scrub, relative to before"))
	}
	for _, probe := range []diskProbe{probeCopy, probeBigWrite} {
		add(atLeast(0.5, r.get(tableResync, rowNoLoad, figMBps)/r.get(tableDisk, probe.title, figMBps), "x",
			"resync on an idle cluster, relative to the disk: "+probe.title))
	}
	return goals
}

// memoryGoal limits how much larger a case's largest process is than the base case's. The limit
// follows docs/dev/architecture.md: a stripe cache for each additional volume and 16 bytes for each
// additional MiB of shards. It is doubled, because the collector may leave as much garbage.
func memoryGoal(r *record, name string) goal {
	const volumeCacheMiB, bytesPerMiB, noiseMiB = 64, 16, 32
	more := func(figure string) float64 {
		return r.get(tableFootprint, name, figure) - r.get(tableFootprint, caseBase, figure)
	}
	needed := volumeCacheMiB*max(more(figOwned), 0) + bytesPerMiB*max(more(figShardMiB), 0)/mib
	return atMost(2*needed+noiseMiB, more(figRSS), "MiB", name+": memory of the largest process, above the base case")
}
