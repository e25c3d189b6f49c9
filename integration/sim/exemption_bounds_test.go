package sim

import (
	"cmp"
	"fmt"
	"math"
	"testing"
)

// rarePercent bounds the share of runs that use an exemption, unless usualPercent lists it.
const rarePercent = 4

// usualPercent has the bounds of the exemptions that follow from common faults and operations. They
// apply to seeds that choose their own features. TestManySeeds prints the actual numbers.
var usualPercent = map[exemption]float64{
	repeatedAnswer: 15,
	formerCopy:     30,
	stoppedClock:   25,
	lostData:       20,
	oldData:        10,
	remadeVolume:   75,
	deletedVolume:  35,
	rottenJournal:  25,
	laterMember:    15,
	untrustedDisk:  70,
	noWorkspace:    20,
}

// restorePercent replaces usualPercent for seeds with restores, most of which may fork.
var restorePercent = map[exemption]float64{remadeVolume: 30, untrustedDisk: 35, twoHistories: 80, needsBackup: 15}

// cutPercent does the same for seeds with lost caches or images, some of which end with a loss.
var cutPercent = map[exemption]float64{repeatedAnswer: 15, stoppedClock: 25, remadeVolume: 75, deletedVolume: 35,
	laterMember: 15, untrustedDisk: 75, lostData: 15, leakedBlock: 10}

// boundPercent returns the bound of an exemption in runs that must have some features. If the
// exemption needs a feature that one seed in four draws, it becomes four times as common.
func boundPercent(e exemption, required featureSet) float64 {
	bounds := usualPercent
	if required.has(featRestore) {
		bounds = restorePercent
	}
	if required.has(featCuts) {
		bounds = cutPercent
	}
	percent := cmp.Or(bounds[e], rarePercent)
	for _, f := range features {
		if required.has(f.id) && f.chance > 0 {
			percent /= f.chance
		}
	}
	return percent
}

// excessiveExemptions describes the exemptions that too many runs have used. Any change to the
// product gives the seeds new histories, so an excess counts only if chance cannot explain it.
func (total *totals) excessiveExemptions(required featureSet) (excesses []string) {
	for e := range exemptionKinds {
		runs, percent := total.exemptRuns[e], boundPercent(e, required)
		if percent < 100 && chanceOfAtLeast(runs, total.seeds, percent/100) < 1e-6 {
			excesses = append(excesses, fmt.Sprintf("%d of %d runs use the exemption %q, whose bound is %.0f%%",
				runs, total.seeds, exemptionNames[e], percent))
		}
	}
	return excesses
}

func (total *totals) checkExemptions(t *testing.T) {
	t.Helper()
	if *onlyFlag || *lossyFlag || *stepFlag != 1 {
		t.Log("exemptions are not bounded: these runs are no random sample")
		return
	}
	for _, excess := range total.excessiveExemptions(flaggedFeatures()) {
		t.Error(excess)
	}
}

// chanceOfAtLeast returns the probability of k or more hits in n trials that each hit with p.
func chanceOfAtLeast(k, n int, p float64) (sum float64) {
	logChance := float64(n) * math.Log(p) // of exactly this many hits
	for hits := n; hits >= k; hits-- {
		sum += math.Exp(logChance)
		logChance += math.Log(float64(hits) / float64(n-hits+1) * (1 - p) / p)
	}
	return sum
}

func TestEveryExemptionHasABound(t *testing.T) {
	var required featureSet
	excessive := func(e exemption, runs, seeds int) bool {
		var total totals
		for i := range seeds {
			r := &result{exempt: new(exemptions)}
			r.exempt.when(e, i < runs)
			total.add(r)
		}
		return len(total.excessiveExemptions(required)) > 0
	}
	for e := range exemptionKinds {
		if !excessive(e, 180, 200) || excessive(e, 4, 4) {
			t.Errorf("%q may apply to most runs, or a few runs exceed its bound", exemptionNames[e])
		}
	}
	if excessive(dueToGrow, 7, 16) || !excessive(dueToGrow, 8, 16) || !excessive(dueToGrow, 80, 1000) {
		t.Error("a rare exemption has the wrong bound")
	}
	required = featFull
	if excessive(dueToGrow, 160, 1000) || !excessive(dueToGrow, 240, 1000) || excessive(remadeVolume, 1000, 1000) {
		t.Error("a required feature scales the bounds wrongly")
	}
}
