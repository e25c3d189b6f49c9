package lease

import (
	"testing"

	"clade/membership/consensus"
)

// slowWrites plays four writes of two seconds, the last of which ends after ten seconds.
func (g *Log) slowWrites() {
	for now := 2 * second; now < 10*second; now += 2 * second {
		g.Begun(now, []consensus.StorageWrite{{Seq: 1}})
		g.Ended(now+2*second, 1)
	}
}

func TestLogTimes(t *testing.T) {
	var g Log
	g.slowWrites()
	g.Begun(10*second, nil)
	if !g.SlowWriteEnded(9*second) || new(Log).SlowWriteEnded(-1) || g.SlowWriteEnded(10*second) {
		t.Errorf("the last write is misjudged: %+v", g)
	}
	g.Begun(11*second, []consensus.StorageWrite{{Seq: 2}})
	if got := g.Times(14 * second); got != (LogTimes{LastNs: 3 * second, LeastNs: 2 * second}) {
		t.Errorf("during a write: %+v", got)
	}
	if g.MayHang(12*second) || new(Log).MayHang(second) {
		t.Error("a log counts as slow too early")
	}
}

func TestOtherLogsAreTriedOnlyDuringAnUnusualWait(t *testing.T) {
	l := holding(t)
	expect := func(when string, nowNs int64, want bool) {
		t.Helper()
		if c := l.TryLogs(nowNs); (c != nil) != want || (want && c.Term >= l.Term()) {
			t.Errorf("%s: %+v", when, c)
		}
	}
	l.Log.slowWrites()
	expect("while idle", 20*second, false)
	l.Log.Begun(20*second, []consensus.StorageWrite{{Seq: 2}})
	expect("after the usual time", 22*second, false)
	expect("later", 24*second, true)
	expect("immediately again", 24*second, false)
	l.End()
	expect("without a term", 30*second, false)
}
