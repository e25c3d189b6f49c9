package report

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid"
)

// Strain remembers how often a node was too slow for its hosts in the last minute. All that it
// needs comes with the loads that nodes report.
type Strain struct {
	last   *wire.Heartbeat // the last one with a load
	moved  bool            // before that a volume had come to the node, or had stalled
	waited []int64         // ends of the intervals in which requests waited for a second or longer
	starve []int64         // ends of the intervals in which the node sent too few heartbeats
	starts []int64         // when its terms began
	plans  []int64         // those of them that followed a planned stop
	lapses []int64         // when a process of the node was seen to have outlived its lease term
	boots  []int64         // when a new process of the node was seen
	beats  int             // number of heartbeats a second between the last two loads of that kind
	inRow  int             // number of loads in a row of that kind
	prompt bool            // between the last two loads it sent nearly all heartbeats

	recent saturations
	Overload
}

// Overload says what is or was saturated on a node, and when its hosts last had to wait long.
type Overload struct {
	Saturated       wire.Saturation // for several seconds now
	LastSaturated   wire.Saturation // the last value of Saturated that was not empty
	LastSaturatedNs int64
	WaitedNs        int64
}

func (s *Strain) noteSaturation(nowNs int64, reported wire.Saturation) {
	copy(s.recent[1:], s.recent[:])
	s.recent[0] = reported
	s.Saturated = s.recent.lasting()
	if x := s.Saturated; len(x.Disks) > 0 || len(x.Peers) > 0 || x.CoreLoop || x.CPUQuota {
		s.LastSaturated, s.LastSaturatedNs = x, nowNs
	}
}

const (
	strainNs    = int64(60e9)
	strainTimes = 3 // this many times within strainNs is a problem: a takeover alone makes hosts wait once
	restartsNs  = int64(600e9)
	longWaitNs  = 1 << 30 // the limit of a bucket of wire.LoadCounts
)

// Note takes a heartbeat with a load. everyNs is the time between heartbeats when all is well.
func (s *Strain) Note(nowNs int64, hb *wire.Heartbeat, everyNs int64) {
	s.noteSaturation(nowNs, hb.Load.Saturation)
	was := s.last
	old := func(at int64) bool { return nowNs-at > strainNs }
	s.waited, s.starve = slices.DeleteFunc(s.waited, old), slices.DeleteFunc(s.starve, old)
	inRow := s.inRow
	s.inRow, s.prompt = 0, false
	if was != nil && hb.Load.StartedNs != 0 {
		s.noteTerms(nowNs, was, hb)
	}
	if was != nil && was.Term == hb.Term && hb.Load.Follows(was.Load) {
		var served wire.LoadCounts
		served.Add(&was.Load.Requests, &hb.Load.Requests)
		before := s.moved
		s.moved = moved(was, hb) // then hosts have waited, which has problems of its own
		waited := slices.Max(served[wire.LatencyBucket(longWaitNs):]) > 0 || hb.Load.Expired > was.Load.Expired
		if waited && !before && !s.moved {
			s.waited, s.WaitedNs = append(s.waited, nowNs), nowNs
		}
		// By the node's own clock: on the way heartbeats may be late, which says nothing of its
		// CPUs.
		took, sent := hb.Load.AtNs-was.Load.AtNs, int64(hb.ID-was.ID)
		if took > 0 && sent*everyNs < took*6/10 {
			s.starve, s.beats, s.inRow = append(s.starve, nowNs), int(sent*1e9/took), inRow+1
		}
		s.prompt = sent*everyNs >= took*85/100
	}
	s.last = hb
}

// noteTerms explains the terms that a node has begun between two loads. There may be several: the
// term advances by one when a lease ends, and by one when the next begins.
func (s *Strain) noteTerms(nowNs int64, was, is *wire.Heartbeat) {
	old := func(at int64) bool { return nowNs-at > restartsNs }
	s.lapses, s.boots = slices.DeleteFunc(s.lapses, old), slices.DeleteFunc(s.boots, old)
	if is.Load.StartedNs != was.Load.StartedNs {
		s.boots = append(s.boots, nowNs)
		return
	}
	const mostLapses = 1000 // bounds the work if a heartbeat has a senseless term
	for term := was.Term; term < is.Term && len(s.lapses) < mostLapses; term += 2 {
		s.lapses = append(s.lapses, nowNs)
	}
}

// Starving reports whether the node has sent far too few heartbeats between each of its last three
// loads. One pause does not do that.
func (s *Strain) Starving() bool { return s.inRow >= 2 }

// Prompt reports whether the node has sent nearly all heartbeats that were due between its last two
// loads.
func (s *Strain) Prompt() bool { return s.prompt }

// moved reports whether a node serves a volume that it did not serve before, or one that is
// stalled.
func moved(was, is *wire.Heartbeat) bool {
	return slices.ContainsFunc(is.Volumes, func(v wire.VolumeReport) bool {
		before := was.Volume(v.Vol)
		return v.Suspended != "" || before == nil || before.Epoch != v.Epoch || before.Suspended != ""
	})
}

// Started notes that a process of the node has got a term.
func (s *Strain) Started(nowNs int64) { s.starts = appendRecent(s.starts, nowNs) }

// StartPlanned notes, after Started, that the node was drained: it had been stopped on purpose.
func (s *Strain) StartPlanned(nowNs int64) { s.plans = appendRecent(s.plans, nowNs) }

func appendRecent(times []int64, nowNs int64) []int64 {
	return append(slices.DeleteFunc(times, func(at int64) bool { return nowNs-at > restartsNs }), nowNs)
}

// PlannedStarts returns how many of the recent Starts were planned.
func (s *Strain) PlannedStarts(nowNs int64) int { return countRecent(s.plans, nowNs, restartsNs) }

// Lapses returns how many of the recent Starts followed a lost lease, and not a restart.
func (s *Strain) Lapses(nowNs int64) int { return countRecent(s.lapses, nowNs, restartsNs) }

// Restarts returns how many of the recent Starts were seen to come from a new process.
func (s *Strain) Restarts(nowNs int64) int { return countRecent(s.boots, nowNs, restartsNs) }

// Starts returns how often the node has begun a lease term recently.
func (s *Strain) Starts(nowNs int64) int { return countRecent(s.starts, nowNs, restartsNs) }

// Waited returns how often requests to the node's volumes had to wait for a second or longer in the
// last minute.
func (s *Strain) Waited(nowNs int64) int { return countRecent(s.waited, nowNs, strainNs) }

// Starved returns how often the node sent too few heartbeats in the last minute.
func (s *Strain) Starved(nowNs int64) int { return countRecent(s.starve, nowNs, strainNs) }

// Beats returns how many heartbeats a second the node sent when it last sent too few.
func (s *Strain) Beats() int { return s.beats }

func countRecent(at []int64, nowNs, withinNs int64) (n int) {
	for _, ns := range at {
		if nowNs-ns <= withinNs {
			n++
		}
	}
	return n
}

// strainProblems reports nodes whose hosts wait again and again, and those that get too little CPU
// time. links has the problem with a node's links that explains why its hosts wait.
func (w *View) strainProblems(out *Status, links map[raid.NodeID]string) {
	for i := range out.Nodes {
		x := &out.Nodes[i]
		h := w.heard(x.ID)
		if h == nil {
			continue
		}
		if h.Starts >= strainTimes {
			what, do := termsText(h)
			say := out.notice
			if h.Starts-h.PlannedStarts < strainTimes {
				say = out.choice
			}
			say(nodeKey(x)+"-restarts", do, "node %s %s in the last ten minutes", x.Name, what).Cause = nodeKey(x)
		}
		if x.State != "up" {
			continue
		}
		starved := h.Starved >= strainTimes
		if starved {
			say, patienceNs := out.notice, passingNs
			if h.Waited >= strainTimes {
				say, patienceNs = out.add, 0
			}
			p := say(nodeKey(x)+"-starved",
				"see what else uses its CPUs (top), and in a virtual machine, how much time its hypervisor gives it"+
					w.drainAdvice(x, "to take its volumes from it"),
				"node %s gets too little CPU time: it wakes up %d times a second instead of %d", x.Name, h.Beats,
				w.BeatsPerSecond).after(patienceNs)
			out.Bottlenecks = append(out.Bottlenecks, Bottleneck{Resource: ResourceCPU, What: p.What})
		}
		if h.Waited >= strainTimes && !starved && !w.saturationExplains(out, h) {
			out.add(nodeKey(x)+"-waits", w.waitAdvice(out, x),
				"requests to volumes on node %s wait for more than a second, %d times in the last minute", x.Name,
				h.Waited).Cause = links[x.ID]
		}
	}
}

// termsText says why a node has had many lease terms, and where to look for the cause.
func termsText(h *Heard) (what, do string) {
	const log = "see why on that machine: journalctl -u clade"
	lapses, restarts := min(h.Lapses, h.Starts), min(h.Restarts, h.Starts)
	times := func(n int) string { return count(uint64(n), "time") }
	switch {
	case lapses == 0 && restarts+1 >= h.Starts: // the first start follows no other process
		return "has started " + times(h.Starts), log
	case lapses == 0: // an older release, or processes that ended before they were heard
		return "has restarted or lost its lease " + times(h.Starts), log
	}
	what = "has lost its lease " + times(lapses)
	if restarts > 0 {
		what += " and started " + times(restarts)
	}
	return what, "look for pauses of that machine and for packet loss on its cluster network; " + log
}

// waitAdvice says where to look for what slows down a node's volumes.
func (w *View) waitAdvice(out *Status, x *NodeStatus) string {
	var slow raid.DiskSet
	hardDisks := false
	for i := range out.Volumes {
		if v := &out.Volumes[i]; v.Owner == x.ID {
			for _, d := range v.InSync {
				if row := w.State.Disk(d); row != nil && !slow.Has(d) {
					hardDisks = hardDisks || row.IsHardDisk()
					if note := w.Note(row); note != nil && note.OthersUs > 0 {
						slow = slow.With(d)
					}
				}
			}
		}
	}
	if len(slow) > 0 {
		return fmt.Sprintf("%s slow: see there", areText(slow))
	}
	if hardDisks {
		return "their hard disks may be overloaded (iostat -x shows that): " +
			"find the busiest volumes with clade top, and give them a QoS limit or migrate them to SSDs"
	}
	return fmt.Sprintf("look for lost packets between %s and the other nodes (ip -s link, "+
		"nstat TcpRetransSegs), and for other users of its disks; clade top shows the busiest volumes%s",
		x.Name, w.drainAdvice(x, "elsewhere they may be faster"))
}

// drainAdvice suggests draining a node only if no other one is strained. Otherwise the cause is
// probably shared, and a drain would add to the others' load.
func (w *View) drainAdvice(x *NodeStatus, purpose string) string {
	for i := range w.Heard {
		if h := &w.Heard[i]; h.Node != x.ID && max(h.Waited, h.Starved) >= strainTimes {
			return ""
		}
	}
	return "; " + purpose + ": " + refusal.Command("drain", x.Name)
}
