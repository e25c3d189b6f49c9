//go:build mutation

package report

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfClasses(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"P6": "TestCapacityIsPerClass",
	})
}
