package membership

import (
	"cmp"
	"fmt"
	"slices"
)

// maxRestores bounds Backups.Restores. Restores that have ended make way for new ones.
const maxRestores = 16

// BackupRestore is both a restore that an agent runs for the API, and the command that asks for it.
type BackupRestore struct {
	ID         uint64 `json:"id"`
	Repository string `json:"repository"`
	Series     string `json:"series,omitempty"`
	Volume     string `json:"volume"`           // its name in the backup
	Group      string `json:"group,omitempty"`  // instead of Volume
	Serial     string `json:"serial,omitempty"` // finds a volume that was renamed after the backup
	Time       string `json:"time,omitempty"`   // empty: the newest backup
	Name       string `json:"name"`             // of the new volume or group
	Stamp

	Attempts uint64 `json:"attempts,omitempty"`
	Chosen   string `json:"chosen,omitempty"` // the time of the backup that the first attempt has chosen
	Claim    *Claim `json:"claim,omitempty"`
	Ended    bool   `json:"ended,omitempty"`
	Error    string `json:"error,omitempty"`
}

// CommandType returns the tag on the wire.
func (*BackupRestore) CommandType() string { return "backup_restore" }

// Text is the command line.
func (c *BackupRestore) Text(*State) string {
	if c.Group != "" {
		return fmt.Sprintf("backup restore --group %s %s --from %s", c.Group, c.Name, c.Repository)
	}
	return fmt.Sprintf("backup restore %s %s --from %s", c.Volume, c.Name, c.Repository)
}

// Restore returns the restore with an id, or nil. The result is read-only.
func (b *Backups) Restore(id uint64) *BackupRestore {
	return rowWhere(b.Restores, func(x *BackupRestore) bool { return x.ID == id })
}

func (c *BackupRestore) apply(s *State, _ Header) Result {
	b := s.Backups()
	_, err := b.Repository(c.Repository)
	ended := slices.IndexFunc(b.Restores, func(x BackupRestore) bool { return x.Ended })
	kind, exists := "volume", slices.ContainsFunc(s.Volumes, func(v *Volume) bool { return v.Name == c.Name })
	if c.Group != "" {
		kind, exists = "group", s.Groups.Named(c.Name) != nil
	}
	switch err := cmp.Or(err, checkBackupTexts(c.Series, c.Volume, c.Group, c.Serial, c.Time)); {
	case err != nil || b.Restore(c.ID) != nil:
		return Result{Err: err}
	case !validName(c.Name):
		return void("%s name %.80q: letters, digits, '-', '_' and '.', at most %d: %w",
			kind, c.Name, MaxNameBytes, ErrInvalid)
	case exists, slices.ContainsFunc(b.Restores, func(x BackupRestore) bool { return x.Name == c.Name && !x.Ended }):
		return void("%s name %q is %w; a restore creates a new %s, so choose another name",
			kind, c.Name, ErrExists, kind)
	case len(b.Restores) < maxRestores:
	case ended < 0:
		return void("%d restores have not finished: %w; try again later", maxRestores, ErrNoSpace)
	default:
		b.Restores = slices.Concat(b.Restores[:ended], b.Restores[ended+1:])
	}
	b.Restores = append(slices.Clone(b.Restores), *c)
	return Result{}
}

// RestoreProgress claims a restore for its next attempt, renews that claim, or ends the restore.
type RestoreProgress struct {
	ID      uint64 `json:"id"`
	Attempt uint64 `json:"attempt"`
	Claim   Claim  `json:"claim"`
	Chosen  string `json:"chosen,omitempty"`
	Ended   bool   `json:"ended,omitempty"`
	Error   string `json:"error,omitempty"`
	Stamp
}

// CommandType returns the tag on the wire.
func (*RestoreProgress) CommandType() string { return "restore_progress" }

func (c *RestoreProgress) apply(s *State, h Header) Result {
	b := s.Backups()
	x := b.Restore(c.ID)
	if x == nil || x.Ended {
		return Result{Err: errBackupChanged}
	}
	continues := c.Attempt == x.Attempts && x.Claim != nil && x.Claim.Agent == c.Claim.Agent
	if !continues && c.Attempt != x.Attempts+1 {
		return Result{Err: errBackupChanged}
	}
	if err := checkBackupTexts(c.Claim.Agent, c.Claim.Waiting, c.Chosen, c.Error); err != nil {
		return Result{Err: err}
	}
	b.Restores = slices.Clone(b.Restores)
	x = b.Restore(c.ID)
	x.Attempts = c.Attempt
	x.Chosen = cmp.Or(x.Chosen, c.Chosen)
	x.Claim = c.Claim.renewed(s, h, c.TimeMs)
	x.Ended, x.Error = c.Ended, c.Error
	return Result{}
}
