package membership

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"clade/raid"
)

// MaxScheduledBackups is the most backups that one schedule keeps.
const MaxScheduledBackups = 1000

// Subject is what a series backs up: a volume or a group.
type Subject struct {
	Vol   raid.VolumeID `json:"vol,omitempty"`
	Group GroupID       `json:"group,omitempty"`
}

// Volumes returns the volumes that the subject has now.
func (x Subject) Volumes(s *State) []raid.VolumeID {
	if g := s.Groups.Group(x.Group); g != nil {
		return g.Volumes
	}
	if s.Volume(x.Vol) != nil {
		return []raid.VolumeID{x.Vol}
	}
	return nil
}

// Names returns the name of the subject's volume, or that of its group.
func (x Subject) Names(s *State) (volume, group string) {
	return cmp.Or(s.Volume(x.Vol), &Volume{}).Name, cmp.Or(s.Groups.Group(x.Group), &Group{}).Name
}

// Text names the subject as a command line does.
func (x Subject) Text(s *State) string {
	if x.Group != 0 {
		return "--group " + s.Groups.Name(x.Group)
	}
	return s.VolumeName(x.Vol)
}

func (x Subject) check(s *State) error {
	switch {
	case (x.Vol == 0) == (x.Group == 0):
		return fmt.Errorf("a backup is of either a volume or a group: %w", ErrInvalid)
	case s.Volume(x.Vol) == nil && s.Groups.Group(x.Group) == nil:
		return fmt.Errorf("%s: %w", x.Text(s), ErrNotFound)
	}
	return volumeList(x.Volumes(s)).check(s)
}

// SeriesKey identifies the one series that a subject has in a repository.
type SeriesKey struct {
	Repository string `json:"repository"`
	Subject
}

// BackupKeep says how many backups are taken and kept automatically.
type BackupKeep struct {
	Hourly  uint16 `json:"hourly,omitempty"`
	Daily   uint16 `json:"daily,omitempty"`
	Weekly  uint16 `json:"weekly,omitempty"`
	Monthly uint16 `json:"monthly,omitempty"`
}

// Off reports whether no backups are taken.
func (k BackupKeep) Off() bool { return k == BackupKeep{} }

// Lowers reports whether some count is below that of before.
func (k BackupKeep) Lowers(before BackupKeep) bool {
	return k.Hourly < before.Hourly || k.Daily < before.Daily || k.Weekly < before.Weekly || k.Monthly < before.Monthly
}

// Series is the row of the backups of one subject in one repository. Times are Unix times.
type Series struct {
	ID string `json:"id"`
	SeriesKey
	Keep BackupKeep `json:"keep,omitzero"` // the highest counts of its schedules
	SeriesStart
	SinceMs int64 `json:"since_ms"` // when the row was created

	Number    uint64 `json:"number,omitempty"`    // of the last run that has begun (B3)
	Committed string `json:"committed,omitempty"` // the name of the run that the next one builds on
	Backups   int    `json:"backups,omitempty"`   // how many that run retains
	Claim     *Claim `json:"claim,omitempty"`     // nil: no run is in progress

	// Base and Pending are the numbers of the runs that took the series' two sets: that of the last
	// backup, and that of an unfinished one. Either set may be gone.
	Base    uint64 `json:"base,omitempty"`
	Pending uint64 `json:"pending,omitempty"`
	Evicted bool   `json:"evicted,omitempty"` // a set has given way on full disks (B16)

	Last        LastBackup `json:"last,omitzero"`
	ScheduledMs int64      `json:"scheduled_ms,omitempty"` // the time of the last scheduled backup
	AttemptMs   int64      `json:"attempt_ms,omitempty"`   // when the last backup ended
	BackupAttempts

	VerifiedMs int64 `json:"verified_ms,omitempty"` // when the last attempt ended
	SeriesFindings
	Pins []BackupPin `json:"pins,omitempty"`

	Request SeriesRequest `json:"request,omitzero"` // the last one

	Idle      *IdleSeries `json:"idle,omitempty"`      // nil: the cluster continues the series
	Restarted bool        `json:"restarted,omitempty"` // it replaces a series that has diverged
}

// SeriesStart comes from the most specific schedule of a series that has a start or a time zone.
type SeriesStart struct {
	Start    TimeOfDay `json:"start,omitempty"`
	Timezone string    `json:"timezone,omitempty"`
}

// BackupAttempts is what unfinished and failed backups leave behind for the next run.
type BackupAttempts struct {
	Failures  int    `json:"failures,omitempty"`   // in a row
	Error     string `json:"error,omitempty"`      // of the last run
	NoCompact bool   `json:"no_compact,omitempty"` // a run has met lost blocks (B22)
	Lane      int    `json:"lane,omitempty"`       // of the unfinished backup (B19)
	NoSpace   bool   `json:"no_space,omitempty"`   // the last backup has found the repository full
	Reclaim   bool   `json:"reclaim,omitempty"`    // a RunReclaim is due
}

// LastBackup describes the newest backup of a series.
type LastBackup struct {
	TimeMs        int64           `json:"time_ms"` // of its set
	Volumes       []raid.VolumeID `json:"volumes"`
	ReadBytes     uint64          `json:"read_bytes,omitempty"`
	UploadedBytes uint64          `json:"uploaded_bytes,omitempty"`
	Full          bool            `json:"full,omitempty"`
}

// SetName returns the name of the set that a run takes.
func (x *Series) SetName(run uint64) string { return fmt.Sprintf("backup-%.16s-%d", x.ID, run) }

// BackupSet returns the set that a run of a series has taken, or nil.
func (t *Groups) BackupSet(x *Series, run uint64) *Set {
	if set := t.SetNamed(0, x.SetName(run)); set != nil && set.Kind == SetBackup {
		return set
	}
	return nil
}

// SeriesOfSet returns the series whose base or pending set has a name, or nil.
func (b *Backups) SeriesOfSet(name string) *Series {
	id, _, _ := strings.Cut(strings.TrimPrefix(name, "backup-"), "-")
	return b.find(func(x *Series) bool {
		return strings.HasPrefix(x.ID, id) && slices.Contains(x.setNames(), name)
	})
}

func (x *Series) setNames() (names []string) {
	for _, run := range []uint64{x.Base, x.Pending} {
		if run != 0 {
			names = append(names, x.SetName(run))
		}
	}
	return names
}

// SeriesByID returns the series with an id, or nil.
func (b *Backups) SeriesByID(id string) *Series {
	return b.find(func(x *Series) bool { return x.ID == id })
}

// SeriesOf returns the series of a subject in a repository, or nil.
func (b *Backups) SeriesOf(key SeriesKey) *Series {
	return b.find(func(x *Series) bool { return x.SeriesKey == key })
}

func (b *Backups) find(match func(*Series) bool) *Series {
	if i := slices.IndexFunc(b.Series, match); i >= 0 {
		return b.Series[i]
	}
	return nil
}

// newSeriesID differs even between two clusters that were started from the same machine images.
func (s *State) newSeriesID(key SeriesKey, timeMs int64) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%x %d %d %s %d %d",
		s.ID(), s.Applied, timeMs, key.Repository, uint64(key.Vol), uint64(key.Group)))
	return fmt.Sprintf("%x", sum[:8])
}

// putSeries stores a row, and deletes the sets that only its previous version names.
func (t *Groups) putSeries(x *Series) {
	b := &t.Backups
	if x.Idle != nil {
		b.Idle = slices.Clone(b.Idle)
		b.Idle[slices.IndexFunc(b.Idle, func(old *Series) bool { return old.ID == x.ID })] = x
		return
	}
	b.Series = slices.Clone(b.Series)
	i := slices.IndexFunc(b.Series, func(old *Series) bool { return old.SeriesKey == x.SeriesKey })
	if i < 0 {
		b.Series = append(b.Series, x)
		return
	}
	t.dropBackupSets(without(b.Series[i].setNames(), func(n string) bool { return slices.Contains(x.setNames(), n) }))
	b.Series[i] = x
}

// dropSeries deletes the chosen rows with their sets. Their backups stay in the repository.
func (t *Groups) dropSeries(chosen func(*Series) bool) {
	var names []string
	for _, x := range t.Backups.Series {
		if chosen(x) {
			names = append(names, x.setNames()...)
		}
	}
	t.Backups.Series = without(t.Backups.Series, chosen)
	t.dropBackupSets(names)
}

func (t *Groups) dropBackupSets(names []string) {
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	named := func(x *Set) bool {
		_, found := slices.BinarySearch(names, x.Name)
		return found && x.Kind == SetBackup
	}
	t.Sets = without(t.Sets, named)
	t.Taking = without(t.Taking, named)
}

// dropSubject forgets the schedules and series of a deleted volume or group.
func (t *Groups) dropSubject(gone Subject) {
	t.Backups.Schedules = without(t.Backups.Schedules, func(x BackupSchedule) bool { return x.Subject == gone })
	t.dropSeries(func(x *Series) bool { return x.Subject == gone })
}

// BackupSchedule is both a schedule and the command that sets it. It selects a subject, the volumes
// with a label, or else all volumes. Without counts, the command removes the schedule.
type BackupSchedule struct {
	SeriesKey
	Label    string     `json:"label,omitempty"` // KEY=VALUE, or KEY
	Keep     BackupKeep `json:"keep"`
	Start    TimeOfDay  `json:"start,omitempty"`
	Timezone string     `json:"timezone,omitempty"` // of Start and the periods; empty: UTC
	Stamp
}

// CommandType returns the tag on the wire.
func (*BackupSchedule) CommandType() string { return "backup_schedule" }

// Text is the command line.
func (c *BackupSchedule) Text(s *State) string {
	selection := "--all"
	if c.Subject != (Subject{}) {
		selection = c.Subject.Text(s)
	} else if c.Label != "" {
		selection = fmt.Sprintf("--label %q", c.Label)
	}
	counts := "--off"
	if k := c.Keep; !k.Off() {
		counts = fmt.Sprintf("--hourly %d --daily %d --weekly %d --monthly %d", k.Hourly, k.Daily, k.Weekly, k.Monthly)
	}
	if c.Start != "" {
		counts += fmt.Sprintf(" --start %.5q", c.Start)
	}
	return fmt.Sprintf("backup schedule %s --to %s %s", selection, c.Repository, counts) + timezoneFlag(c.Timezone)
}

// Subjects returns what the schedule selects now. A matching volume selects its whole group, which
// may therefore be listed repeatedly.
func (c *BackupSchedule) Subjects(s *State) (subjects []Subject) {
	if c.Subject != (Subject{}) {
		return []Subject{c.Subject}
	}
	for _, v := range s.Volumes {
		switch g := s.Groups.Of(v.ID()); {
		case !v.SelectedBy(c.Label):
		case v.Labels[LabelSnapshotView] != "" && s.Has(CapSnapshotRules):
		case g != nil:
			subjects = append(subjects, Subject{Group: g.ID})
		default:
			subjects = append(subjects, Subject{Vol: v.ID()})
		}
	}
	return subjects
}

// specificity ranks a name above a label, and a label above all volumes.
func (c *BackupSchedule) specificity() int {
	switch {
	case c.Subject != Subject{}:
		return 2
	case c.Label != "":
		return 1
	}
	return 0
}

func (c *BackupSchedule) check(s *State) error {
	_, err := s.Backups().Repository(c.Repository)
	if !c.Keep.Off() {
		err = s.Backups().Writable(c.Repository)
	}
	switch k := c.Keep; {
	case err != nil:
		return err
	case int(k.Hourly)+int(k.Daily)+int(k.Weekly)+int(k.Monthly) > MaxScheduledBackups:
		return fmt.Errorf("a schedule keeps at most %d backups: %w", MaxScheduledBackups, ErrInvalid)
	case c.Start.ms() < 0:
		return fmt.Errorf("start time %.20q: write HH:MM: %w", c.Start, ErrInvalid)
	case c.Label != "" && c.Subject != Subject{}:
		return fmt.Errorf("a schedule selects by name or by label, not both: %w", ErrInvalid)
	case c.Label != "":
		return checkSelector(c.Label)
	case c.Subject != Subject{} && !k.Off():
		return c.Subject.check(s)
	}
	return nil
}

func (c *BackupSchedule) apply(s *State, _ Header) Result {
	if err := cmp.Or(FitsLevel(c, s.FeatureLevel), c.check(s), CheckTimezone(c.Timezone)); err != nil {
		return Result{Err: err}
	}
	b := s.Backups()
	others := without(b.Schedules,
		func(x BackupSchedule) bool { return x.SeriesKey == c.SeriesKey && x.Label == c.Label })
	switch {
	case c.Keep.Off():
		b.Schedules = others
		s.Groups.endSeries(s, func(x *Series) bool { return x.SeriesKey == c.SeriesKey && x.Keep.Off() })
	case len(others) >= MaxSeries:
		return void("a cluster has at most %d backup schedules: %w", MaxSeries, ErrNoSpace)
	default:
		b.Schedules = append(others, *c)
	}
	s.syncSeries(c.TimeMs)
	return Result{}
}

// WantedSeries returns the rows as the schedules call for them, and whether that differs from the
// state: volumes, labels and groups change without regard to backups. A new row has no id yet.
func (s *State) WantedSeries() (rows []*Series, differs bool) {
	b := s.Backups()
	wanted := map[SeriesKey]*Series{} // only for lookups
	var scheduled []*Series
	startRanks := map[SeriesKey]int{} // only for lookups
	schedules, dormant := s.resumedSchedules()
	differs = len(dormant) < len(b.Dormant)
	for i := range schedules {
		c := &schedules[i]
		for _, subject := range c.Subjects(s) {
			key := SeriesKey{c.Repository, subject}
			if wanted[key] == nil {
				wanted[key] = &Series{SeriesKey: key, SinceMs: c.TimeMs}
				scheduled = append(scheduled, wanted[key])
			}
			if (c.Start != "" || c.Timezone != "") && c.specificity() >= startRanks[key] {
				wanted[key].SeriesStart = SeriesStart{c.Start, c.Timezone}
				startRanks[key] = c.specificity()
			}
			k := &wanted[key].Keep
			*k = BackupKeep{max(k.Hourly, c.Keep.Hourly), max(k.Daily, c.Keep.Daily),
				max(k.Weekly, c.Keep.Weekly), max(k.Monthly, c.Keep.Monthly)}
		}
	}
	for _, x := range b.Series {
		switch want := wanted[x.SeriesKey]; {
		case want == nil && !x.Keep.Off():
			differs = true
			continue
		case want != nil && (want.Keep != x.Keep || want.SeriesStart != x.SeriesStart):
			differs = true
			x = new(*x)
			x.Keep, x.SeriesStart = want.Keep, want.SeriesStart
		}
		delete(wanted, x.SeriesKey)
		rows = append(rows, x)
	}
	for _, x := range scheduled {
		if wanted[x.SeriesKey] != nil {
			differs = differs || len(rows) < MaxSeries
			rows = append(rows, x)
		}
	}
	return rows, differs
}

func (s *State) syncSeries(timeMs int64) {
	s.Backups().Schedules, s.Backups().Dormant = s.resumedSchedules()
	rows, _ := s.WantedSeries()
	rows = rows[:min(len(rows), MaxSeries)] // the rest becomes overdue
	stays := map[SeriesKey]bool{}           // only for lookups
	for _, x := range rows {
		stays[x.SeriesKey] = true
		if x.ID == "" {
			x.ID = s.newSeriesID(x.SeriesKey, timeMs)
			x.SinceMs = timeMs
		}
	}
	s.Groups.endSeries(s, func(x *Series) bool { return !stays[x.SeriesKey] })
	s.Backups().reclaimLowered(rows, timeMs)
	s.Backups().Series = rows
}

// reclaimLowered makes a lower retention take effect immediately in a full repository (B27). The
// rows that it changes are copies, because their counts have changed.
func (b *Backups) reclaimLowered(rows []*Series, nowMs int64) {
	full := map[string]bool{}         // only for lookups
	before := map[string]BackupKeep{} // only for lookups
	for _, x := range b.Series {
		full[x.Repository] = full[x.Repository] || (x.NoSpace && !apart(nowMs, x.AttemptMs, dayMs))
		before[x.ID] = x.Keep
	}
	for _, x := range rows {
		if full[x.Repository] && x.Keep.Lowers(before[x.ID]) {
			x.Reclaim = true
		}
	}
}

// BackupSync makes the rows follow the schedules. A node proposes it when an agent asks for work.
type BackupSync struct {
	backupCommand
	Stamp
}

// CommandType returns the tag on the wire.
func (*BackupSync) CommandType() string { return "backup_sync" }

func (c *BackupSync) apply(s *State, _ Header) Result {
	s.syncSeries(c.TimeMs)
	return Result{}
}
