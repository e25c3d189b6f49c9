package blockmap

import (
	"encoding/binary"
	"errors"
	"slices"

	"clade/raid"
)

// Sweep moves blocks in the background. A pass visits all mapped addresses in ascending order, in
// small steps. The caller starts one step at a time, and throttles them. A step's result has More
// unless the step has ended a pass. After an error, the caller tries again later.
type Sweep struct {
	m       *Map
	records bool // see AllowRecords
	pending *pendingMove
	queue   moveQueue
	status  SweepStatus
	ahead   Range // the addresses whose leaves were last read ahead
	unsaved int   // steps since the sweep last committed its cursor

	unreadable uint64 // the highest block that a move could not read, +1: it pins the most parts

	automatic  bool // see SetAutomatic
	borrows    bool // the current run has set sweepHead.Borrowed
	evacuation evacuation
}

// SweepStatus describes the work of a Sweep.
type SweepStatus struct {
	Moved    uint64 // blocks that were copied in this epoch
	Recorded bool   // a move is unfinished, and needs further steps
	Queued   bool   // moves wait for their copies to become durable, and need further steps
	VacateAt uint64 // the logical block that Vacate has reached
	Repaired uint64 // how often a block that a move could not read was then overwritten or freed
}

// sweepHead is the sweep's region of the head. It only says where to continue, so it needs no
// feature bit: earlier releases ignore it and overwrite it with zeros.
// The fields are stored in this order, and are exported for package binary.
type sweepHead struct {
	VacateAt, OrderAt, EvacuateAt uint64 // cursors: see scan

	Credit    int64  // blocks that automatic runs may still write
	Changed   int64  // blocks that were allocated or trimmed since the last estimate
	Requests  uint32 // this and the following fields: see Defragmentation
	Requested bool
	Outcome   Outcome
	Measured  bool
	Percent   uint8
	Lacked    bool

	Phase      phase
	Ending     Outcome // of the current run, so far
	Futile     bool    // no leaf has moved since the last evacuation began
	Worthwhile bool    // an estimate since the last run has found fragmented data
	Borrowed   bool    // see Space
}

// encode writes the region. Every change of the map does that, and reflection is slow.
func (h *sweepHead) encode(b []byte) {
	b = b[:0]
	for _, n := range [...]uint64{h.VacateAt, h.OrderAt, h.EvacuateAt, uint64(h.Credit), uint64(h.Changed)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	b = binary.LittleEndian.AppendUint32(b, h.Requests)
	copy(b[len(b):cap(b)], []byte{byteOf(h.Requested), byte(h.Outcome), byteOf(h.Measured), h.Percent, byteOf(h.Lacked),
		byte(h.Phase), byte(h.Ending), byteOf(h.Futile), byteOf(h.Worthwhile), byteOf(h.Borrowed)})
}

func byteOf(yes bool) byte {
	if yes {
		return 1
	}
	return 0
}

func (h *sweepHead) decode(b []byte) {
	_, _ = binary.Decode(b, binary.LittleEndian, h) // the region is long enough
}

// saveSteps is how many steps without a move a takeover may have to repeat.
const saveSteps = 64

// AllowRecords says whether all possible owners understand move records. Without records, blocks
// that very many snapshots share cannot move. An existing record is honoured in any case.
func (s *Sweep) AllowRecords(yes bool) { s.records = yes }

// Stress lowers the sweep's limits, so that the simulator's small volumes count as fragmented and
// need move records.
func (s *Sweep) Stress() {
	limits := &s.m.shape
	limits.moveBlocks, limits.relinkBlocks, limits.commitBlocks = 4, 1, 7
	limits.leafRuns, limits.leafGain, limits.spareBlocks = 0, 0, 128
}

// Status returns the sweep's progress, including changes that have not committed yet.
func (s *Sweep) Status() SweepStatus {
	status, h := s.status, &s.m.head
	status.Recorded, status.VacateAt = len(h.move.blocks) > 0, h.sweep.VacateAt
	status.Queued = len(s.queue.copied) > 0
	return status
}

// Rest releases the extra cache of the last step. Call it if no further step follows soon.
func (s *Sweep) Rest() { s.m.cache.pinned = map[uint64]bool{} }

// Finish does a step of an unfinished move, and starts no new one.
func (s *Sweep) Finish(token uint64) {
	s.step(token, func() error {
		s.m.Snapshots.result(Result{Token: token})
		return nil
	})
}

// step queues a step. An unfinished move takes precedence over run, because the head has only one
// record. Unless run fails, it has arranged for a result.
func (s *Sweep) step(token uint64, run func() error) {
	m := s.m
	s.pending = nil
	m.Snapshots.do(token, func(j *job) bool {
		if !m.Snapshots.snapshots() || (s.pending != nil && s.pending.reads > 0) {
			return false
		}
		clear(m.cache.pinned)
		var err error
		switch {
		case m.space.stuck[m.cfg.Home]:
			err = ErrUnwritable
		case len(m.head.move.blocks) == 0 && s.pending == nil && s.copyIsDurable():
			if err = s.link(); err == nil {
				s.commit(Result{Token: token, More: true})
			} else if !errors.Is(err, errWait) {
				m.Snapshots.result(Result{Token: token, More: true, Skipped: err})
				err = nil
			}
		case len(m.head.move.blocks) == 0:
			err = run()
		default:
			if err = s.resume(); err == nil {
				s.commit(Result{Token: token, More: true})
			}
		}
		if errors.Is(err, errWait) {
			return false
		}
		s.pending = nil
		return j.fail(err)
	})
}

// commit commits the change of a step, and then answers.
func (s *Sweep) commit(r Result) {
	o := s.m.ops.take(Write)
	o.then = func(kind raid.DoneKind, _ [][]byte) {
		s.noteCommitted()
		if !committed(kind) {
			r = Result{Token: r.Token, Err: ErrBusy}
		}
		s.m.Snapshots.result(r)
	}
	s.unsaved = 0
	s.charge()
	s.m.commit(o)
}

// forget discards what may depend on a dropped change. The reads of a pending move never end then.
func (s *Sweep) forget() {
	s.borrows = false
	s.dequeue(len(s.queue.copied))
	s.distrustLists()
	s.pending = nil
	s.m.space.vacate.emptyPages = 0
}

// scan is one attempt to find the next move of a pass.
type scan struct {
	m      *Map
	cursor *uint64 // the first logical block that the pass has not dealt with
	roots  references
	evicts func(place uint64) bool // whether a block has to leave its location
	find   finder

	// wholeLeaf replaces evicts in a scan of one tree. It says whether all of a leaf's data moves.
	wholeLeaf func(*block) (bool, error)
	// stepped, if set, may change the head before a step commits.
	stepped func(r Result, moved bool)

	looked  int // entries
	planned *pendingMove
	skipped error
}

// advance does a step of a pass. It does nothing while earlier moves hold the space that it needs,
// and a pass ends only when they hold none.
func (s *Sweep) advance(token uint64, c *scan) error {
	passed := *c.cursor >= s.m.shape.end(0, 0)
	if pauses := s.congested() || (passed && s.waits()); s.pending != nil || !pauses {
		if err := s.scanOn(token, c); !errors.Is(err, ErrFull) || !s.waits() {
			return err
		}
	}
	s.m.Snapshots.result(Result{Token: token, More: true})
	return nil
}

func (s *Sweep) scanOn(token uint64, c *scan) error {
	m, from := s.m, *c.cursor
	if s.pending == nil {
		if err := c.visit(c.roots, 0); err != nil && *c.cursor == from {
			return err
		}
		s.pending = c.planned
		if p := s.pending; p != nil && p.depth == m.shape.levels {
			p.staged = map[uint64][]byte{}
			p.stage(m, slices.Sorted(slices.Values(sources(p.blocks))))
			m.loader.lack = 0
			return errWait
		}
	}
	changed := false
	if s.pending != nil {
		var err error
		if changed, err = s.startPending(c); err != nil {
			return err
		}
	}
	r := Result{Token: token, More: *c.cursor < m.shape.end(0, 0) || s.waits(), Skipped: c.skipped}
	if !r.More {
		*c.cursor, s.ahead = 0, Range{}
	}
	if c.stepped != nil {
		c.stepped(r, changed)
	}
	s.unsaved++
	if !changed && r.More && s.unsaved < saveSteps {
		m.Snapshots.result(r)
		return nil
	}
	if !changed {
		m.change.begin()
	}
	s.commit(r)
	return nil
}

// startPending starts the pending move or skips its blocks, and advances the cursor accordingly.
func (s *Sweep) startPending(c *scan) (changed bool, err error) {
	p, shape := s.pending, &s.m.shape
	if errors.Is(p.failed, ErrBusy) {
		return false, ErrBusy
	}
	addressOf := func(x relocation) uint64 {
		if p.depth < shape.levels {
			return p.address
		}
		return shape.start(p.depth-1, p.address) + x.index
	}
	rest, err := s.start()
	switch {
	case errors.Is(err, errWait), errors.Is(err, ErrFull):
		return false, err
	case err != nil:
		*c.cursor, c.skipped = shape.end(p.depth, addressOf(p.blocks[len(p.blocks)-1])), err
	case len(rest) > 0:
		*c.cursor, c.skipped = addressOf(rest[0]), p.failed
	default:
		*c.cursor, c.skipped = p.next, p.failed
	}
	return err == nil, nil
}

// stops reports whether the scan has done enough for one step.
func (c *scan) stops() bool {
	return c.planned != nil || c.skipped != nil || c.looked >= c.m.shape.sweepEntries
}

// visit scans the subtrees that refs name from the cursor on, until it has planned a move or done
// enough. Its errors are errWait and those of wholeLeaf.
func (c *scan) visit(refs references, depth int) error {
	shape := &c.m.shape
	end := shape.end(depth, *c.cursor)
	if len(refs.entries) == 0 || *c.cursor >= shape.end(0, 0) {
		*c.cursor = end
		return nil
	}
	for _, e := range refs.entries {
		if c.wholeLeaf == nil && c.chooses(e) && !c.plan(depth, *c.cursor, e) {
			break
		}
	}
	if c.planned != nil {
		return nil
	}
	y, err := c.m.loadLayer(refs, depth, *c.cursor)
	switch {
	case errors.Is(err, ErrLost): // the lost block may refer to any block in this range
		*c.cursor, c.skipped = end, err
		return nil
	case err != nil:
		return err
	case depth == shape.levels-1:
		return c.visitLeaves(&y, end)
	}
	for *c.cursor < end && !c.stops() && err == nil {
		err = c.visit(y.children(shape.index(depth, *c.cursor)), depth+1)
		c.looked += 2 + len(y.blocks)
	}
	if errors.Is(err, errWait) && depth == shape.levels-2 {
		c.readAhead(&y, end)
	}
	return err
}

// chooses reports whether the block that an entry names has to move. Entry 0 names none, although
// it may stand for a home block: it also means "no tree" and "inherited".
func (c *scan) chooses(e entry) bool {
	place, has := e.place()
	stays := c.m.head.frozen(e) || c.m.Snapshots.Sweep.queue.sources[place] != nil
	return has && !stays && c.m.cfg.contains(place) && (c.wholeLeaf != nil || c.evicts(place))
}

// visitLeaves plans a move of the next data blocks before logical block end.
func (c *scan) visitLeaves(y *layer, end uint64) error {
	shape, l := &c.m.shape, *c.cursor
	if c.wholeLeaf != nil && l == shape.start(shape.levels-1, l) { // otherwise the leaf's moves have begun
		switch moves, err := c.wholeLeaf(y.blocks[0]); {
		case err != nil:
			return err
		case !moves:
			*c.cursor = end
			c.looked += 4 << shape.fanBits // sorting its entries costs more than reading them
			return nil
		}
	}
	var leaves layer
addresses:
	for comparedTo := l; l < end && c.looked < shape.sweepEntries; l++ {
		i, previous := shape.index(shape.levels-1, l), entry(0)
		if l == comparedTo {
			comparedTo = min(l+shape.leafPart(32), end)
			leaves = y.distinct(i, i+comparedTo-l)
			c.looked += len(y.blocks) - len(leaves.blocks)
		}
		for _, b := range leaves.validAt(i) {
			if e := b.entry(i); e != previous {
				if c.chooses(e) && !c.plan(shape.levels, l, e) {
					break addresses
				}
				previous = e
			}
		}
		c.looked += 1 + len(leaves.blocks)
	}
	if c.planned != nil {
		c.planned.next = l
	} else {
		*c.cursor = l
	}
	return nil
}

// plan adds a block to the move, and reports whether the move could hold it.
func (c *scan) plan(depth int, l uint64, e entry) bool {
	if c.planned == nil {
		c.planned = &pendingMove{move: move{depth: depth, address: l}, find: c.find, next: l}
	}
	p, x := c.planned, relocation{from: e}
	if depth > 0 {
		x.index = c.m.shape.index(depth-1, l)
	}
	if slices.Contains(p.blocks, x) {
		return true
	}
	if len(p.blocks) >= min(c.m.shape.moveBlocks, c.m.quotaBlocks()*3/4) { // the rest is for the map
		return false
	}
	p.blocks = append(p.blocks, x)
	return true
}

// readAhead starts to load the leaves that follow the cursor below a layer, up to address end.
func (c *scan) readAhead(y *layer, end uint64) {
	m, ahead, leafDepth := c.m, &c.m.Snapshots.Sweep.ahead, c.m.shape.levels-1
	if ahead.From <= *c.cursor && *c.cursor < ahead.To {
		return
	}
	l := *c.cursor
	for leaves := 0; l < end && c.looked < m.shape.sweepEntries; l = m.shape.end(leafDepth, l) {
		next := y.children(m.shape.index(leafDepth-1, l)).entries
		c.looked += len(y.blocks)
		leaves += len(next)
		if leaves > sweepLoads {
			break
		}
		for _, e := range next {
			if place, _ := e.place(); !m.loader.lost[place] && m.cfg.contains(place) {
				m.loader.block(place)
			}
		}
	}
	*ahead = Range{*c.cursor, l}
}
