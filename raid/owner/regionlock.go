package owner

import (
	"clade/raid"
	"clade/raid/rule"
)

// locks are the region locks. While a region is locked or its lock is requested, no new batch
// touches it. The lock is granted when no batch that touches it is between Prepare and commit
// (A.4.5).
type locks struct {
	held     map[raid.RegionKey]*lock
	inflight map[raid.RegionKey]int // rows of batches above the commit point
	guard    *rule.Guard
}

type lock struct {
	granted bool
	waiters []func()
}

// taken reports whether writes to the region have to wait.
func (l *locks) taken(k raid.RegionKey) bool { return l.held[k] != nil }

// prepared is called for each row of a new batch.
func (l *locks) prepared(k raid.RegionKey) {
	x := l.held[k]
	l.guard.Require(x == nil || !x.granted, "no batch writes to a locked region")
	l.inflight[k]++
}

// lock calls grant when the caller has the region, now or later. The caller ends it with unlock.
func (l *locks) lock(k raid.RegionKey, grant func()) {
	x := l.held[k]
	if x == nil {
		x = &lock{}
		l.held[k] = x
	}
	x.waiters = append(x.waiters, grant)
	l.grant(k)
}

func (l *locks) grant(k raid.RegionKey) {
	x := l.held[k]
	if x == nil || x.granted || len(x.waiters) == 0 || l.inflight[k] > 0 {
		return
	}
	g := x.waiters[0]
	x.waiters = x.waiters[1:]
	x.granted = true
	g()
}

// unlock ends a lock. It reports whether writes to the region may continue, because no other lock
// of it is waiting.
func (l *locks) unlock(k raid.RegionKey) bool {
	x := l.held[k]
	l.guard.Require(x.granted, "only a granted region lock is released")
	x.granted = false
	if len(x.waiters) == 0 {
		delete(l.held, k)
		return true
	}
	l.grant(k)
	return false
}

// committed is called when a row of a batch has committed.
func (l *locks) committed(k raid.RegionKey) {
	l.guard.Require(l.inflight[k] > 0, "a committed row was in flight")
	l.inflight[k]--
	if l.inflight[k] == 0 {
		delete(l.inflight, k)
		l.grant(k)
	}
}
