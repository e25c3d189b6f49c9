package ctl

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/backup"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

// typedTime is a time in a command line: the value of a flag, or else the end of VOLUME@TIME.
type typedTime struct {
	flag, text string
	limit      func(timetext.Span) time.Time // the instant that the command uses
}

func spanStart(s timetext.Span) time.Time { return s.First }
func spanEnd(s timetext.Span) time.Time   { return s.Last }

// refuseZoneless returns an error if the time has no zone, and selects something else in UTC, as
// the cluster reads it, than in the zone of now, as people mean it.
func (x typedTime) refuseZoneless(cmd *cobra.Command, now time.Time, selection func(time.Time) string) error {
	inUTC, err := timetext.Parse(x.text, now.UTC())
	if err != nil || !inUTC.Zoneless {
		return nil
	}
	local, _ := timetext.Readings(x.text, now) // the text is valid
	selected := selection(x.limit(inUTC))
	if !slices.ContainsFunc(local, func(s timetext.Span) bool { return selection(x.limit(s)) != selected }) {
		return nil
	}
	command := func(s timetext.Span) string { return cli.Replacing(cmd, x.flag, x.text, timetext.Exact(x.limit(s))) }
	return refusal.Fail(refusal.Refused, "In this machine's zone: "+strings.Join(cli.Texts(local, command), "\nOr: ")+
		"\nIn UTC: "+command(inUTC), "%q has no time zone, and the result depends on it", x.text)
}

// refuseZonelessQuery is refuseZoneless for the time of a query for backups.
func refuseZonelessQuery(cmd *cobra.Command, q backup.Query, selection func(backup.Query) string) error {
	return typedTime{"at", q.Time, spanEnd}.refuseZoneless(cmd, time.Now(), func(t time.Time) string {
		q.Time = timetext.Exact(t)
		return selection(q)
	})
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
