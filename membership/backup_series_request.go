package membership

import (
	"cmp"
	"fmt"
	"slices"
)

// SeriesRequest is a run that an operator has asked for.
type SeriesRequest struct {
	ID     uint64 `json:"id"`
	Full   bool   `json:"full,omitempty"`
	Delete string `json:"delete,omitempty"` // instead of a backup: delete the backup of this run
	Begun  bool   `json:"begun,omitempty"`
	Ended  bool   `json:"ended,omitempty"`
	Error  string `json:"error,omitempty"`
}

// Open reports whether there is a request that has yet to end.
func (r *SeriesRequest) Open() bool { return r.ID != 0 && !r.Ended }

// requestedRun returns the next run for an open request. A manual backup needs a new set, which
// would discard the upload of an interrupted scheduled backup. So that one finishes first (B15).
func (x *Series) requestedRun() RunKind {
	switch r := x.Request; {
	case r.Delete != "":
		return RunDelete
	case x.Pending != 0 && !r.Begun && !r.Full:
		return RunScheduled
	}
	return RunManual
}

// BackupRequest asks the agents for a run, and creates the series if necessary.
type BackupRequest struct {
	backupCommand
	SeriesKey
	ID     uint64 `json:"id"` // makes the command repeatable
	Full   bool   `json:"full,omitempty"`
	Delete string `json:"delete,omitempty"`
	Stamp
}

// CommandType returns the tag on the wire.
func (*BackupRequest) CommandType() string { return "backup_request" }

// Text is the command line.
func (c *BackupRequest) Text(s *State) string {
	if c.Delete != "" {
		return fmt.Sprintf("backup delete %s --from %s, run %.80q", c.Subject.Text(s), c.Repository, c.Delete)
	}
	return "backup create " + c.Subject.Text(s) + " --to " + c.Repository
}

func (c *BackupRequest) apply(s *State, _ Header) Result {
	b := s.Backups()
	if err := cmp.Or(b.Writable(c.Repository), c.check(s), checkBackupTexts(c.Delete)); err != nil {
		return Result{Err: err}
	}
	old := b.SeriesOf(c.SeriesKey)
	x := *cmp.Or(old, &Series{ID: s.newSeriesID(c.SeriesKey, c.TimeMs), SeriesKey: c.SeriesKey, SinceMs: c.TimeMs})
	switch {
	case x.Request.ID == c.ID:
		return Result{}
	case x.Request.Open():
		return void("the series is %w by an unfinished request; see: clade backup schedule", ErrInUse)
	case c.Delete != "" && x.Committed == "":
		return void("backup %q: %w", c.Delete, ErrNotFound)
	case slices.Contains(x.Pinned(c.TimeMs), c.Delete):
		return void("that backup is %w by a restore, which protects it for up to a day", ErrInUse)
	case old == nil && len(b.Series) >= MaxSeries:
		return void("a cluster has at most %d backup series: %w", MaxSeries, ErrNoSpace)
	}
	x.Request = SeriesRequest{ID: c.ID, Full: c.Full, Delete: c.Delete}
	s.Groups.putSeries(&x)
	return Result{}
}

// BackupDamage is the result of a verification.
type BackupDamage struct {
	Backups int  `json:"backups"` // how many cannot be restored completely
	Newest  bool `json:"newest"`  // the newest is one of them, so a run is due that repairs it (B9)
}

// BackupPin keeps a backup from being deleted while it is restored (B18).
type BackupPin struct {
	Run    string `json:"run"`
	TimeMs int64  `json:"time_ms"`
}

const (
	// PinLifeMs is how long a restore keeps a backup from being deleted, unless it renews its pin.
	PinLifeMs = dayMs
	maxPins   = 16
)

// Pinned returns the runs that must not be deleted now.
func (x *Series) Pinned(nowMs int64) (runs []string) {
	for _, pin := range x.Pins {
		if nowMs-pin.TimeMs < PinLifeMs {
			runs = append(runs, pin.Run)
		}
	}
	return runs
}

// BackupUpdate records what commands that read a repository have to tell the cluster.
type BackupUpdate struct {
	Series string        `json:"series"`
	Pin    string        `json:"pin,omitempty"`
	Unpin  string        `json:"unpin,omitempty"`
	Damage *BackupDamage `json:"damage,omitempty"`
	Cancel uint64        `json:"cancel,omitempty"` // withdraws this request, unless it has begun
	// Verified says that Damage is the result of reading all objects.
	Verified bool `json:"verified,omitempty"`
	Stamp
}

// CommandType returns the tag on the wire.
func (*BackupUpdate) CommandType() string { return "backup_update" }

func (c *BackupUpdate) apply(s *State, _ Header) Result {
	x, err := s.Backups().edit(c.Series)
	if err := cmp.Or(err, checkBackupTexts(c.Pin)); err != nil {
		return Result{Err: err}
	}
	x.Pins = without(x.Pins, func(p BackupPin) bool { return p.Run == c.Pin || p.Run == c.Unpin })
	if c.Pin != "" {
		x.Pins = append(x.Pins[max(len(x.Pins)+1-maxPins, 0):], BackupPin{c.Pin, c.TimeMs})
	}
	x.noteDamage(c.Damage)
	if c.Verified {
		x.VerifiedMs, x.Verification.DoneMs = c.TimeMs, c.TimeMs
		x.Verification.Error, x.Verification.Left = "", 0
	}
	if r := &x.Request; r.Open() && r.ID == c.Cancel && !r.Begun {
		r.Ended = true
		r.Error = "the request was withdrawn"
	}
	s.Groups.putSeries(x)
	return Result{}
}

// edit returns a copy of the row that a command is about to change.
func (b *Backups) edit(id string) (*Series, error) {
	x := b.AnySeries(id)
	if x == nil {
		return nil, fmt.Errorf("backup series %.80q: %w", id, ErrNotFound)
	}
	return new(*x), nil
}
