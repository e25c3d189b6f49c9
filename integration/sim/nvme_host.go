package sim

import (
	"fmt"
	"slices"

	"clade/aoe/initiator"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/membership"
	"clade/raid"
)

// keepAliveMaxNs is the default of Linux.
const keepAliveMaxNs = 5 * second

// nvmeDevice is a session's multipath block device. Its timeouts are mostly shorter than those of
// Linux, so that a short run has many reconnects.
type nvmeDevice struct {
	w       *world
	session *session
	rnd     random

	keepAliveNs, reconnectNs int64
	closeLoss                float64
	policy                   ioPolicy
	issued, pathErrors       int                   // commands
	onWrite                  func(*nvmeController) // a fault that waits for the next write

	mount       *nvmeMount // nil: not yet attached
	controllers []*nvmeController
	connectNs   map[nvmePath]int64 // the earliest next attempt
	bootNs      int64
	waiting     []*nvmeRequest        // for a path
	parts       map[*initiator.Op]int // requests that have not completed
}

// ioPolicy is how a host chooses among its paths.
type ioPolicy int

const (
	firstPath ioPolicy = iota // Linux's "numa"
	roundRobin
	queueDepth
	everyPath // round-robin that includes non-optimized paths, and so keeps moving the grant
)

// attachment is all that must end a subsystem's name when it changes (N8).
type attachment struct {
	cluster   membership.UUID
	volume    raid.VolumeID
	index     uint64
	rollbacks uint32
}

// nvmeMount is a host's use of one subsystem.
type nvmeMount struct {
	attachment

	nqn     string
	applied uint64 // of the state that named it
	sinceNs int64
	history *volumeHistory
}

// nvmeRequest is the part of an operation that fits into one command.
type nvmeRequest struct {
	op     *initiator.Op
	blocks nvme.Range
	data   []byte

	succeeded bool
	closedNs  int64 // no copy may take effect after this
}

func newNVMeDevice(s *session) *nvmeDevice {
	w := s.c.w
	r := newRandom(w.shape.seed, fmt.Sprint("nvme host ", s.c.index, s.vol.slot))
	d := &nvmeDevice{w: w, session: s, rnd: r, closeLoss: 0.6,
		keepAliveNs: pick(r, second, 2*second, 2*second, keepAliveMaxNs), reconnectNs: pick(r, 0, 0, 100*ms, second),
		connectNs: map[nvmePath]int64{}, parts: map[*initiator.Op]int{}}
	if generation(w.shape.seed) >= genSalvage {
		d.policy = pick(r, firstPath, roundRobin, queueDepth, everyPath)
	}
	w.fabric.devices = append(w.fabric.devices, d)
	return d
}

func (d *nvmeDevice) note(format string, args ...any) {
	d.w.note("host %s, slot %d: %s", hostName(d.session.c), d.session.vol.slot, fmt.Sprintf(format, args...))
}

// attachmentIn returns the host's attachment in a state, or the zero value.
func (d *nvmeDevice) attachmentIn(s *membership.State) attachment {
	if v := s.Slot(d.session.vol.slot); v != nil {
		if h := v.Access.Hosts.Named(hostName(d.session.c)); h != nil {
			return attachment{s.ID(), v.ID(), h.NVMeIndex, v.Rollbacks()}
		}
	}
	return attachment{}
}

func (d *nvmeDevice) tick() {
	w := d.w
	w.sched.after(d.rnd.between(20, 60)*ms, d.tick)
	if w.sched.nowNs < d.bootNs {
		return
	}
	// A fenced host keeps trying its old subsystem for a while.
	if s := w.newestState(); s != nil && (d.mount == nil || w.inject.stopped || d.rnd.chance(0.3)) {
		d.followAttachment(s)
	}
	for _, c := range slices.Clone(d.controllers) {
		c.keepAlive()
	}
	for _, path := range w.nvmePaths() {
		if d.mount == nil || w.hosts[path.node].proc == nil || w.sched.nowNs < d.connectNs[path] {
			continue
		}
		c := &nvmeController{device: d, mount: d.mount, path: path, ana: nvme.Inaccessible, aliveNs: w.sched.nowNs}
		d.connectNs[path] = forever
		d.controllers = append(d.controllers, c)
		c.connect()
	}
}

// followAttachment replaces the subsystem if the host has a newer one, as its operator would.
func (d *nvmeDevice) followAttachment(s *membership.State) {
	a, old := d.attachmentIn(s), d.mount
	newer := old == nil || a.cluster != old.cluster || (a != old.attachment && s.Applied > old.applied)
	if a == (attachment{}) || !newer {
		return
	}
	for _, c := range d.controllers {
		c.admin.close()
	}
	d.restart(forever)
	v := s.Volume(a.volume)
	d.mount = &nvmeMount{attachment: a, applied: s.Applied, sinceNs: d.w.sched.nowNs,
		nqn:     target.NQNOf(s, v, v.Access.Hosts.Named(hostName(d.session.c))),
		history: d.w.history.volume(v.Slot, uint64(a.volume))}
	d.note("connects to %s", d.mount.nqn)
}

func (d *nvmeDevice) die(downNs int64) {
	d.bootNs = d.w.sched.nowNs + downNs
	d.restart(d.w.sched.nowNs + deadHostNs)
}

// restart forgets all controllers. The load then repeats its open operations, as new requests.
func (d *nvmeDevice) restart(closedNs int64) {
	for len(d.controllers) > 0 {
		d.controllers[0].remove()
	}
	clear(d.connectNs)
	for i, r := range d.waiting {
		d.waiting[i] = new(*r)
		r.closedNs = closedNs
	}
}

// chooseZeros returns a discard or a Write Zeroes that includes a sector.
func (d *nvmeDevice) chooseZeros(lba, volumeSectors uint64) *initiator.Op {
	length := 1 + d.rnd.Uint64N(pick[uint64](d.rnd, 16, 32, 400))
	lba -= min(lba, d.rnd.Uint64N(length))
	return &initiator.Op{Kind: initiator.OpZero, LBA: lba, Zeros: int(min(length, volumeSectors-lba)),
		Allocate: !d.session.vol.thin || d.rnd.chance(0.2)}
}

func (d *nvmeDevice) submit(op *initiator.Op) {
	op.SubmitNs = d.w.sched.nowNs
	each := nvme.DataBytesMax / sectorBytes
	if op.Kind == initiator.OpZero && !op.Allocate {
		each = nvme.DiscardBlocksMax
	}
	for done := 0; done < op.Sectors(); done += each {
		count := min(each, op.Sectors()-done)
		r := &nvmeRequest{op: op, closedNs: forever}
		r.blocks = nvme.Range{First: op.LBA + uint64(done), Count: uint32(count)}
		if op.Data != nil {
			r.data = op.Data[done*sectorBytes:][:count*sectorBytes]
		}
		d.parts[op]++
		d.waiting = append(d.waiting, r)
	}
	d.dispatch()
}

func (d *nvmeDevice) bestPath() *nvmeController {
	var best []*nvmeController
	for _, state := range []nvme.ANAState{nvme.Optimized, nvme.NonOptimized} {
		for _, c := range d.controllers {
			if c.blocks > 0 && c.ana == state {
				best = append(best, c)
			}
		}
		if len(best) > 0 && d.policy != everyPath {
			break
		}
	}
	switch {
	case len(best) == 0:
		return nil
	case d.policy == firstPath:
		return best[0]
	case d.policy == queueDepth:
		return slices.MinFunc(best, func(a, b *nvmeController) int { return len(a.inFlight) - len(b.inFlight) })
	}
	return best[d.issued%len(best)]
}

// dispatch sends what it can. A request beyond the device's end waits for the notice of growth.
func (d *nvmeDevice) dispatch() {
	c := d.bestPath()
	d.waiting = slices.DeleteFunc(d.waiting, func(r *nvmeRequest) bool {
		if c == nil || len(c.inFlight) == nvme.QueueDepth-1 || r.blocks.First+uint64(r.blocks.Count) > c.blocks {
			return false
		}
		d.issue(c, r)
		return true
	})
}

func (r *nvmeRequest) command() (entry nvme.Command, data []byte) {
	switch {
	case r.op.Kind == initiator.OpRead:
		return nvme.NewIO(nvme.OpRead, r.blocks), nil
	case r.op.Kind == initiator.OpWrite:
		return nvme.NewIO(nvme.OpWrite, r.blocks), r.data
	case r.op.Allocate:
		return nvme.NewIO(nvme.OpWriteZeroes, r.blocks), nil
	}
	return nvme.NewDiscard(r.blocks)
}

func (d *nvmeDevice) issue(c *nvmeController, r *nvmeRequest) {
	c.inFlight = append(c.inFlight, r)
	r.op.FramesSent++
	d.issued++
	entry, data := r.command()
	cmd := c.io.ask(entry, data, func(cmd *nvmeCommand) { d.complete(c, cmd) })
	cmd.request = r
	if fault := d.onWrite; fault != nil && r.op.Kind != initiator.OpRead && !d.w.inject.stopped {
		d.onWrite = nil
		fault(c)
	}
}

func (d *nvmeDevice) complete(c *nvmeController, cmd *nvmeCommand) {
	r := cmd.request
	c.inFlight = slices.DeleteFunc(c.inFlight, func(other *nvmeRequest) bool { return other == r })
	switch status := cmd.answer.Status; {
	case status == nvme.Success:
		r.succeeded = true
		r.closedNs = d.w.sched.nowNs
		copy(r.data, cmd.data)
		d.finish(r.op)
	case status.PathError():
		d.pathErrors++
		if status == nvme.PathInaccessible {
			c.ana = nvme.Inaccessible
			c.anaWork.queue(c.readANA)
		}
		d.waiting = append(d.waiting, r)
	case status == nvme.AccessDenied && d.session.then != nil: // the application waits for a new subsystem
		c.blocks = 0
		d.waiting = append(d.waiting, r)
	default:
		r.op.Err = status
		d.finish(r.op)
	}
	d.dispatch()
}

func (d *nvmeDevice) finish(op *initiator.Op) {
	d.parts[op]--
	if d.parts[op] == 0 {
		delete(d.parts, op)
		d.session.finished(op)
	}
}

// String describes the paths, for the report of a request that hangs.
func (d *nvmeDevice) String() string {
	var paths []string
	for _, c := range d.controllers {
		paths = append(paths, fmt.Sprintf("node %d: ANA state %d, %d blocks, %d requests",
			c.path.node+1, c.ana, c.blocks, len(c.inFlight)))
	}
	return fmt.Sprintf("%q", paths)
}
