package mapped

import (
	"testing"

	"clade/membership"
	"clade/raid/blockmap"
)

// Between two attempts, hosts may have written to the parts that the first one found empty.
func TestALateResultDoesNotEndTheNextShrink(t *testing.T) {
	cancelled := membership.Shrink{Parts: 1, Stage: membership.ShrinkLeaving, Index: 10}
	current := cancelled
	current.Index++
	v := &Volume{Map: &Map{}}
	v.Map.shrink.current = current
	for _, began := range []membership.Shrink{cancelled, current} {
		v.vacated(began, blockmap.Result{Empty: true})
		if empty := v.Map.shrink.empty; empty != (began == current) {
			t.Errorf("after a step of %+v, empty is %t", began, empty)
		}
	}
}
