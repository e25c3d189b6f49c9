package owner

import (
	"cmp"
	"math"
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

const (
	// scrubOutageNs outlasts the half minute after which an unreadable disk fails. The scrub then
	// waits for that disk's return or replacement, without having skipped anything.
	scrubOutageNs = 35 * second

	// scrubTimeoutMaxNs exceeds the 7 s for which enterprise drives retry a bad sector.
	scrubTimeoutMaxNs = 8 * second
)

// scrubOutage is a period in which the scrubber has not received any region from all its disks.
type scrubOutage struct {
	sinceNs  int64
	resumeNs int64 // nothing is read until then
}

// retries notes that a disk has not answered, and reports whether to read the region again.
func (u *scrubOutage) retries(nowNs int64, l *regionScrub) bool {
	if u.sinceNs == 0 {
		u.sinceNs = nowNs
	}
	l.unanswered++
	if l.unanswered < scrubTries {
		return true
	}
	u.resumeNs = nowNs + second
	return nowNs-u.sinceNs < scrubOutageNs
}

// timeoutNs returns how long a scrub or a repair of a region waits for a disk. That grows with each
// attempt, unless the region's lock holds up a write.
func (s *scrubber) timeoutNs(k raid.RegionKey, writes []*request) int64 {
	l := s.next
	if l == nil || l.key != k {
		l = s.scrubOf(k)
	}
	inRegion := func(span raid.Span) bool { return span.Key.Region() == k }
	waits := func(r *request) bool { return slices.ContainsFunc(r.spans, inRegion) }
	if l.unanswered == 0 || slices.ContainsFunc(writes, waits) {
		return copyTimeoutNs
	}
	return min(copyTimeouts.After(l.unanswered), scrubTimeoutMaxNs)
}

// scrubRepeat schedules another pass after regions were skipped. Only a complete pass lowers the
// count of lost rows, or proves a forced volume whole.
type scrubRepeat struct {
	dueNs    int64 // 0: no region was skipped
	attempts int   // since the last complete pass
}

// The delay doubles, because a pass is expensive, and a disk may stay slow.
var scrubRepeats = backoff.New(600*second, 14*24*3600*second)

func (r *scrubRepeat) plan(nowNs int64) { r.dueNs = nowNs + scrubRepeats.After(r.attempts) }

func (r *scrubRepeat) nextNs() int64 { return cmp.Or(r.dueNs, math.MaxInt64) }
