package main

import (
	"cmp"
	"math"
	"slices"

	"clade/aoe/initiator/bench"
)

// record holds everything that a run has measured. Each value belongs to a cell, which a table, a
// row and a figure identify. A cell that was not measured reads as NaN, and so does every ratio of
// it.
type record struct {
	Machine string   `json:"machine"`
	Cells   []*cell  `json:"cells"`            // in the order of the report
	Runs    []run    `json:"runs"`             // the results of `clade bench` behind the cells
	Failed  []string `json:"failed,omitempty"` // what could not be measured, and why
}

type cell struct {
	Table  string    `json:"table"`
	Row    string    `json:"row"`
	Figure string    `json:"figure"`
	Values []float64 `json:"values"` // usually one for each round
}

type run struct {
	Table  string        `json:"table"`
	Row    string        `json:"row"`
	Result *bench.Result `json:"result"`
}

// The figures that goals refer to. Their names are the column headings.
const (
	figIOPS    = "IOPS"
	figMBps    = "MB/s"
	figCPU     = "target CPU µs"
	figP50     = "p50 µs"
	figP99     = "p99 µs"
	figP999    = "p99.9 µs"
	figRead    = "disk reads per byte"
	figWritten = "disk writes per byte"
	figOthers  = "other cores"
)

func (r *record) find(table, row, figure string) *cell {
	for _, c := range r.Cells {
		if c.Table == table && c.Row == row && c.Figure == figure {
			return c
		}
	}
	return nil
}

// add records a value, unless it is not a finite number.
func (r *record) add(table, row, figure string, v float64) {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return
	}
	c := r.find(table, row, figure)
	if c == nil {
		c = &cell{Table: table, Row: row, Figure: figure}
		r.Cells = append(r.Cells, c)
	}
	c.Values = append(c.Values, v)
}

// addRun records the figures of one run of `clade bench`.
func (r *record) addRun(table, row string, res *bench.Result) {
	r.Runs = append(r.Runs, run{table, row, res})
	add := func(figure string, v float64) { r.add(table, row, figure, v) }
	add(figIOPS, res.IOPS)
	add(figMBps, res.MBps)
	add(figCPU, known(res.TargetUsPerIO))
	add("client CPU µs", res.ClientUsPerIO)
	add(figP50, res.Latency.P50)
	add(figP99, res.Latency.P99)
	add(figP999, res.Latency.P999)
	add("longest gap ms", known(res.LongestGapUs/1e3))
	add("frames resent ‰", 1000*float64(res.Resent)/float64(res.FramesSent))
	add(figRead, known(res.DiskReadPerIO)/float64(res.SizeBytes))
	add(figWritten, known(res.DiskWritePerIO)/float64(res.SizeBytes))
	add(figOthers, res.Others)
}

// known turns zero into "not measured". The kernel counts CPU time in steps of 10 ms.
func known(v float64) float64 { return cmp.Or(v, math.NaN()) }

// get returns the median of a cell.
func (r *record) get(table, row, figure string) float64 {
	if c := r.find(table, row, figure); c != nil {
		return median(c.Values)
	}
	return math.NaN()
}

// ratio compares a figure of two rows.
func (r *record) ratio(table, row, reference, figure string) float64 {
	return r.get(table, row, figure) / r.get(table, reference, figure)
}

// moveToFront makes a table the first of the report.
func (r *record) moveToFront(table string) {
	others := slices.DeleteFunc(slices.Clone(r.Cells), func(c *cell) bool { return c.Table == table })
	r.Cells = append(r.cellsOf(table), others...)
}

func (r *record) cellsOf(table string) []*cell {
	return slices.DeleteFunc(slices.Clone(r.Cells), func(c *cell) bool { return c.Table != table })
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	s := slices.Sorted(slices.Values(values))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

// goal is a measured value with its limit.
type goal struct {
	text, unit   string
	value, limit float64
	upper        bool // the limit is an upper bound
}

func atLeast(limit, value float64, unit, text string) goal {
	return goal{text, unit, value, limit, false}
}
func atMost(limit, value float64, unit, text string) goal {
	return goal{text, unit, value, limit, true}
}

func (g goal) verdict() string {
	switch {
	case math.IsNaN(g.value + g.limit):
		return "not measured"
	case g.upper && g.value <= g.limit, !g.upper && g.value >= g.limit:
		return "met"
	}
	return "MISSED"
}
