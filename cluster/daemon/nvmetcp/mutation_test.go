//go:build mutation

package nvmetcp

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"N7":          "TestUnreadAnswersAreBounded",
		"N11_BUFFERS": "TestInputIsBoundedWhileTheTargetIsBusy",
	})
}
