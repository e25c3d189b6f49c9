package san

import (
	"sync"
	"time"
)

// driverWait is how long the core loop waits for a change of an interface's filters. That usually
// takes microseconds, and should be done before a volume is announced.
const driverWait = 5 * time.Millisecond

// driverCalls runs the calls that change an interface, in order, on a goroutine of its own. They
// take the kernel's global network lock, which any card holds for seconds while it resets. In the
// core loop, that would cost the node its lease.
type driverCalls struct {
	mu    sync.Mutex
	queue []func()
	idle  chan struct{} // closed when the queue has run empty; nil: no call is running
}

// run queues a call. It waits for the call for at most driverWait, and not at all behind another.
func (d *driverCalls) run(call func()) {
	d.mu.Lock()
	d.queue = append(d.queue, call)
	if d.idle != nil {
		d.mu.Unlock()
		return
	}
	idle := make(chan struct{})
	d.idle = idle
	d.mu.Unlock()
	go func() {
		for call := d.next(); call != nil; call = d.next() {
			call()
		}
	}()
	select {
	case <-idle:
	case <-time.After(driverWait):
	}
}

// next removes the oldest call from the queue. If there is none, the goroutine has to end.
func (d *driverCalls) next() func() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.queue) == 0 {
		close(d.idle)
		d.queue, d.idle = nil, nil
		return nil
	}
	call := d.queue[0]
	d.queue = d.queue[1:]
	return call
}

// wait returns when all calls have ended.
func (d *driverCalls) wait() {
	d.mu.Lock()
	idle := d.idle
	d.mu.Unlock()
	if idle != nil {
		<-idle
	}
}
