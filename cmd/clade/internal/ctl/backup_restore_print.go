package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/restore"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func previewRestore(plan *restore.Plan) *api.Result {
	var lines []string
	for _, j := range plan.Jobs {
		if j.Err != nil {
			lines = append(lines, jobFailure(j))
			continue
		}
		for _, m := range j.Members {
			lines = append(lines, previewVolume(j.Backup, m)...)
		}
		if j.Backup.Damage != "" {
			lines = append(lines, "That may fail: "+j.Backup.Damage+".")
		}
	}
	preview := cli.Effects(append(lines, plan.Effects()...)...)
	preview.Warnings = append(preview.Warnings, plan.Warnings...)
	return preview
}

func previewVolume(b backup.Backup, m *restore.Member) (lines []string) {
	if m.Skipped {
		lines = append(lines, fmt.Sprintf("This skips %s, which is already restored.", m.Name))
	} else {
		lines = append(lines, fmt.Sprintf("This restores %s@%s (%s old, %s of data) as %s (%s).",
			m.Source, m.Time, backupAge(b), humanize.IBytes(m.DataBytes), m.Name, m.Address))
	}
	if m.ResumeAt > 0 {
		lines = append(lines, fmt.Sprintf("- %s continues after %s.", m.Name, humanize.IBytes(m.ResumeAt)))
	}
	if hosts := m.Attaches(); len(hosts) > 0 {
		lines = append(lines, fmt.Sprintf("- %s will be attached to %s.", m.Name, strings.Join(hosts, ", ")))
	}
	for _, text := range m.Differences {
		lines = append(lines, fmt.Sprintf("- %s: %s.", m.Name, text))
	}
	return lines
}

func jobFailure(j *restore.Job) string {
	cause := j.Err
	if failure, ok := errors.AsType[*refusal.Failure](cause); ok && !errors.Is(cause, backup.ErrDamaged) {
		cause = failure.Err // the command gives one piece of advice for all
	}
	return fmt.Sprintf("cannot restore %s: %v", cmp.Or(j.Backup.Name(), "a series"), cause)
}

// restorePrinter shows a running restore, and collects its results.
type restorePrinter struct {
	cmd  *cobra.Command
	w    io.Writer
	done []restore.Result
}

func (p *restorePrinter) hooks() restore.Hooks {
	waiting := showWaiting(p.cmd)
	return restore.Hooks{
		Warn:     func(text string) { warn(p.cmd, text) },
		Progress: func(x backup.Progress) { waiting(x.Waiting) },
		Say:      func(text string) { fmt.Fprintln(p.w, text) },
		Transfer: p.transfer,
		Ended:    p.ended,
	}
}

func (p *restorePrinter) transfer(m *restore.Member) (report func(backup.Progress), finish func()) {
	if m.ResumeAt > 0 {
		fmt.Fprintf(p.w, "continuing %s after %s of %s\n",
			m.Name, humanize.IBytes(m.ResumeAt), humanize.IBytes(m.DataBytes))
	}
	return showTransfer(p.cmd, "restoring "+m.Name)
}

func (p *restorePrinter) ended(j *restore.Job) {
	for _, m := range j.Members {
		if j.Err == nil {
			p.done = append(p.done, m.Result)
			printRestored(p.w, m.Result)
		}
		printGaps(p.w, m.Result) // also after a failure, because a repeated command may skip this volume
	}
}

func printRestored(w io.Writer, r restore.Result) {
	text := fmt.Sprintf("restored %s@%s as %s (%s), %s, layout %s", r.Source, r.Time, r.Name, r.Address,
		humanize.IBytes(r.SizeBytes), r.Layout)
	if r.Skipped {
		text = fmt.Sprintf("skipped %s (%s): it was restored earlier, and keeps any later writes", r.Name, r.Address)
	} else if r.Group != "" {
		text += ", in group " + r.Group
	}
	lines := append([]string{text}, r.Differences...)
	if r.Access == api.AccessNobody {
		lines = append(lines, "it admits no host yet: "+refusal.Command("volume", "attach", r.Name, "HOST"))
	} else if len(r.Hosts) > 0 {
		lines = append(lines, "it is attached to "+strings.Join(r.Hosts, ", "))
	}
	fmt.Fprintln(w, strings.Join(lines, "\n  "))
}
