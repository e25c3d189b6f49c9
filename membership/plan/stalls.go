package plan

import (
	"slices"

	"clade/membership"
)

// A failover of thousands of volumes takes seconds of CPU time on every node. If nodes are short of
// CPU time, that delays their heartbeats, which would cause the next failover, and so on without
// end. So a large cluster waits longer for a node that has recently stalled, and slows down the
// takeovers of idle volumes. Leases are unaffected: the node stops serving as early as ever.
const (
	graceFactor   = 3 // times the length of the stall
	graceMaxNs    = 3e9
	stallMemoryNs = 10e9

	strainNs        = 2e9 // for this long after a stall, strainedVolumes replaces takeoverVolumes
	strainedVolumes = 64
)

// Stall describes the recent gaps in a node's heartbeats.
type Stall struct {
	EndNs int64 // when the last one ended; 0: there was none
	ForNs int64 // the longest one
}

// Note takes a heartbeat that has come gapNs after the previous one.
func (x *Stall) Note(nowNs, gapNs int64) {
	if !x.within(stallMemoryNs, nowNs) {
		*x = Stall{}
	}
	if gapNs >= SuspectNs {
		*x = Stall{EndNs: nowNs, ForNs: max(x.ForNs, gapNs)}
	}
}

func (x *Stall) within(ns, nowNs int64) bool { return x.EndNs != 0 && nowNs-x.EndNs < ns }

// GraceNs returns for how long the node's silence is no reason to replace it.
func (x *Stall) GraceNs(s *membership.State) int64 {
	if !large(s) {
		return 0
	}
	return min(graceFactor*x.ForNs, graceMaxNs)
}

func large(s *membership.State) bool {
	return len(s.Volumes) > takeoverVolumes
}

// suspectAfterNs returns after how long a silence a node's term is revoked. h may be nil.
func suspectAfterNs(s *membership.State, n *membership.Node, h *NodeHealth) int64 {
	switch {
	case h == nil || !large(s):
		return SuspectNs
	case h.Term < n.Term: // it is catching up with the log
		return graceMaxNs
	}
	return max(SuspectNs, h.Stall.GraceNs(s))
}

// idleWindow returns how many takeovers in progress make an idle volume wait, and for how long.
func idleWindow(s *membership.State, h *Health, nowNs int64) (volumes int, patienceNs int64) {
	if large(s) && slices.ContainsFunc(h.Nodes, func(n NodeHealth) bool { return n.Stall.within(strainNs, nowNs) }) {
		return strainedVolumes, strainNs
	}
	return takeoverVolumes, takeoverPatienceNs
}

// lags reports whether a lack of CPU time can explain why an owner's SAN seems dead. The cause can
// be another node, if that is the only one whose beacons the owner hears, or that hears the owner.
func (h *Health) lags(s *membership.State, owner *NodeHealth, nowNs int64) bool {
	lagging := func(n NodeHealth) bool {
		return nowNs-n.HeartbeatNs < graceMaxNs && (!n.Prompt || n.Stall.within(seenDeadNs, nowNs))
	}
	return owner.Stall.within(seenDeadNs, nowNs) || (large(s) && slices.ContainsFunc(h.Nodes, lagging))
}
