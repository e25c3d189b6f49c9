package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
)

var (
	onlyFlag    = flag.Bool("only", false, "TestSeed, TestManySeeds: seeds add no features to those of the flags")
	pairsFlag   = flag.Bool("pairs", false, "TestManySeeds: fail unless every permitted pair of features has met")
	featureFlag = map[featureSet]*bool{}
	withoutFlag cutKinds
)

func init() {
	for _, x := range features {
		featureFlag[x.id] = flag.Bool(x.name, false, "TestSeed, TestManySeeds: every run has this feature")
	}
	flag.Func("without", "power cuts do none of these: "+strings.Join(cutKindNames, ","), parseWithout)
}

func parseWithout(list string) error {
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(cutKindNames, name)
		if i < 0 {
			return fmt.Errorf("there is no %q", name)
		}
		withoutFlag |= 1 << i
	}
	return nil
}

func flaggedFeatures() (set featureSet) {
	for id, on := range featureFlag {
		if *on {
			set |= id
		}
	}
	return set
}

// earlierCombinations are the largest sets that seeds before genCombined can run, besides -shelves.
// In any other set, one mode would overwrite another.
var earlierCombinations = []featureSet{
	featRecover | featMove | featSnap, featForce | featMove, featMachines | featSnap, featRacks | featSnap,
	featRacks | featPredict, featClone | featRecover, featGroup | featRecover, featStand,
}

// require returns options with which a seed has all features of a set, or why it cannot.
func (o options) require(seed uint64, set featureSet) (options, error) {
	if o.combines(seed) {
		o.features |= set
		return o, o.features.conflictFor(seed)
	}
	if !slices.ContainsFunc(earlierCombinations, func(all featureSet) bool { return set&^(all|featShelves) == 0 }) {
		return o, fmt.Errorf("%s needs a seed of at least %d", set, firstSeeds[genCombined])
	}
	has := set.has
	o = modes{recover: has(featRecover), force: has(featForce), move: has(featMove), machines: has(featMachines),
		stand: has(featStand), snap: has(featSnap), clone: has(featClone), group: has(featGroup),
		racks: has(featRacks), predict: has(featPredict), shelves: has(featShelves)}.apply(o)
	if set &^= featShelves; set != 0 {
		o.flags = " " + set.String()
	}
	return o, nil
}

// meetings holds the features that took effect in each run.
type meetings []featureSet

func (m meetings) count(pair featureSet) (n int) {
	for _, set := range m {
		if set&pair == pair {
			n++
		}
	}
	return n
}

// missing returns the permitted pairs that have never met.
func (m meetings) missing() (pairs []featureSet) {
	for i, a := range features {
		for _, b := range features[:i] {
			if pair := a.id | b.id; a.chance > 0 && pair.conflict() == nil && m.count(pair) == 0 {
				pairs = append(pairs, pair)
			}
		}
	}
	return pairs
}

func (m meetings) String() string {
	var out strings.Builder
	out.WriteString("passed runs in which both features took effect (-: excluded)\n")
	for i, a := range features {
		fmt.Fprintf(&out, "%-8s", a.name)
		for _, b := range features[:i+1] {
			if pair := a.id | b.id; pair.conflict() == nil {
				fmt.Fprintf(&out, " %4d", m.count(pair))
			} else {
				out.WriteString("    -")
			}
		}
		out.WriteString("\n")
	}
	out.WriteString("        ")
	for _, x := range features {
		fmt.Fprintf(&out, " %4.4s", x.name)
	}
	fmt.Fprintf(&out, "\npermitted pairs that never met: %q", m.missing())
	return out.String()
}

func TestSeedsDrawEveryPermittedPair(t *testing.T) {
	var drawn meetings
	for i := range uint64(1000) {
		set := drawFeatures(firstSeeds[genReserve]+i, 0)
		if err := set.conflict(); err != nil {
			t.Fatal(err)
		}
		drawn = append(drawn, set)
	}
	if len(drawn.missing()) > 0 || len(drawn[:3].missing()) == 0 {
		t.Errorf("1000 seeds must draw all pairs, and three cannot:\n%s", drawn)
	}
}

func TestNoFeatureRemovesAFault(t *testing.T) {
	shapeOf := func(set featureSet) shape {
		return newShape(firstSeeds[genCombined], options{features: set, only: true})
	}
	for _, a := range features {
		for _, b := range features {
			both := shapeOf(a.id | b.id)
			for kind, rate := range shapeOf(a.id).rates {
				intended := faultKind(kind) == faultStorm && b.id == featGroup
				if rate > 0 && both.rates[kind] == 0 && !intended {
					t.Errorf("%s removes %q from %s", b.id, faultNames[kind], a.id)
				}
			}
		}
	}
}

func TestFlagsCombineOrAreRefused(t *testing.T) {
	earlier, combined := firstSeeds[genSendQueue], firstSeeds[genCombined]
	for _, c := range []struct {
		seed    uint64
		set     featureSet
		refused bool
	}{
		{earlier, featClone | featRecover | featShelves, false},
		{earlier, featClone | featMove, true},
		{earlier, featRacks | featRecover, true},
		{earlier, featDamage, true},
		{combined, featClone | featMove | featRacks | featRecover, false},
		{combined, featForce | featSnap, true},
		{firstSeeds[genSalvage], featForce | featSnap, false},
	} {
		o, err := options{}.require(c.seed, c.set)
		if (err != nil) != c.refused {
			t.Errorf("seed %d with %s: %v", c.seed, c.set, err)
		}
		if got := newShape(c.seed, o).features; c.seed == combined && got&c.set != c.set {
			t.Errorf("seed %d with %s has %s", c.seed, c.set, got)
		}
	}
}

// TestCombinedSeeds runs seeds with their own choice of features.
func TestCombinedSeeds(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	var total totals
	for i := range uint64(8) {
		total.run(t, firstSeeds[genCombined]+i, options{})
	}
	total.expect(t, "snapshot read", "consistent state read", "clone with 1 ancestors", "cluster recovered")
}
