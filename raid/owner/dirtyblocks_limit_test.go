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
	for i := range uint32(missedBytesMax / sectionBytes) {
		x.away.misses(raid.RowKey{Extent: i})
	}
	x.trackMissed(9, nil, nil)
	x.away.restoreMissed(m)
	if m := x.away.takeMissed(2); m != nil {
		t.Fatalf("it is said to have missed only known blocks since %d", m.from)
	}
	if x.away.takeMissed(9) == nil {
		t.Fatal("what it has missed since is forgotten")
	}
}
