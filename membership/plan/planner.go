package plan

import (
	"cmp"
	"slices"

	"clade/membership"
	"clade/membership/consensus"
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
	balanceSettleNs   = 5e9  // a node gets volumes to even out numbers only after holding its term for so long
	openingNs         = 5e8  // after a start of the whole cluster disks are waited for this long
	takeoverRetryNs   = 1e9  // wait for a candidate that released without having been active; doubles
	takeoverRetryMax  = 60e9
	DefaultMaxVoters  = 5
	caughtUpEntries   = 64
	settleAfterLeadNs = 300e6 // a new leader first listens
)

// Decision is one thing for the leader to do now. Exactly one of its fields is set, besides Why.
type Decision struct {
	Propose membership.Body      // a command
	Revoke  *membership.NodeTerm // start to revoke this term
	Conf    *ConfDecision
	Why     string // for the log
}

// ConfDecision is a change of Raft's configuration.
type ConfDecision struct {
	Kind consensus.ConfKind
	Node raid.NodeID
}

// Config configures a Planner; zero fields get the defaults.
type Config struct {
	MaxVoters      int   // nodes beyond that stay learners
	SpareNs        int64 // after this time a spare disk replaces a lost one; 0: never
	RebuildNs      int64 // after this time the data of a lost disk without a spare move to others; 0: never
	NoOwnerBalance bool
	Restored       bool // the node's log came from a backup, and has caught up with its disks: the last epochs may still be forgotten
}

// Planner makes the leader's decisions from State, Raft's view and Health. It remembers only the times of earlier decisions, so a new leader starts
// with an empty one.
type Planner struct {
	opt         Config
	made        []madeDecision
	holds       []hold
	tries       []try
	doubts      []doubt // that an owner's SAN side works
	cutOff      []doubt // that it reaches its disks
	guesses     []doubt // about which port loses large frames
	unreached   []unreached
	weak        weakNodes
	lost        []lostDisk
	lastMove    int64
	separatedNs int64
	moves       migrationState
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

// New returns the planner of a node that has just become leader.
func New(opt Config) *Planner {
	opt.MaxVoters = cmp.Or(opt.MaxVoters, DefaultMaxVoters)
	return &Planner{opt: opt, lastMove: -handoffHoldMaxNs}
}

// Plan returns what to do now, most urgent first. The leader calls it every few ticks and after each apply.
func (p *Planner) Plan(s *membership.State, h *Health, v *consensus.View, nowNs int64) []Decision {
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
	out = append(out, p.planMigrations(s, nowNs)...)
	out = append(out, p.planSeparated(s, nowNs)...)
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
