package plan

import (
	"cmp"

	"clade/membership"
	"clade/membership/consensus"
	"clade/raid"
)

// Times of the leader's decisions.
const (
	SuspectNs         = 200e6 // a node's term is revoked after this long without a heartbeat
	proposeAgainNs    = 200e6 // a proposal without effect is repeated after this time
	seenRecentNs      = 3e8   // a beacon or initiator frame this recent shows a live path (B: L14)
	seenDeadNs        = 5e8   // a path this silent is dead: each node sends ten beacons a second
	urgentHoldMinNs   = 200e6 // hold-off with an unreachable owner; doubles up to handoffHoldMinNs
	urgentAgainNs     = 1e9   // it doubles if the next such handoff comes this soon after its end
	handoffHoldMinNs  = 2e9
	handoffHoldMaxNs  = 300e9
	handoffCalmNs     = 60e9 // the hold-off is reset after this long of gapless initiator traffic
	balanceSettleNs   = 5e9  // balancing skips nodes whose term is younger than this
	openingNs         = 5e8  // how long to wait for disks after a start of the whole cluster
	takeoverRetryNs   = 1e9  // backoff of a node that released without becoming active; doubles
	takeoverRetryMax  = 60e9
	DefaultMaxVoters  = 5
	caughtUpEntries   = 64
	settleAfterLeadNs = 300e6 // a new leader listens first
)

// Decision is one action for the leader to take now. Besides Why, exactly one field is set.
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
	MaxVoters      int   // additional nodes remain learners
	SpareNs        int64 // a spare replaces a disk that is lost this long; 0: never
	RebuildNs      int64 // a disk that is lost this long is rebuilt if no spare fits; 0: never
	NoOwnerBalance bool
	// Restored says that the node's log was restored from a backup and has caught up with its
	// disks, so the last epochs may still be missing.
	Restored bool
}

// Planner makes the leader's decisions from the state, Raft's view and Health. It remembers only
// the times of earlier decisions, so a new leader starts with an empty Planner.
type Planner struct {
	opt         Config
	census      census
	made        map[string]*made // the recent decisions: see once
	idleFromNs  int64            // see headStartNs
	holds       map[raid.VolumeID]hold
	losing      map[raid.VolumeID]bool // its owners have lost large frames since before its last handoff
	tries       map[raid.VolumeID][]try
	doubts      doubts // whether an owner's SAN paths work
	cutOff      doubts // whether an owner reaches its disks
	guesses     doubts // which port loses large frames
	unreached   map[raid.VolumeID][]unreached
	unheard     unheardTerms
	stranded    strandedVolumes
	weak        weakNodes
	links       linkRecords
	changes     ownerChanges
	rooms       roomCut
	lost        []lostDisk
	lastMove    int64
	rescanNs    map[int]int64 // by index in handoffRules; see rescanPerVolumeNs
	balancing   wave
	separatedNs int64
	moves       migrationState

	staleSinceNs map[raid.VolumeID]int64 // see awaitsResync
}

// hold is a volume's hold-off: after a handoff, it stays with its owner for a while.
type hold struct {
	since int64
	forNs int64
	evens bool // see handoffRule

	urgentNs int64 // instead of forNs, if the owner cannot be reached
}

// New returns the planner of a node that has just become leader.
func New(opt Config) *Planner {
	opt.MaxVoters = cmp.Or(opt.MaxVoters, DefaultMaxVoters)
	return &Planner{opt: opt, lastMove: -handoffHoldMaxNs, made: map[string]*made{}, rescanNs: map[int]int64{},
		holds: map[raid.VolumeID]hold{}, losing: map[raid.VolumeID]bool{}, tries: map[raid.VolumeID][]try{},
		doubts: doubts{}, cutOff: doubts{}, guesses: doubts{}, unreached: map[raid.VolumeID][]unreached{},
		staleSinceNs: map[raid.VolumeID]int64{}, unheard: unheardTerms{}, changes: ownerChanges{}}
}

// Plan returns what to do now, most urgent first. The leader calls it every few ticks and after
// each apply.
func (p *Planner) Plan(s *membership.State, h *Health, v *consensus.View, nowNs int64) []Decision {
	if !s.Initialised() {
		return nil
	}
	p.forgetDecisions(v, nowNs)
	p.takeCensus(s, nowNs)
	h.indexVolumes()
	h.shareFrames(s, nowNs)
	var out []Decision
	out = append(out, p.planRevoke(s, h, nowNs)...)
	if s.SiteOff() {
		return append(out, p.planAdmissions(s, h, v, nowNs)...)
	}
	p.weak.judge(h, nowNs)
	p.links.follow(s, h, nowNs)
	p.stranded.scan(s, h, p.census.overNVMe, nowNs)
	out = append(out, p.planRooms(s, h, nowNs)...)
	out = append(out, p.planTakeover(s, h, nowNs)...)
	out = append(out, p.planVoters(s, h, v, nowNs)...)
	out = append(out, p.planHandoff(s, h, nowNs)...)
	out = append(out, p.planSpares(s, nowNs)...)
	out = append(out, p.planMigrations(s, nowNs)...)
	out = append(out, p.planSeparated(s, nowNs)...)
	return out
}
