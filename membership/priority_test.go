package membership

import (
	"errors"
	"testing"

	"clade/raid"
)

func TestRebuildPriority(t *testing.T) {
	set := &SetRebuildPriority{Priority: raid.PriorityRedundancy}
	if m := servedAt(t, int(capRebuildPriority)-1); !errors.Is(m.apply(1, set).Err, ErrFeature) {
		t.Error("the priority was set before the upgrade was finished")
	}
	m := servedAt(t, int(capRebuildPriority))
	m.must(1, set)
	for _, bad := range []raid.RebuildPriority{"", "fast", "Hosts"} {
		if r := m.apply(1, &SetRebuildPriority{Priority: bad}); !errors.Is(r.Err, ErrInvalid) {
			t.Errorf("%q: %v", bad, r.Err)
		}
	}
	m.must(1, &SetMoving{Stopped: new(false), Fast: new(false)})
	if got := m.s.Moving.Priority; got != raid.PriorityRedundancy {
		t.Errorf("the priority is %q", got)
	}
}
