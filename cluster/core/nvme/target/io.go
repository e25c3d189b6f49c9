package target

import (
	"math"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
	"clade/raid/rule"
)

const (
	// commandMaxNs is well below the 30 s after which Linux resets the controller (N6).
	commandMaxNs = 10 * second
	// retryDelayNs delays a path error, because Linux retries without a pause.
	retryDelayNs = 100 * ms
)

// command is an I/O command that has not completed.
type command struct {
	controller *controller
	id         uint16
	request    Request         // with data only while it is held
	ranges     []hostio.Extent // of a discard; nil for other commands
	dataBytes  int             // that the host sends or expects
	held       bool            // it waits for the grant
	handles    []uint64        // of its requests that have no result yet
	discard    *discard
	dropped    bool  // it only waits for its path error
	deadline   timer // sends that error
}

func (t *Target) ioCommand(c *controller, entry *nvme.Command, data []byte, readNs int64) {
	v := c.subsystem.volume
	r, status := decodeIO(c, entry, data)
	end := r.Offset + uint64(r.Bytes)
	var ranges []hostio.Extent
	if status == nvme.Success && entry.Opcode() == nvme.OpDataset {
		ranges, end, status = decodeRanges(entry, data)
	}
	switch {
	case c.subsystem.detached && entry.IsFencing():
		status = nvme.HostDetached
	case c.subsystem.ended:
		status = nvme.AccessDenied
	case c.ana == nvme.Inaccessible:
		status = nvme.PathInaccessible
	case status == nvme.Success && r.needsGrant() && c.events.declinesANA():
		status = nvme.WriteProtected // after a path error, the host would retry forever
		t.setReadOnly(c, true)
	}
	if status != nvme.Success {
		t.respond(c.io, entry.ID(), status, 0)
		return
	}
	if end > v.Bytes {
		t.refuseRange(c, entry.ID(), end)
		return
	}
	cmd := t.newCommand(c, entry.ID(), &r)
	cmd.ranges = ranges
	cmd.dataBytes = entry.DataBytes()
	switch writes := r.needsGrant(); {
	case v.Epoch == 0:
		t.drop(cmd)
	case writes && !c.grantIs(grantHeld):
		t.hold(cmd, r.Data)
	case writes && t.now-readNs > pauseMaxNs:
		t.hold(cmd, r.Data)
	case writes && t.now-c.heardNs > silenceMaxNs:
		t.hold(cmd, r.Data)
	default:
		t.execute(cmd, r.Data)
	}
}

// execute starts a read, or a write that has the grant.
func (t *Target) execute(cmd *command, data []byte) {
	r := cmd.request
	r.Data = data
	switch {
	case cmd.ranges != nil:
		t.startDiscard(cmd)
	case t.Discarding(cmd.controller.subsystem.volume.ID, r.Offset, r.Bytes):
		t.drop(cmd)
	default:
		t.submit(cmd, r)
	}
}

// refuseRange fails a command beyond the volume's end. But the host may have learned of a growth
// from a node that is ahead of this one, and must then retry (N9).
func (t *Target) refuseRange(c *controller, id uint16, end uint64) {
	t.barriers.await(c.io, func() {
		status := nvme.OutOfRange
		if end <= c.subsystem.volume.Bytes {
			status = nvme.InternalPathError
		}
		t.respond(c.io, id, status, 0)
	})
}

func decodeIO(c *controller, entry *nvme.Command, data []byte) (r Request, status nvme.Status) {
	v := c.subsystem.volume
	if entry.Namespace() != nvme.NamespaceID {
		return r, nvme.InvalidNamespace
	}
	blocks := entry.Range()
	switch op := entry.Opcode(); {
	case op == nvme.OpFlush:
		return Request{Op: OpFlush}, nvme.Success
	case op == nvme.OpRead:
		r = Request{Op: OpRead}
	case op == nvme.OpWrite:
		r = Request{Op: OpWrite, Data: data}
	case op == nvme.OpWriteZeroes:
		r = Request{Op: OpWrite, Zeros: true, Allocate: !entry.Deallocates()}
	case op == nvme.OpDataset && v.Thin:
		return Request{Op: OpWrite, Zeros: true}, nvme.Success
	case entry.IsReservation():
		return decodeReservation(c, entry, data)
	default:
		return r, nvme.InvalidOpcode
	}
	r.Offset = blocks.First * nvme.BlockBytes
	r.Bytes = int(blocks.Count) * nvme.BlockBytes
	switch {
	case blocks.Count > nvme.DataBytesMax/nvme.BlockBytes:
		return r, nvme.InvalidField
	case overflows(blocks):
		return r, nvme.OutOfRange
	case !r.Zeros && r.Bytes != entry.DataBytes():
		return r, nvme.InvalidDataLength
	}
	return r, nvme.Success
}

// overflows reports whether a range cannot be expressed in bytes.
func overflows(r nvme.Range) bool { return r.First > math.MaxInt64/nvme.BlockBytes-uint64(r.Count) }

func (t *Target) newCommand(c *controller, id uint16, r *Request) *command {
	cmd := &command{controller: c, id: id, request: *r}
	cmd.request.Data = nil
	cmd.deadline.fire = func() { t.expire(cmd) }
	t.timers.set(&cmd.deadline, t.now+commandMaxNs)
	c.commands = append(c.commands, cmd)
	return cmd
}

func (t *Target) expire(cmd *command) {
	c := cmd.controller
	unchallenged := c.challengedNs == 0 || c.grantIs(grantWanted) // no notice could be sent
	if cmd.held && unchallenged {
		t.setReadOnly(c, true)
	}
	t.finish(cmd, nvme.InternalPathError)
}

func (t *Target) submit(cmd *command, r Request) {
	s := cmd.controller.subsystem
	if !rule.Assert(!r.needsGrant() || cmd.controller.grantIs(grantHeld), "a write has a grant") {
		t.drop(cmd)
		return
	}
	t.lastHandle++
	r.Handle = t.lastHandle
	r.Volume = s.volume.ID
	r.Epoch = s.volume.Epoch
	r.Host = s.Host
	cmd.handles = append(cmd.handles, r.Handle)
	t.submitted[r.Handle] = cmd
	t.node.Submit(r)
}

// finalErrors are the outcomes that a retry would not change (N6).
var finalErrors = map[hostio.Status]nvme.Status{
	hostio.Excluded:   nvme.AccessDenied,
	hostio.Invalid:    nvme.OutOfRange,
	hostio.Unreadable: nvme.ReadError,
	hostio.Incomplete: nvme.ReadError,
	hostio.NoSpace:    nvme.CapacityExceeded,
	hostio.Conflict:   nvme.ReservationConflict,
	hostio.BadRequest: nvme.InvalidField,
}

// Complete takes the result of a request. The node has checked its lease, so the result is valid
// however late it reaches the host (N7). Complete may submit the next step of a discard.
func (t *Target) Complete(nowNs int64, r hostio.Result) {
	t.advance(nowNs)
	cmd := t.submitted[r.Handle]
	if cmd == nil {
		return
	}
	delete(t.submitted, r.Handle)
	cmd.handles = without(cmd.handles, r.Handle)
	if r.Status == hostio.NoSpace || (r.Status == hostio.Done && !r.PoolFull) {
		t.endWaitForSpace(cmd.controller)
	}
	data := Output{Bytes: r.Data, Done: r.Done, Borrowed: r.Borrowed}
	switch status, final := finalErrors[r.Status]; {
	case final:
		t.finish(cmd, status)
	case r.Status != hostio.Done && r.PoolFull && cmd.request.Op == OpWrite && cmd.discard == nil:
		t.dropForSpace(cmd)
	case r.Status != hostio.Done:
		t.drop(cmd)
	case cmd.discard != nil:
		t.discardStepDone(cmd, r.Found)
	case r.Reservation != nil:
		t.forget(cmd)
		t.respondData(cmd.controller.io, cmd.id, nvme.ReservationReport(r.Reservation, cmd.dataBytes))
	case r.Hosts != nil:
		t.forget(cmd)
		t.respondData(cmd.controller.io, cmd.id, r.Data)
	case cmd.request.Op != OpRead:
		t.finish(cmd, nvme.Success)
	case rule.Assert(data.Len() == cmd.request.Bytes, "a read returns all its data"):
		t.forget(cmd)
		t.respondWith(cmd.controller.io, cmd.id, data)
	default:
		t.drop(cmd)
	}
}

// drop makes the host retry a command, after a delay or as soon as its controller gets the grant.
func (t *Target) drop(cmd *command) {
	t.cancel(cmd)
	cmd.dropped = true
	atNs := min(cmd.deadline.atNs, t.now+retryDelayNs)
	t.timers.set(&cmd.deadline, atNs)
}

func (t *Target) finish(cmd *command, status nvme.Status) {
	t.forget(cmd)
	t.respond(cmd.controller.io, cmd.id, status, 0)
}

func (t *Target) forget(cmd *command) {
	t.cancel(cmd)
	t.timers.stop(&cmd.deadline)
	cmd.controller.commands = without(cmd.controller.commands, cmd)
}

// cancel ensures that nothing more of a command is admitted (N5), and ignores its further results.
func (t *Target) cancel(cmd *command) {
	t.withdraw(cmd)
	for _, handle := range cmd.handles {
		delete(t.submitted, handle)
	}
	cmd.handles = nil
	cmd.unhold()
	if cmd.discard != nil {
		v := cmd.controller.subsystem.volume
		v.discards = without(v.discards, cmd)
		v.keepProgress(t.now, cmd.discard)
		cmd.discard = nil
	}
}

func (t *Target) withdraw(cmd *command) {
	for _, handle := range cmd.handles {
		t.node.Withdraw(cmd.controller.subsystem.volume.ID, handle)
	}
}
