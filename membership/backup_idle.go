package membership

import (
	"cmp"
	"slices"
)

// MaxIdleSeries bounds the idle series that a cluster verifies, and its dormant schedules.
const MaxIdleSeries = 1024

// IdleSeries describes a series that the cluster has stopped writing. Its row stays until it is
// pruned, because its backups may be the only copy of their data (B28).
type IdleSeries struct {
	Name string `json:"name"` // that its volume or group had
}

// AllSeries returns the continued series, and then the idle ones.
func (b *Backups) AllSeries() []*Series { return slices.Concat(b.Series, b.Idle) }

// AnySeries is SeriesByID, but finds idle series too.
func (b *Backups) AnySeries(id string) *Series {
	if i := slices.IndexFunc(b.Idle, func(x *Series) bool { return x.ID == id }); i >= 0 {
		return b.Idle[i]
	}
	return b.SeriesByID(id)
}

// Names returns the name of the series' volume, or that of its group.
func (x *Series) Names(s *State) (volume, group string) {
	switch {
	case x.Idle == nil:
		return x.Subject.Names(s)
	case x.Group != 0:
		return "", x.Idle.Name
	}
	return x.Idle.Name, ""
}

// endSeries makes the chosen series idle. s provides the feature level and the names.
func (t *Groups) endSeries(s *State, chosen func(*Series) bool) {
	t.Backups.addIdle(s, without(t.Backups.Series, func(x *Series) bool { return !chosen(x) })...)
	t.dropSeries(chosen)
}

func (b *Backups) addIdle(s *State, ended ...*Series) {
	if !s.Has(capBackupCare) || len(ended) == 0 {
		return
	}
	idle := slices.Clone(b.Idle)
	for _, x := range ended {
		if x.Number > 0 { // or else it has no objects
			findings := x.SeriesFindings
			findings.Damage.Newest = false
			idle = append(idle, &Series{ID: x.ID, SeriesKey: x.SeriesKey, SinceMs: x.SinceMs, Number: x.Number,
				Committed: x.Committed, Backups: x.Backups, Last: LastBackup{TimeMs: x.Last.TimeMs}, Pins: x.Pins,
				VerifiedMs: x.VerifiedMs, SeriesFindings: findings, Idle: &IdleSeries{cmp.Or(x.Names(s))}})
		}
	}
	for len(idle) > MaxIdleSeries { // a row that reports damage goes last
		i := max(slices.IndexFunc(idle, func(x *Series) bool { return !x.HasNewDamage() }), 0)
		idle = slices.Delete(idle, i, i+1)
	}
	b.Idle = idle
}

// DormantSchedule is the schedule of a deleted volume or group. It resumes if that is restored.
type DormantSchedule struct {
	Name     string         `json:"name"`
	Schedule BackupSchedule `json:"schedule"`
}

// retireSubject precedes the deletion of a volume or group, while its name is still known.
func (s *State) retireSubject(gone Subject) {
	if !s.Has(capBackupCare) {
		return
	}
	b := s.Backups()
	for _, x := range b.Schedules {
		if x.Subject == gone {
			dormant := DormantSchedule{cmp.Or(gone.Names(s)), x}
			b.Dormant = lastOf(append(slices.Clone(b.Dormant), dormant), MaxIdleSeries)
		}
	}
	s.Groups.endSeries(s, func(x *Series) bool { return x.Subject == gone })
}

func lastOf[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }

// resumedSchedules returns both lists of schedules, after moving those whose subject is back.
func (s *State) resumedSchedules() (schedules []BackupSchedule, dormant []DormantSchedule) {
	b := s.Backups()
	if len(b.Dormant) == 0 {
		return b.Schedules, b.Dormant
	}
	volumes, groups := s.restoredSubjects()
	schedules = slices.Clone(b.Schedules)
	for _, x := range slices.Backward(b.Dormant) { // the last schedule of a name prevails
		c := x.Schedule
		c.Subject = volumes[x.Name]
		if x.Schedule.Group != 0 {
			c.Subject = groups[x.Name]
		}
		switch {
		case c.Subject == Subject{} || len(schedules) >= MaxSeries:
			dormant = append(dormant, x)
		case !slices.ContainsFunc(schedules, func(own BackupSchedule) bool { return own.SeriesKey == c.SeriesKey }):
			schedules = append(schedules, c)
		}
	}
	slices.Reverse(dormant)
	return schedules, dormant
}

// restoredSubjects returns the volumes that were created as copies, and their groups, by name.
func (s *State) restoredSubjects() (volumes, groups map[string]Subject) {
	volumes, groups = map[string]Subject{}, map[string]Subject{} // only for lookups
	for _, v := range s.Volumes {
		if v.Pool == nil || v.Pool.CopyOf == [16]byte{} {
			continue
		}
		volumes[v.Name] = Subject{Vol: v.ID()}
		if g := s.Groups.Of(v.ID()); g != nil {
			groups[g.Name] = Subject{Group: g.ID}
		}
	}
	return volumes, groups
}
