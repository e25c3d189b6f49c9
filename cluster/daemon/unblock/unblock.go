// Package unblock lets the core loop make system calls that are nearly always quick, but can block
// indefinitely, such as io_submit on a frozen file system.
//
// Waking another thread for each such call would cost more than the call. So the loop makes the
// calls itself, between two turns, when its stack holds none of the node's state. If a call blocks,
// a new goroutine continues the loop, and the old one ends when the call returns.
package unblock

import (
	"sync"
	"time"
)

const (
	// checkEvery is the watchdog's interval. A turn's calls stall the loop for at most two.
	checkEvery = 10 * time.Millisecond
	// avoidFor is how long the loop makes no calls after one has blocked. Other disks may be on the
	// same file system, and their stalls would add up.
	avoidFor = time.Second
)

// Loop holds the calls that a loop has to make. Set Resume before the first turn.
type Loop struct {
	Resume func() // continues the loop, in a new goroutine

	mu        sync.Mutex
	inTurn    bool
	calls     []func()
	started   uint64 // number of turns that have made calls
	running   uint64 // the turn whose calls are in progress; 0: none, or its goroutine was replaced
	checked   uint64 // started, at the last check
	watching  bool
	blockedAt time.Time
}

// Begin says that End will follow soon.
func (l *Loop) Begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inTurn = true
}

// Go runs call in the next End if Begin was called, or else in a goroutine. It is thread-safe.
func (l *Loop) Go(call func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inTurn && time.Since(l.blockedAt) >= avoidFor {
		l.calls = append(l.calls, call)
		return
	}
	go call()
}

// End ends a turn, and makes its calls. If it returns false, another goroutine has taken over the
// loop, and the caller must return without touching the loop's state.
func (l *Loop) End() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inTurn = false
	if len(l.calls) == 0 {
		return true
	}
	l.started++
	number := l.started
	l.running = number
	if !l.watching {
		l.watching = true
		time.AfterFunc(checkEvery, l.check)
	}
	for len(l.calls) > 0 {
		last := len(l.calls) - 1
		call := l.calls[last]
		l.calls = l.calls[:last]
		l.mu.Unlock()
		call()
		l.mu.Lock()
		if l.running != number {
			return false
		}
	}
	l.running = 0
	return true
}

// check replaces the loop's goroutine if one turn's calls have lasted since the previous check. It
// repeats only while calls are made, so an idle node is not woken.
func (l *Loop) check() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watching = l.started != l.checked
	l.checked = l.started
	switch {
	case l.watching:
		time.AfterFunc(checkEvery, l.check)
	case l.running != 0:
		for _, call := range l.calls {
			go call()
		}
		l.calls, l.running, l.blockedAt = nil, 0, time.Now()
		go l.Resume()
	}
}
