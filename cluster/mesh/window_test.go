package mesh

import "testing"

// modelLink has an unbounded queue, and a sender that always has data.
type modelLink struct {
	window
	nowMs     int64
	sent      uint64
	delivered []uint64 // the total after each millisecond
}

// run returns the share of the link's rate that was used, and the longest wait in its queue.
func (l *modelLink) run(ms int, bytesPerMs uint64, roundTripMs int) (used float64, waitMs uint64) {
	ago := func(ms int) uint64 { return l.delivered[max(len(l.delivered)-1-ms, 0)] }
	for range ms {
		l.nowMs++
		acked := ago(roundTripMs)
		const sendBuffer, portion = 16 << 20, 64 << 10
		for l.sent-acked < sendBuffer {
			if l.sampleDue(l.sent) && l.sample(l.nowMs*1e6, l.sent, acked, int64(roundTripMs)*1e6) {
				break
			}
			l.sent += portion
		}
		waitMs = max(waitMs, (l.sent-ago(0))/bytesPerMs)
		l.delivered = append(l.delivered, min(l.sent, ago(0)+bytesPerMs))
	}
	return float64(ago(0)-ago(ms)) / float64(bytesPerMs) / float64(ms), waitMs
}

func TestTheWindowKeepsALinkBusyAndItsQueueShort(t *testing.T) {
	for _, roundTripMs := range []int{0, 10} {
		l := modelLink{delivered: []uint64{0}}
		if l.run(500, 1_250_000, roundTripMs); l.limit != 0 {
			t.Errorf("a fast link has a window of %d bytes", l.limit)
		}
		for _, mbit := range []uint64{100, 10_000, 1000, 50} {
			l.run(2000, mbit*125, roundTripMs)
			if used, waitMs := l.run(1000, mbit*125, roundTripMs); used < 0.99 || waitMs > 50 {
				t.Errorf("%d Mbit/s, round trip %d ms: %.2f used, %d ms of queue", mbit, roundTripMs, used, waitMs)
			}
		}
	}
}
