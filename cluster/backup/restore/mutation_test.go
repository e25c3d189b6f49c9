//go:build mutation

package restore

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations runs the test of each rule with the rule switched off: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"RESTORE_ADDRESS": "TestAddressesAndSpace",
		"RESTORE_ACCESS":  "TestNoVolumeOpensToMoreHosts",
	})
}
