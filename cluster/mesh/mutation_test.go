//go:build mutation

package mesh

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations runs the test of a rule once more with the rule switched off: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"ANY_KEY":        "TestAKeyBelongsToOneNode",
		"KEEPS_REMOVED":  "TestARemovedNodeIsCutOffImmediately",
		"PLAIN_TEXT":     "TestPlainTextIsRefusedOnceKeysAreRequired",
		"PLAIN_UNSUMMED": "TestOnlyEncryptedRepliesToNewPeersLackAChecksum",
		"JOIN_ANY":       "TestOnlyAdjacentBlocksAreSentAsOneBuffer",
		"URGENT":         "TestAHeartbeatInterruptsALongMessageIfThePeerReadsThat",
		"FLUSH_CUT":      "TestAHeartbeatInterruptsRepliesThatTheCoreHasBegun",
		"FLUSH_WINDOW":   "TestTheCoreSendsOnlyRepliesWithinItsBudgetAndTheWindow",
		"TWINS":          "TestASecondProcessOfANodeIsRefused",
	})
}
