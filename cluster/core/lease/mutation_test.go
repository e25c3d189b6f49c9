//go:build mutation

package lease

import (
	"testing"

	"clade/integration/rules"
	"clade/raid/rule"
)

// Each rule of the lease, switched off, must be noticed (docs/dev/mutations.md).
func TestLeaseMutationsAreCaught(t *testing.T) {
	defer rule.SwitchOff("")
	for _, name := range []string{"NOT_BINDING", "FORGET_PROMISE", "FORGET_REVOKE", "NOT_JOINT", "KEEP_OLD_LEASE", "TRUST_CLOCK", "SHORTEN_PROMISE"} {
		rule.SwitchOff(name)
		if _, err := runLeaseSims(1000); err == nil {
			t.Errorf("%s: nothing noticed", name)
		} else {
			t.Logf("%s: %v", name, err)
		}
	}
}

// TestMutations runs the test of a rule once more with the rule switched off: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{"WAKE_REVOKES": "TestAVoterThatHasStoodStillListensFirst"})
}
