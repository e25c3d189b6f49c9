package story

import (
	"strings"
	"testing"
)

func TestABusyMachineExcusesOnlyStalls(t *testing.T) {
	t.Setenv("CI", "")
	for _, c := range []struct {
		busy, intact, fails bool
		says                string
	}{
		{false, true, true, "1 of 2 passed\n"},
		{true, true, false, "1 of 2 passed; 1 too slow on this busy machine"},
		{true, false, true, "0 of 2 passed; 1 too slow"},
	} {
		var out strings.Builder
		s := Story{W: &out}
		s.Time("stall", "2000 ms", LeaseLimit, false)
		s.Check("data", "", "", c.intact)
		s.Busy = c.busy // may be found only at the end
		if err := s.SumUp(); (err != nil) != c.fails || !strings.Contains(out.String(), c.says) {
			t.Errorf("%+v: %v\n%s", c, err, &out)
		}
	}
}
