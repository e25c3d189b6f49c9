package blockmap

import "errors"

// A run of defragmenting is one pass over the live tree, which moves the data of each fragmented
// leaf to open segments. When there are none, the pass waits for the pool to grow, or for another
// pass that evacuates the emptiest segments (evacuate.go).

// phase is what a run does next.
type phase uint8

const (
	idle phase = iota
	ordering
	evacuating
	concluding
)

// Outcome says how a run of defragmenting has ended.
type Outcome uint8

// The outcomes.
const (
	Completed Outcome = iota
	Cancelled
	OutOfSpace // the free space is too small or too scattered
	Incomplete // unreadable or unwritable blocks were skipped
)

const (
	// creditPerBlock is how many blocks an automatic run may write for each one that was allocated.
	creditPerBlock = 4
	// staleShare: the figure for fragmentation is outdated when 1/staleShare of the data is new.
	staleShare = 64
)

// Defragmentation is the state of a volume's defragmenting.
type Defragmentation struct {
	Measured bool // Percent is known
	Percent  int  // of the live data that is fragmented
	Stale    bool // it is time for Measure

	Automatic  bool    // see SetAutomatic
	Due        bool    // an automatic run should start
	Running    bool    // Defragment has work to do
	Requested  bool    // an operator has asked for the current run
	Requests   uint32  // the number of the latest request
	Outcome    Outcome // of the latest request that has ended
	At         uint64  // the logical block that the run has reached
	Evacuating bool    // the run is making space
	Lacked     bool    // some run has found no open segments
}

// Defragmentation returns the state, including changes that have not committed yet.
func (s *Sweep) Defragmentation() Defragmentation {
	h := &s.m.head.sweep
	funded := s.automatic && h.Credit > 0
	stale := (!h.Measured && s.dataBlocks() > 0) || h.Changed > s.dataBlocks()/staleShare
	return Defragmentation{
		Measured: h.Measured, Percent: int(h.Percent), Stale: stale,
		Due: h.Phase == idle && h.Worthwhile && funded, Running: h.Phase != idle && (h.Requested || funded),
		Requested: h.Requested, Requests: h.Requests, Outcome: h.Outcome, Automatic: s.automatic,
		At: h.OrderAt, Evacuating: h.Phase == evacuating, Lacked: h.Lacked,
	}
}

// SetAutomatic says whether allocations earn credit, with which runs start without a request.
func (s *Sweep) SetAutomatic(yes bool) { s.automatic = yes }

// dataBlocks returns the number of blocks in use.
func (s *Sweep) dataBlocks() int64 { return int64(s.m.cfg.Home) + s.m.head.taken }

// allocated is called for each block that is allocated for a host or a receive. A block that a
// stream relocates earns no credit, because it undoes fragmentation.
func (s *Sweep) allocated(earns bool) {
	h := &s.m.head.sweep
	h.Changed++
	if s.automatic && earns {
		h.Credit = min(h.Credit+creditPerBlock, 2*s.dataBlocks())
	}
}

// charge takes the current change out of the credit, if it belongs to an automatic run.
func (s *Sweep) charge() {
	m, h := s.m, &s.m.head.sweep
	if h.Phase != idle && !h.Requested && m.space.vacate.parts == 0 {
		h.Credit -= int64(1 + len(m.change.data) + len(m.change.blocks))
	}
}

// Request starts a run over the whole volume that needs no credit, unless one is in progress. With
// cancel, it ends such a run instead.
func (s *Sweep) Request(token uint64, cancel bool) {
	m, h := s.m, &s.m.head.sweep
	m.Snapshots.do(token, func(*job) bool {
		if !m.ready() {
			return false
		}
		switch {
		case cancel && h.Requested:
			s.end(Cancelled)
		case !cancel && !h.Requested:
			s.begin()
			h.OrderAt, h.Requested = 0, true
			h.Requests++
		}
		m.change.begin()
		m.Snapshots.settle(Result{Token: token}, nil)
		return true
	})
}

func (s *Sweep) begin() {
	h := &s.m.head.sweep
	h.Phase, h.Ending, h.Futile = ordering, Completed, false
	s.reset()
}

func (s *Sweep) end(outcome Outcome) {
	h := &s.m.head.sweep
	if h.Requested {
		h.Outcome = outcome
	}
	h.Phase, h.Requested, h.Worthwhile = idle, false, false
	s.reset()
}

// reset discards what a run keeps in memory. A step that is in flight plans again.
func (s *Sweep) reset() {
	s.pending, s.evacuation, s.borrows = nil, evacuation{}, false
	s.m.alloc.evacuate(nil)
}

// Defragment does a step of the run that is in progress or due. If it finds no open segments and
// mayGrow is true, it fails with ErrFull, and the caller enlarges the pool.
func (s *Sweep) Defragment(token uint64, mayGrow bool) {
	m, h, seed := s.m, &s.m.head.sweep, s.m.head.changes
	s.step(token, func() error {
		if s.Defragmentation().Due {
			s.begin()
		}
		var err error
		switch h.Phase {
		case idle:
			m.Snapshots.result(Result{Token: token})
			return nil
		case ordering:
			err = s.order(token)
		case evacuating:
			err = s.evacuate(token)
		default:
			return s.conclude(token, seed)
		}
		if !errors.Is(err, ErrFull) {
			return err
		}
		switch {
		case !h.Lacked: // it has to commit first, because a growth ends the epoch
			h.Lacked = true
		case mayGrow && !s.borrows: // likewise
			h.Borrowed, s.borrows = true, true
		case mayGrow:
			return err
		case h.Futile && s.evacuation.tried != nil, !m.alloc.canSpare(): // a takeover forgets what was evacuated
			h.Phase, h.Ending = concluding, OutOfSpace
		default:
			h.Phase, h.Futile, h.EvacuateAt = evacuating, true, 0
		}
		m.change.begin()
		s.commit(Result{Token: token, More: true})
		return nil
	})
}

// conclude ends a run with a new estimate, so that its result is reported together with its end.
func (s *Sweep) conclude(token, seed uint64) error {
	h := &s.m.head.sweep
	if err := s.estimate(seed); errors.Is(err, errWait) {
		return err
	} else if err != nil {
		h.Measured, h.Ending = false, Incomplete
	}
	s.end(h.Ending)
	s.m.change.begin()
	s.commit(Result{Token: token})
	return nil
}

// order does a step of the pass over the live tree.
func (s *Sweep) order(token uint64) error {
	m, h := s.m, &s.m.head.sweep
	if len(m.alloc.evacuating) > 0 {
		m.alloc.evacuate(nil)
	}
	c := &scan{m: m, cursor: &h.OrderAt, roots: newReferences([]entry{m.head.root}, 0),
		find: m.alloc.sparing(s.findOrdered), wholeLeaf: s.gains}
	c.stepped = func(r Result, moved bool) {
		h.Futile = h.Futile && !moved
		if r.Skipped != nil {
			h.Ending = Incomplete
		}
		if !r.More {
			h.Phase = concluding
		}
	}
	return s.advance(token, c)
}

// canSpare reports whether an optional move can run without making a host wait for space. A thick
// volume without snapshots must always find some. Each move frees as much as it takes.
func (a *allocator) canSpare() bool {
	return a.free()-int64(a.shape.moveBlocks+len(a.space.held)) >= a.shape.spareBlocks
}

// sparing returns a search for the blocks of an optional move.
func (a *allocator) sparing(find finder) finder {
	return func(n int) (ok, full bool) {
		if !a.canSpare() {
			return false, true
		}
		return find(n)
	}
}

// gains reports whether a leaf's data is fragmented, and a move would end that or halve its runs.
// Without that margin, data could be moved again in every pass.
func (s *Sweep) gains(leaf *block) (bool, error) {
	m := s.m
	places := m.placesIn(leaf)
	runs := m.runs(places)
	if !m.fragmented(runs) {
		return false, nil
	}
	defer m.alloc.forgetFound()
	cursor := m.alloc.search.nextOpen
	switch ok, none := m.alloc.sparing(s.findOrdered)(len(places)); {
	case none:
		return false, ErrFull
	case !ok:
		return false, errWait
	}
	if after := m.runs(m.alloc.found); m.fragmented(after) && m.shape.leafGain*after > runs {
		return false, nil
	}
	m.alloc.search.nextOpen = cursor // the moves find the same blocks
	return true, nil
}
