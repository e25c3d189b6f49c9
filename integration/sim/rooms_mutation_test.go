//go:build mutation

package sim

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfRooms(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"ROOMS_RELAY":    "TestVolumesOfOneRoomContinueDuringACut",
		"ROOMS_PREFER":   "TestARestartOfTheWinnerDoesNotDivideTheVolumes",
		"ROOMS_ABLE":     "TestTheRoomWithMoreVolumesWinsOverThePreferredOne",
		"ROOMS_WITHHOLD": "TestARestartOfTheWinnerDoesNotDivideTheVolumes",
		"ROOMS_PARTIAL":  "TestANodeThatAloneIsCutOffDoesNotWaitForAWinner",
		"ROOMS_MOVE":     "TestARestartOfTheWinnerDoesNotDivideTheVolumes",
		"ROOMS_ESCAPE":   "TestTheLosingRoomServesWhatTheWinnerCannot",
		"ROOMS_PATIENCE": "TestARestartOfTheWinnerDoesNotDivideTheVolumes",
		"ROOMS_OVER":     "TestTheLosingRoomContinuesIfTheWinnerDies",
	}, "-lines", "1")
}
