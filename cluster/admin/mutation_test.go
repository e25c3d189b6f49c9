//go:build mutation

package admin

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{"B24": "TestOnlyTheSocketGivesOutBackupSecrets"})
}
