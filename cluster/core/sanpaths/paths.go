// Package sanpaths watches a node's SAN ports: whether each can send to and receive from the other
// nodes, whether large frames and frames to all serving MACs pass, and whether other targets use
// the cluster's addresses. It is pure: frames and time come in, and frames to send come out.
//
// Start with paths.go, which has the node's single Watch, then probe.go. clients.go detects hosts
// whose own port loses large frames.
package sanpaths

import (
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

const (
	ms     = int64(1_000_000)
	second = 1000 * ms

	beaconEveryNs  = 100 * ms
	maxBeaconPaths = 8 // of one node
	listenGapNs    = 500 * ms
)

// Config says who this node is on the SAN.
type Config struct {
	Cluster membership.UUID
	Node    raid.NodeID
	Shelf   uint16
	Paths   int
	MACs    []aoe.MAC // the ports' own, by path; paths without one send nothing
}

// Watch is what a node knows of its SAN paths (B: L1).
type Watch struct {
	cfg      Config
	ports    []port
	beaconNs int64
	seq      uint64
	heard    []heardBeacon
	links    links
	hurryNs  int64 // when a lost probe is repeated; 0: none is lost
	lost     []lostMAC
	barred   []lostMAC // see barredOn
	shelves  shelves
	others   []Other
	soughtNs int64 // when this node last looked for other targets; 0: it is due

	Quorum, SendsAlerts bool  // for this node's beacons
	quorumNs, senderNs  int64 // see HearsQuorum and HearsSender; 0: never
}

// New returns a Watch whose ports have no carrier yet.
func New(cfg Config) Watch { return Watch{cfg: cfg, ports: make([]port, cfg.Paths)} }

// Frame is a frame to send on a path.
type Frame struct {
	Path    int
	Data    []byte
	Filling int // number of zeros that follow
}

// heardBeacon is when the last beacon that a node sent on one of its paths was heard, on any path
// of ours.
type heardBeacon struct {
	node raid.NodeID
	path uint8
	ns   int64
	rxNs int64 // when the kernel received it
	on   int   // our path on which it came
	loss loss
}

type port struct {
	carrier     bool
	mtuOK       bool
	all         bool  // its interface is in promiscuous mode
	allNs       int64 // since when
	speedMbit   int   // 0: unknown
	losses      int   // how often it has lost its carrier
	frameBytes  int   // the longest frame that its interface sends; 0: unknown
	beaconNs    int64 // last beacon of another node; 0: never
	initiatorNs int64 // last frame of an initiator; 0: never
	droppedNs   int64 // see Dropped; 0: never
	movedNs     int64 // see Moved; 0: never
	fault       wire.InterfaceFault
	name        string                 // of the interface that has the fault
	passages    [PassageNone + 1]int64 // by kind: when a client's request last showed that; 0: never
}

// Len returns the number of paths.
func (w *Watch) Len() int { return len(w.ports) }

// Fault records why a path's interface has no carrier, if the cause is not the link.
func (w *Watch) Fault(path int, fault wire.InterfaceFault, name string) {
	if path >= 0 && path < len(w.ports) {
		w.ports[path].fault, w.ports[path].name = fault, name
	}
}

// Port says whether a path has carrier, and whether its MTU suffices for the cluster's sector
// count. It reports whether the carrier has just returned, or was just lost.
func (w *Watch) Port(path int, carrier, mtuOK bool) (back, lost bool) {
	if path < 0 || path >= len(w.ports) {
		return false, false
	}
	p := &w.ports[path]
	back = carrier && !p.carrier
	if back {
		w.soughtNs = 0
		w.shelves.restartSearches()
	}
	lost = p.carrier && !carrier
	if lost {
		p.losses++
	}
	p.carrier, p.mtuOK = carrier, mtuOK
	return back, lost
}

// MTU says how many bytes the interface of a path carries after the Ethernet header.
func (w *Watch) MTU(path, mtu int) {
	if path >= 0 && path < len(w.ports) && mtu > 0 {
		w.ports[path].frameBytes = mtu + aoe.EthernetBytes
	}
}

// Speed says at how many Mbit/s the interface of a path runs; 0: unknown.
func (w *Watch) Speed(path, mbit int) {
	if path >= 0 && path < len(w.ports) {
		w.ports[path].speedMbit = mbit
	}
}

// FrameBytes returns the length of the longest frame that a path carries; 0: unknown.
func (w *Watch) FrameBytes(path int) int { return w.ports[path].frameBytes }

// NextNs is when Step has something to do again.
func (w *Watch) NextNs() int64 {
	next := w.beaconNs + beaconEveryNs
	if w.hurryNs != 0 {
		next = min(next, w.hurryNs)
	}
	return next
}

// Step returns the frames that are due: a beacon to the other nodes on every path, a search for
// other targets, and probes.
func (w *Watch) Step(nowNs int64, s *membership.State) (out []Frame) {
	if nowNs < w.NextNs() || !s.Initialised() {
		return nil
	}
	if nowNs < w.beaconNs+beaconEveryNs {
		return w.probe(nowNs, s, nil)
	}
	w.beaconNs = nowNs
	w.seq++
	return w.probe(nowNs, s, w.search(nowNs, s.Shelves.Searches, w.seek(nowNs, s, w.beacons(nowNs, s))))
}

// LastBeacon returns the beacon that was sent last, without its path. Serving MACs are announced
// with it too, so that switches learn where they are.
func (w *Watch) LastBeacon() aoe.NodeBeacon {
	return aoe.NodeBeacon{Cluster: w.cfg.Cluster, Node: uint64(w.cfg.Node), Seq: w.seq, Shelf: w.cfg.Shelf,
		Quorum: w.Quorum, SendsAlerts: w.SendsAlerts}
}

// HearsQuorum reports whether another node has just said that it is a working member of a quorum.
func (w *Watch) HearsQuorum(nowNs int64) bool { return w.quorumNs != 0 && nowNs-w.quorumNs < second }

// HearsSender reports whether a node that comes before this one has just said that it sends alerts.
// Nodes with a quorum come first, then those with lower ids.
func (w *Watch) HearsSender(nowNs int64) bool { return w.senderNs != 0 && nowNs-w.senderNs < second }

func (w *Watch) sends(path int) bool { return path < len(w.cfg.MACs) && w.ports[path].carrier }

// Beacon takes a frame that may be another node's beacon; ok reports whether it was one. rivals are
// the shelves of ours on which another cluster has appeared. rxNs is when the kernel received the
// frame.
func (w *Watch) Beacon(nowNs, rxNs int64, s *membership.State, path int, frame []byte) (ok bool, rivals []uint16) {
	b, ok := aoe.ParseNodeBeacon(frame)
	node := raid.NodeID(b.Node)
	switch {
	case !ok:
		return false, nil
	case b.Cluster != [16]byte(w.cfg.Cluster):
		return true, w.foreignBeacon(nowNs, s, b.Shelf, frame)
	case node == w.cfg.Node, b.Shelf != w.cfg.Shelf && slices.Contains(s.Addresses().Numbers(), b.Shelf):
		return true, nil // beacons for single shelves are meant for other clusters
	}
	p := &w.ports[path]
	if nowNs-p.beaconNs > listenGapNs {
		// The path was silent, as when a switch returns: the other nodes' first beacons may take a
		// moment.
		for i := range w.heard {
			w.heard[i].ns = nowNs
		}
	}
	p.beaconNs = nowNs
	if b.Quorum {
		w.quorumNs = nowNs
	}
	earlier := node < w.cfg.Node && s.Node(node) != nil // a removed node reports only its removal
	if b.SendsAlerts && (b.Quorum || earlier) {
		w.senderNs = nowNs
	}
	if h := w.heardFrom(nowNs, s, node, b.Path); h != nil {
		if p.droppedSince(h.rxNs) {
			h.loss.excuse(b.Seq)
		}
		h.ns, h.rxNs, h.on = nowNs, rxNs, path
		h.loss.beacon(b.Seq)
	}
	if mac := aoe.MAC(frame[6:12]); int(b.Path) == path && !serves(s, path, mac) {
		// Beacons for masked volumes come from serving MACs.
		w.links.heard(node, path, mac, w.tests(s, node))
	}
	return true, nil
}

// Initiator notes that an initiator was heard on a path.
func (w *Watch) Initiator(nowNs int64, path int) { w.ports[path].initiatorNs = nowNs }

// heardFrom returns the row of a member's path, and adds it if needed; nil if there is no such
// member.
func (w *Watch) heardFrom(nowNs int64, s *membership.State, id raid.NodeID, path uint8) *heardBeacon {
	for i := range w.heard {
		if h := &w.heard[i]; h.node == id && h.path == path {
			return h
		}
	}
	if s.Node(id) == nil || int(path) >= maxBeaconPaths {
		return nil
	}
	w.heard = append(w.heard, heardBeacon{node: id, path: path, ns: nowNs, on: int(path)})
	return &w.heard[len(w.heard)-1]
}

// Silence returns for how long each other member has not been heard. For a node that was never
// heard, that counts from the first report.
func (w *Watch) Silence(nowNs int64, s *membership.State) []wire.SilenceReport {
	w.heard = slices.DeleteFunc(w.heard, func(h heardBeacon) bool { return s.Node(h.node) == nil })
	if !slices.ContainsFunc(w.ports, func(p port) bool { return p.carrier && p.mtuOK }) {
		w.heard = w.heard[:0] // a node that hears nothing proves nothing, and starts again when it hears again
		return nil
	}
	var out []wire.SilenceReport
	for i := range s.Nodes {
		if id := s.Nodes[i].ID; id != w.cfg.Node && !s.Nodes[i].Witness {
			w.heardFrom(nowNs, s, id, 0)
		}
	}
	for _, h := range w.heard {
		out = append(out, wire.SilenceReport{Node: h.node, Path: h.path, Ns: nowNs - h.ns, Lost: h.loss.percent,
			Counts: true, Missed: h.loss.missed()})
	}
	return out
}

// Report returns the state of each path, for the other nodes.
func (w *Watch) Report(nowNs int64, s *membership.State) []wire.PathReport {
	age := func(at int64) int64 {
		if at == 0 {
			return -1
		}
		return nowNs - at
	}
	var out []wire.PathReport
	for i, p := range w.ports {
		r := wire.PathReport{Carrier: p.carrier, MTUOK: p.mtuOK, BeaconAge: age(p.beaconNs),
			InitiatorAge: age(p.initiatorNs), Promiscuous: p.all, SpeedMbit: p.speedMbit, CarrierLosses: p.losses}
		r.Fault, r.Interface = p.fault, p.name
		var sinceNs int64
		r.Full, r.SmallOnly, sinceNs = w.links.on(i, nowNs)
		r.Clients = p.clientEvidence(nowNs, sinceNs)
		r.Jumbo = w.jumbo(nowNs, s, i)
		r.Unreached = w.barredOn(nowNs, s, i)
		out = append(out, r)
	}
	return out
}

// serves reports whether an address is one of the cluster's serving MACs on a path, in use or not.
func serves(s *membership.State, path int, mac aoe.MAC) bool {
	slot, ours := s.Addresses().SlotOf(mac)
	return ours && s.Addresses().MAC(slot, path, int(mac[4]>>4)) == mac
}

// servingMACs returns a volume's MACs on a path.
func servingMACs(s *membership.State, v *membership.Volume, path int) []aoe.MAC {
	out := make([]aoe.MAC, v.Identity.MACsPerPath())
	for i := range out {
		out[i] = s.Addresses().MAC(v.Slot, path, i)
	}
	return out
}
