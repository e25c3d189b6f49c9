//go:build mutation

package core

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfStops(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"STOP_RECENT": "TestAnNVMeHostCountsUntilItDisconnectsCleanly",
	})
}
