package sanpaths

// A node that gets too little CPU time reads its sockets late, and the kernel drops the frames that
// do not fit. The SAN has delivered those frames, so they must not count as loss (A11): the leader
// would take the node's volumes away, and status would blame the network.

// Dropped notes that this node has itself dropped beacons or probes that arrived on a path. It has
// to be called before any frame that arrived after them is passed to the Watch.
func (w *Watch) Dropped(nowNs int64, path int) {
	if path < 0 || path >= len(w.ports) {
		return
	}
	p := &w.ports[path]
	p.droppedNs = nowNs
	if p.beaconNs != 0 && nowNs-p.beaconNs <= listenGapNs {
		p.beaconNs = nowNs
	}
	for i := range w.heard { // a node that was silent before stays silent
		h := &w.heard[i]
		if h.on == path && nowNs-h.ns <= listenGapNs {
			h.ns = nowNs
		}
	}
	for i := range w.links {
		if w.links[i].path == path {
			w.links[i].forgetOpenProbes()
		}
	}
}

// forgetOpenProbes leaves the unanswered probes unjudged, because their answers may have come.
func (l *link) forgetOpenProbes() {
	l.full.asked = 0
	for i := range l.macs {
		l.macs[i].asked = 0
	}
}

// droppedSince reports whether this node has dropped frames of the port at a time or later.
func (p *port) droppedSince(ns int64) bool { return p.droppedNs != 0 && p.droppedNs >= ns }
