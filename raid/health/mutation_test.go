//go:build mutation

package health

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"DISK_AT_CAP":  "TestVerdicts",
		"DISK_BACKLOG": "TestAFastJournalDoesNotExcuseASlowQueue",
	})
}
