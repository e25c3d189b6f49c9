//go:build mutation

package setup

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"CREATE_FIRST":  "TestOnlyTheFirstOfBlankPeersCreatesACluster",
		"CREATE_SILENT": "TestOnlyTheFirstOfBlankPeersCreatesACluster",
		"CREATE_BLANK":  "TestOnlyTheFirstOfBlankPeersCreatesACluster",
		"CREATE_LIST":   "TestOnlyTheFirstOfBlankPeersCreatesACluster",
	})
}
