package sanpaths

import (
	"cmp"
	"slices"

	"clade/aoe"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// Nodes test each other's SAN ports with frames like those of initiators: full-size ones, and some
// to each serving MAC. Beacons and discovery are small broadcasts, which still pass where these
// frames are lost and every read or write hangs.
//
// A round of probes ends with a small one to the port's own address. Frames between two ports keep
// their order. So when that last probe is answered, every unanswered probe of its round was lost.
// No clock is involved, and a busy or paused node is not blamed. A release without probes answers
// none, and is not judged. Nor is a link that loses frames of all kinds, where any probe may be
// lost several times in a row.

const (
	reachEveryNs  = 300 * ms // between two rounds while no probe is lost
	reachHurryNs  = 40 * ms  // and after a loss
	reachMisses   = 5        // probes in a row that must be lost to count
	reachHurryMax = 30       // a lost probe is repeated quickly this many times, then at the usual rate
	reachPeersMax = 3        // nodes that each node tests, unless they share a machine
	reachMACsMax  = 32       // serving MACs of a port that a round tests; if there are more, they take turns
	reachGoneNs   = 3 * second
)

// test is a probe that is repeated forever.
type test struct {
	mac    aoe.MAC
	vol    raid.VolumeID // the volume that mac serves; 0: it is the port's own
	epoch  raid.Epoch
	full   bool
	asked  uint32 // the round in which it was sent, until it is answered; 0: answered
	missed int    // lost in a row
	passed bool   // it was ever answered
}

// link is what this node's port on a path knows of a peer's port there.
type link struct {
	node     raid.NodeID
	path     int
	mac      aoe.MAC // the port's own
	lossy    bool    // the peer's beacons are lost often
	round    uint32
	ended    uint32 // the last round whose last probe was answered
	askedNs  int64
	spokeNs  int64 // when it answered last; 0: never
	full     test  // with a frame of full size
	fullNs   int64 // when the first of the lost ones was missed
	jumboNs  int64 // when a jumbo probe was last answered; 0: never
	macs     []test
	at       int // where the next round begins in macs
	fullSize int // index in macs of the one that gets a full-size probe

	serving []test // servedBy, for the state with the index applied
	applied uint64
}

// tests reports whether this node tests another's ports. It tests the few after it in order of id,
// and continues until these are on two machines: if all were behind one faulty port, it would blame
// its own. Those on its own machine do not count, as they may share its port, and then cannot be
// sent to.
func (w *Watch) tests(s *membership.State, id raid.NodeID) bool {
	takesPart := func(x *membership.Node) bool { return x.Held && !x.Witness }
	at := slices.IndexFunc(s.Nodes, func(x membership.Node) bool { return x.ID == w.cfg.Node })
	if at < 0 || !takesPart(&s.Nodes[at]) {
		return false
	}
	var first *membership.Node
	for on, tested, apart := 1, 0, false; on < len(s.Nodes) && (tested < reachPeersMax || !apart); on++ {
		switch x := &s.Nodes[(at+on)%len(s.Nodes)]; {
		case !takesPart(x):
		case x.ID == id:
			return true
		case !x.Beside(&s.Nodes[at]):
			first = cmp.Or(first, x)
			tested, apart = tested+1, apart || !x.Beside(first)
		}
	}
	return false
}

// doubtful reports whether a probe was lost and should be repeated soon.
func (l *link) doubtful() bool {
	lost := func(t test) bool { return t.missed > 0 && t.missed < reachHurryMax }
	return lost(l.full) || slices.ContainsFunc(l.macs, lost)
}

// probe adds the rounds that are due.
func (w *Watch) probe(nowNs int64, s *membership.State, out []Frame) []Frame {
	w.links, w.hurryNs = slices.DeleteFunc(w.links, func(l link) bool { return !w.tests(s, l.node) }), 0
	for i := range w.links {
		l := &w.links[i]
		if p := &w.ports[l.path]; !p.carrier || !p.mtuOK || (nowNs-l.askedNs < reachEveryNs && !l.doubtful()) {
			continue
		}
		if l.serving == nil || l.applied != s.Applied {
			l.serving, l.applied = servedBy(s, l.node, l.path), s.Applied
		}
		for _, q := range l.ask(nowNs, l.serving) {
			p := aoe.Probe{Cluster: w.cfg.Cluster, Kind: q.kind, Path: uint8(l.path), From: uint64(w.cfg.Node),
				To: uint64(l.node), Seq: l.round, MAC: q.about}
			f := Frame{Path: l.path, Data: aoe.AppendProbe(nil, q.to, w.cfg.MACs[l.path], &p)}
			if q.full {
				f.Filling = aoe.LongestFrame(s.SectorCount) - aoe.ProbeBytesMin
			}
			out = append(out, f)
			if q.full && q.to == l.mac && w.ports[l.path].triesJumbo(s) {
				f.Filling = aoe.LongestFrame(membership.JumboSectors) - aoe.ProbeBytesMin
				out = append(out, f)
			}
		}
	}
	return out
}

// servedBy returns tests for the serving MACs that another node has on a path now.
func servedBy(s *membership.State, id raid.NodeID, path int) (out []test) {
	at := s.Addresses()
	for _, v := range s.Volumes {
		// An answer would put the MACs of a silent volume into the switches' tables.
		if d := v.Data; d.Owner == id && d.Active && d.Released < d.Epoch && s.OwnerLives(d) && !at.MayBeSilent(v) {
			for _, mac := range servingMACs(s, v, path) {
				out = append(out, test{mac: mac, vol: d.ID, epoch: d.Epoch})
			}
		}
	}
	return out
}

// Answered takes a node's answer to a probe of this node.
func (w *Watch) Answered(nowNs int64, s *membership.State, path int, p *aoe.Probe, bytes int) {
	i := slices.IndexFunc(w.links,
		func(l link) bool { return uint64(l.node) == p.To && l.path == path && int(p.Path) == path })
	if i >= 0 {
		l := &w.links[i]
		if bytes >= aoe.LongestFrame(membership.JumboSectors) {
			l.jumboNs = nowNs
		}
		h := w.heardFrom(nowNs, s, l.node, p.Path)
		l.answered(nowNs, p, bytes >= aoe.LongestFrame(s.SectorCount),
			h != nil && h.loss.missed() >= plan.UnsteadyBeacons)
		if w.hurryNs == 0 && l.doubtful() {
			w.hurryNs = nowNs + reachHurryNs
		}
	}
}

// question is a frame to a peer's port about one of its MACs.
type question struct {
	kind      aoe.ProbeKind
	to, about aoe.MAC
	full      bool // of full size
}

// ask begins a round and returns its probes, with the small one to the port's own address last.
// serving are tests for the peer's serving MACs: fresh ones, or those of the previous call.
func (l *link) ask(nowNs int64, serving []test) (out []question) {
	l.askedNs = nowNs
	l.round++
	if l.spokeNs != 0 && nowNs-l.spokeNs < reachGoneNs {
		l.full.mac, l.full.full = l.mac, true
		out = append(out, l.about(&l.full))
		l.follow(serving)
		out = l.askMACs(l.reportMisses(out))
	}
	return append(out, question{kind: aoe.ProbeAsk, to: l.mac, about: l.mac})
}

func (l *link) about(t *test) question {
	t.asked = l.round
	return question{aoe.ProbeAsk, t.mac, t.mac, t.full}
}

func (l *link) askMACs(out []question) []question {
	all := len(l.macs)
	if all == 0 {
		return out
	}
	l.fullSize = (l.fullSize + 1) % all
	asked := 0
	for i := range l.macs {
		t := &l.macs[i]
		turn := (i-l.at+all)%all < reachMACsMax
		if t.missed == 0 {
			t.full = i == l.fullSize // a lost probe is repeated with the same size
		}
		if (turn || t.missed > 0 || t.full) && asked < 2*reachMACsMax {
			out = append(out, l.about(t))
			asked++
		}
		// if full-size frames are lost to the port's own address too, the size is the cause, not
		// the MAC
		if t.missed >= reachMisses && (!t.full || l.full.missed == 0) {
			out = append(out, question{kind: aoe.ProbeLost, to: l.mac, about: t.mac})
		}
	}
	l.at = (l.at + reachMACsMax) % all
	return out
}

// follow replaces the tests of serving MACs. Those that the peer still serves continue. Both lists
// are in the order of volumes.
func (l *link) follow(serving []test) {
	old := l.macs
	for i := range serving {
		t := &serving[i]
		for len(old) > 0 && old[0].vol < t.vol {
			old = old[1:]
		}
		if len(old) > 0 && old[0].vol == t.vol {
			if old[0].mac == t.mac && old[0].epoch == t.epoch {
				*t = old[0]
			}
			old = old[1:]
		}
	}
	l.macs = serving
}

// answered notes an answer. The last answer of a round also shows which probes were lost. lossy
// says that the peer's beacons are lost, too.
func (l *link) answered(nowNs int64, p *aoe.Probe, full, lossy bool) {
	l.spokeNs = nowNs
	l.lossy = lossy
	if p.MAC == l.mac && !full {
		lossy, l.ended = lossy || p.Seq != l.ended+1, p.Seq
		if l.full.missed == 0 {
			l.fullNs = nowNs
		}
		l.full.lostBefore(p.Seq, lossy)
		for i := range l.macs {
			l.macs[i].lostBefore(p.Seq, lossy)
		}
		return
	}
	t := &l.full
	if p.MAC != l.mac {
		i := slices.IndexFunc(l.macs, func(t test) bool { return t.mac == p.MAC })
		if i < 0 {
			return
		}
		t = &l.macs[i]
	}
	if t.full == full {
		t.asked, t.missed, t.passed = 0, 0, true
	}
}

// lostBefore counts a probe as lost if it is unanswered although a later one was answered. On a
// lossy link the count restarts.
func (t *test) lostBefore(round uint32, lossy bool) {
	if t.asked != 0 && int32(round-t.asked) >= 0 {
		if lossy && t.missed < reachMisses {
			t.missed = 0
		}
		t.asked = 0
		t.missed = min(t.missed+1, reachHurryMax)
	}
}

// links are the ports that this node tests.
type links []link

// heard notes the address from which a peer's port sends beacons. tested: this node tests that
// peer's ports.
func (all *links) heard(id raid.NodeID, path int, mac aoe.MAC, tested bool) {
	if i := slices.IndexFunc(*all, func(l link) bool { return l.node == id && l.path == path }); i >= 0 {
		if l := &(*all)[i]; l.mac != mac {
			*l = link{node: id, path: path, mac: mac, round: l.round}
		}
	} else if tested {
		*all = append(*all, link{node: id, path: path, mac: mac})
	}
}

// on counts the nodes that exchange full-size frames with this one on a path, and those that
// exchange small ones only, since sinceNs.
func (all links) on(path int, nowNs int64) (full, smallOnly int, sinceNs int64) {
	for i := range all {
		switch l := &all[i]; {
		case l.path != path || l.spokeNs == 0 || nowNs-l.spokeNs > reachGoneNs:
		case l.full.missed >= reachMisses:
			smallOnly, sinceNs = smallOnly+1, max(sinceNs, l.fullNs)
		case l.full.passed && l.full.missed == 0:
			full++
		}
	}
	return full, smallOnly, sinceNs
}
