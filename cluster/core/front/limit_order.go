package front

import "slices"

// An NVMe command cannot wait for longer than its deadline. It is then withdrawn, and its host
// retries it. At the end of a long queue, the retry would be overdue again, perhaps forever.

const (
	reservedNs      = 5 * second // how long a position waits for the retry
	reservationsMax = 16 * submittedMax
)

// reservation is the position that a withdrawn request had. It holds no data, and never executes.
type reservation struct {
	host            Host
	op              Op
	offset          uint64
	rankNs, untilNs int64
}

func (l *limiter) reserve(nowNs int64, h *heldRequest) {
	if h.framed() || h.Continues {
		return
	}
	if len(l.reserved) == reservationsMax {
		l.reserved = l.reserved[1:]
	}
	l.reserved = append(l.reserved, reservation{h.Host, h.Op, h.Offset, h.rankNs, nowNs + reservedNs})
}

// claimRank returns the time of arrival by which a request is queued.
func (l *limiter) claimRank(nowNs int64, r *Request) int64 {
	if r.Continues { // its discard has already waited for its turn
		return 0
	}
	for len(l.reserved) > 0 && l.reserved[0].untilNs < nowNs {
		l.reserved = l.reserved[1:]
	}
	for i, x := range l.reserved {
		if x.host == r.Host && x.op == r.Op && x.offset == r.Offset {
			l.reserved = slices.Delete(l.reserved, i, i+1)
			return x.rankNs
		}
	}
	return nowNs
}

// position returns the index in the queue for a request that has just arrived.
func (l *limiter) position(h *heldRequest) int {
	at := len(l.held)
	if h.rankNs == h.firstNs {
		return at
	}
	for i, x := range slices.Backward(l.held) {
		if h.mustFollow(&x.Request) {
			break
		}
		if x.rankNs > h.rankNs {
			at = i
		}
	}
	return at
}

// mustFollow reports whether r overlaps a waiting write, whose host may have died or abandoned it.
// The submitted writes of one host are exempt: they share a grant, so the host awaits them all.
func (r *Request) mustFollow(waiting *Request) bool {
	concurrent := r.Op != OpRead && r.Host == waiting.Host
	beginsDiscard := r.Op == OpFind && !r.Continues // of a range that is not known here
	return waiting.Op == OpWrite && !concurrent && (beginsDiscard || r.overlaps(waiting))
}

func (r *Request) overlaps(x *Request) bool {
	return x.Offset < r.Offset+uint64(r.Bytes) && r.Offset < x.Offset+uint64(x.Bytes)
}
