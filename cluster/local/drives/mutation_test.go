//go:build mutation

package drives

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfClasses(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"P1_VIRTUAL": "TestClassesAreDetected",
	})
}
