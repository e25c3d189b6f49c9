//go:build mutation

package replication

import (
	"strings"
	"testing"

	"clade/raid/rule"
)

// simulated lists the rules that have no story. Random histories notice their absence.
const simulated = "REPL_TORN REPL_NAME_LATE REPL_OFFER_STAYS REPL_DESCENDS REPL_KEEP REPL_FINAL REPL_BEHIND REPL_SAME"

// simulatedGroups lists rules of groups that random histories notice too.
const simulatedGroups = "G15 G16_WAIT G17 G17_FINISH G18 G19 G20 G21 G22 G22_CLOSED G22_JOINED"

// TestMutations: without any one of the rules, its story or a random history goes wrong.
func TestMutations(t *testing.T) {
	defer rule.SwitchOff("")
	for name, story := range stories {
		if rule.SwitchOff(name); tell(story) == "" {
			t.Errorf("%s is not noticed", name)
		}
	}
	for name, story := range groupStories {
		if rule.SwitchOff(name); tellOfGroup(story) == "" {
			t.Errorf("%s is not noticed", name)
		}
	}
	for name, story := range joinStories {
		if rule.SwitchOff(name); tellOfJoin(story) == "" {
			t.Errorf("%s is not noticed", name)
		}
	}
	for name := range strings.FieldsSeq("G23_EARLY G23_HISTORY G23_LATE") {
		if rule.SwitchOff(name); caught(regroupStory) == "" {
			t.Errorf("%s is not noticed", name)
		}
	}
	noticed(t, simulated, simulate)
	noticed(t, simulatedGroups, simulateGroup)
}

func noticed[World any](t *testing.T, rules string, simulate func(uint64) (World, string)) {
	for name := range strings.FieldsSeq(rules) {
		rule.SwitchOff(name)
		const most = 200
		seed, why := uint64(0), ""
		for ; why == "" && seed < most; seed++ {
			_, why = simulate(seed)
		}
		if t.Logf("%s: seed %d: %s", name, seed-1, why); why == "" {
			t.Errorf("%s is not noticed in %d histories", name, most)
		}
	}
}
