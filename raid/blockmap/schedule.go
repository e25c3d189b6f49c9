package blockmap

import (
	"encoding/binary"
	"maps"
	"slices"

	"clade/raid/clustertime"
)

// Schedule says how many snapshots are taken and kept automatically. The zero value takes none.
type Schedule struct {
	Hourly, Daily, Weekly, Monthly uint16

	Wait     bool   // decides nothing: see WithWait
	Delete   bool   // when space runs out, snapshots are deleted; otherwise writes wait
	Timezone string // IANA name of the zone in which periods begin; empty: UTC
}

// WithWait returns the schedule with Wait derived from Delete. Operators see that field, and owners
// of earlier releases obey it during an upgrade. Their default was to delete, so a stored false is
// no choice of an operator.
func (s Schedule) WithWait() Schedule {
	s.Wait = !s.Off() && !s.Delete
	return s
}

const (
	hourMs = 3600_000
	dayMs  = 24 * hourMs
	weekMs = 7 * dayMs
	monday = 4 * dayMs // 1970 began on a Thursday: this is the first Monday

	monthMs = 31 * dayMs // at most

	storedWait, storedDelete = 1, 2
)

// Off reports whether the schedule takes no snapshots.
func (s Schedule) Off() bool { return s.Hourly == 0 && s.Daily == 0 && s.Weekly == 0 && s.Monthly == 0 }

func (s *Schedule) encode(b []byte) {
	binary.LittleEndian.PutUint16(b, s.Hourly)
	binary.LittleEndian.PutUint16(b[2:], s.Daily)
	binary.LittleEndian.PutUint16(b[4:], s.Weekly)
	if s.Delete {
		b[6] = storedDelete
	} else if s.Wait {
		b[6] = storedWait
	}
	b[7] = uint8(s.Monthly)
}

func (s *Schedule) decode(b []byte) {
	le := binary.LittleEndian
	*s = Schedule{Hourly: le.Uint16(b), Daily: le.Uint16(b[2:]), Weekly: le.Uint16(b[4:]), Monthly: uint16(b[7]),
		Wait: b[6] == storedWait, Delete: b[6] == storedDelete}
}

// period returns the hour, day, week or month that contains a time.
func (s Schedule) period(clock clustertime.Clock, ms, length int64) int64 {
	ms = clock.Local(s.Timezone, ms, length)
	switch length {
	case weekMs:
		ms -= monday
	case monthMs:
		return ms/dayMs - clustertime.DaysIntoMonth(ms/dayMs)
	}
	n := ms / length
	if ms%length < 0 {
		n--
	}
	return n
}

// shortest returns the length of the schedule's shortest period.
func (s Schedule) shortest() int64 {
	switch {
	case s.Hourly > 0:
		return hourMs
	case s.Daily > 0:
		return dayMs
	case s.Weekly > 0:
		return weekMs
	}
	return monthMs
}

// LongestMs returns how far back the schedule's snapshots reach, but at least an hour.
func (s Schedule) LongestMs() int64 {
	return max(int64(s.Hourly)*hourMs, int64(s.Daily)*dayMs, int64(s.Weekly)*weekMs, int64(s.Monthly)*monthMs, hourMs)
}

// Due reports whether a snapshot is due: the last scheduled snapshot, even if it has been deleted,
// belongs to another period. After a pause only one snapshot is taken, not all that were missed.
// None is due while the volume is full, because it would leave even less space for writes.
func (s Schedule) Due(clock clustertime.Clock, lastMs int64, full bool) bool {
	if s.Off() || full {
		return false
	}
	return lastMs == 0 || s.period(clock, lastMs, s.shortest()) != s.period(clock, clock.NowMs, s.shortest())
}

// Surplus returns the scheduled snapshot to delete after a new one was taken; ok is false if there
// is none. The schedule keeps the first snapshot of each of the most recent hours, days, weeks and
// months that have snapshots. It counts each period once, so a pause cannot empty the list, and it
// keeps extra periods after a jump of the clock.
func (s Schedule) Surplus(clock clustertime.Clock, have []Snapshot) (gen uint32, ok bool) {
	return s.surplus(clock, scheduled(have))
}

// SurplusPoint is Surplus for the recovery points of a replica. It goes by the times at which they
// arrived, because the primary could forge the times at which they were taken. Pinned points count
// for their periods, and are passed over.
func (s Schedule) SurplusPoint(clock clustertime.Clock, have []Snapshot) (gen uint32, ok bool) {
	var list []Snapshot
	for _, x := range slices.Backward(have) {
		x.TimeMs = int64(x.ArrivedS) * 1000
		if x.Flags&Received != 0 {
			list = append(list, x)
		}
	}
	return s.surplus(clock, list)
}

// SurplusOfMember is Surplus for a member of a group, which has a further schedule for the whole
// group. That one also retains the volume's own snapshots, such as those from before it joined,
// until the group snapshots have taken their place.
func (s Schedule) SurplusOfMember(group Schedule, clock clustertime.Clock, have []Snapshot) (gen uint32, ok bool) {
	var all []Snapshot
	for _, x := range slices.Backward(have) {
		if x.Flags&(Scheduled|Deleted) == Scheduled && (x.Flags&Grouped != 0 || x.Flags&Pinned == 0) {
			all = append(all, x)
		}
	}
	own, kept := scheduled(have), group.kept(clock, all)
	if !s.Off() {
		maps.Copy(kept, s.kept(clock, own))
	}
	return oldestExcept(own, kept)
}

// surplus returns the oldest snapshot of a list, newest first, that the schedule does not keep.
func (s Schedule) surplus(clock clustertime.Clock, list []Snapshot) (gen uint32, ok bool) {
	return oldestExcept(list, s.kept(clock, list))
}

// kept returns the generations that the schedule keeps of a list, newest first.
func (s Schedule) kept(clock clustertime.Clock, list []Snapshot) map[uint32]bool {
	kept := map[uint32]bool{}
	for _, p := range []struct {
		length int64
		n      uint16
	}{{hourMs, s.Hourly}, {dayMs, s.Daily}, {weekMs, s.Weekly}, {monthMs, s.Monthly}} {
		first := map[int64]uint32{} // by period
		count := int(p.n) + clock.ExtraPeriods(int(p.n), p.length)
		for _, x := range list {
			if at := s.period(clock, x.TimeMs, p.length); first[at] != 0 || len(first) < count {
				first[at] = x.Gen
			}
		}
		for _, gen := range first {
			kept[gen] = true
		}
	}
	if len(list) > 0 { // the newest always stays
		kept[list[0].Gen] = true
	}
	return kept
}

func oldestExcept(list []Snapshot, kept map[uint32]bool) (gen uint32, ok bool) {
	for _, x := range slices.Backward(list) {
		if !kept[x.Gen] && x.Flags&Pinned == 0 {
			return x.Gen, true
		}
	}
	return 0, false
}

// Expendable returns the scheduled snapshots that may be deleted when the disks are full, oldest
// first: none without Delete. When the space is for another volume, the newest stays, so that one
// runaway volume cannot erase the history of the whole cluster.
func (s Schedule) Expendable(have []Snapshot, forOther bool) (out []Snapshot) {
	for i, x := range slices.Backward(scheduled(have)) {
		if s.Delete && (i > 0 || !forOther) {
			out = append(out, x)
		}
	}
	return out
}

// scheduled returns the snapshots that the schedule has taken and may delete, newest first.
func scheduled(have []Snapshot) (list []Snapshot) {
	for i := len(have) - 1; i >= 0; i-- {
		if f := have[i].Flags; f&Scheduled != 0 && f&(Pinned|Deleted) == 0 {
			list = append(list, have[i])
		}
	}
	return list
}
