package blockmap

import (
	"cmp"
	"slices"

	"clade/raid"
)

// Write admits a host's write. The data is copied if the write has to wait.
func (m *Map) Write(nowNs int64, io *raid.IO) {
	m.now = nowNs
	m.admit(m.host(Write, io, 0))
}

// Read admits a host's read of a snapshot, or of the live volume (0).
func (m *Map) Read(io *raid.IO, snapshot uint32) {
	m.admit(m.host(Read, io, snapshot))
}

// Barrier admits a barrier, which completes after all writes that were admitted before it (V12).
// Zeros over zeros change nothing, and may be answered later.
func (m *Map) Barrier(token uint64) {
	o := m.ops.take(Barrier)
	o.token = token
	m.ops.hosts++
	m.admit(o)
}

func (m *Map) host(kind Kind, io *raid.IO, snapshot uint32) *op {
	o := m.ops.take(kind)
	o.of.gen = snapshot
	if snapshot == 0 {
		m.ops.hosts++
	}
	o.token, o.bytes, o.data, o.sent = io.Token, io.Bytes, io.Data, arrival{io.Req, m.now, io.Background}
	o.first, o.off = io.Offset/raid.BlockBytes, int(io.Offset%raid.BlockBytes)
	o.last = (io.Offset + uint64(io.Bytes) - 1) / raid.BlockBytes
	if kind == Write {
		m.ops.streams.follow(o)
		m.loadLeavesFor(o)
	}
	return o
}

// admit dispatches a request, or queues it until it can be dispatched.
func (m *Map) admit(o *op) {
	if len(m.waiting) == 0 && m.rolling == 0 && !m.Snapshots.Sets.holds(o) && m.attempt(o) {
		return
	}
	o.data = slices.Clone(o.data)
	m.waiting = append(m.waiting, o)
}

// pump dispatches the queued requests that are ready. Requests for the same block leave in order of
// admission (V12).
func (m *Map) pump() {
	if len(m.waiting) == 0 {
		return
	}
	clear(m.busy)
	writes := false // some wait
	// Reads of a clone need not wait for another read's fetch. Otherwise unaligned sequential
	// reads, which share a block with their neighbours, would take one round trip each.
	readsBlockReads := m.head.clone.blocks == 0
	ordered := readsBlockReads || slices.ContainsFunc(m.waiting, func(o *op) bool { return o.kind == Write })
	m.waiting = slices.DeleteFunc(m.waiting, func(o *op) bool {
		if m.mayTry(o, writes) && m.attempt(o) {
			return true
		}
		writes = writes || o.kind == Write
		if ordered && o.kind != Barrier && o.of.gen == 0 {
			blocksReads := o.kind == Write || readsBlockReads
			for l := o.first; l <= o.last; l++ {
				m.busy[l] = blocksReads || m.busy[l]
			}
		}
		return false
	})
}

func (m *Map) mayTry(o *op, writes bool) bool {
	if o.kind == Barrier {
		return !writes
	}
	awaitsBlock := o.need != 0 && m.loader.loading[o.need-1]
	awaitsRollback := o.of.gen == 0 && m.rolling > 0
	if awaitsBlock || awaitsRollback || m.Snapshots.Sets.holds(o) {
		return false
	}
	if o.inherit.waits && m.now < o.inherit.retryNs {
		return false
	}
	if o.of.gen == 0 {
		for l := o.first; l <= o.last; l++ {
			if blocksReads, busy := m.busy[l]; blocksReads || (busy && o.kind == Write) {
				return false
			}
		}
	}
	return true
}

// attempt translates a request and hands it to the owner. It returns false if something has to be
// read first.
func (m *Map) attempt(o *op) bool {
	m.loader.lack, o.inherit.waits = 0, false
	ok := true
	if o.kind != Barrier && o.last >= m.shape.end(0, 0) { // no larger volume has a map
		m.answer(o, raid.DoneUnreadable, nil)
		return true
	}
	switch o.kind {
	case Write:
		ok = m.write(o)
	case Read:
		ok = m.read(o)
	default:
		m.hand(Barrier, o, raid.IO{})
	}
	if !ok && (m.loader.unreadable() || o.inherit.lost) {
		m.answer(o, raid.DoneUnreadable, nil)
		return true
	}
	o.need = m.loader.lack
	return ok
}

// Ended processes the completion of a request that Take returned.
func (m *Map) Ended(c *raid.Completion) {
	o, kind := m.ops.list[c.Token], c.Kind
	if o.read.active {
		m.space.rest.end(o.read.half, m.cfg.Guard)
		if o.of.gen != 0 {
			if m.readers[o.of.gen]--; m.readers[o.of.gen] == 0 {
				delete(m.readers, o.of.gen)
			}
		}
	}
	if o.base {
		kind = m.changed(o, c)
	}
	switch {
	case o.then != nil:
		then, current := o.then, o.round == m.round || !o.read.active || o.always
		m.ops.give(o)
		if current {
			then(kind, c.Data)
		}
	case len(o.write.carried) > 0:
		m.endCombined(o, kind)
	case o.idle && kind == raid.DoneRead:
		m.answer(o, raid.DoneWrite, nil)
	case kind == raid.DoneRead && o.data != nil: // Find
		m.answer(o, kind, [][]byte{o.data})
	case kind == raid.DoneRead && len(o.read.parts) > 0:
		m.answer(o, kind, o.gather(c.Data))
	default:
		m.answer(o, kind, c.Data)
	}
}

// changed processes the completion of a map change, and returns the outcome for the host.
func (m *Map) changed(o *op, c *raid.Completion) raid.DoneKind {
	if committed(c.Kind) {
		return c.Kind
	}
	place := (c.Stuck - 1) / raid.BlockBytes
	fixed := place >= m.cfg.Home && place <= m.cfg.Home+tableBlocks // head and table
	other := slices.Contains(o.fresh, place) || (m.cache.known[place] != nil && !fixed)
	if o.round == m.round {
		m.forget()
	}
	if c.Stuck == 0 || m.space.stuck[place] {
		return c.Kind
	}
	m.space.stuck[place] = true
	staysInPlace := o.write.relocates // once any block is stuck
	if other || staysInPlace {
		// The host resends the write, which then avoids that block (V13).
		return raid.DoneDropped
	}
	return c.Kind
}

// RefuseFull sets whether writes that find no space fail with an error instead of being dropped. A
// host that gets no response for three minutes fails the whole device, including the reads and
// writes that need no space, so the caller switches to errors before then.
func (m *Map) RefuseFull(yes bool) { m.space.refuses = yes }

// Retry is called when a disk has returned: blocks that could not be written may be writable again.
func (m *Map) Retry() {
	clear(m.space.stuck)
	m.space.reconsider()
	m.ops.combined.pausedToNs = 0
}

// Repeats reports whether an unanswered write has this data. If the write has left the map, the
// answer is that of inOwner, which stands for owner.Owner.Repeats.
func (m *Map) Repeats(token uint64, data []byte, inOwner func(token uint64, at int, data []byte) bool) bool {
	for _, o := range m.waiting {
		if o.kind == Write && o.token == token {
			return slices.Equal(o.data, data)
		}
	}
	for _, o := range m.ops.list {
		if o.kind == Write && o.token == token && o.then == nil {
			return !o.idle && !o.gaps && inOwner(cmp.Or(o.write.carrier, o).id, o.write.at, data)
		}
	}
	return false
}

// Waiting returns the number of queued requests. While there are any, a new request is queued too,
// and its data is copied.
func (m *Map) Waiting() int { return len(m.waiting) }

// SetCacheBlocks says how many blocks of the map are kept in memory from now on.
func (m *Map) SetCacheBlocks(n int) { m.cache.limit = max(n, cacheMin) }

// Drop drops the host requests that are queued here, as owner.Owner.DropQueued does with those in
// the owner.
func (m *Map) Drop() {
	m.refuseAll(func(*op) bool { return true })
	if m.ops.combined.unsent {
		m.forget()
	}
}

// refuse drops the requests that wait for a block that the owner cannot read now. Hosts resend
// them.
func (m *Map) refuse(place uint64) {
	m.refuseAll(func(o *op) bool { return o.need == place+1 })
	for _, j := range m.Snapshots.jobs {
		if j.need == place+1 {
			j.err = ErrBusy
		}
	}
}

func (m *Map) refuseAll(so func(*op) bool) {
	m.waiting = slices.DeleteFunc(m.waiting, func(o *op) bool {
		if so(o) {
			m.answer(o, raid.DoneDropped, nil)
			return true
		}
		return false
	})
}

func (m *Map) answer(o *op, kind raid.DoneKind, data [][]byte) {
	m.fx.Done = append(m.fx.Done, raid.Completion{Token: o.token, Kind: kind, Data: data})
	if o.of.gen == 0 {
		m.ops.hosts--
	}
	m.ops.give(o)
}

// memoryKept limits the size of the request buffer that is kept for reuse.
const memoryKept = 4 << 20

// Take returns what the caller has to do now. admits says whether the owner admits writes: if the
// owner dropped a change, the map would lose all of its cached state.
func (m *Map) Take(nowNs int64, admits bool) *Effects {
	m.now, m.admits = nowNs, admits
	m.Snapshots.Sets.expire(nowNs)
	m.Snapshots.Sweep.expireRetired()
	m.alloc.beginTurn()
	if m.head.clone.dependent() {
		m.Clone.expire()
	}
	m.replaceTorn()
	m.mend()
	m.Clone.storeSettled()
	m.pump()
	m.sendCombined() // a move must know which blocks have been overwritten
	m.Snapshots.work()
	m.Snapshots.Sweep.readLists()
	m.ops.combined.unsent = false
	m.cache.trim()
	clear(m.loader.lost) // each block is tried again when it is needed again
	m.fx, m.out = m.out, m.fx
	f := m.fx
	clear(f.Requests)
	clear(f.Done)
	clear(f.Results)
	if cap(f.memory) > memoryKept {
		f.memory = nil
	}
	f.Requests, f.Done, f.Results, f.Fetches = f.Requests[:0], f.Done[:0], f.Results[:0], f.Fetches[:0]
	f.memory, f.pieces = f.memory[:0], f.pieces[:0]
	if m.cfg.Guard.Violation() != nil {
		return &Effects{}
	}
	return m.out
}

// Allocate is like Write, but stores blocks of zeros instead of freeing them.
func (m *Map) Allocate(nowNs int64, io *raid.IO) {
	m.now = nowNs
	o := m.host(Write, io, 0)
	o.keep = true
	m.admit(o)
}
