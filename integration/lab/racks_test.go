package lab

import (
	"slices"
	"testing"
	"time"

	"clade/aoe/initiator"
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

// TestRackStalls measures how long hosts wait when the rack of a volume's owner loses its power,
// with -lab.long. It asserts that no write is lost, not how soon the volume is back.
func TestRackStalls(t *testing.T) {
	if !*long {
		t.Skip("measures, with -lab.long")
	}
	threeRacks := Spec{Nodes: 6, Racks: 3, VolatileCache: true}
	for _, c := range []struct {
		name  string
		spec  Spec
		delay time.Duration
	}{
		{"three-racks", threeRacks, 0},
		{"two-rooms-1ms", twoRooms, time.Millisecond},
		{"two-rooms-5ms", twoRooms, 5 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t, c.spec)
			must(t, l.DelayRacks(c.delay))
			v := startLoad(t, openHost(t, l), l, 1, nil)
			for range 4 {
				loseOwnersRack(t, l, v)
			}
			v.stop()
		})
	}
}

// loseOwnersRack cuts the power of the rack that serves slot 1, logs how long a host with the Linux
// driver's timing waits, and restores the rack.
func loseOwnersRack(t *testing.T, l *Lab, v *verifyingLoad) {
	const beyondLoad = 32 * mib
	p, err := StartProber(t.Context(), openHost(t, l), l.Spec.Shelf, 1, beyondLoad, initiator.ModeLinux)
	must(t, err)
	defer p.Close()
	began := time.Now()
	must(t, p.Await(within(t, ample), WarmUpWrites))
	write := time.Since(began) / WarmUpWrites
	awaitOutput(t, l, "clade status", "any one rack may fail or stop now")
	s, err := l.AskCluster(within(t, ample))
	must(t, err)
	rackOf := func(node string) string { return l.Nodes[Named(l.Nodes, node)[0]].Rack }
	rack := rackOf(owner(t, l, 1))
	p.Reset()
	// A machine without power resets no connection, as killed processes do.
	must(t, faults(FaultStop, FaultCutCluster, FaultCutSAN, FaultPowerLoss)(t, l, rack))
	v.progress(200)
	must(t, p.Await(within(t, ample), 50))
	t.Logf("STALL %s without rack %s (it had the leader: %t); a write took %s before",
		p.Longest().Round(time.Millisecond), rack, rackOf(s.LeaderName) == rack, write.Round(10*time.Microsecond))
	must(t, faults(FaultHeal, FaultRestart)(t, l, rack))
	awaitOutput(t, l, "clade status", "any one rack may fail or stop now")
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
