package recovery

import (
	"errors"
	"strings"
	"testing"

	"clade/cluster/refusal"
	"clade/membership"
)

// Either of a cluster's two selves may have the newest data: the refusal names the disks of both, and has none of them made blank.
func TestWhatMayBeADrillIsLeftToTheOperator(t *testing.T) {
	t.Parallel()
	source := func(where string, ms int64) membership.Source {
		return membership.Source{Where: where,
			Copy: &membership.Backup{WallMs: ms, State: &membership.State{Name: "prod"}}}
	}
	recovered := []membership.Source{source("n1: /dev/sdb", 1_000_000), source("n2: /dev/sdc", 2_000_000)}
	former := []membership.Source{source("n3: /dev/sdd", 3_000_000)}
	var refused *refusal.Error
	if !errors.As(perhapsDrill(&membership.DrillError{Recovered: recovered, Former: former}), &refused) {
		t.Fatal("it is no refusal")
	}
	for _, want := range []string{
		"cluster prod", "Recovered: n1: /dev/sdb, n2: /dev/sdc (last written " + (&Source{WallMs: 2_000_000}).Written() + ")",
		"Original: n3: /dev/sdd (last written " + (&Source{WallMs: 3_000_000}).Written() + ")",
	} {
		if !strings.Contains(refused.What, want) {
			t.Errorf("%q is missing: %s", want, refused.What)
		}
	}
	if strings.Contains(refused.Error(), "wipe") || !strings.Contains(refused.Next, "Do not modify any disk") {
		t.Errorf("it puts data at risk: %s", refused.Next)
	}
}
