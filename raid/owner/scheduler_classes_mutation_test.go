//go:build mutation

package owner

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfClasses(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"P8_THROTTLE": "TestARebuildIsNotThrottledForOtherClasses",
	})
}
