package replication

import (
	"fmt"
	"testing"
)

const (
	hourMs = 3600_000
	dayMs  = 24 * hourMs
)

func TestTheMostRecoveryPoints(t *testing.T) {
	if testing.Short() {
		t.Skip("replicates a thousand points")
	}
	if why := caught(func() {
		w := newWorld(1, 20*RetentionMax, thin)
		prod, dr := w.sides[0], w.sides[1]
		tooMany := Request{Op: OpSet, Nonce: link, Keep: Retention{Hourly: RetentionMax, Daily: 1}}
		expect(tooMany.Check() != nil, "a retention above the limit is accepted")
		w.must(dr, Request{Op: OpSet, Keep: Retention{Hourly: RetentionMax}})
		dr.committed = func() {} // the checker would list all points after each commit
		for hour := range uint32(RetentionMax + 5) {
			w.nowMs += hourMs
			w.direct(prod).writeBlock(0, hour+1)
			w.rounds(2)
		}
		dr.seen = dr.offline().list()
		w.compareAll(dr)
		w.checkCaughtUp(prod)
		kept := len(dr.seen.Snapshots)
		expect(kept == RetentionMax, fmt.Sprintf("the replica keeps %d points", kept))
	}); why != "" {
		t.Error(why)
	}
}
