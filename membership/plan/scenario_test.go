package plan

import (
	"strings"
	"testing"

	. "clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// A change is something that happens to a cluster.
type change = func(*world)

// A scenario says what the planner decides after some changes.
type scenario struct {
	changes []change
	want    string
}

type scenarios map[string]scenario

func after(changes ...change) scenario { return scenario{changes: changes} }

func (s scenario) expect(want string) scenario { return scenario{s.changes, want} }

// run plays each scenario in a new cluster, and compares what outcome reports.
func (all scenarios) run(t *testing.T, start func(*testing.T) *world, outcome func(*world) string) {
	for name, s := range all {
		t.Run(name, func(t *testing.T) {
			w := start(t)
			inTurn(s.changes...)(w)
			if got := outcome(w); got != s.want {
				t.Errorf("\n got %q\nwant %q", got, s.want)
			}
		})
	}
}

func inTurn(changes ...change) change {
	return func(w *world) {
		for _, do := range changes {
			do(w)
		}
	}
}

// worldOf returns a function that starts a newWorld.
func worldOf(nodes, volumes int) func(*testing.T) *world {
	return func(t *testing.T) *world { return newWorld(t, nodes, volumes) }
}

// pass advances the time, at the end of which all nodes with a term send a heartbeat.
func (w *world) pass(ns int64) {
	w.now += ns
	for i := range w.h.Nodes {
		if w.State.Node(w.h.Nodes[i].Node).Held {
			w.tell(0, i+1)
		}
	}
}

// within returns an outcome: the planner's first decisions in a period.
func within(ns int64) func(*world) string {
	return func(w *world) string {
		got := w.plan()
		for end := w.now + ns; got == "" && w.now < end; got = w.plan() {
			w.pass(50 * ms)
		}
		return got
	}
}

func waits(ns int64) change { return func(w *world) { w.pass(ns) } }

// decides checks the next decisions, which then get lost.
func decides(want string) change { return func(w *world) { w.want("meanwhile", want) } }

func applies(b Body) change { return func(w *world) { w.Must(1, b) } }

func dies(n raid.NodeID) change {
	return func(w *world) { w.Must(1, &NodeDead{Node: n, Term: w.State.Node(n).Term}) }
}

// reboots gives a node a new term, in which it has sent no heartbeat yet.
func reboots(n raid.NodeID) change {
	return func(w *world) {
		info := statetest.Info(int(n), w.State.FeatureLevel)
		w.Must(n, &NodeBoot{Node: n, Term: w.State.Node(n).Term, Proof: true, Info: info})
		w.node(int(n)).TermNs = w.now
	}
}

func drains(n raid.NodeID) change { return applies(&SetDraining{Node: n, On: true}) }

func owns(n raid.NodeID, v raid.VolumeID) change { return func(w *world) { w.own(v, n) } }

func ownerDoes(v raid.VolumeID, c raid.VolumeCommand) change {
	return func(w *world) {
		if err := w.Own(v, c); err != nil {
			w.T.Fatal(err)
		}
	}
}

func released(v raid.VolumeID) change { return ownerDoes(v, raid.VolumeCommand{Kind: raid.CmdRelease}) }

// reports changes the heartbeats of some nodes.
func reports(edit func(*NodeHealth), nodes ...int) change {
	return func(w *world) {
		for _, n := range nodes {
			edit(w.node(n))
		}
	}
}

func reaches(disks raid.DiskSet, nodes ...int) change {
	return reports(func(h *NodeHealth) { h.ReachAll, h.Reach = false, disks }, nodes...)
}

func silentFor(ns int64, n int) change { return func(w *world) { w.node(n).HeartbeatNs = w.now - ns } }

func ownersReport(all ...VolumeHealth) change { return func(w *world) { w.h.Volumes = all } }

func nodeIs(n raid.NodeID, edit func(*Node)) change { return func(w *world) { edit(w.State.Node(n)) } }

// volumeIs puts a volume into a state that only a long history would reach.
func volumeIs(id raid.VolumeID, edit func(*Volume)) change {
	return func(w *world) {
		v := *w.State.Volume(id)
		v.Data = v.Data.Clone()
		edit(&v)
		replace(w.State, &v)
	}
}

func atLevel(c Capability) change { return func(w *world) { w.State.FeatureLevel = int(c) } }

// stored adds a volume with one parity shard on the given disks, which node 1 serves. Its extents
// have 1 GiB.
func stored(k int, mib uint64, disks ...raid.DiskID) change {
	return func(w *world) {
		c := statetest.Create(Slot(w.State.NextVolume), k, 1, mib)
		c.Disks, c.ExtentMiB = disks, 1024
		id := w.Must(1, c).Volume
		volumeIs(id, func(v *Volume) { v.Choice = Choice{} })(w)
		w.own(id, 1)
	}
}

// joined formats a list for comparison.
func joined[T any](list []T, text func(T) string) string {
	var out []string
	for _, x := range list {
		out = append(out, text(x))
	}
	return strings.Join(out, ", ")
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
