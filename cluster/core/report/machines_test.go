package report

import (
	"testing"

	"clade/membership"
	"clade/raid"
)

func onMachines(machines string) func(*scene) {
	return func(w *scene) { w.cluster.SetMachines(machines) }
}

func (w *scene) drain(nodes ...raid.NodeID) {
	for _, id := range nodes {
		w.node(id).Draining = true
	}
}

func TestWhenMachinesAreListed(t *testing.T) {
	check(t, shown(func(s *Status) any { return s.Machines }), []situation{
		{"each node has its own", unchanged, "^null$"},
		{"an operator has named them", onMachines("abcd"), "name:a,id:a,nodes:[1]|name:d"},
		{"two nodes share one", func(w *scene) { w.node(1).Machine.Name, w.node(4).Machine.Name = "uuid", "uuid" },
			"nodes:[1,4]|nodes:[3],stop:{may:true}}]$"},
	})
}

func TestProblemsOfAWholeMachine(t *testing.T) {
	check(t, reported("node", "machine"), []situation{
		{"down", func(w *scene) { w.kill(3, 4) },
			"[machine-3, node-3 from machine-3, node-4 from machine-3]|machine c is down"},
		{"one of its nodes is down", func(w *scene) { w.kill(3) }, "[node-3]|systemctl start clade@n3"},
		{"its only node is down", func(w *scene) { w.kill(2) }, "[node-2]|!clade@"},
		{"without a leader, it may only be cut off", func(w *scene) { w.isolate() }, "!machine-3"},
		{"draining", func(w *scene) { w.drain(3, 4) },
			"[machine-3-drain, node-3-drain choice from machine-3-drain, node-4-drain choice from|--undo --machine n3"},
		{"one of its nodes is leaving", func(w *scene) {
			w.drain(3, 4)
			w.node(4).Leaving = true
		}, "!machine-3"},
		{"one of its nodes retires", func(w *scene) {
			w.drain(3, 4)
			w.node(4).Retires = true
		}, "!machine-3"},
	}, onMachines("abcc"))
}

func TestWhatTheFailureOfAMachineWouldStop(t *testing.T) {
	check(t, reported("machine", "parting"), []situation{
		{"nothing", onMachines("abcc"), "[]"},
		{"a volume with two shards there", onMachines("aabc"),
			"[shards-on-one-machine choice]|machine a has 2 shards|-> to move|domain e7.1 machine (|!add machines"},
		{"several volumes", func(w *scene) {
			w.another()
			w.cluster.SetMachines("aabc")
		}, "stop e7.1, e7.2|likewise for the others"},
		{"the quorum", onMachines("aabb"),
			"[shards-on-one-machine choice, two-machines choice]|there are 2: add machines"},
		{"two nodes have their own notice", func(w *scene) {
			w.racks("--", 1, 1)
			w.cluster.SetMachines("ab")
		}, "[]"},
		{"everything", onMachines("aaaa"), "[one-machine choice]|all 4 nodes"},
		{"nothing, but a volume loses both its parities", func(w *scene) {
			w.racks("----", 2, 2)
			w.cluster.SetMachines("aabc")
		}, "[shards-share-machines choice]"},
		{"a volume without parity claims nothing", func(w *scene) {
			w.racks("----", 2, 0, 1, 2)
			w.cluster.SetMachines("aaaa")
		}, "[]"},
		{"nor does one whose domain is the disk", func(w *scene) {
			w.cluster.SetMachines("aabc")
			w.vol(1).Domain = membership.DomainDisk
		}, "[]"},
		{"the shards are being moved apart", func(w *scene) {
			w.cluster.SetMachines("aabc")
			w.cluster.Must(1, &membership.SetDomain{Vol: 1, Domain: membership.DomainMachine})
		}, "[parting info]"},
	})
}

func TestWhenParityIsSuggested(t *testing.T) {
	check(t, reported("no-parity"), []situation{
		{"another node has space", unchanged, "[no-parity choice]|--layout 1+1 ("},
		{"for several volumes", func(w *scene) { w.serve(1, 0, 1) }, "e7.1, e7.2|likewise"},
		{"while a node is not up", func(w *scene) { w.node(2).Held = false }, "[]"},
		{"in the trash", func(w *scene) { w.trash(1) }, "[]"},
		{"not served", func(w *scene) { w.stall(1) }, "[]"},
		{"it is getting parity", func(w *scene) { w.vol(1).Choice.Parity = 1 }, "[]"},
		{"the other disk has failed", func(w *scene) { w.fail(2) }, "[]"},
		{"the other disk is being evacuated", func(w *scene) { w.disk(2).Evacuating = true }, "[]"},
		{"the other node lacks a rack", func(w *scene) { w.node(2).NeedsRack = true }, "[]"},
		{"the other disk is of another class", func(w *scene) {
			w.disk(1).Class, w.vol(1).Choice.Class = "ssd", membership.NamedClass("ssd")
		}, "[]"},
		{"both are of its class", func(w *scene) {
			w.disk(1).Class, w.disk(2).Class, w.vol(1).Choice.Class = "ssd", "ssd", membership.NamedClass("ssd")
		}, "no-parity"},
		{"it only prefers a class", func(w *scene) { w.disk(1).Class, w.vol(1).Choice.Class.Name = "ssd", "ssd" },
			"no-parity"},
		{"the other disk is on the same machine", func(w *scene) {
			w.racks("--W", 1, 0, 1)
			w.cluster.SetMachines("aab")
		}, "[]"},
	}, func(w *scene) { w.racks("--", 1, 0, 1) })
}
