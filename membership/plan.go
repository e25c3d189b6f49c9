package membership

import (
	"cmp"
	"slices"

	"clade/raid"
)

// Times of the leader's decisions.
const (
	SuspectNs         = 200e6 // without a heartbeat for so long a node's term is revoked
	proposeAgainNs    = 200e6 // a proposal without effect is repeated after this time
	seenRecentNs      = 3e8   // a beacon or initiator frame this recent shows a living SAN path (B: L14)
	seenDeadNs        = 5e8   // none for so long shows a dead one: each node sends ten a second
	urgentHoldMinNs   = 200e6 // the hold-off of a volume whose owner cannot be reached; doubles up to handoffHoldMinNs
	urgentAgainNs     = 1e9   // if the next such move comes within so long after it has ended
	handoffHoldMinNs  = 2e9
	handoffHoldMaxNs  = 300e9
	handoffCalmNs     = 60e9 // a volume whose initiators were heard without a gap for so long has no hold-off any more
	spreadSettleNs    = 5e9  // a node gets volumes to even out numbers only after holding its term for so long
	openingNs         = 5e8  // after a start of the whole cluster disks are waited for this long
	takeoverRetryNs   = 1e9  // wait for a candidate that released without having been active; doubles
	takeoverRetryMax  = 60e9
	DefaultMaxVoters  = 5
	caughtUpEntries   = 64
	settleAfterLeadNs = 300e6 // a new leader first listens
)

// PathHealth is one SAN path of a node, as the node's heartbeats report it (B: L1).
type PathHealth struct {
	Carrier     bool
	MTUOK       bool
	BeaconNs    int64 // when the newest beacon of another node was received, by the reader's clock; 0: never
	InitiatorNs int64 // when the newest initiator frame was received; 0: never
	Full        int   // number of nodes with which it exchanges full-size frames
	SmallOnly   int   // number of nodes with which only small frames pass
	Clients     int   // above 0: clients exchange full-size frames with it; below 0: those are lost; 0: unknown
}

// HeardBeacon is when a node last heard a beacon that another sent on one of its paths, or when it began to listen.
type HeardBeacon struct {
	Node raid.NodeID
	Path int
	AtNs int64 // by the reader's clock

	Missed int // of the last 50; below 0: unknown
}

// NodeHealth is what the leader knows of a node.
type NodeHealth struct {
	Node        raid.NodeID
	Term        raid.Term    // of the heartbeat
	HeartbeatNs int64        // when the last one arrived; 0: never
	TermNs      int64        // when the leader applied the node's present term; 0: before it led
	Resets      bool         // its connections were reset and its port refuses new ones: no proof of death, but a suspicion (B: C4)
	LV          uint64       // version of the lease voters that it has applied
	Paths       []PathHealth // empty: it reports no SAN
	Heard       []HeardBeacon
	Starved     bool         // for some seconds it has sent far too few heartbeats, by its own clock
	Prompt      bool         // it has lately sent nearly all that were due
	Reach       raid.DiskSet // disks that it can use
	ReachAll    bool         // it can use every disk (shortcut for tests and small clusters)
}

// VolumeHealth is what the leader knows of a volume from its owner, or a former one.
type VolumeHealth struct {
	Vol       raid.VolumeID
	FenceSeen raid.Epoch // highest epoch for which a disk that refused the owner is fenced (B: L7)
	CalmNs    int64      // for how long initiators have been heard without a gap
	Suspended bool       // its owner waits for disks
	Unreached bool       // frames to its serving MACs do not arrive at its owner
}

// Health is the leader's view of the cluster.
type Health struct {
	Self    raid.NodeID
	Nodes   []NodeHealth
	Volumes []VolumeHealth
	LeadNs  int64       // since when this node leads
	Silent  raid.NodeID // the former leader, if this node has given it up because its heartbeats had stopped
}

func (h *Health) node(n raid.NodeID) *NodeHealth {
	for i := range h.Nodes {
		if h.Nodes[i].Node == n {
			return &h.Nodes[i]
		}
	}
	return nil
}

// volume combines the reports on a volume, also those of former owners, which know with which fence they were refused.
func (h *Health) volume(v raid.VolumeID) VolumeHealth {
	out := VolumeHealth{Vol: v}
	for i := range h.Volumes {
		if x := &h.Volumes[i]; x.Vol == v {
			out.FenceSeen, out.CalmNs, out.Suspended = max(out.FenceSeen, x.FenceSeen), max(out.CalmNs, x.CalmNs), out.Suspended || x.Suspended
			out.Unreached = out.Unreached || x.Unreached
		}
	}
	return out
}

// Decision is one thing for the leader to do now. Exactly one of its fields is set, besides Why.
type Decision struct {
	Propose Body      // a command
	Revoke  *NodeTerm // start to revoke this term
	Conf    *ConfDecision
	Why     string // for the log
}

// ConfDecision is a change of Raft's configuration.
type ConfDecision struct {
	Kind ConfKind
	Node raid.NodeID
}

// PlannerOptions configures a Planner; zero fields get the defaults.
type PlannerOptions struct {
	MaxVoters int   // nodes beyond that stay learners
	SpareNs   int64 // after this time a spare disk replaces a lost one; 0: never
	HealNs    int64 // after this time the data of a lost disk without a spare move to others; 0: never
	NoSpread  bool
	Restored  bool // the node's log came from a backup, and has caught up with its disks: the last epochs may still be forgotten
}

// Planner makes the leader's decisions from State, Raft's view and Health. It remembers only the times of earlier decisions, so a new leader starts
// with an empty one.
type Planner struct {
	opt       PlannerOptions
	made      []madeDecision
	holds     []hold
	tries     []try
	doubts    []doubt // that an owner's SAN side works
	cutOff    []doubt // that it reaches its disks
	guesses   []doubt // about which port loses large frames
	unreached []unreached
	weak      weakNodes
	lost      []lostDisk
	lastMove  int64
	partedNs  int64
	moves     moves
}

type madeDecision struct {
	key string
	at  int64
}

// hold is a volume's hold-off after a handoff: it is not moved again for a while.
type hold struct {
	vol   raid.VolumeID
	since int64
	forNs int64
	evens bool // see handoffRule

	urgentNs int64 // instead of forNs, if the owner cannot be reached
	loses    bool  // its owners have lost large frames since before the move
}

// try is a takeover that the planner has proposed, and its outcome.
type try struct {
	vol    raid.VolumeID
	node   raid.NodeID
	epoch  raid.Epoch // of the takeover
	failed int        // number of releases in a row without having been active
	until  int64      // not again before
}

// NewPlanner returns the planner of a node that has just become leader.
func NewPlanner(opt PlannerOptions) *Planner {
	opt.MaxVoters = cmp.Or(opt.MaxVoters, DefaultMaxVoters)
	return &Planner{opt: opt, lastMove: -handoffHoldMaxNs}
}

// Plan returns what to do now, most urgent first. The leader calls it every few ticks and after each apply.
func (p *Planner) Plan(s *State, h *Health, v *RaftView, nowNs int64) []Decision {
	if !s.Initialised() {
		return nil
	}
	p.made = slices.DeleteFunc(p.made, func(m madeDecision) bool { return nowNs-m.at >= proposeAgainNs })
	h.shareFrames(s, nowNs)
	var out []Decision
	out = append(out, p.planRevoke(s, h, nowNs)...)
	if s.SiteOff() {
		return out
	}
	p.weak.judge(h, nowNs)
	out = append(out, p.planTakeover(s, h, nowNs)...)
	out = append(out, p.planVoters(s, h, v, nowNs)...)
	out = append(out, p.planHandoff(s, h, nowNs)...)
	out = append(out, p.planSpares(s, nowNs)...)
	out = append(out, p.planMoves(s, nowNs)...)
	out = append(out, p.planParted(s, nowNs)...)
	return out
}

// once reports whether a decision was not made in the last proposeAgainNs, and remembers it.
func (p *Planner) once(nowNs int64, key string) bool {
	if slices.ContainsFunc(p.made, func(m madeDecision) bool { return m.key == key }) {
		return false
	}
	p.made = append(p.made, madeDecision{key, nowNs})
	return true
}

// alive reports whether a node holds its term and was heard lately.
func alive(n *Node, h *NodeHealth, nowNs int64) bool {
	return n.Held && h != nil && h.Term == n.Term && h.HeartbeatNs != 0 && nowNs-h.HeartbeatNs < SuspectNs
}

// planRevoke starts revocations for nodes that hold a term and are not heard. Suspicion alone never starts a takeover (A.5).
func (p *Planner) planRevoke(s *State, h *Health, nowNs int64) []Decision {
	var out []Decision
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Held || n.ID == h.Self {
			continue
		}
		if why := h.suspicion(s, n, nowNs); why != "" && p.once(nowNs, keyOf("revoke", n.ID, n.Term)) {
			out = append(out, Decision{Revoke: &NodeTerm{n.ID, n.Term}, Why: why})
		}
	}
	return out
}

// suspicion returns why a node's term should be revoked, or "".
func (h *Health) suspicion(s *State, n *Node, nowNs int64) string {
	nh := h.node(n.ID)
	heard := h.LeadNs + settleAfterLeadNs - SuspectNs // a new leader first listens for a while
	if n.Beside(s.Node(h.Silent)) {                   // its whole machine may be gone
		heard = 0
	}
	if nh != nil && nh.Term >= n.Term {
		heard = max(heard, nh.HeartbeatNs)
	}
	if nh != nil {
		heard = max(heard, nh.TermNs) // a new term has yet to send its first heartbeat: its voters have promised nothing, and would end it at once, for ever
	}
	switch {
	case nh != nil && nh.Resets && nh.HeartbeatNs < nowNs:
		return "connections to node " + n.Name + " were reset"
	case nowNs-heard >= SuspectNs:
		return "no heartbeat from node " + n.Name
	}
	return ""
}

// Suspects reports whether a term should still be revoked, for Revocations.Stop.
func (p *Planner) Suspects(s *State, h *Health, nowNs int64, t NodeTerm) bool {
	n := s.Node(t.Node)
	return n != nil && n.Held && n.Term == t.Term && h.suspicion(s, n, nowNs) != ""
}
