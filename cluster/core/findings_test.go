package core

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// Each fault causes several problems, which status groups under their cause.
func TestOneCauseIsOneFinding(t *testing.T) {
	for name, c := range map[string]struct {
		hurt func(l *lab)
		want string // the findings' keys, each with its effects in parentheses
	}{
		"a node is down": {func(l *lab) { l.box(3).kill() },
			"node-3 (3 volumes are degraded, with no redundancy left: e7.1 to e7.3 (v1, v2, v3))"},
		"a disk is missing": {func(l *lab) { l.box(3).pull(true) },
			"disk-3 (3 volumes are degraded, with no redundancy left: e7.1 to e7.3 (v1, v2, v3))"},
		"no quorum": {func(l *lab) { l.box(2).kill(); l.box(3).kill() },
			"quorum (3 volumes are not served: e7.1 to e7.3 (v1, v2, v3); 2 nodes are down: n2, n3)"},
		"a cable is pulled": {func(l *lab) { l.box(3).plug(false) }, "node-3-san-0"},
		"two nodes are apart": {func(l *lab) { l.setCut(2, 3, true) },
			"apart-2-3 (2 volumes are degraded, with no redundancy left: e7.2, e7.3 (v2, v3))"},
		"no node has a SAN": {func(l *lab) {
			for _, b := range l.boxes {
				b.plug(false)
			}
		}, "san-down (3 nodes have no carrier on SAN path 0: n1, n2, n3)"},
	} {
		t.Run(name, func(t *testing.T) {
			l := runningLab(t, 3)
			for slot := range membership.Slot(3) {
				l.create(slot+1, 2, 1)
			}
			l.pass(2 * second)
			c.hurt(l)
			l.pass(5 * second)
			var got []string
			for _, f := range report.Findings(l.box(1).status().Problems) {
				var effects []string
				for _, e := range f.Effects {
					effects = append(effects, e.What)
				}
				text := f.Key
				if len(effects) > 0 {
					text += fmt.Sprintf(" (%s)", strings.Join(effects, "; "))
				}
				got = append(got, text)
			}
			if text := strings.Join(got, ", "); text != c.want {
				t.Errorf("%s, not %s", text, c.want)
			}
		})
	}
}

// Whichever networks the cable carried, the nodes on both sides report a single cause.
func TestAPulledCable(t *testing.T) {
	for name, c := range map[string]struct {
		san, cluster bool
		n1, n3       string // the keys of each node's findings
	}{
		"SAN":                      {san: true, n1: "node-3-san-0", n3: "node-3-san-0"},
		"nodes":                    {cluster: true, n1: "node-3", n3: "quorum"},
		"one cable for everything": {san: true, cluster: true, n1: "node-3", n3: "node-3-san-0"},
	} {
		t.Run(name, func(t *testing.T) {
			l := runningLab(t, 3)
			for slot := range membership.Slot(3) {
				l.create(slot+1, 2, 1)
			}
			l.pass(2 * second)
			if c.san {
				l.box(3).plug(false)
			}
			if c.cluster {
				l.isolate(l.box(3), true)
			}
			l.pass(5 * second)
			for id, want := range map[raid.NodeID]string{1: c.n1, 3: c.n3} {
				var got []string
				for _, f := range report.Findings(l.box(id).status().Problems) {
					got = append(got, f.Key)
				}
				if text := strings.Join(got, " "); text != want {
					t.Errorf("seen by node %d: %s, not %s", id, text, want)
				}
			}
		})
	}
}
