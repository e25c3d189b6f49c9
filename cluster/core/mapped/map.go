package mapped

import (
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/owner"
)

// Map is the block map of a volume that is thin or has had snapshots, for one epoch. It stands
// between the requests of initiators and the volume's owner. What waits in it counts as admitted
// (V12): barriers pass through it, and it is emptied with the owner's queue.
type Map struct {
	Blocks  *blockmap.Map
	Fetches FetchServer // for its clones
	Origin  Origin      // if it is a clone
	Flatten Flattener
	Member  Member

	v       *Volume
	admits  bool // what the map was told last: the owner admits writes
	pumping bool
	more    bool // the map was given something while it was being pumped
	again   bool // the owner has got requests since its last Turn
	closed  int  // number of rollbacks that keep hosts out

	last   uint64 // token of the last Ask or tokenFor
	asks   map[uint64]func(blockmap.Result)
	ios    map[uint64]func(raid.Completion)
	calls  []*snapshotCall
	upkeep upkeep
	shrink shrinking
	sweep  sweeper

	defragment defragmenting

	reclaim reclaiming
	usage   usageCache
	pins    pins
}

// Tokens belong to the Frontend, unless they have one of these bits.
const (
	tokenOfMap  = 1 << 62 // the owner has the request from the map
	tokenOfNode = 1 << 61 // the map has it from this node, not from a host: see tokenFor
)

// mapWaitingMax bounds the requests that wait in a map, of all initiators.
const mapWaitingMax = 2048

func newMap(v *Volume) *Map {
	p, l := v.Conf.Pool, v.Conf.Data.Layout
	if p == nil {
		return nil
	}
	cfg := blockmap.Config{Volume: v.ID, Home: p.Home, Parts: p.Parts, K: l.K,
		UnitBlocks: l.UnitBytes / raid.BlockBytes}
	cfg.CopyOf, cfg.Salvages = p.CopyOf, v.Conf.Data.Salvages
	cfg.Blocks = (v.Conf.SizeBytes() + raid.BlockBytes - 1) / raid.BlockBytes
	cfg.Written, cfg.Guard = v.Owner.Written, v.Owner.Guard()
	cfg.BatchBlocks, cfg.DurableNs = v.Owner.BatchBlocks, v.node.DurableNs
	cfg.Seals, cfg.Origin.Pinned = v.node.allowsSeals(), v.Conf.Origin.Pins()
	if o := v.Conf.Origin; o != nil {
		cfg.Origin.Salvages = v.Conf.OriginSalvages()
		cfg.Inherited = func(block uint64, background bool) []byte { return v.Map.Origin.cached(block, background) }
		cfg.Origin.Blocks, cfg.Origin.Strict = (o.SizeBytes+raid.BlockBytes-1)/raid.BlockBytes, v.Conf.Strict
	}
	blocks := blockmap.New(cfg)
	blocks.Confine(confined(v.Conf))
	m := &Map{Blocks: blocks, v: v, asks: map[uint64]func(blockmap.Result){}, ios: map[uint64]func(raid.Completion){}}
	m.reclaim.declinedNs = map[wire.ReclaimStep]int64{}
	m.Fetches = FetchServer{node: v.node, v: v}
	m.Origin = Origin{node: v.node, v: v}
	m.Flatten = Flattener{node: v.node, v: v}
	m.pins = pins{node: v.node, v: v}
	m.Member = Member{node: v.node, v: v}
	return m
}

func (n *Node) allowsSeals() bool {
	return n.Known.State != nil && n.Known.State.Has(membership.CapSeals)
}

// wake notes that the map has got work from outside of its own Pump.
func (m *Map) wake() {
	m.v.front.Wake()
	m.more, m.again = true, true
}

// Woken reports whether the volume needs another turn immediately.
func (m *Map) Woken() bool { return m.again }

// crowded reports whether too many requests wait in the map. Clones' fetches have their own bounds.
func (m *Map) crowded() bool { return m.Blocks.Waiting()-m.Fetches.running >= mapWaitingMax }

// Ask gives the keeper of snapshots a job, and returns its token. then gets the result, unless the
// owner ends first.
func (m *Map) Ask(start func(k *blockmap.Keeper, token uint64), then func(blockmap.Result)) uint64 {
	m.v.front.Wake()
	m.last++
	m.asks[m.last], m.more = then, true
	start(&m.Blocks.Snapshots, m.last)
	return m.last
}

// Inspect reads from a snapshot, for the simulator's checks. The data is valid while then runs,
// which it does not if the owner ends first.
func (m *Map) Inspect(gen uint32, offset uint64, bytes int, then func(raid.Completion)) {
	m.Blocks.Read(&raid.IO{Token: m.tokenFor(then), Offset: offset, Bytes: bytes}, gen)
}

// tokenFor returns the token of a read or write that this node gives the map. then gets its end,
// unless the owner ends first.
func (m *Map) tokenFor(then func(raid.Completion)) uint64 {
	m.v.front.Wake()
	m.v.front.NoteUse()
	m.last++
	m.ios[m.last|tokenOfNode], m.more = then, true
	return m.last | tokenOfNode
}

// Pump lets a volume's map continue: its requests go to the owner, and its answers to initiators
// and operators. It has to be called before each Turn of the owner, and after Completed was called
// for all that the Turn has ended. It reports whether the owner needs another Turn.
func (v *Volume) Pump() bool {
	m := v.Map
	if m == nil {
		return false
	}
	m.more = true
	if m.pumping {
		return false
	}
	guard := v.Owner.Guard()
	defer guard.Contain()
	m.pumping, m.again = true, false
	if v.node.allowsSeals() {
		m.Blocks.AllowSeals()
	}
	for m.more && guard.Violation() == nil {
		m.more, m.admits = false, v.Owner.Admitting() && v.node.Lease.Valid(v.node.now) && !v.ReadOnly()
		v.continueDeletion()
		m.Fetches.start()
		fx := m.Blocks.Take(v.node.now, m.admits)
		m.Origin.forward(fx.Fetches)
		for i := range fx.Requests {
			m.hand(v.node.now, v.Owner, &fx.Requests[i])
		}
		for _, c := range fx.Done {
			if c.Token&tokenOfNode == 0 {
				v.front.Finish(c)
			} else if then := m.ios[c.Token]; then != nil {
				delete(m.ios, c.Token)
				then(c)
			}
		}
		for i := range fx.Results {
			if then := m.asks[fx.Results[i].Token]; then != nil {
				delete(m.asks, fx.Results[i].Token)
				then(fx.Results[i])
			}
		}
	}
	m.pumping = false
	return m.again
}

// hand gives the owner a request of the map.
func (m *Map) hand(nowNs int64, o *owner.Owner, r *blockmap.Request) {
	r.IO.Token |= tokenOfMap
	m.again = true
	switch r.Kind {
	case blockmap.Write:
		o.Write(nowNs, &r.IO)
	case blockmap.Read:
		o.Read(nowNs, &r.IO)
	case blockmap.Barrier:
		o.Barrier(nowNs, r.IO.Token)
	}
}

// has reports whether the volume has a snapshot, as far as the map knows now.
func (m *Map) has(id [16]byte) bool {
	r, known := m.Blocks.Snapshots.Have()
	return !known || slices.ContainsFunc(r.Snapshots, func(s blockmap.Snapshot) bool { return s.ID == id })
}
