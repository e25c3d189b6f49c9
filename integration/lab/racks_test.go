package lab

import (
	"slices"
	"testing"
	"time"

	"clade/cluster/core/report"
)

var twoRooms = Spec{Nodes: 4, Racks: 2, Witnesses: 1, Layout: "2+2", VolatileCache: true}

// awaitOutput repeats a command on the last node until it prints every line of want.
func awaitOutput(t *testing.T, l *Lab, command, want string) {
	t.Helper()
	must(t, patiently(within(t, ample), func() error { return printsOnLastNode(t, l, command, want) }))
}

// TestTwoRoomsOfTheManual runs the example of docs/operate/racks.md. Then the room that serves the
// volume loses its power under a verifying load.
func TestTwoRoomsOfTheManual(t *testing.T) {
	t.Parallel()
	spec := twoRooms
	spec.Slots, spec.DiskBytes = -1, 2*gib
	l := newLab(t, spec)
	followRacksPage(t, l, "Set up two rooms and a witness")
	must(t, l.DelayRacks(time.Millisecond))
	v := startLoad(t, openHost(t, l), l, 1, nil)
	v.progress(100)
	awaitOutput(t, l, "clade status", "any one rack may fail or stop now")
	must(t, l.Do(FaultPowerLoss, "a")) // the lab's name for the east room
	v.progress(100)
	must(t, Await(within(t, ample), l, "the lost room as the cause of the degraded volume", func(s *NodeStatus) bool {
		return slices.ContainsFunc(report.Findings(s.Problems), func(f report.Finding) bool {
			return f.What == "rack east is down" && slices.Contains(f.Keys, "volume-1")
		})
	}))
	must(t, l.Do(FaultRestart, "a"))
	awaitOutput(t, l, "clade status", "any one rack may fail or stop now")
	v.progress(100)
	v.stop()
}

func TestRacksOfASpec(t *testing.T) {
	for want, spec := range map[string]Spec{"aabbc": twoRooms, "abcd": {Racks: 4},
		"aaaabb": {Nodes: 6, PerMachine: 2, Racks: 2}, "": {}} {
		got := ""
		for _, m := range spec.WithDefaults().members() {
			got += m.Rack
		}
		if got != want {
			t.Errorf("%+v: racks %q, want %q", spec, got, want)
		}
	}
	for _, spec := range []Spec{{Nodes: 3, Racks: 4}, {Racks: -1}, {Classes: "ssd,hdd"}, {Classes: "any"}} {
		if spec.WithDefaults().checkRacks() == nil {
			t.Errorf("%+v is accepted", spec)
		}
	}
}
