package link

import "time"

// boundedSender is a port whose send buffer can be full.
type boundedSender interface {
	offer(frames []TxFrame) (int, error)
	awaitSpace(limit time.Duration)
}

// Offer is like Port.Send, but stops at the first frame that does not fit the socket's send buffer.
// It returns how many frames it has sent or dropped; the caller may offer the rest again. Only the
// port of Open on Linux leaves a rest.
func Offer(p Port, frames []TxFrame) (done int, err error) {
	if bounded, ok := p.(boundedSender); ok {
		return bounded.offer(frames)
	}
	_, err = p.Send(frames)
	return len(frames), err
}

// AwaitSpace waits until the send buffer is half empty, for at most limit. It does not delay other
// calls on the port.
func AwaitSpace(p Port, limit time.Duration) {
	if bounded, ok := p.(boundedSender); ok {
		bounded.awaitSpace(limit)
	}
}
