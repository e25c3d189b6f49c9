package main

import (
	"fmt"
)

// timesCeph is how many times Ceph's rate is wanted, and what that was (RBD 2+1 on three file-backed OSDs, as in ceph.go) on a machine of the
// same make: it stands in where Ceph itself is not measured.
var timesCeph = map[string]struct{ times, rate float64 }{
	"w1": {6, 158}, "w16": {20, 343}, "w64": {40, 520}, "r1": {24, 777}, "r16": {30, 1723}, "r64": {27, 2380}, "sw": {2, 143}, "sr": {2, 412},
}

// ofWire is the share of the null target's reads that is wanted. On that machine ggaoed, the fastest other AoE target, got 0.94, 0.60
// and 0.80 of them at the depths 1, 16 and 64.
const ofWire = 0.75

// goal is one line of the list: a measured value against a limit, both in the same unit.
type goal struct {
	text    string
	unit    string
	most    bool // the value may be at most the limit; otherwise at least
	measure func(t *table) (value, limit float64, ok bool)
}

// verdict is a goal that was looked at.
type verdict struct {
	Text     string  `json:"text"`
	Unit     string  `json:"unit"`
	Most     bool    `json:"most"`
	Value    float64 `json:"value"`
	Limit    float64 `json:"limit"`
	Measured bool    `json:"measured"`
	Met      bool    `json:"met"`
}

func newVerdict(text, unit string, most bool, limit, value float64, measured bool) verdict {
	met := measured && (value >= limit && !most || value <= limit && most)
	return verdict{Text: text, Unit: unit, Most: most, Value: value, Limit: limit, Measured: measured, Met: met}
}

func (v *verdict) word() string {
	switch {
	case !v.Measured:
		return "not measured"
	case v.Met:
		return "met"
	}
	return "MISSED"
}

// judge looks at all goals, in order.
func judge(t *table) []verdict {
	var out []verdict
	for _, g := range goals() {
		value, limit, ok := g.measure(t)
		out = append(out, newVerdict(g.text, g.unit, g.most, limit, value, ok))
	}
	return out
}

// goals lists them in the order of the report. Those that are met lie about a fifth below what was measured, so that a loss shows.
func goals() []goal {
	var out []goal
	add := func(more ...goal) { out = append(out, more...) }
	for _, c := range []string{"w1", "w16", "w64", "r1", "r16", "r64", "sw", "sr"} {
		add(aheadOfCeph(c))
	}
	for _, c := range []string{"w1", "w16", "w64"} {
		add(share(row21Small, row21, c, 0.75))
	}
	add(goal{text: row21 + ": latency of a 4 KiB write at qd 1 against one fdatasync'd append with three in parallel", unit: "µs", most: true,
		measure: func(t *table) (float64, float64, bool) {
			r, l := t.best(row21, "w1"), t.limit(limitAppend3)
			if r == nil || l == nil {
				return 0, 0, false
			}
			return r.Latency.P50, 1.5 * l.P50Us, true
		}})
	add(share(rowRAM, rowVblade, "r1", 1), share(rowRAM, rowVblade, "r16", 1.6), share(rowRAM, rowVblade, "r64", 2))
	for _, c := range []string{"r1", "r16", "r64"} {
		add(share(rowRAM, rowNull, c, ofWire))
	}
	add(share(rowRAM, rowVblade, "w16", 1), share(rowRAM, rowVblade, "w64", 1.2))
	add(cpu(row21, "w64", 40), cpu(row21, "r64", 5), cpu(row21, "d64", 26))
	add(share(row42, row12, "w1", 0.85), share(row42, row12, "w64", 0.6))
	for _, row := range []string{rowRAM, row21} {
		add(tail(row, "w16"), tail(row, "r16"))
	}
	return out
}

// aheadOfCeph is a rate of 2+1 against Ceph's: that of this run, or that which stands in for it.
func aheadOfCeph(col string) goal {
	l, c := findLoad(col), timesCeph[col]
	unit := "IOPS"
	if l.large {
		unit = "MB/s"
	}
	return goal{text: fmt.Sprintf("%s: %s, %g times Ceph's", row21, l.title, c.times), unit: unit, measure: func(t *table) (float64, float64, bool) {
		v, ok := t.rate(row21, col)
		rate, measured := t.rate(rowCeph, col)
		if !measured {
			rate = c.rate
		}
		return v, c.times * rate, ok
	}}
}

// share is a rate against that of another row, both of this run.
func share(row, of, col string, least float64) goal {
	return goal{text: fmt.Sprintf("%s: %s, relative to %s", row, findLoad(col).title, of), unit: "x", measure: func(t *table) (float64, float64, bool) {
		a, ok := t.rate(row, col)
		b, ok2 := t.rate(of, col)
		if !ok || !ok2 || b == 0 {
			return 0, least, false
		}
		return a / b, least, true
	}}
}

// cpu is the processor time of all processes of the target for one operation.
func cpu(row, col string, most float64) goal {
	return goal{text: fmt.Sprintf("%s: CPU of all processes for a %s", row, findLoad(col).title), unit: "µs", most: true, measure: func(t *table) (float64, float64, bool) {
		r := t.best(row, col)
		if r == nil || len(r.Targets) == 0 {
			return 0, most, false
		}
		return r.TargetUsPerIO, most, true
	}}
}

// tail is the slowest thousandth against the median.
func tail(row, col string) goal {
	return goal{text: fmt.Sprintf("%s: p99.9 of a %s against its median", row, findLoad(col).title), unit: "x", most: true, measure: func(t *table) (float64, float64, bool) {
		r := t.best(row, col)
		if r == nil || r.Latency.P50 == 0 {
			return 0, 10, false
		}
		return r.Latency.P999 / r.Latency.P50, 10, true
	}}
}
