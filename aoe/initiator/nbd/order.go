package nbd

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// order makes requests to the same bytes follow each other as they came, whichever connection brought them. A client that lost its
// connection sends its requests again on a new one: the old copy of a write must not land on top of what was written since.
type order struct {
	mu    sync.Mutex
	spans map[*span]struct{} // under way, or waiting for earlier ones
}

// span is the place of a request.
type span struct {
	from, to int64
	write    bool
	since    time.Time
	detours  bool          // a copy of the write may be on its way still
	over     bool          // done is closed
	done     chan struct{} // closed when the request is over
	left     chan struct{} // closed when no copy of it can reach the volume any more
}

// enter waits for all earlier requests that the bytes from..to are shared with. Reads do not wait for reads.
func (o *order) enter(from, to int64, write bool) *span {
	o.mu.Lock()
	earlier := o.conflicts(from, to, write)
	s := o.add(from, to, write)
	o.mu.Unlock()
	for _, e := range earlier {
		if write {
			<-e.left
		} else {
			<-e.done
		}
	}
	return s
}

// enterRead is enter for a read that need not wait. Otherwise it returns nil.
func (o *order) enterRead(from, to int64) *span {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.conflicts(from, to, false)) > 0 {
		return nil
	}
	return o.add(from, to, false)
}

func (o *order) conflicts(from, to int64, write bool) (earlier []*span) {
	for e := range o.spans {
		if e.from < to && from < e.to && (e.write || write) {
			earlier = append(earlier, e)
		}
	}
	return earlier
}

func (o *order) add(from, to int64, write bool) *span {
	s := &span{from: from, to: to, write: write, since: time.Now(),
		done: make(chan struct{}), left: make(chan struct{})}
	if o.spans == nil {
		o.spans = map[*span]struct{}{}
	}
	o.spans[s] = struct{}{}
	return s
}

// linger lets reads pass at once, and writes after some time: a late copy of the request would undo them.
func (o *order) linger(s *span, d time.Duration) {
	s.over = true
	close(s.done)
	time.AfterFunc(d, func() { o.leave(s) })
}

func (o *order) leave(s *span) {
	if !s.over {
		close(s.done)
	}
	o.mu.Lock()
	delete(o.spans, s)
	o.mu.Unlock()
	close(s.left)
}

// settle waits until no copy of an earlier write can reach the volume any more.
func (o *order) settle() {
	for _, s := range o.all() {
		if s.write {
			<-s.left
		}
	}
}

// all returns the spans that exist now.
func (o *order) all() []*span {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Keys(o.spans))
}

// oldest is how long the oldest request has been under way.
func (o *order) oldest() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	var d time.Duration
	for s := range o.spans {
		d = max(d, time.Since(s.since))
	}
	return d
}
