//go:build mutation

package san

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"BACKLOG_FLUSH": "TestWaitingFramesObeyTheServingRule",
		"BACKLOG_LEASE": "TestWaitingFramesObeyTheServingRule",
		"BEACONS_DUE":   "TestBeaconsDoNotReorderThePaths",
	})
}
