package main

import (
	"fmt"
	"slices"

	"clade/aoe/initiator/bench"
)

// scale is all that a run has measured.
type scale struct {
	Machine   machine              `json:"machine"`
	Cells     map[string]*cellPair `json:"cells"` // by case and load, see cellName
	Costs     map[string]*cost     `json:"costs"` // by case
	Takeovers int                  `json:"takeovers"`
	Gaps      map[string][]float64 `json:"gaps_ms"` // by kind of takeover
	Resync    resyncResult         `json:"resync"`
	Scrub     resyncResult         `json:"scrub"` // likewise, of a pass over all disks
	Limits    []limit              `json:"limits"`
	Goals     []verdict            `json:"goals"`
	Failed    []string             `json:"failed,omitempty"`
}

// cellPair is a case measured by turns with the base case.
type cellPair struct {
	Base []*bench.Result `json:"base"`
	Case []*bench.Result `json:"case"`
}

// cost is what a cluster takes.
type cost struct {
	IdlePercent float64 `json:"idle_percent"` // of a processor, for each node, that nobody uses
	LargestMiB  float64 `json:"largest_mib"`  // RSS of the largest process of a node
	Owned       int     `json:"owned"`        // volumes of the node that has most
	ShardMiB    float64 `json:"shard_mib"`    // of shards on each node
}

// resyncResult is how fast a disk was filled, and what others noticed of it.
type resyncResult struct {
	MBps        map[string][]float64 `json:"mb_per_s"` // by the load beside it; "": none
	Undisturbed map[string][]float64 `json:"undisturbed_iops"`
	During      map[string][]float64 `json:"during_iops"`

	// The median latency of the light load, without and with a resync.
	LightAloneUs  float64 `json:"light_alone_us,omitempty"`
	LightDuringUs float64 `json:"light_during_us,omitempty"`
}

func cellName(name, load string) string { return name + ": " + load }

func (t *scale) add(name, load string, base bool, r *bench.Result) {
	if t.Cells == nil {
		t.Cells = map[string]*cellPair{}
	}
	c := t.Cells[cellName(name, load)]
	if c == nil {
		c = &cellPair{}
		t.Cells[cellName(name, load)] = c
	}
	if base {
		c.Base = append(c.Base, r)
	} else {
		c.Case = append(c.Case, r)
	}
}

func (t *scale) cell(name, load string) *cellPair { return t.Cells[cellName(name, load)] }

// ofBase returns what was measured of the base case by turns with all others, in their order, but where it was used less for their sake.
func (t *scale) ofBase(load string) (out []*bench.Result) {
	for i := range scaleCases {
		if c := t.cell(scaleCases[i].name, load); c != nil && scaleCases[i].usedBytes() == scaleSpan && !scaleCases[i].ofOne() {
			out = append(out, c.Base...)
		}
	}
	return out
}

func (t *scale) costOf(name string) *cost {
	if t.Costs == nil {
		t.Costs = map[string]*cost{}
	}
	if t.Costs[name] == nil {
		t.Costs[name] = &cost{}
	}
	return t.Costs[name]
}

func (t *scale) addGap(kind string, ms float64) {
	if t.Gaps == nil {
		t.Gaps = map[string][]float64{}
	}
	t.Gaps[kind] = append(t.Gaps[kind], ms)
}

// median returns the middle of some values, of an even number of them the lower one; 0 of none.
func median(v []float64) float64 {
	if len(v) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(v))
	return s[(len(s)-1)/2]
}

// each returns a figure of each result.
func each(rs []*bench.Result, f func(*bench.Result) float64) []float64 {
	var out []float64
	for _, r := range rs {
		out = append(out, f(r))
	}
	return out
}

// meanUs returns processor time per operation over several results of about equal length.
func meanUs(rs []*bench.Result) float64 {
	us, ops := 0.0, 0.0
	for _, r := range rs {
		us += r.TargetUsPerIO * float64(r.Ops)
		ops += float64(r.Ops)
	}
	if ops == 0 {
		return 0
	}
	return us / ops
}

// costRatio returns a case's operations per CPU second by those of the base case that it was measured with.
func (t *scale) costRatio(name, load string) (float64, bool) {
	c := t.cell(name, load)
	if c == nil {
		return 0, false
	}
	a, b := meanUs(c.Case), meanUs(c.Base)
	return b / max(a, 1e-9), a > 0 && b > 0
}

// growthMiB returns how much larger a case's largest process is than the base case's, and what docs/dev/architecture.md (sizes) lets it be: the stripe
// cache of each further volume that it serves and 16 bytes for each further MiB of shards, twice, since the collector may let as much
// garbage be, and what says nothing.
func (t *scale) growthMiB(name string) (grown, allowed float64, ok bool) {
	const volumeCacheMiB, bytesPerMiB = 64, 16
	base, c := t.Costs[caseBase], t.Costs[name]
	if base == nil || c == nil || base.LargestMiB == 0 || c.LargestMiB == 0 {
		return 0, 0, false
	}
	more := volumeCacheMiB*float64(max(c.Owned-base.Owned, 0)) + bytesPerMiB*max(c.ShardMiB-base.ShardMiB, 0)/mib
	return c.LargestMiB - base.LargestMiB, 2*more + scaleSlackMiB, true
}

// judgeScale looks at all goals, in order.
func judgeScale(t *scale) []verdict {
	var out []verdict
	for i := range scaleCases[1:] {
		c, goal, other := &scaleCases[1+i], scaleWithin, "the base case"
		if c.perMachine > 1 {
			goal = sharedWithin
		}
		if c.ofOne() {
			other = "one volume of the same cluster"
		}
		for _, l := range scaleLoads {
			v, ok := t.costRatio(c.name, l.name)
			out = append(out, newVerdict(fmt.Sprintf("%s: %ss per CPU second, relative to %s", c.name, l.op, other), "x", false, goal, v, ok))
		}
	}
	for i := range scaleCases[1:] {
		if c := &scaleCases[1+i]; c.own {
			v, most, ok := t.growthMiB(c.name)
			out = append(out, newVerdict(c.name+": memory of the largest process more than in the base case", "MiB", true, most, v, ok))
		}
	}
	base := median(t.Gaps[takeEmpty])
	for _, kind := range []string{takeFull, takeMany, takeSmall, takeLarge} {
		v := median(t.Gaps[kind])
		out = append(out, newVerdict("takeover of "+kind+": longest gap (median), relative to "+takeEmpty, "x", true, 2, v/max(base, 1e-9), v > 0 && base > 0))
	}
	for _, l := range scaleLoads {
		v := median(each(t.ofBase(l.name), tailRatio))
		out = append(out, newVerdict(fmt.Sprintf("p99.9 of a 4 KiB %s at qd %d against its median", l.op, scaleDepth), "x", true, 10, v, v > 0))
	}
	out = append(out, t.Resync.judge()...)
	for _, l := range resyncLoads {
		v, ok := t.Scrub.share(l.name)
		out = append(out, newVerdict(l.title+" during scrubbing, relative to before it", "x", false, 0.7, v, ok))
	}
	for _, l := range []struct{ name, text string }{
		{limitCopy, "resync on an idle cluster, relative to plain copying (two reads, one write)"}, {limitBigWrite, "resync on an idle cluster, relative to the disk's 1 MiB writes"},
	} {
		v, ok := t.ofDisk(l.name)
		out = append(out, newVerdict(l.text, "x", false, 0.5, v, ok))
	}
	return out
}

func tailRatio(r *bench.Result) float64 {
	if r.Latency.P50 <= 0 {
		return 0
	}
	return r.Latency.P999 / r.Latency.P50
}

// judge checks how a resync and the hosts share the cluster.
func (r *resyncResult) judge() (out []verdict) {
	ofIdle := func(load, title string, least float64) verdict {
		a, b := median(r.MBps[load]), median(r.MBps[""])
		text := "resync beside " + title + ", relative to its idle rate"
		return newVerdict(text, "x", false, least, a/max(b, 1e-9), a > 0 && b > 0)
	}
	out = append(out, ofIdle(lightLoad, lightTitle, 0.75),
		newVerdict("median latency of "+lightTitle+" during a resync, relative to before it", "x", true, 2,
			r.LightDuringUs/max(r.LightAloneUs, 1e-9), r.LightDuringUs > 0 && r.LightAloneUs > 0))
	for _, l := range resyncLoads {
		v, ok := r.share(l.name)
		out = append(out, newVerdict(l.title+" during a resync, relative to before it", "x", false, 0.6, v, ok),
			ofIdle(l.name, l.title, 0.25))
	}
	return out
}

// share returns the foreground's rate during a resync by the undisturbed one.
func (r *resyncResult) share(load string) (float64, bool) {
	a, b := median(r.During[load]), median(r.Undisturbed[load])
	return a / max(b, 1e-9), a > 0 && b > 0
}

// ofDisk returns the rate of a resync without load by one of the disk's own.
func (t *scale) ofDisk(name string) (float64, bool) {
	v := median(t.Resync.MBps[""])
	for i := range t.Limits {
		if t.Limits[i].Name == name && t.Limits[i].MBps > 0 {
			return v / t.Limits[i].MBps, v > 0
		}
	}
	return 0, false
}
