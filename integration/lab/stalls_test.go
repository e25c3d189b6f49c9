package lab

import (
	"errors"
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"clade/aoe/initiator"
)

var against = flag.String("lab.against", "", "TestStalls: the program of another release, which is measured by turns")

// stall is a fault of a volume's owner.
type stall struct {
	name  string
	leads bool // the owner leads Raft
	hurt  func(t *testing.T, l *Lab, node string) error
}

// faults lets these happen, one right after the other.
func faults(list ...Fault) func(*testing.T, *Lab, string) error {
	return func(_ *testing.T, l *Lab, node string) (err error) {
		for _, f := range list {
			err = errors.Join(err, l.Do(f, node))
		}
		return err
	}
}

// TestStalls measures how long a disk stands still, with -lab.long. It asserts that the disk goes on, not how soon: that
// depends on the machine.
func TestStalls(t *testing.T) {
	if !*long {
		t.Skip("measures, with -lab.long")
	}
	const times = 8
	programs := []string{""}
	if *against != "" {
		programs = append(programs, *against)
	}
	dead := faults(FaultStop, FaultCutCluster) // a host without power resets no connection, as killed processes do
	for _, c := range []stall{
		{"worker killed", false, faults(FaultKill)},
		{"host dead", false, dead},
		{"host dead, it led", true, dead},
		{"drain", false, func(t *testing.T, l *Lab, node string) error { return l.Drain(within(t, ample), node, false) }},
		{"SAN cable cut", false, faults(FaultCutSAN)},
		{"deaf on the SAN", false, faults(FaultCutSANOneway)},
		{"small frames only", false, faults(FaultSmallFrames)},
		{"deaf on the cluster network", false, faults(FaultCutClusterOneway)},
	} {
		t.Run(c.name, func(t *testing.T) {
			seen := map[string][]time.Duration{}
			for range times {
				for _, p := range programs {
					t.Run("round", func(t *testing.T) { seen[p] = append(seen[p], c.measure(t, p)) })
				}
			}
			for p, waits := range seen {
				slices.Sort(waits)
				t.Logf("median %s, longest %s; %v %s", waits[len(waits)/2], waits[len(waits)-1], waits, p)
			}
		})
	}
}

// measure returns how long a host with the Linux driver's timing waits. The lab is new, as each handoff makes the next one wait longer.
func (c stall) measure(t *testing.T, program string) time.Duration {
	l := newLab(t, Spec{Nodes: 3, Binary: program})
	name := placeOwner(t, l, c.leads)
	p, err := StartProber(t.Context(), openHost(t, l), l.Spec.Shelf, 1, 0, initiator.ModeLinux)
	must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	must(t, p.Await(within(t, ample), WarmUpWrites))
	time.Sleep(rand.N(100 * time.Millisecond)) // the driver's timer ticks ten times a second
	p.Reset()
	must(t, c.hurt(t, l, name))
	must(t, movedAway(t, l, name))
	must(t, p.Await(within(t, ample), 50))
	return p.Longest().Round(time.Millisecond)
}

// placeOwner hands slot 1 to Raft's leader, or to another node, and returns its owner.
func placeOwner(t *testing.T, l *Lab, leads bool) string {
	st, err := l.AskCluster(within(t, ample))
	must(t, err)
	name := owner(t, l, 1)
	if (name == st.LeaderName) != leads {
		name = l.Nodes[slices.IndexFunc(l.Nodes, func(n Member) bool { return (n.Name == st.LeaderName) == leads })].Name
		must(t, l.Place(within(t, ample), 1, name))
	}
	return name
}
