package membership

import (
	"cmp"
	"errors"
	"slices"

	"clade/raid"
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
	RunReclaim   RunKind = "reclaim" // frees space in a full repository (B27)
)

func (k RunKind) backsUp() bool { return k == RunScheduled || k == RunManual }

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
	if err == nil && (x.Claim == nil || x.Number != c.Number) {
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
	// RepositoryID is for a repository that was added without an id. The agent has found the
	// committed run there, so it is the right one (B25).
	RepositoryID string `json:"repository_id,omitempty"`
}

// CommandType returns the tag on the wire.
func (*BackupBegin) CommandType() string { return "backup_begin" }

func (c *BackupBegin) apply(s *State, h Header) Result {
	b := s.Backups()
	x, err := b.edit(c.Series)
	if err != nil {
		return Result{Err: err}
	}
	others := s.rivals(x, c.Kind, c.TimeMs)
	switch err := cmp.Or(b.Writable(x.Repository), checkBackupTexts(c.Agent, c.RepositoryID)); {
	case err != nil:
		return Result{Err: err}
	case c.Number != x.Number+1, c.Committed != x.Committed:
		return Result{Err: errBackupChanged}
	case c.Diverged && x.Idle != nil: // another agent has noticed it first
		return Result{Err: errBackupChanged}
	case c.Diverged:
		if x.Committed != "" { // a problem until a verification, which is due now, has counted the loss
			x.Verification.Error = "the repository does not match the cluster's record, so backups may be lost"
			x.VerifiedMs = c.TimeMs - dayMs
		}
		b.addIdle(s, x)
		s.Groups.putSeries(x.restarted(s, c.TimeMs))
		return Result{}
	case !x.accepts(c.Kind):
		return Result{Err: errBackupChanged}
	case others >= RunsPerLane:
		return void("repository %s is %w by %d other runs", x.Repository, ErrInUse, others)
	}
	x.Number = c.Number
	x.Claim = Claim{Agent: c.Agent, Kind: c.Kind}.renewed(s, h, c.TimeMs)
	// An interrupted backup continues with its set (B15), but a requested one must not be older
	// than its request.
	fresh := c.Kind == RunManual && !x.Request.Begun
	if c.Kind.backsUp() && (fresh || !x.canContinue(s)) {
		x.Pending = x.Number
	}
	x.Request.Begun = x.Request.Begun || (x.Request.Open() && c.Kind != RunScheduled && c.Kind != RunReclaim)
	s.Groups.putSeries(x)
	if r, _ := b.Repository(x.Repository); r.Error != "" || c.RepositoryID != "" {
		working := *r
		working.ID = cmp.Or(r.ID, c.RepositoryID)
		working.Error, working.Outage = "", false
		b.putRepository(working)
	}
	return Result{}
}

// accepts reports whether a run of a kind may begin.
func (x *Series) accepts(kind RunKind) bool {
	switch {
	case x.Idle != nil:
		return kind == RunVerify
	case x.Reclaim:
		return kind == RunReclaim
	case x.Request.Open():
		return kind == x.requestedRun()
	}
	return kind == RunScheduled || kind == RunVerify
}

func (x *Series) restarted(s *State, timeMs int64) *Series {
	next := &Series{ID: s.newSeriesID(x.SeriesKey, timeMs), SeriesKey: x.SeriesKey, Keep: x.Keep,
		SeriesStart: x.SeriesStart,
		SinceMs:     cmp.Or(x.Last.TimeMs, x.SinceMs), VerifiedMs: timeMs, Request: x.Request,
		Restarted: s.Has(capBackupCare)}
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
	return x != nil && name == x.SetName(x.Pending)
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
	Waiting    string `json:"waiting,omitempty"`
}

// CommandType returns the tag on the wire.
func (*BackupProgress) CommandType() string { return "backup_progress" }

func (c *BackupProgress) apply(s *State, h Header) Result {
	x, err := c.running(s)
	if err := cmp.Or(err, checkBackupTexts(c.Waiting)); err != nil {
		return Result{Err: err}
	}
	x.Claim = x.Claim.renewed(s, h, c.TimeMs)
	x.Claim.Waiting = c.Waiting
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
	if x.Claim.Kind == RunReclaim {
		x.Failures = min(x.Failures, 1) // space is being freed, so try again soon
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

	NoSpace    bool   `json:"no_space,omitempty"`    // the repository is full
	SlicesRead uint16 `json:"slices_read,omitempty"` // by a verification
	SlicesLeft uint16 `json:"slices_left,omitempty"`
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
	x.noteDamage(c.Damage)
	switch kind {
	case RunManual, RunScheduled:
		c.endBackup(x, kind)
	case RunVerify:
		c.endVerification(s, x)
	case RunReclaim:
		x.Reclaim = false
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
	x.noteEnd(c)
	if kind == RunManual || c.Lost { // no run would finish this set
		x.Pending = 0
	}
}

func (x *BackupAttempts) noteEnd(c *BackupEnd) {
	x.Error = c.Error
	x.Failures++
	if c.Error == "" {
		x.Failures = 0
	}
	x.NoCompact = x.NoCompact || c.Lost
	x.Lane = 0
	x.NoSpace = c.NoSpace
	x.Reclaim = c.NoSpace
}
