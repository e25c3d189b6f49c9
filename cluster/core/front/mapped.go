package front

import (
	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/owner"
	"clade/raid/rule"
)

// Mapped is the block map of a volume that is thin or has had snapshots, for one epoch. It stands
// between the requests of initiators and the volume's owner. What waits in it counts as admitted
// (V12): barriers pass through it, and it is emptied with the owner's queue.
type Mapped struct {
	Blocks  *blockmap.Map
	Fetches FetchServer // for its clones
	Origin  Origin      // if it is a clone
	Flatten Flattener
	Member  Member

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

	reclaim reclaiming
	usage   usageCache
	pins    pins
}

// Tokens are rows of the tokenTable, unless they have one of these bits.
const (
	tokenOfMap  = 1 << 62 // the owner has the request from the map
	tokenOfNode = 1 << 61 // the map has it from this node, not from a host: see tokenFor
)

// mapWaitingMax bounds the requests that wait in a map, of all initiators.
const mapWaitingMax = 2048

func newMapped(fr *Front, v *Volume) *Mapped {
	p, l := v.Conf.Pool, v.Conf.Data.Layout
	if p == nil {
		return nil
	}
	cfg := blockmap.Config{Volume: v.ID, Home: p.Home, Parts: p.Parts, K: l.K,
		UnitBlocks: l.UnitBytes / raid.BlockBytes}
	cfg.CopyOf = p.CopyOf
	if o := v.Conf.Origin; o != nil {
		cfg.Origin.Blocks, cfg.Origin.Strict = (o.SizeBytes+raid.BlockBytes-1)/raid.BlockBytes, v.Conf.Strict
	}
	blocks := blockmap.New(cfg)
	blocks.Confine(confined(v.Conf))
	m := &Mapped{Blocks: blocks, asks: map[uint64]func(blockmap.Result){}, ios: map[uint64]func(raid.Completion){}}
	m.reclaim.declinedNs = map[wire.ReclaimStep]int64{}
	m.Fetches, m.Origin, m.Flatten = FetchServer{fr: fr, v: v}, Origin{fr: fr, v: v}, Flattener{fr: fr, v: v}
	m.pins, m.Member = pins{fr: fr, v: v}, Member{fr: fr, v: v}
	return m
}

// wake notes that the map has got work from outside of its own Pump.
func (m *Mapped) wake() {
	m.pins.v.Wake()
	m.more, m.again = true, true
}

// Woken reports whether the volume needs another turn immediately.
func (m *Mapped) Woken() bool { return m.again }

// crowded reports whether too many requests wait in the map. Clones' fetches have their own bounds.
func (m *Mapped) crowded() bool { return m.Blocks.Waiting()-m.Fetches.running >= mapWaitingMax }

// Ask gives the keeper of snapshots a job, and returns its token. then gets the result, unless the
// owner ends first.
func (m *Mapped) Ask(start func(k *blockmap.Keeper, token uint64), then func(blockmap.Result)) uint64 {
	m.pins.v.Wake()
	m.last++
	m.asks[m.last], m.more = then, true
	start(&m.Blocks.Snapshots, m.last)
	return m.last
}

// Inspect reads from a snapshot, for the simulator's checks. The data is valid while then runs,
// which it does not if the owner ends first.
func (m *Mapped) Inspect(gen uint32, offset uint64, bytes int, then func(raid.Completion)) {
	m.Blocks.Read(&raid.IO{Token: m.tokenFor(then), Offset: offset, Bytes: bytes}, gen)
}

// tokenFor returns the token of a read or write that this node gives the map. then gets its end,
// unless the owner ends first.
func (m *Mapped) tokenFor(then func(raid.Completion)) uint64 {
	m.pins.v.Wake()
	m.pins.fr.cache.use(m.pins.fr.now, m.pins.v)
	m.last++
	m.ios[m.last|tokenOfNode], m.more = then, true
	return m.last | tokenOfNode
}

// admitting reports whether the volume takes a request of an initiator now. A rollback of its group
// can last indefinitely, so it does not stop requests for a snapshot (G13).
func (v *Volume) admitting(read, ofSnapshot bool) bool {
	if of := v.shown.of; of != nil {
		return of.handoff.beganNs == 0 && of.admitting(read, true)
	}
	if m := v.Map; m != nil && (m.closed > 0 && !rule.Off("ROLLBACK_OPEN") || m.crowded()) {
		return false
	}
	if m := v.Map; m != nil && m.Member.rollback.closed && !ofSnapshot && !rule.Off("G13") {
		return false
	}
	if read {
		return v.Owner.AdmittingReads()
	}
	return v.Owner.Admitting()
}

// write admits a write. Its data is not needed after the call.
func (v *Volume) write(fr *Front, io *raid.IO) {
	m := v.Map
	if m == nil {
		v.Owner.Write(fr.now, io)
		return
	}
	m.upkeep.deletion.delaying = true
	m.reclaim.wroteNs = fr.now
	if !m.admits {
		v.Pump(fr)
	}
	if aoe.Allocates(&io.Req.Header) {
		m.Blocks.Allocate(fr.now, io)
	} else {
		m.Blocks.Write(fr.now, io)
	}
	if m.Blocks.Waiting() == 0 { // otherwise the map has copied the data
		v.Pump(fr)
	}
}

// read admits a read.
func (v *Volume) read(nowNs int64, io *raid.IO) {
	if of := v.shown.of; of != nil {
		of.Map.Blocks.ReadOf(io, v.shown.snapshot)
		return
	}
	if v.Map == nil {
		v.Owner.Read(nowNs, io)
		return
	}
	v.Map.upkeep.deletion.delaying = true
	v.Map.Blocks.Read(io, 0)
}

// barrier ends a token when every write that was admitted before has committed, or was dropped.
func (v *Volume) barrier(nowNs int64, token uint64) {
	if v.Map == nil || rule.Off("MAP_BARRIER") {
		v.Owner.Barrier(nowNs, token)
		return
	}
	v.Map.Blocks.Barrier(token)
}

// waitsWith reports whether the write with a token has this data, and will be answered.
func (v *Volume) waitsWith(token uint64, data []byte) bool {
	if v.Map == nil {
		return v.Owner.Repeats(token, data)
	}
	same, inner, ask := v.Map.Blocks.Repeats(token, data)
	return same || ask && v.Owner.Repeats(inner|tokenOfMap, data)
}

// dropQueued drops every request that is in no batch yet.
func (v *Volume) dropQueued(nowNs int64) {
	if v.Map != nil && !rule.Off("MAP_KEEPS") {
		v.Map.Blocks.Drop()
	}
	v.Owner.DropQueued(nowNs)
}

// drained reports whether all requests that were admitted are in batches, or were read.
func (v *Volume) drained() bool {
	return v.Owner.Status().Queued == 0 && (v.Map == nil || v.Map.Blocks.Waiting() == 0)
}

// Pump lets a volume's map continue: its requests go to the owner, and its answers to initiators
// and operators. It has to be called before each Turn of the owner, and after Finish was called for
// all that the Turn has ended. It reports whether the owner needs another Turn.
func (v *Volume) Pump(fr *Front) bool {
	m := v.Map
	if m == nil {
		return false
	}
	m.more = true
	if m.pumping {
		return false
	}
	m.pumping, m.again = true, false
	for m.more {
		m.more, m.admits = false, v.Owner.Admitting() && fr.lease.Valid(fr.now)
		v.continueDeletion(fr.now)
		m.Fetches.start()
		fx := m.Blocks.Take(fr.now, m.admits)
		m.Origin.forward(fx.Fetches)
		for i := range fx.Requests {
			m.hand(fr.now, v.Owner, &fx.Requests[i])
		}
		for _, c := range fx.Done {
			if c.Token&tokenOfNode == 0 {
				fr.Finish(v, c)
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
func (m *Mapped) hand(nowNs int64, o *owner.Owner, r *blockmap.Request) {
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

// ended tells the map how the owner has ended one of its requests.
func (m *Mapped) ended(c raid.Completion) {
	c.Token &^= tokenOfMap
	m.Blocks.Ended(&c)
}
