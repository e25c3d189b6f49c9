package owner

import (
	"testing"

	"clade/raid"
)

// What a disk has missed is forgotten when it is too much, and noted anew when the disk is given up once more. A join that began before, and comes to
// nothing then, does not know what was between.
func TestWhatWasForgottenStaysForgotten(t *testing.T) {
	x := &disk{}
	x.trackMissed(2, nil, nil)
	m := x.away.takeMissed(2)
	for i := range uint32(missedMax + 1) {
		x.away.misses(raid.RowKey{Block: i * raid.BlocksPerRegion})
	}
	x.trackMissed(9, nil, nil)
	x.away.restoreMissed(m)
	if m := x.away.takeMissed(2); m != nil {
		t.Fatalf("it is said to have missed blocks of %d regions since %d", len(m.regions), m.from)
	}
	if x.away.takeMissed(9) == nil {
		t.Fatal("what it has missed since is forgotten")
	}
}
