package ctl

import (
	"io"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/refusal"
)

// Of two simultaneous imports, the second replaces the volume of the first, at the same address.
func TestFailedImportSuggestsDeletingOnlyItsOwnVolume(t *testing.T) {
	gone := refusal.Refuse(refusal.NotFound, "", "no such volume")
	for deleteErr, want := range map[error]bool{nil: false, gone: false, io.EOF: true} {
		outcome := importOutcome(&api.Volume{Address: "e7.1"}, deleteErr)
		if strings.Contains(outcome, "volume delete e7.1") != want {
			t.Errorf("after %v: %s", deleteErr, outcome)
		}
	}
}
