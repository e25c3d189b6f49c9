package sim

import (
	"encoding/binary"
	"fmt"

	"clade/aoe"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/store/raftlog"
)

// host is a machine: its clock, disks and ports, and what is durable. Its processes start and end.
type host struct {
	w     *world
	index int // from 0; in the beginning the node's id is one more
	clock clock
	boot  raid.BootID
	boots int
	disks []*hostDisk
	directory
	ports    []*etherPort
	macs     []aoe.MAC
	lost     bool // its data directory is gone
	proc     *process
	downs    int  // restarts that are planned: only the newest counts
	off      bool // no member yet, or not any more
	witness  bool
	spare    spareState
	drained  bool // as the operator wants it
	draining bool // he is still at it
	frozen   bool
	stoodNs  int64 // when its clock last stood
	staleNs  int64 // until when it may believe in a lease that it has lost, because its clock stood still for longer
	freezes  freezes
}

// freezes are the times in which a hypervisor stops the machine.
type freezes struct {
	count int        // only the newest one's timer counts: a power loss may have ended the others
	nic   []nicFrame // what came while the host was frozen
}

// directory is a node's data directory: it tells which node of which cluster the host is.
type directory struct {
	node      raid.NodeID
	cluster   membership.UUID
	ancestors []membership.UUID // what the cluster was before it was founded anew
	log       *raftlog.Memory
	writeNs   int64  // added to each durable write
	advertise string // the cluster address; empty: the host's original one
	state     stateFile
}

// stateFile is the file that a process locks. It holds the last term, and the kernel that wrote it.
type stateFile struct {
	term raid.Term
	boot raid.BootID
}

// spareState is the state of a host that may join the cluster and leave it, once.
type spareState int

const (
	spareWaits spareState = iota
	spareJoins
	spareMember
	spareLeaves
)

func newHost(w *world, index int) *host {
	h := &host{w: w, index: index, directory: directory{node: raid.NodeID(index + 1), cluster: clusterID, log: raftlog.NewMemory()}}
	h.clock = clock{rate: w.shape.driftOf(index), baseNs: int64(index+1) * 100 * second}
	h.newBoot()
	h.plugIn()
	h.off, h.witness = w.isSpare(index), w.isWitness(index) || w.isSpare(index) && index%2 == 1
	if !h.off && !h.witness {
		for d := range w.shape.disksOf(index) {
			h.disks = append(h.disks, newHostDisk(h, index*w.shape.disksPerNode+d+1))
		}
	}
	return h
}

func (h *host) id() raid.NodeID { return h.node }

func (h *host) newBoot() {
	h.boots++
	binary.BigEndian.PutUint64(h.boot[:], uint64(h.index+1))
	binary.BigEndian.PutUint64(h.boot[8:], uint64(h.boots))
}

// start starts a new process. It holds the lock of the state file, so it can prove that the former process has ended, if that ran under this kernel.
func (h *host) start() {
	if h.proc != nil || h.off || !h.catchUp() {
		return
	}
	proof := raid.Term(0)
	if h.state.boot == h.boot {
		proof = h.state.term
	}
	h.w.procs++
	p, err := newProcess(h, h.w.procs, proof)
	if err != nil {
		h.w.fail("node %d does not start: %v", h.index+1, err)
	}
	h.proc = p
	p.note("process %d starts, proof for term %d", p.number, proof)
	p.open()
}

// revoked reads which terms the voter has durably revoked.
func (h *host) revoked() []lease.Revoked {
	var out []lease.Revoked
	for n := raid.NodeID(1); n <= nodesMax; n++ {
		if b, ok := h.log.Meta(revokedKey(n)); ok && len(b) == 8 {
			out = append(out, lease.Revoked{Node: n, Term: raid.Term(binary.BigEndian.Uint64(b))})
		}
	}
	return out
}

// nodesMax is larger than any node id of a run.
const nodesMax = 64

func revokedKey(n raid.NodeID) string { return fmt.Sprintf("revoked/%d", n) }

// crash kills the process: at once, at a write in the middle of a disk's work, or between the effects of its next Turn. A living guardian proves the
// death to the others.
func (h *host) crash(guardian bool, backNs int64) {
	p := h.proc
	p.onDeath = func() {
		if guardian {
			h.proveDeath(p.bootedTerm)
		}
		h.startIn(backNs)
	}
	switch p.rnd.IntN(3) {
	case 0:
		h.crashNow()
	case 1:
		p.crashInEffects = true
		h.w.sched.after(20*ms, func() { h.crashIf(p) })
	case 2:
		if len(h.disks) == 0 {
			h.crashNow()
			return
		}
		h.disks[p.rnd.IntN(len(h.disks))].gate.left = p.rnd.IntN(12)
		h.w.sched.after(30*ms, func() { h.crashIf(p) })
	}
}

// crashIf ends a process that has not yet ended as planned.
func (h *host) crashIf(p *process) {
	if h.frozen {
		h.w.sched.after(20*ms, func() { h.crashIf(p) })
		return
	}
	if h.proc == p {
		h.crashNow()
	}
}

// crashNow ends the process. The kernel lives: what was written to disks stays, connections are reset.
func (h *host) crashNow() {
	p := h.proc
	if p == nil {
		return
	}
	h.endProcess(true)
	h.log = h.log.Crash(p.rnd.IntN(h.log.Pending() + 1))
	for _, d := range h.disks {
		d.processGone()
		d.check()
	}
	if p.onDeath != nil {
		p.onDeath()
	} else {
		h.startIn(p.rnd.between(10, 500) * ms)
	}
}

func (h *host) endProcess(kernelAlive bool) {
	p := h.proc
	p.note("process %d ends", p.number)
	p.dead = true
	h.proc = nil
	h.w.peers.processGone(p, kernelAlive)
	if kernelAlive {
		h.w.fabric.processKilled(p)
	}
	h.w.checks.processEnded(p)
}

// powerLoss ends the host: sectors that were not synced are kept, dropped or torn, and its connections fall silent without a reset.
func (h *host) powerLoss(backNs int64) {
	r := h.w.rnd
	if h.freezes.nic = nil; h.frozen {
		h.frozen = false
		h.w.cutAll(h.index, false)
	}
	if h.proc != nil {
		h.endProcess(false)
		h.log = h.log.Crash(r.IntN(h.log.Pending() + 1))
	}
	for _, d := range h.disks {
		d.processGone()
		d.powerLoss()
		d.check()
	}
	h.newBoot()
	h.startIn(backNs)
}

func (h *host) startIn(ns int64) {
	h.downs++
	mine := h.downs
	h.w.sched.after(ns, func() {
		if h.downs == mine {
			h.start()
		}
	})
}

// pause stops the process for a while: it does nothing and its sockets fill, while its kernel goes on stamping frames.
func (h *host) pause(ns int64) {
	p := h.proc
	if p == nil || p.paused {
		return
	}
	p.pauseFor(ns)
}

// carrier plugs a SAN cable in or out.
func (h *host) carrier(path int, up bool) {
	h.ports[path].setUp(up)
	for _, o := range h.machine() {
		if o.proc != nil {
			o.proc.pathState(path, up)
		}
	}
}

// heal repairs what is still broken.
func (h *host) heal() {
	h.throttle(throttle{})
	h.thaw()
	if h.proc != nil && h.proc.paused {
		h.proc.resume()
	}
	if h.proc == nil {
		h.startIn(0)
	}
	for _, d := range h.disks {
		if d.slow = 1; h.proc != nil {
			h.proc.disks.use(d)
		}
	}
}

// switchOff removes for good a host that is no longer a member.
func (h *host) switchOff() {
	h.off = true
	if h.proc != nil {
		h.endProcess(false)
	}
}

// nicFrame is a frame that the kernel has not processed yet.
type nicFrame struct {
	path int
	data []byte
}

const nicFramesMax = 256

// frame is a frame at the network interface.
func (h *host) frame(path int, b []byte) {
	switch {
	case !h.frozen:
		h.proc.frame(path, b)
	case len(h.freezes.nic) < nicFramesMax:
		h.freezes.nic = append(h.freezes.nic, nicFrame{path, b})
	}
}

// freeze stops the whole machine, kernel included, as a hypervisor does that moves a guest or has no time for it. Frames wait in the network card and
// are stamped only afterwards, so their stamps do not show their age. CLOCK_BOOTTIME counts the pause, unless lost says that the guest does not learn
// of it (B: C18).
func (h *host) freeze(ns int64, lost bool) {
	if h.frozen || h.off {
		return
	}
	h.frozen = true
	h.freezes.count++
	local, mine := h.clock.at(h.w.sched.nowNs), h.freezes.count
	p := h.proc
	if p != nil && !p.paused {
		p.stop(forever / 2)
	}
	h.w.cutAll(h.index, true)
	h.w.sched.after(ns, func() {
		if h.freezes.count != mine {
			return
		}
		if lost && h.frozen && (h.proc == nil || h.proc == p) { // a new process has seen the time pass
			h.clock.fromNs, h.clock.baseNs = h.w.sched.nowNs, local
		}
		h.thaw()
	})
}

// thaw lets a frozen machine go on.
func (h *host) thaw() {
	if !h.frozen {
		return
	}
	h.frozen = false
	h.w.cutAll(h.index, false)
	nic := h.freezes.nic
	h.freezes.nic = nil
	if h.proc == nil {
		return
	}
	for _, f := range nic {
		h.proc.frame(f.path, f.data)
	}
	if h.proc.paused {
		h.proc.resume()
	}
}

// proveDeath sends the guardian's proof to all nodes that it can reach: it has the pidfd and the lock.
func (h *host) proveDeath(term raid.Term) {
	if term == 0 || h.state.term != term || h.state.boot != h.boot {
		return
	}
	w := h.w
	for _, o := range w.hosts {
		if o == h || o.cluster != h.cluster || w.peers.links[h.index][o.index].cut || w.peers.links[o.index][h.index].cut {
			continue
		}
		w.sched.after(w.rnd.delay(3*ms), func() {
			if o.proc != nil {
				o.proc.input(func(now int64) {
					o.proc.node.Peer(now, h.id(), &wire.PeerMessage{Dead: &membership.NodeTerm{Node: h.id(), Term: term}})
				})
			}
		})
	}
}
