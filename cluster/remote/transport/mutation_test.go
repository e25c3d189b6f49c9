//go:build mutation

package transport

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations runs the test of each rule with the rule switched off: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"PEER_PROOF": "TestAClientWithoutTheSecretLearnsNothing",
		"PEER_ECHO":  "TestAnEchoedProofIsRejected",
		"PEER_RELAY": "TestARelayedProofIsRejected",
	})
}
