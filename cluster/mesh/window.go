package mesh

import "math"

const (
	// queueTargetNs is how long data may wait in the kernel and in switches.
	queueTargetNs = 20_000_000
	// windowMin holds two segments of any link, so that the peer delays no acknowledgement.
	windowMin = 128 << 10
)

// window limits the unacknowledged bytes of a connection. No heartbeat can overtake them, and TCP
// alone fills the queue of a slow link, which can take longer than a lease. There is no limit until
// data has been late, so fast links never wait.
type window struct {
	limit uint64 // 0: none
	acked uint64 // at the last sample

	// The present interval of measurement began with these values.
	beganNs               int64
	beganSent, beganAcked uint64
}

func (w *window) size() uint64 {
	if w.limit == 0 {
		return math.MaxInt32
	}
	return w.limit
}

// sampleDue reports whether the window may be full, or has not been sampled for many bytes.
func (w *window) sampleDue(sent uint64) bool { return sent-w.acked > min(w.size(), batchBytes) }

// sample takes the totals of a connection, and its shortest round trip. It reports whether the
// window is full.
func (w *window) sample(nowNs int64, sent, acked uint64, roundTripNs int64) (full bool) {
	w.acked = max(w.acked, acked)
	targetNs := queueTargetNs + 2*roundTripNs
	intervalNs, elapsedNs := 2*targetNs, nowNs-w.beganNs
	perNs := float64(w.acked-w.beganAcked) / float64(max(elapsedNs, intervalNs))
	carried := max(uint64(perNs*float64(targetNs)), windowMin)
	ended := elapsedNs >= intervalNs
	late := ended && w.acked < w.beganSent
	if late || carried > w.size() {
		w.limit = carried
	}
	if ended {
		w.beganNs, w.beganSent, w.beganAcked = nowNs, sent, w.acked
	}
	return sent-w.acked > w.size()
}
