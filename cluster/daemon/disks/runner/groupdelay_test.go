package runner

import (
	"testing"
	"time"
)

const millisecond = int64(time.Millisecond)

func TestGroupDelay(t *testing.T) {
	for _, c := range []struct {
		name            string
		window, arrived int
		wantMs          int64
	}{
		{"half of a stream's window", 256, 128, 13},
		{"nearly all of it", 256, 230, 2},
		{"all of it", 256, 256, 0},
		{"a few small writes", 8, 1, 0},
		{"a group that is long enough", 8192, 1024, 0},
	} {
		var g groupDelay
		g.ended(millisecond, c.window, 0)
		wait := g.remaining(2*millisecond, c.arrived)
		if wait.Milliseconds() != c.wantMs {
			t.Errorf("%s: the group waits for %v", c.name, wait)
		}
		if more := g.remaining(2*millisecond+int64(wait), c.arrived); more != 0 {
			t.Errorf("%s: the group then waits for another %v", c.name, more)
		}
	}
}

func TestGroupDelayIsBoundedWhileBlocksKeepArriving(t *testing.T) {
	var g groupDelay
	g.ended(0, 512, 0)
	g.ended(millisecond, 0, 0) // a group with only a commit point says nothing about the window
	for blocks := 1; blocks < 10; blocks++ {
		nowNs := int64(blocks) * 10 * millisecond
		if wait := g.remaining(nowNs, blocks); (wait > 0) != (nowNs < groupDelayMaxNs) {
			t.Errorf("after %v, the group waits for %v", time.Duration(nowNs), wait)
		}
	}
}

func TestGroupDelayFollowsASmallerWindowSlowly(t *testing.T) {
	var g groupDelay
	g.ended(0, 256, 256)
	for group := range 20 {
		g.ended(0, 256, 0)
		if wait := g.remaining(1, 256); (wait > 0) != (group < 10) {
			t.Errorf("group %d waits for %v", group, wait)
		}
	}
}
