package sanpaths

import (
	"testing"

	"clade/aoe"
	"clade/membership"
)

// reportLost reports a serving MAC as lost several times. The node has served it since sinceNs. It
// returns how often the port was switched to promiscuous mode.
func (n *san) reportLost(path int, mac aoe.MAC, times int, sinceNs int64) (switches int) {
	for range times {
		n.nowNs += 100 * ms
		if n.watches[0].Lost(n.nowNs, path, mac, true, sinceNs) {
			switches++
		}
	}
	return switches
}

// unreached reports whether node 1 says of a MAC on path 0 that its volume has to move.
func (n *san) unreached(mac aoe.MAC) bool {
	return n.watches[0].Unreached(n.nowNs, [][]aoe.MAC{{mac}, nil})
}

func TestPromiscuousModeIsTriedBeforeAMACCountsAsUnreachable(t *testing.T) {
	for name, c := range map[string]struct {
		servedNs  int64
		reports   int
		unreached bool
	}{
		"one report":                     {60 * second, 1, false},
		"too few further reports":        {60 * second, reportsMax, false},
		"the reports continue":           {60 * second, 1 + reportsMax, true},
		"a card may apply new MACs late": {0, 20, false},
		"but not so late":                {0, 30, true},
	} {
		n := newSAN(t, 1)
		mac, other := n.serve(1, 1, 1), n.serve(2, 1, 1)
		switches := n.reportLost(0, mac, c.reports, n.nowNs-c.servedNs)
		r := n.report(0)
		reported := len(r.Unreached) == 1
		if switches != 1 || !r.Promiscuous || n.unreached(mac) != c.unreached || reported != c.unreached {
			t.Errorf("%s: %d switches, unreached: %v, report: %+v", name, switches, n.unreached(mac), r)
		}
		if r := n.report(1); n.unreached(other) || r.Promiscuous || len(r.Unreached) > 0 {
			t.Errorf("%s: another MAC or path is affected: %+v", name, r)
		}
	}
}

func TestWhichReportsOfALostMACAreIgnored(t *testing.T) {
	for name, c := range map[string]struct {
		serving      bool
		droppedAgoNs int64
		acts         bool
	}{
		"the volume has moved":     {false, 60 * second, false},
		"the node dropped frames":  {true, second, false},
		"it dropped them long ago": {true, 60 * second, true},
	} {
		n := newSAN(t, 1)
		n.watches[0].Dropped(n.nowNs-c.droppedAgoNs, 0)
		if got := n.watches[0].Lost(n.nowNs, 0, n.serve(1, 1, 1), c.serving, 0); got != c.acts {
			t.Errorf("%s: promiscuous mode: %v", name, got)
		}
	}
}

func TestWhenAMACIsReachableAgain(t *testing.T) {
	var mac, other aoe.MAC
	for name, c := range map[string]struct {
		then      func(n *san, w *Watch)
		unreached bool
		barred    int
	}{
		"a frame arrives":         {func(n *san, w *Watch) { w.Arrived(n.nowNs, 0, mac) }, false, 1},
		"a frame to another MAC":  {func(n *san, w *Watch) { w.Arrived(n.nowNs, 0, other) }, true, 1},
		"a frame on another path": {func(n *san, w *Watch) { w.Arrived(n.nowNs, 1, mac) }, true, 2},
		"reports right after a frame": {func(n *san, w *Watch) {
			w.Arrived(n.nowNs, 0, mac)
			n.reportLost(0, mac, 5, 0)
		}, false, 1},
		"reports long after a frame": {func(n *san, w *Watch) {
			w.Arrived(n.nowNs, 0, mac)
			n.reportLost(0, mac, 15, 0)
		}, true, 2},
		"the reports end":   {func(n *san, _ *Watch) { n.nowNs += lostGoneNs }, false, 2},
		"ten minutes later": {func(n *san, _ *Watch) { n.nowNs += barredNs + second }, false, 0},
		"the volume is deleted": {func(n *san, _ *Watch) {
			n.State.Volumes = []*membership.Volume{n.State.Volumes[1]}
		}, true, 1},
	} {
		n := newSAN(t, 1)
		mac, other = n.serve(1, 1, 1), n.serve(2, 1, 1)
		n.reportLost(0, mac, 5, 0)
		n.reportLost(0, other, 5, 0)
		n.reportLost(1, mac, 5, 0) // the switches are connected
		c.then(n, n.watches[0])
		if barred := n.report(0).Unreached; n.unreached(mac) != c.unreached || len(barred) != c.barred {
			t.Errorf("%s: unreached: %v, reported: %v", name, n.unreached(mac), barred)
		}
	}
}

func TestReportsOfOneBondFailoverCauseOneAnnouncement(t *testing.T) {
	w := New(Config{Paths: 1})
	w.Dropped(100*ms, 0)
	for _, step := range []struct {
		name     string
		atNs     int64
		announce bool
	}{
		{"the node has dropped the probes itself", 200 * ms, false},
		{"the first report", 600 * ms, true},
		{"another node's report", 700 * ms, false},
		{"the next failover", 2 * second, true},
	} {
		if got := w.Moved(step.atNs, 0); got != step.announce {
			t.Errorf("%s: announces: %v", step.name, got)
		}
	}
}
