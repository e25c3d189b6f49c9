package events

import (
	"cmp"
	"slices"

	"clade/cluster/api"
)

// Keep is how many of the newest events every node keeps.
const Keep = 100_000

// Record is an event with its position in one node's Log.
type Record struct {
	// Seq increases in the order of arrival. It is at least the time of arrival in microseconds, so
	// a node that has lost its newest records does not reuse positions that others have read.
	Seq int64 `json:"seq"`
	api.Event
}

// Records are sorted by Seq, and never change. Any goroutine may read them.
type Records []Record

// After returns the records that follow a position.
func (r Records) After(seq int64) Records {
	i, _ := slices.BinarySearchFunc(r, seq+1, func(x Record, seq int64) int { return cmp.Compare(x.Seq, seq) })
	return r[i:]
}

// Last returns the position of the newest record, or 0.
func (r Records) Last() int64 {
	if len(r) == 0 {
		return 0
	}
	return r[len(r)-1].Seq
}

// Log is the events that one node knows.
type Log struct {
	keep     int
	records  Records
	ids      map[string]bool
	problems map[problemID]api.Event // the newest event of each problem
}

// NewLog returns a Log that keeps at least keep events, and at most a tenth more.
func NewLog(keep int) *Log {
	return &Log{keep: keep, ids: map[string]bool{}, problems: map[problemID]api.Event{}}
}

// Records returns all records. Later calls to the Log do not change the result.
func (l *Log) Records() Records { return slices.Clip(l.records) }

// Add adds an event and reports whether it is new. A full log rejects events that are older than
// its oldest one. Otherwise nodes would keep handing each other the events that they have dropped.
func (l *Log) Add(nowMs int64, e api.Event) bool {
	const minuteMs = 60_000 // a wrong time in the oldest event must not block recent events
	if len(l.records) >= l.keep && e.TimeMs < min(l.records[0].TimeMs, nowMs-minuteMs) {
		return false
	}
	return l.Restore(Record{Seq: max(l.records.Last()+1, nowMs*1000), Event: e})
}

// Restore adds a record at the position that it had in a previous process, if that is possible.
func (l *Log) Restore(r Record) bool {
	if r.ID == "" || l.ids[r.ID] {
		return false
	}
	r.Seq = max(r.Seq, l.records.Last()+1)
	l.ids[r.ID] = true
	l.records = append(l.records, r)
	l.noteProblem(&r.Event)
	if len(l.records) > l.keep+l.keep/10 {
		l.trim()
	}
	return true
}

func (l *Log) trim() {
	surplus := len(l.records) - l.keep
	for i := range l.records[:surplus] {
		e := &l.records[i].Event
		delete(l.ids, e.ID)
		if id := problemOf(e); l.problems[id].ID == e.ID && e.Outcome == api.OutcomeEnded {
			delete(l.problems, id)
		}
	}
	l.records = append(make(Records, 0, len(l.records)), l.records[surplus:]...) // readers keep the old array
}
