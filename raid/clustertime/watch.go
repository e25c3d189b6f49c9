package clustertime

import "slices"

const (
	// jumpMinMs is the smallest step that counts as a jump. It is far above the usual corrections.
	jumpMinMs = 60_000
	// SaveEveryMs is how often a node has to store its Record, and also after each jump.
	SaveEveryMs = 10 * 60_000
	// gapMinMs is the smallest gap between two runs of a node that counts as a jump.
	gapMinMs = 2 * SaveEveryMs
	jumpsMax = 16
)

// Record is what a node remembers of the cluster's time across a restart.
type Record struct {
	SeenMs int64  `json:"seen_ms"` // the last reading; 0: none
	Jumps  []Jump `json:"jumps,omitempty"`
}

// Watch finds the jumps of the cluster's time, by comparing it with a monotonic clock. Set Record
// to continue where an earlier process has ended.
type Watch struct {
	Record
	seenNs  int64 // the monotonic time of SeenMs
	running bool  // SeenMs is from this process
}

// Observe takes a reading of the cluster's time.
func (w *Watch) Observe(nowMs, monotonicNs int64) {
	if nowMs == 0 {
		return
	}
	byMs := nowMs - w.SeenMs
	if w.running {
		byMs -= (monotonicNs - w.seenNs) / 1e6
	}
	switch {
	case w.SeenMs == 0:
	case byMs <= -jumpMinMs, w.running && byMs >= jumpMinMs:
		w.add(Jump{AtMs: nowMs, SkippedMs: max(byMs, 0), Steps: 1}, byMs)
	case byMs >= gapMinMs:
		w.add(Jump{AtMs: nowMs, SkippedMs: byMs}, byMs)
	}
	w.SeenMs, w.seenNs, w.running = nowMs, monotonicNs, true
}

func (w *Watch) add(j Jump, byMs int64) {
	list := slices.Clone(w.Jumps)
	for i := range list {
		list[i].AtMs += byMs
	}
	if len(list) >= jumpsMax {
		list = mergeClosest(list)
	}
	w.Jumps = append(list, j)
}

// mergeClosest shortens a list by one. The merged jump has the later time, so it counts for longer,
// never for less. The pair is the one for which that changes the least, relative to its age.
func mergeClosest(list []Jump) []Jump {
	newestMs := list[len(list)-1].AtMs
	cost := func(i int) float64 {
		return float64(list[i+1].AtMs-list[i].AtMs) / float64(max(newestMs-list[i].AtMs, 1))
	}
	best := 0
	for i := range len(list) - 1 {
		if cost(i) < cost(best) {
			best = i
		}
	}
	list[best+1].SkippedMs += list[best].SkippedMs
	list[best+1].Steps += list[best].Steps
	return slices.Delete(list, best, best+1)
}
