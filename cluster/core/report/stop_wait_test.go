package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// stopper is n1 after it was told to stop, while hosts use e7.1.
type stopper struct {
	*scene
	input StopView
	state StopWait
}

// step returns what the node does next, after some time.
func (x *stopper) step(afterNs int64) string {
	x.wait(afterNs)
	x.input.View = x.View
	switch step := x.state.Step(&x.input); {
	case step.Done:
		return "stops"
	case step.Propose == nil:
		return strings.TrimSpace("waits " + step.Waits)
	case step.Propose.Waits == "":
		return "asks to stop"
	default:
		return "announces " + step.Propose.Waits
	}
}

// Each case has three steps: immediately, after the next heartbeats, and ten seconds later.
func TestANodeStopsOnlyWhenItsHostsDoNotNeedIt(t *testing.T) {
	const (
		spared      = "^waits; asks to stop; asks to stop$"
		immediately = "^stops;"
		needed      = "^announces until the hosts of e7.1 (v1) have disconnected|!stop"
	)
	for _, c := range []struct {
		name    string
		arrange func(x *stopper)
		want    string
	}{
		{"the other nodes suffice", func(*stopper) {}, spared},
		{"a node without data is down", func(x *stopper) { x.kill(4) }, spared},
		{"a node may just have died", func(x *stopper) { x.node(4).Held = false }, "^waits; waits; asks to stop$"},
		{"it has the permission", func(x *stopper) { x.input.Permitted = true }, immediately},
		{"no host uses a volume", func(x *stopper) { x.input.InUse = nil }, immediately},
		{"it is no member", func(x *stopper) { x.Self = 9 }, immediately},
		{"the cluster is too old to serve", func(x *stopper) { x.Log.Outdated = true }, immediately},
		{"another node is down", func(x *stopper) { x.kill(3) }, needed + "|, or n3 is back"},
		{"another node has the permission", func(x *stopper) { x.node(3).Stop.Term = 1 }, needed + "|n3 is back"},
		{"a disk is being resynced", func(x *stopper) { x.stale(3) }, needed + "|, or e7.1 is in sync"},
		{"the reason is announced only once", func(x *stopper) {
			x.kill(3)
			x.node(1).Stop = membership.StopRequest{Term: 1,
				Waits: "until the hosts of e7.1 (v1) have disconnected, or n3 is back"}
		}, "^waits until|!announces|!stop"},
		{"only an unused volume needs it", func(x *stopper) {
			x.serve(2, 1, 1, 2, 4)
			x.stale(4)
		}, spared},
		{"without parity, waiting would not help", func(x *stopper) { x.racks("---", 1, 0, 1) }, spared},
		{"of two nodes, waiting would not help", func(x *stopper) { x.racks("--", 1, 1) }, spared},
		{"as the only node with a SAN, waiting would not help", func(x *stopper) {
			for id := raid.NodeID(2); id <= 4; id++ {
				x.node(id).SANPaths, x.said(id).Paths = 0, nil
			}
		}, spared},
		{"in a shutdown, the hosts may disconnect", func(x *stopper) {
			x.racks("---", 1, 0, 1)
			x.state.Shutdown = true
		}, needed + "|!, or"},
		{"in a shutdown, a resync does not free a volume without parity", func(x *stopper) {
			x.racks("---", 1, 0, 1)
			x.another()
			x.stale(3)
			x.state.Shutdown, x.input.InUse[2] = true, true
		}, "^announces until the hosts of all 2 volumes have disconnected;"},
		{"the quorum is lost", func(x *stopper) { x.isolate() }, "^announces|; stops$"},
		{"a majority is connected, but has no leader yet", func(x *stopper) {
			x.isolate()
			x.Connected = []raid.NodeID{2}
		}, needed},
		{"without a term, it stops after a pause", func(x *stopper) { x.input.Term = 0 }, "^waits; waits; stops$"},
		{"without a term, it still waits for its hosts", func(x *stopper) {
			x.input.Term = 0
			x.kill(3)
		}, "^waits until|!stop"},
		{"a volume is down, and has no shard here", func(x *stopper) { x.elsewhere(2) }, spared},
		{"a volume is down, and this node owns it", func(x *stopper) { x.elsewhere(1) }, needed},
		{"a volume is down, and this node's vote is needed", func(x *stopper) {
			x.elsewhere(2)
			x.kill(3, 4)
		}, needed},
		{"a volume is down, and has a shard here", func(x *stopper) {
			x.moveTo(2)
			x.unplug(2, 3)
		}, needed},
		{"only this node could serve a volume on other disks", func(x *stopper) {
			x.racks("-----", 2, 1, 2, 3, 4)
			x.moveTo(2)
			x.eachPath(func(p *wire.PathReport) { p.Carrier = false })
			x.path(1).Carrier = true
		}, needed},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := &stopper{scene: newScene(t), input: StopView{Term: 1, InUse: map[raid.VolumeID]bool{1: true}}}
			c.arrange(x)
			expect(t, x.step(0)+"; "+x.step(50e6)+"; "+x.step(StopQuorumNs), c.want)
		})
	}
}

// elsewhere starts again with a volume that has lost two of its disks, none of which is on n1.
func (x *stopper) elsewhere(owner raid.NodeID) {
	x.racks("-----", 2, 1, 2, 3, 4)
	x.moveTo(owner)
	x.unplug(3, 4)
}

func TestANodeThatWasNeededWaitsForNewHeartbeatsAgain(t *testing.T) {
	x := &stopper{scene: newScene(t), input: StopView{Term: 1, InUse: map[raid.VolumeID]bool{1: true}}}
	x.step(0)
	x.stale(3)
	expect(t, x.step(50e6), "^announces")
	x.vol(1).Data.Members[2].InSync = true
	expect(t, x.step(50e6)+"; "+x.step(50e6), "^waits; asks to stop$")
}
