//go:build mutation

package membership

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfAccess(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"N17_EPOCH":      "TestLateReservationCommandsHaveNoEffect",
		"N17_ONCE":       "TestLateReservationCommandsHaveNoEffect",
		"N17_DETACHED":   "TestLateReservationCommandsHaveNoEffect",
		"N17_CLEAR":      "TestLateReservationCommandsHaveNoEffect",
		"N20_REJOIN":     "TestAVolumeRemembersFences",
		"N20_RESTORE":    "TestAVolumeRemembersFences",
		"N20_SURVIVOR":   "TestAVolumeRemembersFences",
		"LOGIN_LATE":     "TestALateDuplicateRestoresNoKey",
		"ATTACH_LATE":    "TestALateAttachLetsNoHostIn",
		"DETACH_LATE":    "TestALateDetachFencesNoHost",
		"DETACH_CONTROL": "TestADetachedHostsRequestHasNoEffect",
	})
}
