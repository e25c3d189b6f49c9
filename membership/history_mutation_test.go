//go:build mutation

package membership

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfHistories(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"HISTORY_DIGEST": "TestForksDiverge",
		"HISTORY_MARKS":  "TestForksDiverge",
		"LEDGER_RETIRED": "TestOnlySuccessorsAreVouchedFor",
		"LEDGER_SIGNED":  "TestOnlySuccessorsAreVouchedFor",
	})
}
