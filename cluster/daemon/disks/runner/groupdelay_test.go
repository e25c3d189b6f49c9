package runner

import "testing"

func TestGroupDelay(t *testing.T) {
	for _, c := range []struct {
		name            string
		window, arrived int
		afterNs         int64
		want            bool
	}{
		{"half of a stream's window", 256, 128, 1, true},
		{"nearly all of it", 256, 230, 1, false},
		{"the stream has ended", 256, 1, 14e6, false},
		{"a few small writes", 8, 1, 1, false},
		{"a group that is long enough", 8192, 1024, 1, false},
	} {
		var g groupDelay
		g.begin(100, c.window)
		if got := g.holds(100+c.afterNs, c.arrived); got != c.want {
			t.Errorf("%s: the group waits: %v", c.name, got)
		}
	}
}

func TestGroupDelayFollowsASmallerWindowSlowly(t *testing.T) {
	var g groupDelay
	g.begin(0, 512)
	for group := range 20 {
		g.begin(0, 256)
		if got := g.holds(1, 256); got != (group < 8) {
			t.Errorf("group %d waits: %v", group, got)
		}
	}
}
