package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
)

// quietCores is how much CPU other work may use before a run counts as disturbed. File system
// journals and writeback need a little.
const quietCores = 0.25

// markdown renders the goals and all tables of a record.
func (r *record) markdown(title string, goals []goal) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n\n%s\nValues are medians. docs/dev/performance.md explains them.\n", title, r.Machine)
	others := 0.0
	for _, run := range r.Runs {
		others += run.Result.Others / float64(len(r.Runs))
	}
	if others > quietCores {
		fmt.Fprintf(&b, "\n**Other work kept %.1f cores busy. Measure again on a quiet machine.**\n", others)
	}
	if len(goals) > 0 {
		fmt.Fprintf(&b, "\n## Goals\n\n%s\n", goalTable(goals))
	}
	for _, name := range distinct(r.Cells, func(c *cell) string { return c.Table }) {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", name, r.table(name))
	}
	if len(r.Failed) > 0 {
		b.WriteString("\n## Not measured\n\n")
	}
	for _, f := range r.Failed {
		fmt.Fprintf(&b, "- %s\n", strings.ReplaceAll(f, "\n", " "))
	}
	return b.String()
}

func goalTable(goals []goal) string {
	t, met := table.NewWriter(), 0
	t.AppendHeader(table.Row{"goal", "measured", "wanted", "unit", "verdict"})
	for _, g := range goals {
		sign := "≥ "
		if g.upper {
			sign = "≤ "
		}
		if g.verdict() == "met" {
			met++
		}
		t.AppendRow(table.Row{g.text, number(g.value), sign + number(g.limit), g.unit, g.verdict()})
	}
	return fmt.Sprintf("%s\n\n%d of %d met.", t.RenderMarkdown(), met, len(goals))
}

func (r *record) table(name string) string {
	cells := r.cellsOf(name)
	figures := distinct(cells, func(c *cell) string { return c.Figure })
	t, header := table.NewWriter(), table.Row{""}
	for _, figure := range figures {
		header = append(header, figure)
	}
	t.AppendHeader(header)
	for _, row := range distinct(cells, func(c *cell) string { return c.Row }) {
		line := table.Row{row}
		for _, figure := range figures {
			line = append(line, r.find(name, row, figure).text())
		}
		t.AppendRow(line)
	}
	return t.RenderMarkdown()
}

// withRange ends the name of a figure whose lowest and highest values are shown, too.
const withRange = " (range)"

func (c *cell) text() string {
	if c == nil {
		return "-"
	}
	text := number(median(c.Values))
	if strings.HasSuffix(c.Figure, withRange) {
		text += fmt.Sprintf(" (%s to %s)", number(slices.Min(c.Values)), number(slices.Max(c.Values)))
	}
	return text
}

// distinct returns the keys of some cells, in the order of their first appearance.
func distinct(cells []*cell, key func(*cell) string) (keys []string) {
	for _, c := range cells {
		if !slices.Contains(keys, key(c)) {
			keys = append(keys, key(c))
		}
	}
	return keys
}

// number prints a value with at least three significant digits.
func number(v float64) string {
	switch {
	case math.IsNaN(v):
		return "-"
	case math.Abs(v) < 10:
		return strconv.FormatFloat(v, 'f', 2, 64)
	case math.Abs(v) < 100:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return humanize.Comma(int64(math.Round(v)))
}
