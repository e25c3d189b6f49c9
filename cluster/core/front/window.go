package front

import "slices"

// An NVMe command fails after 10 s, and its host repeats it. But an admitted request cannot be
// withdrawn, so behind a longer queue the disks would only execute commands that have already
// failed. While requests take that long, a volume therefore admits only a window of them. The
// others wait in the limiter, where a failure costs nothing and the retry keeps its position.

const (
	// A latency above windowShrinkNs shrinks the window to what takes windowGoalNs. That is longer
	// than the stall before a hung disk is dropped.
	windowShrinkNs = 4 * second
	windowGoalNs   = 2 * second
	// The window doubles after a whole window of requests below windowGrowNs.
	windowGrowNs = second
	windowMin    = 4
	// The window ends if no request has completed for this long, as they may be stuck.
	windowLifeNs = 10 * second

	// A command that has waited for longer than windowWaitMaxNs might fail while it is executed. It
	// is dropped when its turn comes, and its place is kept free for retryWaitNs.
	windowWaitMaxNs = 5 * second
	retryWaitNs     = 150 * ms
)

// window limits the admitted requests of an overloaded volume.
type window struct {
	size     int // 0: no limit
	admitted int
	ended    int64 // counts requests
	quick    int   // consecutive requests below windowGrowNs
	endedNs  int64 // when a request last completed
	retryNs  int64 // when the retries of dropped commands should have arrived
	orphans  []orphan
}

// admission is when a request was admitted, and how many others had ended by then.
type admission struct {
	atNs  int64
	ended int64
}

func (w *window) admit(nowNs int64) admission {
	w.admitted++
	return admission{nowNs, w.ended}
}

// free reports whether another request may be admitted, besides a number of reserved places.
func (w *window) free(reserved int) bool { return w.size == 0 || w.admitted+reserved < w.size }

// ended adapts the window to a request that has completed. AoE frames have no deadline, so they
// never shrink it.
func (l *limiter) ended(nowNs int64, t *token) {
	if t.admission.atNs == 0 {
		return
	}
	w := &l.window
	w.ended++
	w.admitted--
	w.endedNs = nowNs
	if len(w.orphans) > 0 && !t.framed() {
		w.orphans = slices.DeleteFunc(w.orphans, func(o orphan) bool { return o.handle == t.Handle })
	}
	switch tookNs := nowNs - t.admission.atNs; {
	case tookNs > windowShrinkNs && !t.framed() && t.v.shown.of == nil:
		w.quick = 0
		meanwhile := w.ended - t.admission.ended
		if size := max(int(meanwhile*windowGoalNs/tookNs), windowMin); w.size == 0 || size < w.size {
			w.size = size
		}
	case w.size == 0 || tookNs > windowGrowNs:
		w.quick = 0
	case w.quick+1 < w.size:
		w.quick++
	case len(l.held) == 0:
		w.size = 0
	default:
		w.quick = 0
		w.size *= 2
	}
}

// review ends the window if the admitted requests may not complete. A suspended volume then drops
// its writes, and continues to serve reads.
func (w *window) review(nowNs int64, v *Volume) {
	if w.size > 0 && (nowNs-w.endedNs > windowLifeNs || v.Owner.Suspended()) {
		w.size = 0
	}
}

// tooLate reports whether a request should be retried by its host instead of being admitted.
func (w *window) tooLate(nowNs int64, h *heldRequest) bool {
	return w.size > 0 && !h.framed() && nowNs-h.firstNs > windowWaitMaxNs
}
