package ctl

import (
	"fmt"
	"slices"
	"time"

	"clade/cluster/backup"
	"clade/cluster/timetext"
)

// Restores and promotions read a time without a zone as UTC, and scripts rely on that. People tend
// to mean their own zone, so these commands say when that makes a difference.

// localReading returns what a text means in the zone of now, and whether that is not its
// meaning in UTC.
func localReading(text string, now time.Time) (local timetext.Span, differs bool) {
	local, err := timetext.Parse(text, now)
	if err != nil || !local.Zoneless {
		return local, false
	}
	inUTC, err := timetext.Parse(text, now.UTC())
	return local, err == nil && !local.First.Equal(inUTC.First)
}

func zonelessNote(text, otherwise string, local time.Time) string {
	return fmt.Sprintf("%q has no time zone, so it is read as UTC. In the local time zone it would %s. "+
		"For that, write %s", text, otherwise, timetext.Exact(local))
}

// zoneWarning returns a warning if a query would select other backups in the zone of now.
func zoneWarning(q backup.Query, now time.Time, selection func(backup.Query) []string) string {
	local, differs := localReading(q.Time, now)
	inLocalZone := q
	inLocalZone.Time = timetext.Exact(local.Last)
	if !differs || slices.Equal(selection(q), selection(inLocalZone)) {
		return ""
	}
	return zonelessNote(q.Time, "select something else", local.Last)
}

// onlyBackupAt returns the index of the one backup that a printed time stands for, or -1. A
// deletion accepts no time that is vaguer than that.
func onlyBackupAt(list []backup.Backup, text string) int {
	span, err := timetext.Parse(text, time.Now())
	if err != nil || span.Zoneless || span.Relative || span.Last.Sub(span.First) > time.Second {
		return -1
	}
	within := func(b backup.Backup) bool { return !b.Time.Before(span.First) && !b.Time.After(span.Last) }
	i := slices.IndexFunc(list, within)
	if slices.ContainsFunc(list[i+1:], within) {
		return -1
	}
	return i
}
