package membership

import (
	"cmp"
	"fmt"
)

// VerifySlices is the number of slices into which verification divides a series' objects. By
// default, it reads them all in 30 days (B9).
const VerifySlices = 3000

// SlicesPerDay returns how many slices of each series are read daily.
func (r *Repository) SlicesPerDay() int { return max(cmp.Or(r.DailySlices, VerifySlices/30), 0) }

// Verification is the progress and the outcome of a series' verifications. Only another
// verification or an administrator ends a problem that it records (B28). Feature level 13.
type Verification struct {
	Next         int    `json:"next,omitempty"`    // the slice to read next
	Left         int    `json:"left,omitempty"`    // slices of the day's share that a run has not reached
	DoneMs       int64  `json:"done_ms,omitempty"` // when a run last ended without an error
	Error        string `json:"error,omitempty"`
	Acknowledged int    `json:"acknowledged,omitempty"` // damaged backups that are no longer reported
}

// SeriesFindings is what verifications have found out about a series.
type SeriesFindings struct {
	Verified     int          `json:"verified,omitempty"` // how often
	Verification Verification `json:"verification,omitzero"`
	Damage       BackupDamage `json:"damage,omitzero"`
}

// HasNewDamage reports whether more backups are damaged than an administrator has acknowledged.
func (x *SeriesFindings) HasNewDamage() bool { return x.Damage.Backups > x.Verification.Acknowledged }

// noteDamage records what a verification has found, unless that is nil.
func (x *Series) noteDamage(found *BackupDamage) {
	x.Damage = *cmp.Or(found, &x.Damage)
	x.Damage.Newest = x.Damage.Newest && x.Idle == nil // no run can repair an idle series
	x.Verification.Acknowledged = min(x.Verification.Acknowledged, max(x.Damage.Backups, 0))
}

func (x *Series) verifyDue(nowMs int64) bool {
	pauseMs := int64(dayMs)
	if x.Verification.Error != "" {
		pauseMs = 20 * minuteMs
	}
	return x.Committed != "" && apart(nowMs, cmp.Or(x.VerifiedMs, x.SinceMs), pauseMs)
}

// VerifyOverdue reports whether no agent has attempted the daily verification for two days.
func (x *Series) VerifyOverdue(nowMs int64) bool {
	return x.Committed != "" && nowMs-cmp.Or(x.VerifiedMs, x.SinceMs) > 2*dayMs
}

func (c *BackupEnd) endVerification(s *State, x *Series) {
	x.VerifiedMs = c.TimeMs
	x.Verified++
	if !s.Has(capBackupCare) {
		if x.Failures == 0 { // the error of a backup is more important
			x.Error = c.Error
		}
		return
	}
	v := &x.Verification
	v.Next = (v.Next + int(c.SlicesRead)) % VerifySlices
	v.Left = int(c.SlicesLeft)
	v.Error = c.Error
	if c.Error == "" {
		v.DoneMs = c.TimeMs
	}
}

// BackupAcknowledge ends the report of a series' damaged backups, until more are found.
type BackupAcknowledge struct {
	Series string `json:"series"`
	Forget bool   `json:"forget,omitempty"` // drops the row of an idle series, which is being deleted
}

// CommandType returns the tag on the wire.
func (*BackupAcknowledge) CommandType() string { return "backup_acknowledge" }

// Text is the command line.
func (c *BackupAcknowledge) Text(*State) string {
	if c.Forget {
		return fmt.Sprintf("backup prune --series %.80q", c.Series)
	}
	return fmt.Sprintf("backup acknowledge %.80q", c.Series)
}

func (c *BackupAcknowledge) apply(s *State, _ Header) Result {
	b := s.Backups()
	x, err := b.edit(c.Series)
	switch err := cmp.Or(FitsLevel(c, s.FeatureLevel), err); {
	case err != nil:
		return Result{Err: err}
	case c.Forget && x.Idle == nil:
		return void("series %s is %w: this cluster continues it", x.ID, ErrInUse)
	case c.Forget:
		b.Idle = without(b.Idle, func(other *Series) bool { return other.ID == x.ID })
	default:
		x.Verification.Acknowledged = x.Damage.Backups
		s.Groups.putSeries(x)
	}
	return Result{}
}
