package front

import (
	"container/heap"
	"iter"
	"math"
	"slices"
	"sort"

	"clade/raid"
)

// A node may have thousands of volumes, of which few are busy. So a turn visits only the volumes on
// the ready list. A volume joins the list with any input (Wake), or when its timer expires. It
// leaves the list when it is idle (idle.go), and is then said to sleep. An exported snapshot is
// ready whenever its volume is.
//
// A volume whose requests are at the disks is not idle, but has nothing to do until they answer.
// It stays on the list and is said to wait: turns pass over it until an input or its timer.

const (
	// lingerNs is how long a volume stays ready after an input, because more may follow.
	lingerNs = ms
	// A wait ends with the first Tick after waitNs, so that the owner notices silent disks.
	waitNs = 5 * ms
	// timerSlackNs is how late a timer may expire. Timers share the node's ticks, instead of waking
	// the process once for each volume.
	timerSlackNs = 50 * ms
	// A timer of up to shortTimerNs has no slack, because the disks must learn of a commit in time.
	shortTimerNs = 20 * ms
	// expireMax bounds the timers that expire in one turn. All written volumes step their in-sync
	// lists at the same moment, and hosts must not wait for a thousand of them.
	expireMax = 64

	// While readyMax volumes are ready, those that no host uses wait in a queue for news that
	// concerns all volumes. A turn that visited thousands could outlast the node's lease. The queue
	// advances every admitEveryNs if there is space, and by at least one volume if there is none.
	readyMax     = 256
	admitEveryNs = 10 * ms
	// When a node is lost, the queue stops to leave the CPU to the takeovers: for yieldNs, and for
	// takeoverGapNs after each takeover. From yieldMaxNs after the loss until the queue has
	// drained, it only slows down, so that a flapping peer cannot stop it indefinitely.
	yieldNs       = 2 * second
	takeoverGapNs = second
	yieldMaxNs    = 10 * second

	never = math.MaxInt64
)

// Schedule decides which volumes a turn visits.
type Schedule struct {
	fr       *Front
	ready    []*Volume // sorted by id
	queue    []*Volume // see WakeSoon
	timers   timerHeap
	tickedNs int64 // the timers up to this time have expired

	retiredNs  int64 // when Retire last looked at the volumes
	punctualNs int64 // timers up to this time have no slack

	admittedNs   int64 // when the queue last advanced
	yieldsToNs   int64 // see Yield
	yieldLimitNs int64 // see yieldMaxNs; 0: the queue has drained since the last Yield
}

// scheduled is a volume's place in the Schedule.
type scheduled struct {
	in      *Schedule // nil: the volume was removed
	ready   bool
	queued  bool
	waits   bool
	visited bool  // since its last input
	inputNs int64 // its last input
	busyNs  int64 // when it was last found to have work

	untilNs int64 // when its sleep or wait ends, or never
	timer   int   // index in the heap plus 1; 0: it has no timer
}

// Wake has the next turns visit the volume. It has to precede each input to the volume's owner or
// block map that does not come from such a visit.
func (v *Volume) Wake() {
	if v.shown.of != nil {
		v = v.shown.of
	}
	s := v.scheduled.in
	if s == nil {
		return
	}
	v.scheduled.inputNs = s.fr.now
	v.scheduled.visited = false
	s.makeReady(v)
}

// WakeSoon is Wake for an input that many volumes get simultaneously, such as the loss of a node.
func (v *Volume) WakeSoon() {
	if v.shown.of != nil {
		v = v.shown.of
	}
	at := &v.scheduled
	switch s := at.in; {
	case s == nil || at.ready || s.hasSpace() || s.fr.InUse(v.ID):
		v.Wake()
	case !at.queued:
		at.queued, s.queue = true, append(s.queue, v)
	}
}

func (s *Schedule) hasSpace() bool { return len(s.ready) < readyMax && s.fr.now >= s.yieldsToNs }

// Yield says that a node may be lost. In a large cluster, the idle volumes then wait for a moment
// before they mark its disks as stale, which would delay the takeovers that hosts are waiting for.
func (s *Schedule) Yield() {
	if len(s.fr.vols) <= readyMax {
		return
	}
	if s.yieldLimitNs == 0 {
		s.yieldLimitNs = s.fr.now + yieldMaxNs
	}
	s.yieldsToNs = s.fr.now + yieldNs
}

// noteTakeover prolongs or resumes a recent Yield, because more takeovers may follow.
func (s *Schedule) noteTakeover() {
	if s.fr.now < s.yieldLimitNs {
		s.yieldsToNs = max(s.yieldsToNs, s.fr.now+takeoverGapNs)
	}
}

// Len returns the number of ready volumes.
func (s *Schedule) Len() int { return len(s.ready) }

// admit wakes queued volumes, as far as there is space on the ready list. Volumes that hosts keep
// busy take no space, or they could hold up the queue indefinitely.
func (s *Schedule) admit() {
	nowNs, space := s.fr.now, 0
	yields := nowNs < s.yieldsToNs
	if len(s.queue) == 0 && !yields {
		s.yieldLimitNs = 0
	}
	if len(s.queue) == 0 || nowNs-s.admittedNs < admitEveryNs {
		return
	}
	s.admittedNs = nowNs
	switch {
	case !yields:
		space = readyMax
	case nowNs < s.yieldLimitNs:
		return
	}
	for _, v := range s.ready {
		if v.CalmNs(nowNs) == 0 {
			space--
		}
	}
	count := min(len(s.queue), max(space, 1))
	for _, v := range s.queue[:count] {
		v.scheduled.queued = false
		v.Wake()
	}
	s.queue = slices.Delete(s.queue, 0, count)
}

// wakeParent wakes the volume that a clone was made from, whose pinned snapshots may change.
func (s *Schedule) wakeParent(clone *Volume) {
	if clone.Conf.Origin == nil {
		return
	}
	i, ok := s.fr.index(clone.Conf.Origin.Parent)
	if ok {
		s.fr.vols[i].Wake()
	}
}

// makeReady ends a volume's sleep or wait.
func (s *Schedule) makeReady(v *Volume) {
	at := &v.scheduled
	if at.ready && !at.waits {
		return
	}
	if !at.ready {
		s.stopTimer(v)
		s.ready = slices.Insert(s.ready, s.after(v.ID), v)
	}
	at.ready, at.waits = true, false
	if v.Map != nil {
		v.Map.Blocks.Resume(s.fr.now)
	}
}

// EndWaits has the next turn visit the volumes that wait. Their owners share the verdicts on disks,
// so a new verdict is an input to all of them.
func (s *Schedule) EndWaits() {
	for _, v := range s.ready {
		s.makeReady(v)
	}
}

func (s *Schedule) stopTimer(v *Volume) {
	if v.scheduled.timer != 0 {
		heap.Remove(&s.timers, v.scheduled.timer-1)
	}
}

// after returns the index of the first ready volume with a higher id.
func (s *Schedule) after(id raid.VolumeID) int {
	return sort.Search(len(s.ready), func(i int) bool { return s.ready[i].ID > id })
}

// remove forgets a deleted volume.
func (s *Schedule) remove(v *Volume) {
	s.stopTimer(v)
	if v.scheduled.ready {
		i := s.after(v.ID)
		s.ready = slices.Delete(s.ready, i-1, i)
	}
	v.scheduled = scheduled{}
}

// Ready returns the ready volumes in the order of their ids. The loop may wake further ones.
func (s *Schedule) Ready() iter.Seq[*Volume] {
	return func(yield func(*Volume) bool) {
		for i := 0; i < len(s.ready); {
			v := s.ready[i]
			if !yield(v) {
				return
			}
			if i < len(s.ready) && s.ready[i] == v {
				i++
			} else {
				i = s.after(v.ID)
			}
		}
	}
}

// Due is Ready without the volumes that wait.
func (s *Schedule) Due() iter.Seq[*Volume] {
	return func(yield func(*Volume) bool) {
		for v := range s.Ready() {
			if !v.scheduled.waits && !yield(v) {
				return
			}
		}
	}
}

// targets returns the ready volumes and their exported snapshots.
func (s *Schedule) targets() iter.Seq[*Volume] {
	return func(yield func(*Volume) bool) {
		for v := range s.Ready() {
			if !yield(v) {
				return
			}
			for _, x := range v.shown.slots {
				if !yield(x) {
					return
				}
			}
		}
	}
}

// Tick makes the volumes ready whose timers have expired.
func (s *Schedule) Tick() {
	s.tickedNs = s.fr.now
	for _, v := range s.ready {
		if v.scheduled.untilNs <= s.fr.now {
			s.makeReady(v)
		}
	}
	for expired := 0; len(s.timers) > 0 && s.timers[0].scheduled.untilNs <= s.fr.now; expired++ {
		if expired == expireMax {
			s.punctualNs = max(s.punctualNs, s.fr.now)
			s.tickedNs = s.timers[0].scheduled.untilNs - 1
			break
		}
		v := s.timers[0]
		if s.hasSpace() || s.fr.InUse(v.ID) {
			s.makeReady(v)
			continue
		}
		s.stopTimer(v)
		v.WakeSoon()
	}
	s.admit()
}

// Retire ends a turn. It lets volumes wait, and once in lingerNs it lets the idle ones sleep, and
// appends their ids to slept.
func (s *Schedule) Retire(slept []raid.VolumeID) []raid.VolumeID {
	for v := range s.Due() {
		at := &v.scheduled
		if !at.visited {
			continue
		}
		if untilNs := v.waitsUntilNs(); untilNs > s.fr.now {
			at.waits, at.untilNs = true, min(untilNs, v.Owner.NextTickNs(), s.fr.now+waitNs)
		}
	}
	if s.fr.now-s.retiredNs < lingerNs {
		return slept
	}
	s.retiredNs = s.fr.now
	s.ready = slices.DeleteFunc(s.ready, func(v *Volume) bool {
		at, nowNs := &v.scheduled, s.fr.now
		if nowNs-at.inputNs < lingerNs {
			at.busyNs = nowNs
			return false
		}
		untilNs := v.idleUntilNs()
		if untilNs <= nowNs {
			at.busyNs = nowNs
			return false
		}
		at.untilNs = untilNs
		if at.untilNs != never {
			heap.Push(&s.timers, v)
		}
		if at.untilNs <= nowNs+shortTimerNs {
			s.punctualNs = max(s.punctualNs, at.untilNs)
		}
		at.ready, at.waits = false, false
		slept = append(slept, v.ID)
		return true
	})
	return slept
}

// nextNs returns when the timers need a Tick.
func (s *Schedule) nextNs() int64 {
	atNs := int64(never)
	if len(s.timers) > 0 {
		atNs = s.timers[0].scheduled.untilNs
	}
	if atNs > s.punctualNs {
		atNs = max(atNs, s.tickedNs+timerSlackNs)
	}
	if len(s.queue) > 0 {
		atNs = min(atNs, s.admittedNs+admitEveryNs)
	}
	return atNs
}

// timerHeap implements heap.Interface for the sleeping volumes that have a timer.
type timerHeap []*Volume

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].scheduled.untilNs < h[j].scheduled.untilNs }

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].scheduled.timer, h[j].scheduled.timer = i+1, j+1
}

func (h *timerHeap) Push(x any) {
	v := x.(*Volume)
	*h = append(*h, v)
	v.scheduled.timer = len(*h)
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	v := (*h)[last]
	v.scheduled.timer, *h = 0, slices.Delete(*h, last, last+1)
	return v
}
