//go:build mutation

package groups

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{"G12_ONCE": "TestARepeatedRollbackEndsAlthoughItsUndoSetIsDeleted"})
}
