package membership

import (
	"cmp"
	"errors"
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// errBackupChanged ends a run or an edit that another one has overtaken.
var errBackupChanged = errors.New("another agent or command has changed this in the meantime")

// Stamp is the Unix time at which a node has proposed a command about backups.
type Stamp struct {
	TimeMs int64 `json:"time_ms"`
}

// SetTime lets the node fill in the time, so that the clocks of remote agents do not matter.
func (s *Stamp) SetTime(nowMs int64) { s.TimeMs = nowMs }

// RunKind says what a run does.
type RunKind string

// The kinds of runs.
const (
	RunScheduled RunKind = "scheduled" // also a repair
	RunManual    RunKind = "manual"
	RunDelete    RunKind = "delete"
	RunVerify    RunKind = "verify"
)

const (
	// RunsPerRepository is how many runs use a repository simultaneously (B19).
	RunsPerRepository = 2
	// ClaimLifeMs is how long a claim lasts without progress.
	ClaimLifeMs = 5 * minuteMs
)

// Claim says that an agent is working on a run or a restore. It only avoids duplicate work: the
// run number makes it safe to take a series over at any time.
type Claim struct {
	Agent      string      `json:"agent"`
	Kind       RunKind     `json:"kind,omitempty"`
	Node       raid.NodeID `json:"node"` // to which the agent last reported
	Term       raid.Term   `json:"term"`
	TimeMs     int64       `json:"time_ms"`
	DoneBytes  uint64      `json:"done_bytes,omitempty"`
	TotalBytes uint64      `json:"total_bytes,omitempty"`
}

// Live reports whether the agent is presumed to be working. c may be nil.
func (c *Claim) Live(s *State, nowMs int64) bool {
	if c == nil {
		return false
	}
	n := s.Node(c.Node)
	return n != nil && n.Term == c.Term && !apart(nowMs, c.TimeMs, ClaimLifeMs)
}

func (c Claim) renewed(s *State, h Header, timeMs int64) *Claim {
	c.Node = h.By
	c.Term = cmp.Or(s.Node(h.By), &Node{}).Term
	c.TimeMs = timeMs
	return &c
}

// RunRef identifies a run in the commands of its agent.
type RunRef struct {
	backupCommand
	Series string `json:"series"`
	Number uint64 `json:"number"`
	Stamp
}

// running returns a copy of the row, unless the run has ended or a later one has begun (B3).
func (c *RunRef) running(s *State) (*Series, error) {
	x, err := s.Backups().edit(c.Series)
	if err == nil && (x.Claim == nil || (x.Number != c.Number && !rule.Off("B3_COMMIT"))) {
		return nil, errBackupChanged
	}
	return x, err
}

// BackupBegin claims a series for its next run, if the row is still as the agent has seen it.
type BackupBegin struct {
	RunRef
	Committed string  `json:"committed"`
	Agent     string  `json:"agent"`
	Kind      RunKind `json:"kind"`
	// Diverged says that the repository contradicts the row. No run begins, and a new series
	// replaces this one, whose objects the cluster then never deletes (B8).
	Diverged bool `json:"diverged,omitempty"`
}

// CommandType returns the tag on the wire.
func (*BackupBegin) CommandType() string { return "backup_begin" }

func (c *BackupBegin) apply(s *State, h Header) Result {
	b := s.Backups()
	x, err := b.edit(c.Series)
	if err != nil {
		return Result{Err: err}
	}
	others := without(s.claimedSeries(x.Repository, c.TimeMs), func(y *Series) bool { return y.ID == x.ID })
	switch err := cmp.Or(b.Writable(x.Repository), checkBackupTexts(c.Agent)); {
	case err != nil:
		return Result{Err: err}
	case c.Number != x.Number+1, c.Committed != x.Committed && !rule.Off("B3_BEGIN"):
		return Result{Err: errBackupChanged}
	case c.Diverged && !rule.Off("B8_RESTART"):
		s.Groups.putSeries(x.restarted(s, c.TimeMs))
		return Result{}
	case x.Request.Open() && c.Kind != x.requestedRun(),
		!x.Request.Open() && c.Kind != RunScheduled && c.Kind != RunVerify:
		return Result{Err: errBackupChanged}
	case len(others) >= RunsPerRepository && !rule.Off("B19"):
		return void("repository %s is %w by %d other runs", x.Repository, ErrInUse, len(others))
	}
	x.Number = c.Number
	x.Claim = Claim{Agent: c.Agent, Kind: c.Kind}.renewed(s, h, c.TimeMs)
	// An interrupted backup continues with its set (B15), but a requested one must not be older
	// than its request.
	fresh := c.Kind == RunManual && !x.Request.Begun && !rule.Off("BACKUP_FRESH")
	if (c.Kind == RunManual || c.Kind == RunScheduled) && (fresh || !x.canContinue(s)) {
		x.Pending = x.Number
	}
	x.Request.Begun = x.Request.Begun || (x.Request.Open() && c.Kind != RunScheduled)
	s.Groups.putSeries(x)
	if r, _ := b.Repository(x.Repository); r.Error != "" {
		working := *r
		working.Error = ""
		b.putRepository(working)
	}
	return Result{}
}

func (x *Series) restarted(s *State, timeMs int64) *Series {
	next := &Series{ID: s.newSeriesID(x.SeriesKey, timeMs), SeriesKey: x.SeriesKey, Keep: x.Keep,
		SinceMs: cmp.Or(x.Last.TimeMs, x.SinceMs), VerifiedMs: timeMs, Request: x.Request}
	if r := &next.Request; r.Open() && r.Delete != "" {
		r.Ended = true
		r.Error = "the series is no longer this cluster's, so nothing was deleted; see: clade events"
	}
	return next
}

// canContinue reports whether the pending set has exactly the subject's present volumes.
func (x *Series) canContinue(s *State) bool {
	set := s.Groups.BackupSet(x, x.Pending)
	return set != nil && slices.EqualFunc(set.Members, x.Volumes(s),
		func(m SetMember, vol raid.VolumeID) bool { return m.Vol == vol && !m.Lost })
}

// awaitsSet reports whether a run has yet to take a set of that name. No other backup set may
// begin, because nothing would ever delete it.
func (b *Backups) awaitsSet(name string) bool {
	x := b.SeriesOfSet(name)
	return (x != nil && name == x.SetName(x.Pending)) || (len(b.Series) > 0 && rule.Off("BACKUP_AWAITED"))
}

// noteEviction makes the next set of a series wait for free space (B16).
func (t *Groups) noteEviction(set *Set) {
	if x := t.Backups.SeriesOfSet(set.Name); x != nil && set.Kind == SetBackup {
		x = new(*x)
		x.Evicted = true
		t.putSeries(x)
	}
}

// BackupProgress renews a claim.
type BackupProgress struct {
	RunRef
	DoneBytes  uint64 `json:"done_bytes"`
	TotalBytes uint64 `json:"total_bytes"`
}

// CommandType returns the tag on the wire.
func (*BackupProgress) CommandType() string { return "backup_progress" }

func (c *BackupProgress) apply(s *State, h Header) Result {
	x, err := c.running(s)
	if err != nil {
		return Result{Err: err}
	}
	x.Claim = x.Claim.renewed(s, h, c.TimeMs)
	x.Claim.DoneBytes, x.Claim.TotalBytes = c.DoneBytes, c.TotalBytes
	s.Groups.putSeries(x)
	return Result{}
}

// BackupCommit makes a run, whose manifest is durable, the one that the next run builds on. Only
// then may the agent delete objects (B4).
type BackupCommit struct {
	RunRef
	Run     string      `json:"run"`
	Backups int         `json:"backups"`
	Backup  *LastBackup `json:"backup,omitempty"` // nil: the run only deletes
}

// CommandType returns the tag on the wire.
func (*BackupCommit) CommandType() string { return "backup_commit" }

func (c *BackupCommit) apply(s *State, _ Header) Result {
	x, err := c.running(s)
	if err := cmp.Or(err, checkBackupTexts(c.Run)); err != nil || x.Committed == c.Run {
		return Result{Err: err}
	}
	x.Committed, x.Backups = c.Run, c.Backups
	if c.Backup != nil {
		x.Last = *c.Backup
		x.Base, x.Pending = x.Pending, 0
		x.Evicted = x.Evicted && s.Groups.BackupSet(x, x.Base) == nil
		x.NoCompact = false
		x.Damage.Newest = false
	}
	if x.Claim.Kind == RunScheduled {
		x.ScheduledMs = x.Last.TimeMs
	}
	s.Groups.putSeries(x)
	return Result{}
}

// BackupEnd ends a run, whether or not it has committed.
type BackupEnd struct {
	RunRef
	Error  string        `json:"error,omitempty"`
	Lost   bool          `json:"lost,omitempty"`   // its set cannot be read completely (B22)
	Damage *BackupDamage `json:"damage,omitempty"` // nil: the run has not looked
}

// CommandType returns the tag on the wire.
func (*BackupEnd) CommandType() string { return "backup_end" }

func (c *BackupEnd) apply(s *State, _ Header) Result {
	x, err := c.running(s)
	if err := cmp.Or(err, checkBackupTexts(c.Error)); err != nil {
		return Result{Err: err}
	}
	kind := x.Claim.Kind
	x.Claim = nil
	x.Damage = *cmp.Or(c.Damage, &x.Damage)
	switch kind {
	case RunManual, RunScheduled:
		c.endBackup(x, kind)
	case RunVerify:
		x.VerifiedMs = c.TimeMs
		x.Verified++
		if x.Failures == 0 { // the error of a backup is more important
			x.Error = c.Error
		}
	}
	// A request also fails with the scheduled backup that has to precede it.
	if x.Request.Open() && kind == x.requestedRun() {
		x.Request.Ended = true
		x.Request.Error = c.Error
	}
	s.Groups.putSeries(x)
	return Result{}
}

func (c *BackupEnd) endBackup(x *Series, kind RunKind) {
	x.AttemptMs = c.TimeMs
	x.Error = c.Error
	x.Failures++
	if c.Error == "" {
		x.Failures = 0
	}
	if kind == RunManual || (c.Lost && !rule.Off("B22_SET")) { // no run would finish this set
		x.Pending = 0
	}
	x.NoCompact = x.NoCompact || c.Lost
}
