package owner

import (
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

// scrubber decides when each region of a volume is read from all its disks, and counts what is
// found. A pass takes at most Config.ScrubNs; an operator can request one immediately. The owner
// reads the regions and compares them, see scrub.go.
type scrubber struct {
	raid.ScrubStatus
	geo       *raid.Geometry
	scheduler *Scheduler
	passNs    int64 // duration of a normal pass; 0: only requested ones

	records    bool // see RecordLostRows
	mapped     bool // likewise
	unreadable unreadableRows
	lost       []lostRegion // see TakeLostRows

	dueNs   int64        // when the next region is due, unless a pass was requested
	turnNs  int64        // when the last region was read
	endTurn func(int64)  // tells Scheduler that job has ended
	job     *fillJob     // the region that is being read
	current *regionScrub // the region of job
	next    *regionScrub // state of the next region; nil: not read yet

	ending   bool           // a requested pass ends when no suspect is left
	suspects []*regionScrub // regions that are read first: a read has found a bad block there, or a repair has failed
	table    regionTable
	outage   scrubOutage
	repeat   scrubRepeat
}

// regionScrub is the state of one region's scrub until the region is undamaged.
type regionScrub struct {
	key        raid.RegionKey
	tries      int    // immediate retries
	reported   bool   // its problems have been reported
	lost       uint64 // rows that were reported as lost
	dueNs      int64  // not before: see again
	rounds     int    // of unsuccessful tries
	unanswered int    // attempts that a disk has not answered
	forWrite   bool   // see doubt; its lost rows have usually been counted already
}

// reset forgets all but the region: its problems are reported again.
func (l *regionScrub) reset() { *l = regionScrub{key: l.key} }

// scrubTask is what a scrubber wants its owner to do.
type scrubTask struct {
	read  *fillJob // start this, and compare what it reads
	ask   bool     // ask the disks of extent ext when its regions last changed, and begin the table with these requests
	ext   uint32
	ended bool // a requested pass has ended
}

// scrubTries is how often a damaged region is read before the next one is.
const scrubTries = 3

// Such a region is read again after 5, 10, 20 and 40 s. A disk that cannot read a region's
// checksums refuses repairs there for half a minute, as they may become readable.
const (
	againFirstNs = 5 * second
	againRounds  = 4
)

// suspectsMax bounds the regions that are read out of turn.
const suspectsMax = 256

var rescrubs = backoff.New(againFirstNs, againFirstNs<<againRounds)

// request begins a pass over the whole volume, now.
func (s *scrubber) request() {
	s.ScrubStatus = raid.ScrubStatus{Next: s.Next, Total: s.Total, Left: s.Total, Asked: s.Asked,
		Lost: s.Lost, Earlier: s.Lost}
	s.ending, s.outage = false, scrubOutage{}
	s.repeat.dueNs = 0
	s.table.forget()
	for _, l := range s.suspects {
		l.reset()
	}
	if s.next != nil { // it may be read for the second time now
		s.next.reset()
	}
}

// start continues where a previous owner stopped, if that is known. Otherwise it starts at a
// position chosen by seed, or a cluster that is often switched off would never reach the last
// regions.
func (s *scrubber) start(nowNs int64, seed uint64) {
	total := s.geo.Regions()
	if s.Total > 0 && s.Total < total { // the volume has grown at its end
		if s.Left > 0 {
			s.Left += total - s.Total
		}
		s.Total = total
	}
	if s.Total > total {
		s.truncate(total)
	}
	if s.Total != total || s.Next >= total {
		s.restart(seed)
	}
	s.dueNs = nowNs + s.everyNs()
	if s.Skipped > 0 {
		s.repeat.plan(nowNs)
	}
}

// truncate continues the pass in a volume that has released its last regions. A pool may shrink
// every day, and a pass takes weeks.
func (s *scrubber) truncate(total uint64) {
	if s.Left > 0 {
		end := s.Next + s.Left
		wrapped := end - min(end, s.Total) // the regions that remain at the volume's start
		s.Left = max(min(end, total)-min(s.Next, total)+min(wrapped, total), 1)
	}
	if s.Next >= total {
		s.Next = 0
	}
	s.Total = total
}

// restart forgets how far the pass has come: the volume's regions have changed, as after a change
// of layout. A requested pass reads them all.
func (s *scrubber) restart(seed uint64) {
	total := s.geo.Regions()
	s.Next, s.Total = seed%max(total, 1), total
	if s.Left > 0 {
		s.Left = total
	}
}

// status says also how far a normal pass lags behind its schedule.
func (s *scrubber) status(nowNs int64) raid.ScrubStatus {
	out := s.ScrubStatus
	out.LateHours = 0
	if s.passNs != 0 && s.dueNs != 0 && s.Left == 0 && nowNs > s.dueNs {
		out.LateHours = uint32((nowNs - s.dueNs) / (3600 * second))
	}
	return out
}

// everyNs returns the time between two regions of a normal pass, 0 if there is none.
func (s *scrubber) everyNs() int64 { return s.passNs / int64(max(s.Total, 1)) }

// suspect schedules an early read of a region that had a bad block: the same cause may have damaged
// others that are never read until they are needed.
func (s *scrubber) suspect(k raid.RegionKey) { s.keep(s.scrubOf(k)) }

// scrubOf returns the pending scrub of a region, or a new one.
func (s *scrubber) scrubOf(k raid.RegionKey) *regionScrub {
	if i := slices.IndexFunc(s.suspects, func(l *regionScrub) bool { return l.key == k }); i >= 0 {
		return s.suspects[i]
	}
	return &regionScrub{key: k}
}

// keep adds a region to those read out of turn. It reports false if there are too many.
func (s *scrubber) keep(l *regionScrub) bool {
	if slices.Contains(s.suspects, l) {
		return true
	}
	if len(s.suspects) == suspectsMax {
		return false
	}
	s.suspects = append(s.suspects, l)
	return true
}

// due reports whether there is anything to do.
func (s *scrubber) due(nowNs int64) bool {
	return s.job == nil && nowNs >= s.outage.resumeNs &&
		(s.passDue(nowNs) || s.suspectDue(nowNs) != nil || nowNs >= s.repeat.nextNs())
}

// passDue reports whether the next region of a pass is due.
func (s *scrubber) passDue(nowNs int64) bool {
	return s.Left > 0 || (s.passNs != 0 && nowNs >= s.dueNs)
}

// suspectDue returns the first suspect that is due, or nil.
func (s *scrubber) suspectDue(nowNs int64) *regionScrub {
	for _, l := range s.suspects {
		if nowNs >= l.dueNs {
			return l
		}
	}
	return nil
}

// choose returns what to do next. Regions that were never written are skipped.
func (s *scrubber) choose(nowNs int64) (do scrubTask) {
	if s.Left == 0 && nowNs >= s.repeat.nextNs() {
		s.repeat.attempts++
		s.request()
	}
	if l := s.suspectDue(nowNs); l != nil {
		if s.takeTurn(nowNs) {
			do.read = s.begin(nowNs, l)
		}
		return do
	}
	for s.passDue(nowNs) { // it ends with the extent, at the latest
		if s.ending {
			do.ended = s.endPass()
			return do
		}
		k := s.geo.RegionAt(s.Next)
		if !s.table.knows(k.Extent) {
			do.ask, do.ext = s.table.due(nowNs, k.Extent), k.Extent
			return do
		}
		if s.table.changed[k.Region] > 0 {
			if s.takeTurn(nowNs) {
				if s.next == nil {
					s.next = s.scrubOf(k)
					s.next.forWrite = false
				}
				do.read = s.begin(nowNs, s.next)
			}
			return do
		}
		// The whole run is skipped, ahead of time, so that the owner can sleep until its end.
		skip := uint64(s.table.unwritten(k.Region))
		if s.Left > 0 {
			skip = min(skip, s.Left)
		}
		do.ended = s.advance(skip) || do.ended
	}
	return do
}

// takeTurn reports whether Scheduler lets the scrubber begin to read a region.
func (s *scrubber) takeTurn(nowNs int64) (ok bool) {
	s.endTurn, ok = s.scheduler.beginScrub(nowNs, s.turnNs)
	return ok
}

// begin returns the job that reads a region from all its disks.
func (s *scrubber) begin(nowNs int64, l *regionScrub) *fillJob {
	s.turnNs, s.current = nowNs, l
	s.job = regionJob(jobScrub, nil, l.key)
	return s.job
}

// broken reports whether the job has ended without its blocks having been compared: a disk did not
// answer.
func (s *scrubber) broken() bool { return s.job != nil && s.job.ended }

// count adds up the problems of the region that was read. It reports whether there are any that the
// operator has yet to be told.
func (s *scrubber) count(found raid.ScrubStatus) bool {
	l := s.current
	newlyLost := found.Lost - min(found.Lost, l.lost) // also rows whose repair has failed
	again := min(newlyLost, s.Earlier)
	s.Earlier -= again
	s.Lost += newlyLost - again
	l.lost += newlyLost
	if l.reported {
		return newlyLost > 0
	}
	l.reported = found != raid.ScrubStatus{}
	s.Bad, s.Odd = s.Bad+found.Bad, s.Odd+found.Odd
	return l.reported
}

// end ends the reading of a region. heard says that all disks have answered, and wrong counts the
// bad blocks. A damaged region is read again: immediately at first, later with a delay. It reports
// whether that ends a requested pass.
func (s *scrubber) end(nowNs int64, heard bool, wrong uint64) bool {
	s.endTurn(nowNs)
	l := s.current
	s.job, s.current = nil, nil
	switch {
	case heard:
		s.outage = scrubOutage{}
	case s.outage.retries(nowNs, l):
		return false
	case l == s.next || l.reported: // a pass reads the other suspects too
		s.Skipped++
		s.repeat.plan(nowNs)
	}
	l.tries++
	if wrong > 0 && l.tries < scrubTries {
		return false
	}
	if wrong > 0 && l.rounds < againRounds && s.keep(l) {
		l.tries, l.dueNs = 0, nowNs+rescrubs.After(l.rounds)
		l.rounds++
	} else {
		s.Kept += wrong
		s.suspects = slices.DeleteFunc(s.suspects, func(x *regionScrub) bool { return x == l })
	}
	return l == s.next && s.advance(1)
}

// advance moves on by some regions of one extent. It reports whether that ends a requested pass.
func (s *scrubber) advance(regions uint64) bool {
	s.next = nil
	s.dueNs += int64(regions) * s.everyNs()
	s.Next += regions
	if s.Next == s.Total {
		s.Next = 0
	}
	if s.geo.RegionAt(s.Next).Region == 0 {
		s.table.forget() // much may have been written since
	}
	if s.Left > regions {
		s.Left -= regions
		return false
	}
	s.Left = min(s.Left, 1)
	s.ending = s.Left == 1
	return s.ending && s.endPass()
}

// endPass ends a requested pass if everything that was found is repaired or counted as
// unrepairable, and reports whether that is so.
func (s *scrubber) endPass() bool {
	if len(s.suspects) > 0 {
		return false
	}
	s.ending, s.Left = false, 0
	if s.Skipped == 0 { // otherwise the rows may be in a skipped region
		s.Lost -= s.Earlier
		s.repeat = scrubRepeat{}
	}
	s.Earlier = 0
	s.Asked++
	return true
}
