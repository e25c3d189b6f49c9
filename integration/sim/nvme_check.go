package sim

import (
	"fmt"
	"slices"

	"clade/aoe/initiator/load/register"
	"clade/cluster/core/nvme"
	"clade/membership"
)

// NVMe commands enter the same history as AoE frames, under stricter rules. No copy of a write may
// take effect after the host has seen that write succeed, later than deadHostNs after the host's
// death, or after a detach or rollback has ended its subsystem. Answers are judged when the node
// sends them, so a ghost write is noticed even if nobody reads its sectors.

// deadHostNs is how long cluster software waits after it has reset a host. The manual asks for
// longer, but this network loses whatever it still delays at the reset.
const deadHostNs = second

func (q *nvmeConn) String() string {
	return fmt.Sprintf("slot %d, NVMe host %s, node %d, connection %d", q.controller.mount.history.slot,
		hostName(q.route.client), q.route.node+1, q.id)
}

func (q *nvmeConn) fail(format string, args ...any) {
	q.f.w.fail("%s: %s", q, fmt.Sprintf(format, args...))
}

// noteRead records that a node is given a command.
func (q *nvmeConn) noteRead(cmd *nvmeCommand) {
	w, m, r := q.f.w, q.controller.mount, cmd.request
	v := m.history
	cmd.knownBlocks = v.nvmeBlocks
	if r == nil {
		return
	}
	w.history.n++
	to, eligible := q.proc.mayExecute(v.slot)
	c := &dataCopy{n: w.history.n, at: w.sched.nowNs, proc: q.proc.number, epoch: to.epoch,
		eligible: eligible && q.attachedIn(q.proc.node.State()), initMAC: q.route.client.mac, tag: uint32(q.id),
		command: cmd.Opcode(), lba: r.blocks.First, sectors: int(r.blocks.Count), closedNs: forever}
	c.hostLimit = func() int64 { return min(r.closedNs, q.fencedNs(), q.exclusion(cmd).shownNs) }
	cmd.copy = c
	if cmd.Opcode() != nvme.OpRead {
		c.values = v.valuesIn(r.data, r.blocks)
		v.copies = append(v.copies, c)
	}
}

// valuesIn returns the value of each sector. Without data, they are zeros.
func (v *volumeHistory) valuesIn(data []byte, blocks nvme.Range) []uint64 {
	values := make([]uint64, blocks.Count)
	for i := range len(data) / sectorBytes {
		values[i] = readSector(data[i*sectorBytes:], uint64(position(v.slot)), blocks.First+uint64(i))
	}
	return values
}

func (q *nvmeConn) attachedIn(s *membership.State) bool {
	return q.controller.device.attachmentIn(s) == q.controller.mount.attachment
}

// fencedNs returns when an operator learned of a detach or rollback that has ended the subsystem,
// or forever. A later attach changes nothing.
func (q *nvmeConn) fencedNs() int64 {
	m := q.controller.mount
	endNs := m.history.access.fence(q.route.client.mac, m.sinceNs, m.sinceNs)
	for _, r := range m.history.moments.rollbacks {
		if m.sinceNs < r.askedNs {
			endNs = min(endNs, r.toNs)
		}
	}
	return endNs
}

func (q *nvmeConn) judge(cmd *nvmeCommand) {
	switch status := cmd.answer.Status; {
	case cmd.reservation != nil:
		q.judgeReservation(cmd)
	case cmd.request != nil && status == nvme.Success:
		q.judgeSuccess(cmd)
	case cmd.request != nil:
		q.judgeError(cmd.copy, status)
	case status == nvme.ConnectBusy:
	case status == nvme.ConnectInvalidHost:
		if q.proc.current() && q.attachedIn(q.f.w.newestState()) {
			q.fail("N9: an attached host is refused permanently")
		}
	case status != nvme.Success:
		q.fail("admin command %#x: %v", cmd.Opcode(), status)
	case cmd.Opcode() == nvme.OpIdentify:
		q.judgeNamespace(cmd)
	}
}

func (q *nvmeConn) judgeNamespace(cmd *nvmeCommand) {
	v := q.controller.mount.history
	namespace, err := nvme.ParseNamespace(cmd.data)
	if err != nil {
		q.fail("Identify: %v", err)
	}
	if namespace.Blocks < cmd.knownBlocks && q.proc.current() && q.attachedIn(q.f.w.newestState()) {
		q.fail("N9: the volume has shrunk from %d to %d blocks", cmd.knownBlocks, namespace.Blocks)
	}
	v.nvmeBlocks = max(v.nvmeBlocks, namespace.Blocks)
	q.f.w.history.same(fmt.Sprintf("NGUID of volume %d", v.vol), string(namespace.GUID[:]))
}

func (q *nvmeConn) judgeError(c *dataCopy, status nvme.Status) {
	w, m, state := q.f.w, q.controller.mount, q.proc.node.State()
	v, mv := m.history, state.Volume(m.volume)
	switch {
	case status == nvme.InternalPathError: // a write may still take effect
	case status == nvme.PathInaccessible:
		c.eligible = false
	case status == nvme.AccessDenied && (!q.attachedIn(state) || v.control.reserved || v.control.maskAsked):
		w.count.hit("NVMe host fenced")
		c.eligible = c.eligible && c.command == nvme.OpDataset // its first steps may have run
	case status == nvme.ReservationConflict && q.mayConflict(c):
		w.count.hit("NVMe reservation conflict")
		c.eligible = c.eligible && c.command == nvme.OpDataset
	case status == nvme.ReadError && mv != nil && w.history.exempt.when(lostData, v.mayFail(w.history, c, mv.Data)):
		c.closedNs = w.sched.nowNs
	default:
		q.fail("N6: command %#x of lba %d+%d fails: %v", c.command, c.lba, c.sectors, status)
	}
}

func (q *nvmeConn) judgeSuccess(cmd *nvmeCommand) {
	w, m, c := q.f.w, q.controller.mount, cmd.copy
	v, nowNs := m.history, w.sched.nowNs
	label := fmt.Sprintf("command %#x of lba %d+%d, connection %d", c.command, c.lba, c.sectors, q.id)
	mv := q.proc.node.State().Volume(m.volume)
	switch fence := q.exclusion(cmd); {
	case mv == nil || !c.eligible || q.fencedNs() < c.at:
		q.fail("N10: %s was executed for a fenced host, or not by the owner", label)
	case fence.shownNs < c.at,
		c.write() && fence.shownNs < nowNs && !w.mayChangeNothing(c, mv) &&
			!w.wasFrozenDuring(fence, q.proc.h, mv.Data.Epoch):
		q.fail("N18: %s has completed behind the fence of a reservation", label)
	case c.write() && c.hostLimit() < c.at:
		q.fail("ghost write: %s was executed %d ms too late", label, (c.at-c.hostLimit())/ms)
	case !c.write() && len(cmd.data) != c.sectors*sectorBytes:
		q.fail("%s returns %d bytes", label, len(cmd.data))
	default:
		v.sawEpoch(w.history, nowNs, c.proc, uint64(mv.Data.Epoch))
	}
	w.count.hit(nvmeEvents[c.command])
	w.history.lastNs = nowNs
	c.answered = true
	op := register.Op{Start: c.at, End: nowNs, Write: c.write(), Label: label}
	if v.control.excludedAt(c, nowNs) {
		op.End = v.control.closedFor(c)
	}
	values := c.values
	if op.Write {
		op.End = min(op.End, c.hostLimit())
	} else {
		values = v.valuesIn(cmd.data, cmd.request.blocks)
	}
	for i, value := range values {
		lba := c.lba + uint64(i)
		op.Value = value
		v.add(lba, op)
		// It has no place in the order of frames: an earlier frame may still be in its socket.
		v.answers[lba] = append(v.answers[lba], sectorAnswer{at: nowNs})
		if op.Write {
			v.losses.wrote(lba, mv.Data)
		}
	}
}

// mayChangeNothing reports whether a write can end by only reading the block map, for which no
// fence waits. Zeros over unallocated blocks do so, and so does a discard's last search. Write
// Zeroes always allocates here. The history still requires any effect to precede the fence.
func (w *world) mayChangeNothing(c *dataCopy, mv *membership.Volume) bool {
	hasData := slices.ContainsFunc(c.values, func(value uint64) bool { return value != 0 })
	return w.history.exempt.when(lateZeros, mv.Pool != nil && !hasData && c.command != nvme.OpWriteZeroes)
}

var nvmeEvents = map[byte]string{
	nvme.OpRead:        "NVMe read",
	nvme.OpWrite:       "NVMe write",
	nvme.OpWriteZeroes: "NVMe write of zeros",
	nvme.OpDataset:     "NVMe discard",
}
