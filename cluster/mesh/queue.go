package mesh

import "sync"

// lanes is the queue of messages to one peer. It has two lanes: control messages overtake data, so that no heartbeat waits behind megabytes. Each
// lane keeps its order. Any goroutine may put messages. The connection's writer goroutine takes them, unless the core holds and sends them itself.
type lanes[M any] struct {
	mu      sync.Mutex
	control []M
	data    []M
	bytes   int
	max     int
	closed  bool
	taken   bool          // the writer is sending what it took
	held    bool          // the core is sending what it holds
	behind  bool          // the core has left a part for the writer to send first
	bell    chan struct{} // capacity 1
}

func newLanes[M any](maxBytes int) *lanes[M] {
	return &lanes[M]{max: maxBytes, bell: make(chan struct{}, 1)}
}

// put queues a message of about that size and wakes the writer. It returns false if there is no room or the queue is closed. Then a message is
// missing in the stream, so the caller must break the connection.
func (q *lanes[M]) put(m M, bytes int, control bool) bool {
	ok := q.add(m, bytes, control)
	q.ring()
	return ok
}

// add is like put, but does not wake the writer.
func (q *lanes[M]) add(m M, bytes int, control bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || q.bytes+bytes > q.max {
		return false
	}
	q.bytes += bytes
	if control {
		q.control = append(q.control, m)
	} else {
		q.data = append(q.data, m)
	}
	return true
}

// ring wakes the writer.
func (q *lanes[M]) ring() {
	select {
	case q.bell <- struct{}{}:
	default: // it rings already
	}
}

// hold moves all queued messages to dst, if the writer is not sending and accepts agrees. If it
// returns true, the caller must call release.
func (q *lanes[M]) hold(dst []M, accepts func(messages, bytes int, data []M) bool) ([]M, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.control) + len(q.data)
	if q.closed || q.taken || q.held || q.behind || n == 0 || !accepts(n, q.bytes, q.data) {
		return dst, false
	}
	dst = append(append(dst, q.control...), q.data...)
	clear(q.control)
	clear(q.data)
	q.control, q.data, q.bytes, q.held = q.control[:0], q.data[:0], 0, true
	return dst, true
}

// release ends hold. behind says that not everything was sent, and the writer must send the rest first.
func (q *lanes[M]) release(behind bool) {
	q.mu.Lock()
	q.held, q.behind = false, behind
	more := behind || len(q.control)+len(q.data) > 0
	q.mu.Unlock()
	if more {
		q.ring()
	}
}

// take moves queued messages to dst: all control messages, and about batchBytes of data. It blocks until there is a message, or a rest that the core
// has left. ok is false when the queue is closed.
func (q *lanes[M]) take(dst []M, batchBytes int, size func(M) int) (out []M, ok bool) {
	for {
		q.mu.Lock()
		if q.taken = false; q.closed {
			q.mu.Unlock()
			return dst, false
		}
		if q.held {
			q.mu.Unlock()
			<-q.bell
			continue
		}
		dst = q.moveControl(dst, size)
		n, bytes := 0, 0
		for n < len(q.data) && bytes < batchBytes {
			bytes += size(q.data[n])
			n++
		}
		q.bytes -= bytes
		dst = append(dst, q.data[:n]...)
		rest := copy(q.data, q.data[n:])
		clear(q.data[rest:])
		q.data = q.data[:rest]
		q.taken = len(dst) > 0 || q.behind
		q.behind = false
		taken := q.taken
		q.mu.Unlock()
		if taken {
			return dst, true
		}
		<-q.bell
	}
}

// takeControl is for the writer while it sends what it has taken. It never blocks.
func (q *lanes[M]) takeControl(dst []M, size func(M) int) (out []M, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.moveControl(dst, size), !q.closed
}

func (q *lanes[M]) moveControl(dst []M, size func(M) int) []M {
	for _, m := range q.control {
		q.bytes -= size(m)
	}
	dst = append(dst, q.control...)
	clear(q.control)
	q.control = q.control[:0]
	return dst
}

// queued returns the number of queued bytes.
func (q *lanes[M]) queued() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

// close drops all queued messages and ends take.
func (q *lanes[M]) close() {
	q.mu.Lock()
	q.closed = true
	q.control, q.data, q.bytes = nil, nil, 0
	q.mu.Unlock()
	q.ring()
}
