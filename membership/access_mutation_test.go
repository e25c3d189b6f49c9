//go:build mutation

package membership

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfAccess(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"ATTACH_LATE":    "TestALateAttachLetsNoHostIn",
		"DETACH_LATE":    "TestALateDetachShutsNoHostOut",
		"DETACH_CONTROL": "TestADetachedHostsRequestHasNoEffect",
	})
}
