package ctl

import (
	"fmt"
	"testing"

	"clade/cluster/core/report"
)

func TestADrivesStallsAreShownIfItHasAny(t *testing.T) {
	for stalls, want := range map[int]string{0: "", 5: "stalls: 5 within 24 hours"} {
		var got string
		printDrive(func(name, format string, a ...any) { got += name + ": " + fmt.Sprintf(format, a...) },
			&report.DiskStatus{Stalls: stalls})
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
