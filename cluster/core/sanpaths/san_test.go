package sanpaths

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

const stepNs = 20 * ms

// san connects the Watches of a cluster's nodes by two switches. It plays package core, and the
// volumes that answer probes.
type san struct {
	*statetest.Cluster
	nowNs   int64
	watches []*Watch // of node 1, 2 and so on
	lose    func(f frame) bool
	sent    []frame
	rivals  []uint16 // that beacons have revealed
}

// frame is a frame between two nodes.
type frame struct {
	Frame
	from, to raid.NodeID // to is 0 for a broadcast in san.sent
	probe    aoe.Probe   // zero for other frames
	seq      uint64      // of a beacon
}

func (f frame) bytes() int   { return len(f.Data) + f.Filling }
func (f frame) large() bool  { return f.bytes() > 1514 }
func (f frame) dst() aoe.MAC { return aoe.MAC(f.Data) }

func portOf(node raid.NodeID, path int) aoe.MAC { return aoe.MAC{2, 0, 0, 0, byte(path), byte(node)} }

func newSAN(t *testing.T, nodes int) *san {
	n := &san{Cluster: statetest.New(t, membership.MaxFeatureLevel, nodes, 1), nowNs: 100 * second}
	for _, node := range n.State.Nodes {
		w := New(Config{Cluster: n.State.Cluster, Node: node.ID, Shelf: n.State.Shelf, Paths: 2,
			MACs: []aoe.MAC{portOf(node.ID, 0), portOf(node.ID, 1)}})
		for path := range w.Len() {
			w.Port(path, true, true)
			w.MTU(path, 9000)
		}
		n.watches = append(n.watches, &w)
	}
	return n
}

// serve creates a volume that a node owns, and returns its first MAC on path 0.
func (n *san) serve(slot membership.Slot, owner raid.NodeID, macs uint8) aoe.MAC {
	create := statetest.Create(slot, 1, 0, 4)
	create.Identity.MACs = macs
	id := n.Must(1, create).Volume
	n.Must(owner, &membership.Takeover{Vol: id, Next: 1, Node: owner, Term: 1})
	n.State.Volume(id).Data.Active = true
	return n.State.Addresses().MAC(slot, 0, 0)
}

// addShelf gives the cluster a further shelf.
func (n *san) addShelf(number uint16) {
	search := n.Must(1, &membership.ShelfSeek{Number: number}).Index
	n.Must(1, &membership.ShelfClaim{Search: search})
	n.Must(1, &membership.ShelfReady{Number: number})
}

// run lets time pass. Afterwards, sent has the frames of that time.
func (n *san) run(forNs int64) {
	n.sent = nil
	for end := n.nowNs + forNs; n.nowNs < end; {
		n.nowNs += stepNs
		for _, w := range n.watches {
			for _, f := range w.Step(n.nowNs, n.State) {
				n.send(frame{Frame: f, from: w.cfg.Node})
			}
		}
	}
}

func (n *san) send(f frame) {
	f.probe, _ = aoe.ParseProbe(f.Data)
	beacon, _ := aoe.ParseNodeBeacon(f.Data)
	f.seq, f.to = beacon.Seq, raid.NodeID(f.probe.To)
	if f.probe.Kind == aoe.ProbeAnswer {
		f.to = raid.NodeID(f.probe.From)
	}
	n.sent = append(n.sent, f)
	to := f.to
	for _, w := range n.watches {
		f.to = w.cfg.Node
		if (to == 0 || to == f.to) && (n.lose == nil || !n.lose(f)) {
			n.receive(w, f)
		}
	}
}

func (n *san) receive(w *Watch, f frame) {
	isBeacon, rivals := w.Beacon(n.nowNs, n.nowNs, n.State, f.Path, f.Data)
	n.rivals = append(n.rivals, rivals...)
	if isBeacon != (f.seq != 0) {
		n.T.Fatalf("%x is taken for a beacon: %v", f.Data, isBeacon)
	}
	switch p := f.probe; p.Kind {
	case aoe.ProbeAsk:
		p.Kind = aoe.ProbeAnswer
		f.Data = aoe.AppendProbe(nil, portOf(f.from, f.Path), f.dst(), &p)
		n.send(frame{Frame: f.Frame, from: f.to})
	case aoe.ProbeAnswer:
		w.Answered(n.nowNs, n.State, f.Path, &p, f.bytes())
	}
}

// count returns how many frames of node 1 on path 0 match.
func (n *san) count(matches func(frame) bool) (count int) {
	for _, f := range n.sent {
		if f.from == 1 && f.Path == 0 && matches(f) {
			count++
		}
	}
	return count
}

// probed returns the distinct MACs about which node 1 has sent a kind of probe on path 0.
func (n *san) probed(kind aoe.ProbeKind) (macs []aoe.MAC) {
	for _, f := range n.sent {
		if f.from == 1 && f.Path == 0 && f.probe.Kind == kind && !slices.Contains(macs, f.probe.MAC) {
			macs = append(macs, f.probe.MAC)
		}
	}
	return macs
}

// report returns what node 1 reports of a path.
func (n *san) report(path int) wire.PathReport { return n.watches[0].Report(n.nowNs, n.State)[path] }

// silence returns what node 1 reports of the beacons that a node sends on a path.
func (n *san) silence(node raid.NodeID, path uint8) wire.SilenceReport {
	n.T.Helper()
	for _, r := range n.watches[0].Silence(n.nowNs, n.State) {
		if r.Node == node && r.Path == path {
			return r
		}
	}
	n.T.Fatalf("there is no report on path %d of node %d", path, node)
	return wire.SilenceReport{}
}
