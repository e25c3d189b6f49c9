package target

import "slices"

// A node that lags behind Raft must not refuse a valid host or key, because Linux would delete the
// path, nor report an old size. So those answers wait for a barrier that begins after their command
// has arrived (N9). One barrier runs at a time, for all commands that were waiting.

const (
	// BarrierMaxNs is when a barrier is abandoned. A command waits for at most two.
	BarrierMaxNs     = 4 * second
	barrierSpacingNs = 10 * ms
	// Anybody can send Connect, and each barrier costs all voters a write.
	strangerSpacingNs = 100 * ms
)

type waiter struct {
	conn   *conn
	answer func()
}

type barriers struct {
	id       uint64
	running  bool
	beganNs  int64
	timeout  timer
	covered  []waiter // by the running barrier
	next     []waiter
	previous []waiter
}

func (b *barriers) await(q *conn, answer func()) {
	b.next = append(b.next, waiter{q, answer})
}

// forget keeps a stream of short connections from growing the list while a barrier hangs.
func (b *barriers) forget(q *conn) {
	b.next = slices.DeleteFunc(b.next, func(w waiter) bool { return w.conn == q })
}

func (b *barriers) nextNs() int64 {
	if b.running || len(b.next) == 0 {
		return never
	}
	loggedIn := func(w waiter) bool { return w.conn.login == nil }
	if b.id == 0 {
		return 0
	}
	if slices.ContainsFunc(b.next, loggedIn) || slices.ContainsFunc(b.previous, loggedIn) {
		return b.beganNs + barrierSpacingNs
	}
	return b.beganNs + strangerSpacingNs
}

func (t *Target) startBarrier() {
	b := &t.barriers
	if b.nextNs() > t.now {
		return
	}
	b.id++
	b.running = true
	b.beganNs = t.now
	b.covered, b.next = b.next, nil
	t.timers.set(&b.timeout, t.now+BarrierMaxNs)
	t.node.Barrier(b.id)
}

func (t *Target) endBarrier() []waiter {
	b := &t.barriers
	b.previous, b.covered = b.covered, nil
	b.running = false
	t.timers.stop(&b.timeout)
	return b.previous
}

// BarrierPassed answers a call of Node.Barrier.
func (t *Target) BarrierPassed(nowNs int64, id uint64) {
	t.advance(nowNs)
	if id != t.barriers.id {
		return
	}
	for _, w := range t.endBarrier() {
		if !w.conn.closed {
			w.answer()
		}
	}
}

// abandonBarrier closes the waiting connections, which makes their hosts try again later.
func (t *Target) abandonBarrier() {
	for _, w := range t.endBarrier() {
		t.close(w.conn)
	}
}
