package device

import (
	"slices"
	"sync"
)

// Fallback says that a device has switched to a slower way of doing I/O.
type Fallback struct {
	Lacks   string // the feature that is unavailable
	Instead string // what the device does without it
	Err     error  // why it is unavailable; may be nil
}

// OnFallback makes a device from OpenFile call report once for each of its fallbacks, including
// those that have already happened. report must not block or use the device.
func OnFallback(dev Device, report func(Fallback)) {
	if d, ok := dev.(interface{ fallbackLog() *fallbacks }); ok {
		d.fallbackLog().watch(report)
	}
}

// fallbacks collects the fallbacks of one device. Any goroutine may use it.
type fallbacks struct {
	mu     sync.Mutex
	seen   []Fallback
	report func(Fallback)
}

func (l *fallbacks) add(lacks, instead string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.seen, func(f Fallback) bool { return f.Lacks == lacks && f.Instead == instead }) {
		return
	}
	l.seen = append(l.seen, Fallback{lacks, instead, err})
	if l.report != nil {
		l.report(l.seen[len(l.seen)-1])
	}
}

func (l *fallbacks) watch(report func(Fallback)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report = report
	for _, f := range l.seen {
		report(f)
	}
}
