//go:build mutation

package raid

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfProtection(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"UNSURE_PROTECTED": "TestWhereProtectionBeginsAfterAnActivate",
		"UNSURE_RECORDED":  "TestOnlyARecoveryAcceptsALossAfterACancelledRewind",
	})
}
