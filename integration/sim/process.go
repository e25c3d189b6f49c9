package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"clade/aoe"
	"clade/cluster/core"
	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/consensus"
	"clade/membership/plan"
	"clade/raid"
	"clade/raid/owner"
	"clade/store"
	"clade/store/device"
	"clade/store/raftlog"
)

// process is one life of a node: the production state machine, and around it what the runtime does with goroutines and
// sockets, as events. It takes steps: all inputs that wait, then, a little later, Turn and its effects.
type process struct {
	h       *host
	w       *world
	index   int
	number  int
	node    *core.Node
	rnd     random
	dead    bool
	paused  bool
	pauseIn int64 // pause for so long between the next inputs and their Turn
	held    []func()

	inbox   []func(nowNs int64)
	sockets [][]front.SANFrame
	joined  [][]aoe.MAC
	all     []bool                          // by path: it takes every frame
	last    struct{ stampNs, linkNs int64 } // kernel receive timestamp; change of the NIC's filter
	sender  *sender                         // nil: all frames leave in their turn
	queued  bool                            // a step is planned
	between bool                            // inputs are in, Turn is to come
	nextNs  int64                           // local time of the next Tick

	drivers        []*driver
	disks          diskKeeper
	bootedTerm     raid.Term // term that this process holds
	crashInEffects bool
	onDeath        func()
	rafts          []consensus.StorageWrite // being written
	raftBusy       bool
	copies         copyKeeper
	admin          map[uint64]func(wire.AdminReply)
	nextAdmin      uint64
}

const socketFramesMax = 4096

func newProcess(h *host, number int, proof raid.Term) (*process, error) {
	w := h.w
	p := &process{h: h, w: w, index: h.index, number: number, rnd: newRandom(w.shape.seed, fmt.Sprint("process", number)),
		admin: map[uint64]func(wire.AdminReply){}}
	p.disks = newDiskKeeper(p)
	if generation(w.shape.seed) >= genSendQueue {
		p.sender = newSender(p)
	}
	p.sockets = make([][]front.SANFrame, w.shape.paths)
	p.joined, p.all = make([][]aoe.MAC, w.shape.paths), make([]bool, w.shape.paths)
	divergence, _ := h.log.Meta(membership.DivergenceKey)
	var err error
	p.node, err = core.New(p.now(), core.Options{
		ID: h.id(), Cluster: h.cluster, Shelf: simShelf, Info: w.nodeInfo(h.index), Storage: h.log, Revoked: h.revoked(),
		ProofTerm: proof, Paths: w.shape.paths, PathMACs: h.macs, Seed: p.rnd.Uint64(), CacheBytes: w.shape.cacheBytes,
		Divergence:    divergence,
		ShelfSearchNs: shelfSearchNs,
		DurableNs:     w.durableNs(),
		NVMe:          p.nvmeOptions(),
		Group:         w.raftOptions(),
		Owner: owner.Config{AheadAfter: 4096, HistKept: 3, ScrubNs: w.shape.scrubNs(), Lend: store.Lend,
			LongBytes: w.shape.longBytes(), SettleNs: w.shape.settleNs()},
		Planner: plan.Config{NoOwnerBalance: w.shape.rates[faultLie] > 0, SpareNs: w.shape.spareNs,
			RebuildNs: w.shape.healNs()},
	})
	if err == nil && w.shape.backsUp() {
		p.node.Copied(p.now(), []uint64{})
	}
	return p, err
}

// now is the host's CLOCK_BOOTTIME.
func (p *process) now() int64 { return p.h.clock.at(p.w.sched.nowNs) }

func (p *process) note(format string, args ...any) {
	p.w.tl.add(p.w.sched.nowNs, column(p.index), format, args...)
}

// after runs f later if the process still lives then; while it is stopped, f waits.
func (p *process) after(ns int64, f func()) {
	p.w.sched.after(ns, func() { p.do(f) })
}

func (p *process) do(f func()) {
	switch {
	case p.dead:
	case p.paused:
		p.held = append(p.held, f)
	default:
		f()
	}
}

// pauseFor stops the process, half of the time between the inputs of a step and its Turn: there a lease must be looked at again.
func (p *process) pauseFor(ns int64) {
	if p.rnd.chance(0.5) && !p.between {
		p.pauseIn = ns
		return
	}
	p.stop(ns)
}

func (p *process) stop(ns int64) {
	p.paused = true
	p.note("stopped")
	p.w.sched.after(ns, func() {
		if p.paused && !p.dead && !p.h.frozen {
			p.resume()
		}
	})
}

func (p *process) resume() {
	p.paused = false
	p.note("goes on")
	held := p.held
	p.held = nil
	for _, f := range held {
		p.do(f)
	}
}

// input queues one input for the next step.
func (p *process) input(f func(nowNs int64)) {
	p.inbox = append(p.inbox, f)
	p.wake()
}

func (p *process) wake() {
	if p.queued || p.dead {
		return
	}
	p.queued = true
	p.after(p.rnd.delay(8*us), p.step)
}

// step gives the node everything that waits.
func (p *process) step() {
	if p.between { // the former step's Turn comes first
		p.after(2*us, p.step)
		return
	}
	p.queued = false
	p.w.stats.steps++
	now := p.now()
	if p.rnd.chance(0.5) {
		p.takeFrames(now)
	}
	inbox := p.inbox
	p.inbox = nil
	for _, f := range inbox {
		f(now)
	}
	p.takeFrames(now)
	if now >= p.nextNs {
		p.node.Tick(now)
	}
	p.between = true
	p.after(1+p.rnd.Int64N(4*us), p.ready)
	if p.pauseIn > 0 {
		ns := p.pauseIn
		p.pauseIn = 0
		p.stop(ns)
	}
}

// takeFrames drains every socket.
func (p *process) takeFrames(now int64) {
	var all []front.SANFrame
	for i := range p.sockets {
		all = append(all, p.sockets[i]...)
		p.sockets[i] = nil
	}
	if len(all) > 0 {
		p.node.Frames(now, all)
	}
}

// accepts is the NIC's filter: broadcast, its own address and what was joined, or everything.
func (p *process) accepts(path int, dst aoe.MAC) bool {
	if dst == broadcastMAC || dst == p.h.macs[path] || p.all[path] {
		return true
	}
	for _, m := range p.joined[path] {
		if m == dst {
			return true
		}
	}
	return false
}

// frame is the kernel receiving a frame: it is stamped now, whether or not the process takes steps.
func (p *process) frame(path int, b []byte) {
	if len(p.sockets[path]) >= socketFramesMax {
		return
	}
	p.last.stampNs = max(p.last.stampNs+1, p.now())
	p.sockets[path] = append(p.sockets[path], front.SANFrame{Path: path, RxNs: p.last.stampNs, Data: b})
	if frameType(b) == etherTypeAoE && len(b) >= 24 {
		to, eligible := p.mayExecute(frameSlot(b))
		p.w.history.delivered(p.w.sched.nowNs, to, eligible, b)
	}
	p.wake()
}

// mayExecute says whether a frame for a slot that this process receives now may ever be executed by it: it is the owner, or
// it has applied the end of the former owner's term (A.4.12).
func (p *process) mayExecute(slot membership.Slot) (to server, eligible bool) {
	s := p.node.State()
	v := s.Slot(slot)
	if v == nil {
		return server{}, false
	}
	own := v.Data.Owner == p.h.id() && v.Data.OwnerTerm == p.bootedTerm
	return p.server(v), p.current() && (own || !s.OwnerLives(v.Data))
}

func (p *process) server(v *membership.Volume) server {
	return server{p.number, uint64(v.ID()), uint64(v.Data.Epoch)}
}

func (p *process) peerUp(peer raid.NodeID) {
	p.input(func(now int64) { p.node.PeerUp(now, peer) })
}

func (p *process) peerDown(peer raid.NodeID, reset bool) {
	p.input(func(now int64) { p.node.PeerDown(now, peer, reset) })
}

// decode reads a message whose memory is another one's as soon as it may be.
func decode(body []byte) (*wire.PeerMessage, error) {
	if len(body) > longBlocks*raid.BlockBytes { // the transport aligns blocks, so that disks can keep them
		padding := -len(body) & (raid.BlockBytes - 1)
		body = append(device.AlignedBytes(padding + len(body))[padding:padding], body...)
	}
	in := &wire.Incoming{Body: body}
	in.Done = func() {
		raid.Spoil(in.Body)
		in.Reset()
	}
	return in.Decode()
}

// peerData takes the bytes of one message, as the transport does: length, checksum, then the codec.
func (p *process) peerData(peer raid.NodeID, data []byte) {
	n, err := wire.FrameLength(data)
	if err == nil {
		err = wire.CheckFrame(data, data[wire.FrameHeaderBytes:])
	}
	var m *wire.PeerMessage
	if err == nil && n == len(data)-wire.FrameHeaderBytes {
		m, err = decode(data[wire.FrameHeaderBytes:])
	}
	if err != nil || m == nil {
		p.w.fail("node %d cannot read a message of node %d: %v", p.index+1, peer, err)
	}
	if m.Passed != nil {
		to, _ := p.mayExecute(frameSlot(m.Passed.Data))
		p.w.history.delivered(p.w.sched.nowNs, to, true, m.Passed.Data)
	}
	p.input(func(now int64) { p.node.Peer(now, peer, m) })
}

func (p *process) pathState(path int, up bool) {
	p.input(func(now int64) { p.node.PathState(now, path, up, true) })
}

func (p *process) diskReplies(r []raid.DiskReply) {
	if len(r) > 0 {
		p.input(func(now int64) {
			p.node.DiskReplies(now, r)
			clear(r) // its memory is the next ones'
		})
	}
}

func (p *process) diskDown(d raid.DiskID, err error) {
	p.input(func(now int64) { p.node.DiskState(now, d, false, nil, err.Error()) })
}

// ready carries out the effects of a step, in any order.
func (p *process) ready() {
	p.between = false
	r := p.node.Turn(p.now())
	if len(r.Events) > 0 || len(p.w.shape.volumes) < 100 { // the checks visit every volume
		p.w.checks.afterStep(p, len(r.Events) > 0)
		if err := p.node.MissedWork(); err != nil {
			p.w.fail("node %d: %v", p.index+1, err)
		}
	}
	for _, e := range r.Events {
		p.event(e)
		p.w.checks.evictions.event(p, e)
	}
	if errors.Is(r.Stop, membership.ErrYielded) && p.current() {
		p.w.checks.yields(p)
		p.after(0, func() { p.h.crashIf(p) }) // its guardian starts it again
	} else if r.Stop != nil && p.current() {
		p.w.fail("node %d stops: %v", p.index+1, r.Stop)
	}
	effects := []func(){
		func() { p.sendFrames(r.Frames) },
		func() { p.sendPeers(r.Peers) },
		func() { p.disk(r.Disk) },
		func() { p.raft(r.Raft) },
		func() { p.meta(r.Meta) },
		func() { p.link(r.Link) },
	}
	if p.sender != nil {
		p.sender.offer(r)
		effects = effects[1:]
	}
	p.rnd.Shuffle(len(effects), func(i, j int) { effects[i], effects[j] = effects[j], effects[i] })
	n := len(effects)
	if p.crashInEffects {
		n = p.rnd.IntN(n + 1)
	}
	p.judgeFrames(r.Frames)
	p.w.fabric.send(p, r.NVMe)
	for _, f := range effects[:n] {
		f()
	}
	if p.crashInEffects {
		p.h.crashNow()
		return
	}
	if r.Copy {
		p.hurryCopies()
	}
	for _, a := range r.Admin {
		if f := p.admin[a.ID]; f != nil {
			delete(p.admin, a.ID)
			f(a)
		}
	}
	next := r.NextNs // r is the next step's by then
	p.nextNs = next
	at := max(p.h.clock.trueAt(next), p.w.sched.nowNs+us)
	p.w.sched.at(at, func() {
		if !p.dead && p.nextNs == next {
			p.do(p.wake)
		}
	})
	if p.inboxWaits() {
		p.wake()
	}
	p.disks.follow()
}

func (p *process) inboxWaits() bool {
	for _, s := range p.sockets {
		if len(s) > 0 {
			return true
		}
	}
	return len(p.inbox) > 0
}

// judgeFrames hands every answer to the history at the moment when its content was complete.
func (p *process) judgeFrames(frames []front.TxFrame) {
	p.w.history.stood = p.w.sched.nowNs < p.h.staleNs
	p.w.history.uncopied = p.node.CopiesLate() || !p.w.anyDiskWorks()
	for _, f := range frames {
		if b := gather(f); frameType(b) == etherTypeAoE && b[offFlags]&flagResponse != 0 { // nodes discover other targets, too
			if p.judgeShown(f.Path, b) {
				continue
			}
			v := p.node.State().Slot(frameSlot(b))
			if v == nil {
				p.w.fail("node %d answers for slot %d, which is empty", p.index+1, frameSlot(b))
			}
			if !slices.Contains(macsOf(v, f.Path), frameSrc(b)) {
				p.w.fail("node %d answers for slot %d on path %d from %v", p.index+1, frameSlot(b), f.Path, frameSrc(b))
			}
			if p.w.history.single() {
				p.w.history.sender = v.Data
				p.w.history.emitted(p.w.sched.nowNs, p.server(v), b)
			}
		}
	}
}

func gather(f front.TxFrame) []byte {
	n := len(f.Header)
	for _, s := range f.Payload {
		n += len(s)
	}
	b := append(make([]byte, 0, n), f.Header...)
	for _, s := range f.Payload {
		b = append(b, s...)
	}
	return b
}

func (p *process) sendFrames(frames []front.TxFrame) {
	for _, f := range frames {
		b := gather(f)
		p.w.tl.mix(p.w.sched.nowNs, column(p.index), 'f', b)
		path := f.Path
		p.after(2*us, func() { p.h.ports[path].send(b) })
	}
}

func (p *process) sendPeers(out []core.PeerOut) {
	for _, m := range out {
		if g := p.w.operator.grouper; g == nil || !g.disturb(p, m) {
			p.sendPeer(m)
		}
	}
}

func (p *process) sendPeer(m core.PeerOut) {
	if m.Msg.Request != nil {
		p.w.checks.request(m.Msg.Request)
	}
	reads := wire.ReadsAll
	reads.Sums = m.To%2 == 1 // the others are of an older version: clusters are upgraded node by node
	if hb := m.Msg.Heartbeat; hb != nil {
		p.w.checks.noDiskWentBack(p, hb.Volumes)
	}
	if hb := m.Msg.Heartbeat; hb != nil && !p.w.shape.paces() {
		hb.Sync.Activity = nil // as in older releases
	}
	data, err := newPacket(m.Msg, reads)
	if err != nil {
		p.w.fail("node %d cannot encode a message: %v", p.index+1, err)
	}
	p.w.tl.mix(p.w.sched.nowNs, column(p.index), 'p', data.data)
	if to := p.w.nodeIn(p.h.cluster, m.To); to != nil {
		p.w.peers.send(p, to.index, data)
	}
}

func (p *process) disk(reqs []raid.DiskRequest) {
	for _, r := range reqs {
		p.w.checks.request(r)
		e := r.Env()
		kind := reflect.TypeOf(r).String()
		if _, ok := r.(*raid.ReqInSyncList); ok {
			kind = "*raid.ReqRoster" // its name in the releases, so that their hashes stay comparable
		}
		k := append(make([]byte, 0, 64), kind...)
		for _, v := range []uint64{uint64(e.Vol)<<32 | uint64(e.Disk), uint64(e.Epoch), e.ID, uint64(e.Stream)} {
			k = binary.BigEndian.AppendUint64(k, v)
		}
		p.w.tl.mix(p.w.sched.nowNs, column(p.index), 'd', k)
		for _, d := range p.drivers {
			if d.id == e.Disk {
				d.push(r)
			}
		}
	}
}

// raft writes to the log, one group after the other; several writes share one sync.
func (p *process) raft(ws []consensus.StorageWrite) {
	p.rafts = append(p.rafts, ws...)
	p.raftStart()
}

func (p *process) raftStart() {
	if p.raftBusy || len(p.rafts) == 0 {
		return
	}
	p.raftBusy = true
	ws := p.rafts
	p.rafts = nil
	batches := make([]raftlog.Batch, 0, len(ws))
	for _, w := range ws {
		if w.Append != nil {
			batches = append(batches, raftlog.BatchOf(w.Append))
		} else {
			batches = append(batches, raftlog.Batch{Snapshot: w.Snapshot(), Compact: w.CompactTo})
		}
	}
	last := ws[len(ws)-1].Seq
	p.h.log.Begin(batches...)
	p.after(p.rnd.delay(p.w.shape.disk.syncNs)+p.h.writeNs, func() {
		p.complete()
		p.raftBusy = false
		p.input(func(now int64) { p.node.RaftStored(now, last) })
		p.raftStart()
	})
}

// complete makes everything durable that has been begun: writes complete in order.
func (p *process) complete() {
	if err := p.h.log.Complete(p.h.log.Pending()); err != nil {
		p.w.fail("node %d: raft log: %v", p.index+1, err)
	}
}

func (p *process) meta(ws []core.MetaWrite) {
	for _, m := range ws {
		if m.Term != 0 {
			p.after(p.rnd.delay(p.w.shape.disk.syncNs)+p.h.writeNs, func() {
				p.h.state = stateFile{m.Term, p.h.boot}
				p.input(func(now int64) { p.node.MetaStored(now, m.ID) })
			})
			continue
		}
		kv := raftlog.KV{Key: membership.DivergenceKey, Value: m.Divergence}
		if r := m.Revoked; r != nil {
			kv = raftlog.KV{Key: revokedKey(r.Node), Value: binary.BigEndian.AppendUint64(nil, uint64(r.Term))}
		}
		p.h.log.Begin(raftlog.Batch{Meta: []raftlog.KV{kv}})
		p.after(p.rnd.delay(p.w.shape.disk.syncNs)+p.h.writeNs, func() {
			p.complete()
			p.input(func(now int64) { p.node.MetaStored(now, m.ID) })
		})
	}
}

func (p *process) link(changes []front.LinkChange) {
	for _, c := range changes {
		p.last.linkNs = max(p.last.linkNs, p.w.sched.nowNs+p.rnd.delay(10*us)) // in order
		p.w.sched.at(p.last.linkNs, func() {
			p.do(func() {
				if c.All {
					p.all[c.Path] = true
					return
				}
				j := p.joined[c.Path]
				for i, m := range j {
					if m == c.MAC {
						j = append(j[:i:i], j[i+1:]...)
						break
					}
				}
				if c.Join {
					j = append(j, c.MAC)
				}
				p.joined[c.Path] = j
			})
		})
	}
}

func (p *process) event(e core.Event) {
	switch e.Kind {
	case core.EventBooted:
		row := p.node.State().Node(p.h.id())
		if row == nil { // booted and removed in what was applied at once
			return
		}
		p.bootedTerm = row.Term
		p.note("booted: term %d", p.bootedTerm)
	case core.EventTermEnded:
		p.bootedTerm = 0
		p.note("term ended")
	case core.EventRaft, core.EventDropped:
		if p.w.tl.echo != nil {
			p.note("%s", e.Text)
		}
	default:
		text := e.Text
		if e.Volume != 0 {
			text = fmt.Sprintf("v%d e%d %s", e.Volume, e.Epoch, text)
		}
		p.note("%s", text)
		switch e.Owner {
		case raid.EventDropped:
			p.w.stats.drops++
		case raid.EventSuspended:
			p.w.stats.suspensions++
		case raid.EventLostWrites:
			p.w.checks.accuse(p, e.Disk)
		case raid.EventOdd: // each block is what was written: so the wrong data was written
			p.w.fail("node %d: %s", p.index+1, text)
		}
	}
}

// ask sends an operator's request to the node.
func (p *process) ask(r wire.AdminRequest, done func(wire.AdminReply)) {
	p.nextAdmin++
	r.ID = p.nextAdmin
	p.admin[r.ID] = done
	p.input(func(now int64) { p.node.Admin(now, r) })
}
