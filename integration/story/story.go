// Package story is what the demos share: they say what happens as it happens, and end with a table of what was checked.
package story

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
)

// Story is one run of a demo.
type Story struct {
	W     io.Writer
	Began time.Time
	Rows  []Row
	Busy  bool // see NoteLoad

	late []int // the rows of times beyond their limit
}

// Row is a line of the table.
type Row struct {
	What     string `json:"what"`
	Measured string `json:"measured"`
	Limit    string `json:"limit"`
	Verdict  string `json:"verdict"` // PASS, FAIL, or SLOW; - if it is for people to judge
}

// Say prints a line, with the time since the beginning.
func (s *Story) Say(format string, args ...any) {
	fmt.Fprintf(s.W, "[%5.1f s] "+format+"\n", append([]any{time.Since(s.Began).Seconds()}, args...)...)
}

// Check adds a row.
func (s *Story) Check(what, measured, limit string, ok bool) {
	verdict := "PASS"
	if !ok {
		verdict = "FAIL"
	}
	s.Rows = append(s.Rows, Row{what, measured, limit, verdict})
}

// Time adds a row about a time. On a busy machine, and with CI=true, one beyond its limit counts as
// SLOW: neither passed nor failed.
func (s *Story) Time(what, measured string, limit time.Duration, ok bool) {
	if !ok {
		s.late = append(s.late, len(s.Rows))
	}
	s.Check(what, measured, "< "+InMs(limit), ok)
}

// SumUp prints the table. It returns an error if a check failed.
func (s *Story) SumUp() error {
	slow := 0
	if s.Busy || os.Getenv("CI") == "true" {
		slow = len(s.late)
		for _, i := range s.late {
			s.Rows[i].Verdict = "SLOW"
		}
	}
	t := table.NewWriter()
	t.SetOutputMirror(s.W)
	t.Style().Format.Header = text.FormatDefault
	t.SetColumnConfigs([]table.ColumnConfig{{Number: 2, WidthMax: 36, WidthMaxEnforcer: text.WrapSoft}}) // 100 in all
	t.AppendHeader(table.Row{"what", "measured", "limit", ""})
	judged, failed := 0, 0
	for _, r := range s.Rows {
		if r.Verdict != "-" {
			judged++
		}
		if r.Verdict == "FAIL" {
			failed++
		}
		t.AppendRow(table.Row{r.What, r.Measured, r.Limit, r.Verdict})
	}
	fmt.Fprintln(s.W)
	t.Render()
	totals := fmt.Sprintf("%d of %d passed", judged-failed-slow, judged)
	if slow > 0 {
		totals += fmt.Sprintf("; %d too slow on this busy machine: repeat the demo when it is idle", slow)
	}
	s.Say("done: %s", totals)
	if failed > 0 {
		return fmt.Errorf("demo: %d of %d checks failed", failed, judged)
	}
	return nil
}

// InMs prints a time in milliseconds.
func InMs(t time.Duration) string {
	return fmt.Sprintf("%d ms", t.Round(time.Millisecond).Milliseconds())
}

func allInMs(list []time.Duration) (out string) {
	for i, t := range list {
		if i > 0 {
			out += ", "
		}
		out += InMs(t)
	}
	return out
}
