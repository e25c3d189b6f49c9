//go:build mutation

package snapcopy

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations runs the test of each rule with the rule switched off: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"OVERLAY_HOLES": "TestAFullStreamReplacesAnOlderPoint",
		"OVERLAY_SAME":  "TestAFullStreamReplacesAnOlderPoint",
		"POINT_HEADER":  "TestOnlyTheRequestedStreamIsReceived",
	})
}
