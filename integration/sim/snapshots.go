package sim

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/cluster/core"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// maySnapshot gives snapshots to half of the seeds from genSnapshots on, unless a test has shaped
// the run.
func (s *shape) maySnapshot(o *options) {
	if generation(s.seed) >= genSnapshots && o.tweak == nil && o.script == nil && !s.loses &&
		newRandom(s.seed, "snapshots").chance(0.5) {
		snapshotted(s)
	}
}

// snapshotted adds thin volumes and snapshots to any profile except bereft. In a third of the runs,
// the disks have space for only a few snapshots.
func snapshotted(s *shape) {
	r := newRandom(s.seed, "snapshotted")
	s.rates[faultLie] = 0 // growing a pool starts an epoch, whose owner could not recognize a lying disk
	bursts := generation(s.seed) >= genBursts
	tight := r.chance(0.35) && (s.rates[faultEmpty] == 0 || bursts) && s.spareNs == 0 && !s.recovers
	if tight {
		s.volumes = s.volumes[:1]
	}
	if tight || r.chance(0.4) { // pools grow and shrink
		s.initiators[0].streams, s.initiators[0].thinkNs = true, max(s.initiators[0].thinkNs, 10*ms)
		if bursts { // regions are relocated
			s.lateBytes = 32 << 20
		}
	}
	for i := range s.volumes {
		v := &s.volumes[i]
		v.snapshots, v.thin, v.tight = true, r.chance(0.5), tight
	}
}

// tightMiB returns the capacity of each disk in a run that fills its disks: enough for the volume
// and its block map, but little else. It returns 0 for other runs.
func (s *shape) tightMiB() uint64 {
	v := &s.volumes[0]
	if v.overcommitted {
		return overcommittedMiB
	}
	if !v.tight {
		return 0
	}
	if v.grouped { // their first pools, and one more part
		return uint64(len(s.volumes) + 1)
	}
	if s.clones() { // about enough for their first pools
		return uint64(len(s.volumes) * (v.sizeMiB + 2))
	}
	return uint64((v.sizeMiB+v.k-1)/v.k + (2+v.k-1)/v.k)
}

// keeper plays an operator who creates, deletes and rolls back the snapshots of one slot, one
// request at a time, regardless of faults. After each request it lists the snapshots, and reads the
// new ones. The results are checked against the history (moments.go).
type keeper struct {
	w      *world
	rnd    random
	slot   membership.Slot
	turn   int // replies from earlier turns are ignored
	number int
	parts  int // the pool's number of parts at the last check
	idle   bool
	next   func()  // begins a turn
	viewer *viewer // of the same slot
	purges bool    // it deletes all snapshots, and creates none for a while

	moved map[*process]uint64 // shared by all keepers: see watchSweeps
}

// keeperPatienceNs is how long a keeper waits for an answer.
const keeperPatienceNs = 3 * second

// planSnapshots starts the keepers. They speed up the wall clocks, so that schedules become due.
func (w *world) planSnapshots() {
	moved := map[*process]uint64{}
	for _, v := range w.shape.volumes {
		if !v.snapshots {
			continue
		}
		if w.lasting == nil {
			w.lasting = map[membership.Slot]uint32{}
		}
		w.lasting[v.slot] = 1
		k := &keeper{w: w, rnd: newRandom(w.shape.seed, fmt.Sprint("keeper", v.slot)), slot: v.slot, moved: moved}
		k.next, k.viewer = k.look, newViewer(w, v.slot)
		w.operator.keepers = append(w.operator.keepers, k)
		k.later()
	}
}

// later ends a turn, and begins the next one soon.
func (k *keeper) later() {
	k.turn++
	pauseNs := 100 * ms
	if k.w.shape.clones() && !k.w.inject.stopped { // there are more keepers
		pauseNs *= 2
	}
	k.w.sched.after(k.rnd.delay(pauseNs), k.next)
}

// watch ends the turn if the process dies, or does not reply in time.
func (k *keeper) watch(p *process) {
	turn, until := k.turn, k.w.sched.nowNs+keeperPatienceNs
	var look func()
	look = func() {
		switch {
		case k.turn != turn:
		case p.dead || k.w.sched.nowNs > until:
			k.later()
		default:
			k.w.sched.after(50*ms, look)
		}
	}
	look()
}

// ask sends a request to a random node. It calls then only if the reply arrives in time.
func (k *keeper) ask(h *volumeHistory, q wire.SnapshotRequest, then func(wire.AdminReply)) {
	k.turn++
	s, turn := k.w.newestState(), k.turn
	var p *process
	if s != nil {
		p = k.w.operator.anyone(s)
	}
	if p == nil {
		k.later()
		return
	}
	p.ask(wire.AdminRequest{Kind: "snapshot", Vol: raid.VolumeID(h.vol), Snapshot: &q}, func(r wire.AdminReply) {
		if q.Op != wire.SnapshotList {
			k.w.note("keeper of slot %d: %s %s: %q", k.slot, q.Op, q.Name, r.Err)
		}
		if k.turn == turn {
			then(r)
		}
	})
	k.watch(p)
}

// setWallClocks advances the wall clocks, which run fast so that schedules become due.
func (w *world) setWallClocks() (nowMs int64) {
	wallNs := 1e18 + 3000*w.sched.nowNs
	for _, h := range w.hosts {
		if h.proc != nil {
			h.proc.node.Machine().WallNs = wallNs
		}
	}
	return wallNs / ms
}

// look lists the snapshots.
func (k *keeper) look() {
	w := k.w
	w.watchSweeps(k.moved)
	s := w.newestState()
	if s == nil || s.Slot(k.slot) == nil || w.operator.paused {
		k.later()
		return
	}
	if p := s.Slot(k.slot).Pool; p != nil {
		if len(p.Parts) < k.parts {
			w.count.hit("pool shrunk")
		} else if len(p.Parts) > k.parts && len(p.Deferred) > 0 {
			w.count.hit("pool grown without a disk")
		}
		k.parts = len(p.Parts)
	}
	if !w.inject.stopped {
		w.setWallClocks()
	}
	h := w.history.volume(k.slot, uint64(s.Slot(k.slot).ID()))
	askedNs := w.sched.nowNs
	k.ask(h, wire.SnapshotRequest{Op: wire.SnapshotList}, func(r wire.AdminReply) {
		if r.Err != "" {
			k.later()
			return
		}
		h.moments.listed(w, r.Snapshots.Snapshots, askedNs)
		k.readNew(h, r.Snapshots.Snapshots)
	})
}

// readNew reads a snapshot that has not been read yet, or sometimes rereads one. If there is
// nothing to read, it makes the next change.
func (k *keeper) readNew(h *volumeHistory, list []wire.Snapshot) {
	i := slices.IndexFunc(list, func(s wire.Snapshot) bool {
		x := h.moments.byID[s.ID]
		return (x.values == nil || x.recheck) && !x.unreadable
	})
	if i < 0 && len(list) > 0 && !k.w.inject.stopped && k.rnd.chance(0.2) {
		i = k.rnd.IntN(len(list))
	}
	if i < 0 {
		k.change(h, list)
		return
	}
	mv := k.w.newestState().Volume(raid.VolumeID(h.vol))
	if mv == nil || k.w.ownerOf(mv.Data) == nil {
		k.later()
		return
	}
	k.turn++
	p, turn := k.w.ownerOf(mv.Data), k.turn
	p.input(func(now int64) {
		for _, o := range p.node.Owners(now) {
			if o.Vol == mv.ID() && o.Map != nil && k.turn == turn {
				k.read(h, &o, list, &list[i])
			}
		}
	})
	k.watch(p)
}

// read reads all blocks of a snapshot that initiators have ever sent a write for, a few at a time.
func (k *keeper) read(h *volumeHistory, o *core.OwnerView, list []wire.Snapshot, s *wire.Snapshot) {
	have, _ := o.Map.Blocks.Snapshots.Have()
	gen := uint32(0)
	for _, x := range have.Snapshots {
		if hex.EncodeToString(x.ID[:]) == s.ID {
			gen = x.Gen
		}
	}
	if gen == 0 {
		k.later()
		return
	}
	blocks, values, turn := slices.Sorted(maps.Keys(h.sentBlocks())), map[uint64]uint64{}, k.turn
	var next func()
	next = func() {
		if len(blocks) == 0 {
			h.moments.byID[s.ID].saw(k.w, values, "read")
			k.w.count.hit("snapshot read")
			k.turn++
			k.w.sched.after(0, func() { k.readNew(h, list) })
			return
		}
		n := 1
		for n < min(len(blocks), 64) && blocks[n] < blocks[0]+64 {
			n++
		}
		first, last := blocks[0], blocks[n-1]
		blocks = blocks[n:]
		o.Map.Inspect(gen, first*raid.BlockBytes, int(last+1-first)*raid.BlockBytes, func(c raid.Completion) {
			switch {
			case k.turn != turn:
			case c.Kind != raid.DoneRead: // the schedule may have deleted it
				lost := c.Kind == raid.DoneUnreadable && h.salvaged()
				h.moments.byID[s.ID].unreadable = k.w.history.exempt.when(lostData, lost)
				k.later()
			default:
				noteSectors(values, slices.Concat(c.Data...), k.slot, first*sectorsEach)
				next()
			}
		})
	}
	next()
}

// change sends one random request. Once the faults have stopped, it only deletes snapshots, and
// only if writes are waiting for space.
func (k *keeper) change(h *volumeHistory, list []wire.Snapshot) {
	w, m := k.w, &h.moments
	room := k.room()
	full := room != nil && room.Full && !room.Deleting
	if full {
		w.count.hit("disks full")
	}
	if w.inject.stopped && len(list) > 0 && w.cloneNeedsOthersSpace() {
		w.count.hit("snapshot deleted for a full clone")
		full = true
	}
	x := k.rnd.IntN(20)
	now := w.sched.nowNs
	k.purges = k.purges != k.rnd.chance(0.08)
	switch k.idle = false; {
	case len(list) > 0 && ((full && (w.inject.stopped || x < 10)) ||
		(!w.inject.stopped && (x < 5 || len(list) > 6 || (k.purges && len(list) > x%3)))):
		s := m.byID[list[k.rnd.IntN(len(list))].ID]
		s.doomed = true
		k.ask(h, wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: s.name, ID: s.id}, func(r wire.AdminReply) {
			if r.Err == "" {
				s.gone = true
				w.count.hit("snapshot deleted")
			}
			k.later()
		})
	case w.inject.stopped:
		k.idle = true
		k.later()
	case w.shape.defragments() && k.rnd.chance(0.25):
		k.defragment(h)
	case k.purges:
		k.later()
	case len(list) > 0 && x < 8 && m.rolling == nil:
		s := m.byID[list[k.rnd.IntN(len(list))].ID]
		if s.values == nil { // the expected contents after the rollback would be unknown
			k.later()
			return
		}
		back := &rollback{to: s, askedNs: now, fromNs: now}
		m.rolling = back
		k.ask(h, wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: s.name, ID: s.id, Force: true}, func(r wire.AdminReply) {
			if r.Err == "" {
				m.seen(w, &r.Snapshots.Snapshots[0])
				k.reopen()
			}
			k.later()
		})
	case x < 10:
		keep := &wire.Schedule{Hourly: uint16(k.rnd.IntN(3)), Delete: !k.rnd.chance(0.3)}
		k.ask(h, wire.SnapshotRequest{Op: wire.SnapshotSchedule, Schedule: keep}, func(wire.AdminReply) { k.later() })
	default:
		k.number++
		name := fmt.Sprint("s", k.number)
		m.asked(name, now)
		k.ask(h, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: name}, func(r wire.AdminReply) {
			if r.Err == "" {
				m.seen(w, &r.Snapshots.Snapshots[0])
			} else if r.Code == refusal.Exists || (strings.Contains(r.Err, "cannot be read") && !h.losses.forced) {
				w.fail("slot %d: snapshot %s: %s", k.slot, name, r.Err)
			}
			k.later()
		})
	}
}

// reopen has the hosts close the volume after a rollback, as they would when they get no answers.
func (k *keeper) reopen() {
	for _, c := range k.w.clients {
		k.w.sched.after(k.rnd.delay(100*ms), c.sessions[position(k.slot)].close)
	}
}

// room returns the owner's report on the volume's pool, or nil.
func (k *keeper) room() *wire.PoolReport {
	s := k.w.newestState()
	if s == nil || s.Slot(k.slot) == nil {
		return nil
	}
	mv := s.Slot(k.slot)
	p := k.w.ownerOf(mv.Data)
	if p == nil {
		return nil
	}
	for _, o := range p.node.Owners(p.now()) {
		if o.Vol == mv.ID() {
			return o.Space
		}
	}
	return nil
}

// unwell describes the work that is still in progress, or returns "".
func (k *keeper) unwell() string {
	mv := k.w.newestState().Slot(k.slot)
	switch room := k.room(); {
	case mv == nil: // the cloner has left the slot empty
	case !k.viewer.idle:
		return fmt.Sprintf("slot %d: an exported snapshot has yet to be read or unexported", k.slot)
	case !k.idle:
		return fmt.Sprintf("slot %d: its snapshots are not all listed and read", k.slot)
	case mv.Growth != nil || mv.ShrinkStage() != membership.ShrinkNone:
		return fmt.Sprintf("slot %d: its pool grows or shrinks", k.slot)
	case mv.Pool != nil && (room == nil || room.Deleting):
		return fmt.Sprintf("slot %d: a snapshot is being deleted", k.slot)
	}
	return ""
}
