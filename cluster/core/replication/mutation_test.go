//go:build mutation

package replication

import (
	"strings"
	"testing"

	"clade/raid/rule"
)

// simulated lists the rules that have no story. Random histories notice their absence.
const simulated = "REPL_TORN REPL_NAME_LATE REPL_OFFER_STAYS REPL_DESCENDS REPL_KEEP REPL_FINAL REPL_BEHIND REPL_SAME"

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
	for name := range strings.FieldsSeq(simulated) {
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
