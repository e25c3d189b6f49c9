//go:build mutation

package owner_test

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfRandomReads(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"AHEAD_EVIDENCE": "TestRandomReadsTakeOnlyTheirOwnBytes",
		"FETCH_TOGETHER": "TestTheBlocksOfARowAreReadInOneRoundTrip",

		"BYPASS_PIECES":    "TestAReadInPiecesIsCachedOnlyIfItIsRepeated",
		"BYPASS_SCATTERED": "TestLongReadsOfAnAgedVolumeContinueAcrossGaps",
	})
}
