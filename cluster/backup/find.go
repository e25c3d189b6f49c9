package backup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/cluster/refusal"
	"clade/cluster/timetext"
)

// Query selects backups. Empty fields match all.
type Query struct {
	Volume, Group string
	Serial        string // of Volume
	Cluster       string // its name, or a prefix of its id
	Series        string // a prefix of its id
	Time          string // the newest backup at or before this time, or the name of a run
}

// Matches reports whether a backup fits the query, whatever its time.
func (q Query) Matches(b Backup) bool {
	v := b.Volume(q.Volume)
	return strings.HasPrefix(b.Series, q.Series) &&
		(strings.HasPrefix(b.Cluster, q.Cluster) || b.successor == q.Cluster || b.ClusterName == q.Cluster) &&
		(q.Group == "" || b.Group == q.Group) &&
		(q.Volume == "" || (v != nil && v.Serial == cmp.Or(q.Serial, v.Serial)))
}

// Volume returns the volume of that name, or nil.
func (m *Manifest) Volume(name string) *Volume {
	for i := range m.Volumes {
		if m.Volumes[i].Name == name {
			return &m.Volumes[i]
		}
	}
	return nil
}

// ParseTime returns the last instant that a time covers: a date covers its whole day. Times without
// a zone are in UTC.
func ParseTime(text string) (time.Time, error) {
	span, err := timetext.Parse(text, time.Now().UTC())
	if err != nil {
		return time.Time{}, refusal.New("use a time from clade backup list or clade events", "%v", err)
	}
	return span.Last, nil
}

// Find returns the one backup that a query selects. It never guesses: it fails if the name belongs
// to several volumes, or if an unreadable manifest may be the right one.
func Find(all []Series, q Query) (Backup, error) {
	var limit time.Time
	if q.Time != "" && !runPattern.MatchString(q.Time) {
		var err error
		if limit, err = ParseTime(q.Time); err != nil {
			return Backup{}, err
		}
	}
	var best, doubt Backup
	var orphan string    // the damage of a series whose volumes are unknown
	var matches []Backup // one of each series
	for _, s := range all {
		if len(s.Backups) > 0 && s.Newest().Run == "" && strings.HasPrefix(s.ID, q.Series) {
			orphan = s.Backups[0].Damage
		}
		found, unreadable := q.search(s, limit)
		if found.Run == "" {
			continue
		}
		matches = append(matches, found)
		if best.Run == "" || q.names(found) || (!q.names(best) && NewestFirst(found, best) < 0) {
			best, doubt = found, unreadable
		}
	}
	name := cmp.Or(q.Volume, q.Group, best.Name())
	choices := q.distinct(matches)
	switch {
	case best.Run == "" && orphan != "":
		return best, fmt.Errorf("the repository has no readable backup of %q: %s", name, orphan)
	case best.Run == "":
		return best, refusal.WithCode(refusal.NotFound, refusal.New("see clade backup list",
			"the repository has no backup of %q", strings.TrimSuffix(name+"@"+q.Time, "@")))
	case len(choices) > 1 && !q.names(best):
		return Backup{}, refusal.New(seriesAdvice(choices),
			"the repository has backups of several volumes or groups named %q", name)
	case doubt.Run != "":
		return Backup{}, fmt.Errorf("%s; the newest readable backup before it is %s@%s",
			doubt.Damage, name, best.Stamp())
	}
	return best, nil
}

// Doubts returns warnings about backups of other series that may be newer than the one that Find
// has chosen.
func Doubts(all []Series, q Query, chosen Backup) (warnings []string) {
	for _, s := range all {
		if len(s.Backups) == 0 || s.ID == chosen.Series || q.Series != "" {
			continue
		}
		if last := s.Backups[len(s.Backups)-1]; last.Unreadable && (s.Newest().Run == "" || q.Matches(s.Newest())) {
			warnings = append(warnings,
				fmt.Sprintf("series %s may hold a newer backup, which is unreadable: %s", s.ID, last.Damage))
		}
		if passed, err := Find([]Series{s}, q); err == nil {
			warnings = append(warnings, clockWarning(cmp.Or(q.Volume, q.Group), chosen, passed)...)
		}
	}
	return warnings
}

// distinct returns the newest backup of each volume or group. Two groups of one name are the same
// if they have a member in common.
func (q Query) distinct(matches []Backup) (choices []Backup) {
	slices.SortStableFunc(matches, NewestFirst)
	seen := map[string]bool{}
	for _, b := range matches {
		known := false
		for _, v := range b.Volumes {
			if identity := b.SiteID() + "/" + v.Serial; q.Volume == "" || q.Volume == v.Name {
				known = known || seen[identity]
				seen[identity] = true
			}
		}
		if !known {
			choices = append(choices, b)
		}
	}
	return choices
}

func seriesAdvice(choices []Backup) string {
	var flags []string
	for _, b := range choices {
		flags = append(flags, fmt.Sprintf("--series %s (cluster %s, %s)", b.Series, b.ClusterName, b.Stamp()))
	}
	slices.Sort(flags)
	return "choose " + strings.Join(flags, " or ")
}

func (q Query) names(b Backup) bool { return q.Time == b.Stamp() || q.Time == b.Run }

// search returns the last match in a series, and an unreadable backup that may be a better one.
func (q Query) search(s Series, limit time.Time) (found, unreadable Backup) {
	if !slices.ContainsFunc(s.Backups, func(b Backup) bool { return !b.Unreadable && q.Matches(b) }) {
		return found, unreadable
	}
	for _, b := range slices.Backward(s.Backups) {
		switch {
		case q.names(b) && (b.Unreadable || q.Matches(b)):
			return b, Backup{}
		case runPattern.MatchString(q.Time) || found.Run != "":
		case !limit.IsZero() && b.Time.After(limit):
			unreadable = Backup{} // it is later still
		case b.Unreadable:
			unreadable = b
		case q.Matches(b):
			found = b
		}
	}
	return found, unreadable
}
