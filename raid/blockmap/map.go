package blockmap

import (
	"clade/raid"
	"clade/raid/rule"
)

// Config is what is known about a volume without reading it.
type Config struct {
	Volume      raid.VolumeID
	Home        uint64   // blocks that the volume had before it got its map; 0: it is thin
	Parts       []uint64 // where each part of the pool ends, in blocks; the first begins at Home
	K           int      // data blocks in a row
	UnitBlocks  int      // blocks in a stripe unit
	CacheBlocks int      // blocks of the map that are kept in memory; at least 64
	CopyOf      [16]byte // the snapshot that the volume was created, closed, to receive; 0: none
	Origin      Origin   // of a clone, even after it was flattened
	Blocks      uint64   // the volume's size, as hosts see it
	Salvages    uint32   // as in raid.Volume: see mend.go
	Seals       bool     // see AllowSeals
	DurableNs   int64    // how long drives may lose committed writes: see durable.go

	// Written is the owner's method of that name: it says which home blocks may hold data. If it is
	// nil, all of them may.
	Written func(nowNs int64, offset uint64) (pieces []raid.Piece, end uint64, ok bool)

	// Inherited returns a block of a clone's origin if that is in memory, and otherwise nil. The
	// block is immutable. The function may be nil.
	Inherited func(block uint64, background bool) []byte

	// BatchBlocks is the owner's method of that name. It limits streams and moves, and may be nil.
	BatchBlocks func() int

	// Guard is shared with the owner, so that a violated invariant stops both. Default: a new one.
	Guard *rule.Guard
}

// Thin reports whether the volume allocates space only for data that was written.
func (c *Config) Thin() bool { return c.Home == 0 }

// contains reports whether the volume has a block. A damaged map may name others.
func (c *Config) contains(place uint64) bool { return place < c.Parts[len(c.Parts)-1] }

// Map translates the requests for one volume during one epoch. It has no goroutine, clock or I/O.
// After one or more calls, the caller carries out what Take returns, and passes the owner's
// completions to Ended.
type Map struct {
	cfg   Config
	shape shape

	cache   cache
	loader  loader
	head    head
	known   bool // the head has been read
	space   freeSpace
	alloc   allocator
	placer  placer
	change  change
	nonzero nonzeroHints
	readers map[uint32]int // reads in flight, by snapshot

	Snapshots Keeper
	Clone     Clone

	ops     opTable
	waiting []*op           // blocked host requests, in order of admission
	busy    map[uint64]bool // logical blocks of the waiting requests in this pass; false: reads may pass
	round   uint32          // incremented when the map discards its cached state: raid.IO.Era
	rolling int             // uncommitted changes that replace the volume's contents: hosts wait
	full    bool            // the last write that needed space found none

	now    int64
	admits bool // the owner admits writes

	fx, out *Effects
}

const cacheMin = 256 // blocks: a deletion step needs up to 2*stepMaps + stepPages simultaneously

// New returns the map of a volume whose owner has just become active.
func New(cfg Config) *Map { return newMap(cfg, fullShape) }

func newMap(cfg Config, s shape) *Map {
	if cfg.Guard == nil {
		cfg.Guard = &rule.Guard{}
	}
	m := &Map{
		cfg: cfg, shape: s, cache: newCache(max(cfg.CacheBlocks, cacheMin)),
		space: newFreeSpace(&cfg, &s), readers: map[uint32]int{},
		admits: true, busy: map[uint64]bool{}, fx: &Effects{}, out: &Effects{},
	}
	m.loader = loader{cfg: &m.cfg, cache: &m.cache, source: m, loaded: m.space.loaded,
		loading: map[uint64]bool{}, lost: map[uint64]bool{}}
	m.alloc = allocator{cfg: &m.cfg, shape: &m.shape, space: &m.space, loader: &m.loader,
		head: &m.head, change: &m.change, released: m.Snapshots.Sweep.superseded,
		counter: newPageCounter(&m.shape, &m.space, &m.loader, &m.head.hints)}
	m.placer = placer{cfg: &m.cfg, shape: &m.shape, space: &m.space, alloc: &m.alloc, tree: m}
	m.Snapshots.m, m.Snapshots.Sets.k, m.Clone.m = m, &m.Snapshots, m
	m.Snapshots.Sweep.m, m.cache.moves = m, &m.head.move
	return m
}

// opTable holds all requests in flight.
type opTable struct {
	list   []*op // by token of the owner's request
	unused []*op
	number uint64 // of the last one
	hosts  int    // number of host requests

	streams  writeStreams
	combined combined
}

// Effects are what the caller has to do, in this order. They are valid until the next Take.
type Effects struct {
	Requests []Request         // for the owner, in this order
	Done     []raid.Completion // answers for hosts, with their tokens
	Results  []Result          // answers for operators
	Fetches  []Fetch           // for the owner of a clone's parent

	memory []byte // of the requests' data
	pieces []raid.Piece
}

// Besides the outcomes of the volume's owner, a request can end in two ways that only the map
// knows.
const (
	DoneNoSpace    raid.DoneKind = 0x80 + iota // the write needs a free block: see RefuseFull
	DoneIncomplete                             // the volume holds an unfinished copy: see Copy
)

// Kind says which method of the owner a request is for.
type Kind uint8

// The kinds of requests.
const (
	Write Kind = iota + 1
	Read
	Barrier // only its token counts
)

// Request is a request for the owner. It must be handed over before the host's buffer is reused.
type Request struct {
	Kind Kind
	IO   raid.IO
}

// op is a request from a host, or from the map itself.
type op struct {
	id     uint64 // its token for the owner
	number uint64 // of all ops
	kind   Kind
	token  uint64                        // the host's
	then   func(raid.DoneKind, [][]byte) // the map's own; nil: a host's
	round  uint32
	always bool // call then even if the map has since discarded its cached state

	of          subject
	first, last uint64 // logical blocks
	off         int    // where the data begins in the first block
	bytes       int
	data        []byte
	sent        arrival
	old         [2][]byte // previous contents of a partially written first and last block (V10)
	need        uint64    // waits for this block, +1

	keep  bool // write: blocks of zeros are stored like data
	read  reading
	write writing
	base  bool     // it changes the map
	idle  bool     // write: zeros over zeros; the owner only reads
	gaps  bool     // write: some of its blocks are unmapped zeros, or have been relocated since
	fresh []uint64 // blocks that it has allocated

	inherit inheritance
}

// arrival says how a request came to the map.
type arrival struct {
	req        raid.ReqHeader
	atNs       int64
	background bool // see raid.IO
}

// reading is the state of a request for which the owner reads.
type reading struct {
	active bool
	half   int   // of the resting blocks
	parts  []int // bytes that are stored, then bytes that are not, and so on; empty: all are stored
}

// writing is the state of a host's write.
type writing struct {
	stream     *writeStream
	behind     uint64   // blocks that the stream had written before
	unreadable []uint64 // see loader.doesWithout
	relocates  bool     // it has relocated blocks that it could overwrite in place

	carrier *op   // the first write of its combined request; nil: it has a request of its own
	at      int   // where its data begins in that request
	carried []*op // of a carrier: the other writes
}

// subject is the snapshot that a request refers to. The zero value is the live volume.
type subject struct {
	gen   uint32   // read: its number
	id    [16]byte // its id, for Receive and ReadOf
	began uint32   // Receive: the generation in which the copy began
}

func (t *opTable) take(kind Kind) *op {
	var o *op
	if n := len(t.unused); n > 0 {
		o, t.unused = t.unused[n-1], t.unused[:n-1]
	} else {
		o = &op{id: uint64(len(t.list))}
		t.list = append(t.list, o)
	}
	t.number++
	o.kind, o.number = kind, t.number
	return o
}

// pass records that a write relocates its blocks. It may commit before earlier writes to the
// previous locations, so no new request may count as a retransmission of those writes: it would be
// acknowledged last, and yet be overwritten.
func (t *opTable) pass(o *op) {
	for _, x := range t.list {
		if x.kind == Write && x.number < o.number && x.first <= o.last && o.first <= x.last && x.number != 0 {
			x.gaps = true
		}
	}
}

// give keeps an op for reuse.
func (t *opTable) give(o *op) {
	*o = op{id: o.id, read: reading{parts: o.read.parts[:0]}, fresh: o.fresh[:0]}
	t.unused = append(t.unused, o)
}

// ready reports whether the head is known, and the map can be used.
func (m *Map) ready() bool { return m.loadHead() && !m.needsMend() }

// loadHead reports whether the head is known.
func (m *Map) loadHead() bool {
	if m.known {
		return true
	}
	b := m.loader.block(m.cfg.Home)
	if b == nil {
		m.loader.headLost = m.loader.headLost || m.loader.unreadable()
		if b = m.loadSpare(); b == nil {
			return false
		}
	}
	tooLarge := m.cfg.contains(sealBit - 1) // from 2 PiB on, a place could not be told from a seal
	if m.loader.headLost = tooLarge || m.head.decode(b.data, &m.cfg) != nil; m.loader.headLost {
		m.loader.lost[m.cfg.Home], m.loader.lack = true, m.cfg.Home+1
		m.cache.evict(m.cfg.Home) // the spare stays, or a request would wait for the two reads by turns
		return false
	}
	m.known = true
	m.Snapshots.Sweep.noteRetired()
	m.revokeInherited()
	m.startSealing()
	return true
}

// readBlocks asks the owner for blocks that the map needs for itself.
func (m *Map) readBlocks(place, n uint64, done func(raid.DoneKind, [][]byte)) {
	o := m.ops.take(Read)
	o.then = done
	m.hand(Read, o, raid.IO{Offset: place * raid.BlockBytes, Bytes: int(n) * raid.BlockBytes})
}

// forget discards the cached state, because a change on which it depends was dropped (V8). Requests
// that have not reached the owner yet are dropped here.
func (m *Map) forget() {
	m.sendCombined()
	m.round++
	m.cache.clear()
	m.known, m.rolling, m.Snapshots.table, m.Snapshots.marking = false, 0, nil, false
	m.loader.forget()
	m.Snapshots.mender, m.Snapshots.marks = mender{}, deletionMarks{}
	clear(m.nonzero[:])
	m.Snapshots.Sweep.forget()
	m.space.forgetCounts()
	m.alloc.counter.restart()
	for _, o := range m.waiting {
		o.need, o.old = 0, [2][]byte{}
	}
	for _, j := range m.Snapshots.jobs {
		j.need = 0
	}
	list := m.fx.Requests
	m.fx.Requests = nil
	for i := range list {
		m.Ended(&raid.Completion{Token: list[i].IO.Token, Kind: raid.DoneDropped})
	}
}
