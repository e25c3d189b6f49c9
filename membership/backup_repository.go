package membership

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// The cluster only coordinates the backups of volumes: agents move the data. This file has the
// repositories, backup_series.go what is backed up, and backup_series_run.go the agents' commands.
// docs/dev/backup.md has the rules that comments cite as B1, B2 and so on.

// Limits of backups.
const (
	MaxRepositories = 16
	MaxSeries       = 2 * MaxVolumes
	// MaxBackupErrorBytes limits the text of an error that an agent reports.
	MaxBackupErrorBytes = 600
)

// Backups holds the repositories, and what is backed up to them. A command replaces the slices and
// their rows, and never modifies them. Feature level 12.
type Backups struct {
	Repositories []Repository     `json:"repositories,omitempty"` // sorted by name
	Schedules    []BackupSchedule `json:"schedules,omitempty"`
	Series       []*Series        `json:"series,omitempty"`
	Restores     []BackupRestore  `json:"restores,omitempty"` // oldest first

	// These need feature level 13.
	Idle    []*Series         `json:"idle,omitempty"`    // no longer continued, but still verified; oldest first
	Dormant []DormantSchedule `json:"dormant,omitempty"` // oldest first
	Checks  []AgentCheck      `json:"checks,omitempty"`  // of the repositories' present versions
}

// Backups returns the tables of backups. The result points into s.
func (s *State) Backups() *Backups { return &s.Groups.Backups }

// backupCommand is a part of the commands about backups that no later level has extended.
type backupCommand struct{}

func (backupCommand) needs() Capability { return capBackups }

// Repository is a bucket or a directory that holds backups.
type Repository struct {
	Name     string            `json:"name"`
	URL      string            `json:"url"`
	Endpoint string            `json:"endpoint,omitempty"`
	Region   string            `json:"region,omitempty"`
	CACert   string            `json:"ca_cert,omitempty"`
	LockDays uint16            `json:"lock_days,omitempty"`
	MBps     float64           `json:"mbps,omitempty"` // of each agent; 0: unlimited
	ReadOnly bool              `json:"read_only,omitempty"`
	Secrets  RepositorySecrets `json:"secrets"`

	// These need feature level 13.
	ID          string `json:"id,omitempty"` // that agents must find at the URL (B25)
	Addressing  string `json:"addressing,omitempty"`
	DailySlices int    `json:"daily_slices,omitempty"` // to verify; 0: the default; negative: none

	Version   uint64 `json:"version"`             // the Raft index of its last change
	Suspended bool   `json:"suspended,omitempty"` // by a recovery, which may be a drill
	// Error says why an agent could not use the repository. The next run that begins clears it.
	Error   string `json:"error,omitempty"`
	ErrorMs int64  `json:"error_ms,omitempty"`
	Outage  bool   `json:"outage,omitempty"` // the error may pass without an operator
}

// RepositorySecrets leave a node only through its unix socket, and in metadata backups (B24).
type RepositorySecrets struct {
	Key       string `json:"key"`
	AccessKey string `json:"access_key,omitempty"`
	SecretKey string `json:"secret_key,omitempty"`
	Proxy     string `json:"proxy,omitempty"` // its URL may contain a password
}

// String keeps the secrets out of formatted text.
func (RepositorySecrets) String() string { return "(secret)" }

// Repository returns the repository with a name. The result is read-only.
func (b *Backups) Repository(name string) (*Repository, error) {
	r := rowWhere(b.Repositories, func(r *Repository) bool { return r.Name == name })
	if r == nil {
		return nil, fmt.Errorf("backup repository %.80q: %w; see: clade backup repository list", name, ErrNotFound)
	}
	return r, nil
}

// Writable returns why no backup can be written to a repository, or nil.
func (b *Backups) Writable(name string) error {
	switch r, err := b.Repository(name); {
	case err != nil:
		return err
	case r.ReadOnly:
		return fmt.Errorf("backup repository %s is read-only; to change that: "+
			"clade backup repository set %[1]s --read-only=false", name)
	case r.Suspended:
		return fmt.Errorf("backup repository %s is suspended, because the cluster was recovered; "+
			"unless this is a drill: clade backup repository resume %[1]s", name)
	}
	return nil
}

func (b *Backups) putRepository(r Repository) {
	b.Repositories = append(without(b.Repositories, func(x Repository) bool { return x.Name == r.Name }), r)
	slices.SortFunc(b.Repositories, func(x, y Repository) int { return cmp.Compare(x.Name, y.Name) })
}

// suspendBackups follows a recovery. The original cluster may still be writing its series, or may
// have continued them after the metadata backup, so the recovered cluster gives them up.
func (t *Groups) suspendBackups(before *State) {
	b := &t.Backups
	for _, r := range b.Repositories {
		r.Suspended = true
		b.putRepository(r)
	}
	b.Restores, b.Checks = nil, nil
	t.endSeries(before, func(*Series) bool { return true })
}

// RepositorySet adds a repository, or changes the one that still has the given version.
type RepositorySet struct {
	Repository Repository `json:"repository"` // version 0: it is new
}

// CommandType returns the tag on the wire.
func (*RepositorySet) CommandType() string { return "repository_set" }

// Text leaves out the secrets.
func (c *RepositorySet) Text(s *State) string {
	verb := "set"
	if old, err := s.Backups().Repository(c.Repository.Name); err != nil || c.Repository.Version == 0 {
		verb = "add"
	} else if old.Suspended && !c.Repository.Suspended {
		verb = "resume"
	}
	return "backup repository " + verb + " " + c.Repository.Name
}

func (c *RepositorySet) apply(s *State, _ Header) Result {
	b := s.Backups()
	r := c.Repository
	old, missing := b.Repository(r.Name)
	same := rowWhere(b.Repositories, func(x *Repository) bool { return x.URL == r.URL && x.Endpoint == r.Endpoint })
	switch err := FitsLevel(c, s.FeatureLevel); {
	case err != nil:
		return Result{Err: err}
	case !validName(r.Name):
		return void("repository name %.80q: letters, digits, '-', '_' and '.', at most %d: %w",
			r.Name, MaxNameBytes, ErrInvalid)
	case r.URL == "" || r.Secrets.Key == "":
		return void("a repository needs a location and a key: %w", ErrInvalid)
	case old != nil && r.Version == 0:
		return void("repository name %q is %w; see: clade backup repository list", r.Name, ErrExists)
	case old == nil && r.Version != 0:
		return Result{Err: missing}
	case old != nil && r.Version != old.Version:
		return Result{Err: errBackupChanged}
	case same != nil && same != old:
		return void("that location is %w by repository %s", ErrExists, same.Name)
	case old == nil && len(b.Repositories) >= MaxRepositories:
		return void("a cluster has at most %d backup repositories: %w", MaxRepositories, ErrNoSpace)
	}
	r.Version = s.Applied
	r.Error, r.ErrorMs, r.Outage = "", 0, false
	b.putRepository(r)
	b.Checks = without(b.Checks, func(x AgentCheck) bool { return x.Repository == r.Name })
	return Result{}
}

// RepositoryRemove forgets a repository with its schedules and series. Its backups stay.
type RepositoryRemove struct {
	backupCommand
	Name string `json:"name"`
}

// CommandType returns the tag on the wire.
func (*RepositoryRemove) CommandType() string { return "repository_remove" }

// Text is the command line.
func (c *RepositoryRemove) Text(*State) string { return "backup repository remove " + c.Name }

func (c *RepositoryRemove) apply(s *State, _ Header) Result {
	b := s.Backups()
	if _, err := b.Repository(c.Name); err != nil {
		return Result{Err: err}
	}
	b.Repositories = without(b.Repositories, func(r Repository) bool { return r.Name == c.Name })
	b.Schedules = without(b.Schedules, func(x BackupSchedule) bool { return x.Repository == c.Name })
	b.Restores = without(b.Restores, func(x BackupRestore) bool { return x.Repository == c.Name })
	b.Idle = without(b.Idle, func(x *Series) bool { return x.Repository == c.Name })
	b.Dormant = without(b.Dormant, func(x DormantSchedule) bool { return x.Schedule.Repository == c.Name })
	b.Checks = without(b.Checks, func(x AgentCheck) bool { return x.Repository == c.Name })
	s.Groups.dropSeries(func(x *Series) bool { return x.Repository == c.Name })
	return Result{}
}

// RepositoryFail records why an agent cannot use a repository. Other agents may still be able to.
type RepositoryFail struct {
	Name   string `json:"name"`
	Error  string `json:"error"`
	Outage bool   `json:"outage,omitempty"`
	Stamp
}

// CommandType returns the tag on the wire.
func (*RepositoryFail) CommandType() string { return "repository_fail" }

func (c *RepositoryFail) apply(s *State, _ Header) Result {
	old, err := s.Backups().Repository(c.Name)
	if err := cmp.Or(err, checkBackupTexts(c.Error)); err != nil {
		return Result{Err: err}
	}
	r := *old
	r.Error, r.ErrorMs, r.Outage = c.Error, c.TimeMs, c.Outage
	s.Backups().putRepository(r)
	return Result{}
}

// maxAgentChecks bounds Backups.Checks. The oldest check makes way, and its agent repeats it.
const maxAgentChecks = 2 * MaxNodes * MaxRepositories

// AgentCheck says whether the agent on one machine can use a repository (B26).
type AgentCheck struct {
	Repository string      `json:"repository"`
	Node       raid.NodeID `json:"node"` // to which the agent has reported
	Host       string      `json:"host"`
	Done       bool        `json:"done,omitempty"`
	Error      string      `json:"error,omitempty"`
}

// Check returns the check of a repository by one agent, or nil. The result is read-only.
func (b *Backups) Check(repository string, node raid.NodeID, host string) *AgentCheck {
	return rowWhere(b.Checks, func(x *AgentCheck) bool {
		return x.Repository == repository && x.Node == node && x.Host == host
	})
}

// RepositoryCheck records that an agent has begun or finished a check.
type RepositoryCheck struct {
	Check   AgentCheck `json:"check"`
	Version uint64     `json:"version"` // of the repository
	Stamp
}

// CommandType returns the tag on the wire.
func (*RepositoryCheck) CommandType() string { return "repository_check" }

func (c *RepositoryCheck) apply(s *State, h Header) Result {
	b := s.Backups()
	check := c.Check
	check.Node = h.By
	r, err := b.Repository(check.Repository)
	if err := cmp.Or(err, checkBackupTexts(check.Host, check.Error)); err != nil {
		return Result{Err: err}
	}
	if r.Version != c.Version {
		return Result{Err: errBackupChanged}
	}
	b.Checks = without(b.Checks, func(x AgentCheck) bool { return s.Node(x.Node) == nil })
	if old := b.Check(check.Repository, check.Node, check.Host); old == nil {
		b.Checks = lastOf(append(b.Checks, check), maxAgentChecks)
	} else if check.Done { // a failure stands until another attempt has ended
		*old = check
	}
	return Result{}
}

// checkBackupTexts bounds what agents add to the state.
func checkBackupTexts(texts ...string) error {
	if slices.ContainsFunc(texts, func(text string) bool { return len(text) > MaxBackupErrorBytes }) {
		return fmt.Errorf("a text of more than %d bytes: %w", MaxBackupErrorBytes, ErrInvalid)
	}
	return nil
}
