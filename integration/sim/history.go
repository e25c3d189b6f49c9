package sim

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"clade/aoe"
	"clade/aoe/initiator/load/register"
	"clade/membership"
	"clade/raid"
)

// The history is recorded where the target meets the network: which copy of which frame reached which process when, and which answers the processes
// sent, whether or not they arrived.
//
// An answer promises that the command took effect between the delivery of the copy that it answers and the moment the answer was complete. A copy of
// a write that was delivered and not answered may have taken effect too, once, but not at any later time: frames for one
// sector are executed in order of receipt, so the chance ends as soon as the same process has answered a later frame for that sector, or another
// owner has answered anything in a later epoch. A copy that reached a process which was neither the owner nor had applied the end of the former
// owner's term may not take effect at all (A.4.12).

// dataCopy is one delivered copy of a data command.
type dataCopy struct {
	n        uint64 // order of delivery
	first    uint64 // n of the first of those that wait with it and ask for the same: they are executed as one, in that one's place
	at       int64
	proc     int    // the process's number, unique in a run
	epoch    uint64 // of the volume as that process knew it
	eligible bool
	initMAC  aoe.MAC
	tag      uint32
	command  byte
	lba      uint64
	sectors  int
	values   []uint64 // writes
	answered bool
	again    bool  // a write of which another copy was answered: this answer may belong to that one (A.4.12), and this copy may never take effect
	closedNs int64 // forever, or when it could no longer take effect for a reason of its own

	hostLimit func() int64 // nil for AoE: the same, for a reason of its NVMe host
}

func (c *dataCopy) write() bool { return c.values != nil }

// sectorAnswer is one answered frame that touched a sector.
type sectorAnswer struct {
	proc int
	n    uint64 // in whose place it was executed
	at   int64  // of the answer
}

// place tells which process, by its number, received or sent a frame, and which volume and epoch the slot had for that process.
type server struct {
	proc  int
	vol   uint64 // 0: none
	epoch uint64
}

// volumeHistory is everything that happened to one volume. A slot may have several volumes, one after the other: a new one is all zeros, and nothing
// that was sent to the former one may show in it.
type volumeHistory struct {
	slot    membership.Slot
	vol     uint64
	ops     map[uint64][]register.Op // per sector
	touched []uint64                 // sectors in order of first use
	answers map[uint64][]sectorAnswer
	copies  []*dataCopy            // writes, in order of delivery
	byTag   map[tagKey][]*dataCopy // not answered
	like    map[likeKey]*dataCopy  // the last of those that ask for the same
	said    map[tagKey]answered    // writes answered: the last of each tag
	epochs  []epochAnswer          // first answer of each epoch
	lastErr string
	sectors uint64 // as it said last, if it grows
	control *controlHistory
	losses  lossHistory
	access  accessHistory
	moments moments
	origin  *origin // nil: it is not a clone

	nvmeBlocks   uint64 // the largest size that an NVMe host was told
	reservations reservationHistory
}

// answered is the answer to a write, and the copy that it was matched with.
type answered struct {
	at   int64
	copy *dataCopy
}

// againNs is the time for which a new owner may repeat an answer of a former one.
const againNs = 10 * second

type tagKey struct {
	mac aoe.MAC
	tag uint32
}

// likeKey identifies copies of one request, except for a write's data.
type likeKey struct {
	proc    int
	mac     aoe.MAC
	command byte
	lba     uint64
	sectors int
}

type epochAnswer struct {
	epoch uint64
	proc  int
	at    int64
}

// history is the history of all slots.
type history struct {
	slots    [][]*volumeHistory // by slot, in order of volume
	stood    bool               // the sender may believe in a lease that it has lost, because its clock stood still
	uncopied bool               // the sender does not wait for copies of the control state, which take too long
	sender   *raid.Volume       // the volume as the sender knows it
	strict   bool               // reads are right whatever the clocks do, so an answer may come out late
	// rolledBack says that a group or a machine was rolled back. The load then judges the reads.
	rolledBack bool
	forked     bool // a restore may have begun a second history
	apart      bool // and the two sides have yet to meet
	cut        bool // all before a lossyCut has been judged: see volumeHistory.restart

	n        uint64
	answered uint64
	lastNs   int64                    // of the newest answer
	identity map[string]string        // what must not change, by slot and kind
	grows    map[membership.Slot]bool // slots whose volume is made larger in this run
	exempt   exemptions
	fail     func(format string, args ...any)
}

func newHistory(slots int, fail func(string, ...any)) *history {
	return &history{fail: fail, identity: map[string]string{}, grows: map[membership.Slot]bool{},
		slots: make([][]*volumeHistory, slots)}
}

// volume returns the history of a volume at a slot, and creates it if there is none.
func (h *history) volume(slot membership.Slot, vol uint64) *volumeHistory {
	list := h.slots[position(slot)]
	for _, v := range list {
		if v.vol == vol {
			return v
		}
	}
	v := &volumeHistory{
		slot: slot, vol: vol, ops: map[uint64][]register.Op{}, answers: map[uint64][]sectorAnswer{},
		byTag: map[tagKey][]*dataCopy{}, like: map[likeKey]*dataCopy{}, said: map[tagKey]answered{}, control: newControlHistory(),
	}
	h.slots[position(slot)] = append(list, v)
	slices.SortFunc(h.slots[position(slot)], func(a, b *volumeHistory) int { return cmp.Compare(a.vol, b.vol) })
	return v
}

// The parts of a frame that the history needs. It reads the bytes itself, so that an error in the code under test cannot hide.
const (
	offFlags   = 14
	offError   = 15
	offShelf   = 16
	offSlot    = 18
	offCommand = 19
	offTag     = 20
	offATACmd  = 27
	offCount   = 26
	offLBA     = 28
	offATAData = 36

	flagResponse = 0x08
	flagError    = 0x04

	ataRead     = 0x24
	ataWrite    = 0x34
	ataRead28   = 0x20
	ataWrite28  = 0x30
	ataIdentify = 0xEC
	ataBad      = 0xA9 // BSY, DF, DRQ, ERR
)

func frameTag(b []byte) uint32 { return binary.BigEndian.Uint32(b[offTag:]) }

func frameLBA(b []byte) uint64 {
	var x uint64
	for i := 5; i >= 0; i-- {
		x = x<<8 | uint64(b[offLBA+i])
	}
	return x
}

// delivered records that a request has reached a process: its kernel has stamped it.
func (h *history) delivered(at int64, to server, eligible bool, b []byte) {
	if len(b) < 24 || frameType(b) != etherTypeAoE || b[offFlags]&flagResponse != 0 ||
		position(frameSlot(b)) >= len(h.slots) || to.vol == 0 {
		return
	}
	v := h.volume(frameSlot(b), to.vol)
	h.n++
	if b[offCommand] != 0 {
		v.control.delivered(at, to.proc, b)
		return
	}
	if len(b) < offATAData {
		return
	}
	c := &dataCopy{n: h.n, at: at, proc: to.proc, epoch: to.epoch, eligible: eligible, initMAC: frameSrc(b), tag: frameTag(b),
		command: b[offATACmd], lba: frameLBA(b), sectors: int(b[offCount]), closedNs: forever}
	if c.command == ataWrite || c.command == ataWrite28 {
		for i := range c.sectors {
			p := b[offATAData+i*sectorBytes:]
			c.values = append(c.values, readSector(p[:sectorBytes], uint64(position(v.slot)), c.lba+uint64(i)))
		}
		v.copies = append(v.copies, c)
	}
	c.first = c.n
	like := likeKey{to.proc, c.initMAC, c.command, c.lba, c.sectors}
	if last := v.like[like]; last != nil && !last.answered && slices.Equal(last.values, c.values) {
		c.first = last.first
	}
	v.like[like] = c
	k := tagKey{c.initMAC, c.tag}
	v.byTag[k] = append(v.byTag[k], c)
}

// emitted checks an answer that a process sent. readyNs is the time at which its content was complete.
func (h *history) emitted(readyNs int64, from server, b []byte) {
	if len(b) < 24 || frameType(b) != etherTypeAoE || position(frameSlot(b)) >= len(h.slots) {
		h.fail("a process sent a frame for no slot of ours: % x", b[:min(len(b), 36)])
		return
	}
	v, proc := h.volume(frameSlot(b), from.vol), from.proc
	h.answered++
	h.lastNs = readyNs
	v.sawEpoch(h, readyNs, proc, from.epoch)
	if b[offCommand] != 0 {
		v.control.emitted(h, v, readyNs, proc, b)
		return
	}
	c := v.match(h, proc, b)
	if c == nil {
		// Allowed: a new owner answers a kept write that the former one had answered just before it died or released (A.4.12).
		if a, ok := v.said[tagKey{frameDst(b), frameTag(b)}]; ok && readyNs-a.at < againNs {
			h.exempt[repeatedAnswer]++
			return
		}
		h.fail("slot %d: an answer to nothing that was delivered: tag %08x", v.slot, frameTag(b))
		return
	}
	switch {
	case b[offError] == errReserved && v.access.mayRefuse(c.initMAC, c.at, readyNs):
		c.closedNs = c.at - 1
	case b[offFlags]&flagError != 0:
		v.control.refused(h, v, v.refusedSince(h, c), readyNs, c, b[offError])
	case b[offATACmd]&ataBad != 0 && h.exempt.when(lostData, v.mayBeLost(h, c, b)):
	case b[offATACmd]&ataBad != 0:
		v.lastErr = fmt.Sprintf("ATA status %02x error %02x for command %02x lba %d", b[offATACmd], b[25], c.command, c.lba)
		h.fail("slot %d: %s", v.slot, v.lastErr)
	case c.command == ataIdentify:
		h.same(fmt.Sprintf("slot %d volume %d IDENTIFY", v.slot, v.vol), v.identified(h, b[offATAData:]))
	default:
		v.record(h, readyNs, proc, c, b)
	}
}

// match finds the copy that an answer is for: the oldest unanswered one with its tag at this process, else at any (a
// rolled-forward write is answered by the new owner). Some initiators (iPXE) give all copies one tag: of these a refusal, which is
// made at admission, is for the newest, while an older one may still be on its way to the disks.
func (v *volumeHistory) match(h *history, proc int, b []byte) *dataCopy {
	k := tagKey{frameDst(b), frameTag(b)}
	list := v.byTag[k]
	found := -1
	refused := b[offFlags]&flagError != 0
	for i, c := range list {
		if c.proc == proc {
			found = i
			if !refused {
				break
			}
		}
	}
	if found < 0 {
		for i, c := range list {
			if c.write() {
				found = i
				break
			}
		}
	}
	if found < 0 {
		return nil
	}
	c := list[found]
	v.byTag[k] = append(list[:found:found], list[found+1:]...)
	c.answered = true
	if c.write() {
		a, ok := v.said[k]
		c.again = ok && h.lastNs-a.at < againNs && a.copy.lba == c.lba && slices.Equal(a.copy.values, c.values)
		v.said[k] = answered{h.lastNs, c}
	}
	return c
}

// refusedSince returns the earliest time at which a refusal can have been made that was matched with c. A strict volume sends it only when its disks
// have confirmed the epoch, so it may be for an older copy of the tag.
func (v *volumeHistory) refusedSince(h *history, c *dataCopy) int64 {
	for _, older := range v.byTag[tagKey{c.initMAC, c.tag}] {
		if h.exempt.when(lateRefusal, h.strict && older.proc == c.proc) {
			return min(older.at, c.at)
		}
	}
	return c.at
}

func (v *volumeHistory) sawEpoch(h *history, at int64, proc int, epoch uint64) {
	if h.strict {
		return
	}
	if list := h.slots[position(v.slot)]; list[len(list)-1] != v && len(list[len(list)-1].epochs) > 0 {
		h.fail("slot %d: process %d answers for volume %d, which was deleted: volume %d has answered (B: C29)", v.slot, proc, v.vol, list[len(list)-1].vol)
	}
	if n := len(v.epochs); n > 0 {
		last := v.epochs[n-1]
		if last.epoch > epoch {
			h.fail("slot %d: answer in epoch %d after one in epoch %d (I8)", v.slot, epoch, last.epoch)
		}
		if last.epoch == epoch {
			if last.proc != proc {
				h.fail("slot %d: processes %d and %d both answer in epoch %d (I8)", v.slot, last.proc, proc, epoch)
			}
			return
		}
	}
	v.epochs = append(v.epochs, epochAnswer{epoch, proc, at})
}

// record turns an answered copy into operations on its sectors.
func (v *volumeHistory) record(h *history, at int64, proc int, c *dataCopy, b []byte) {
	read := c.command == ataRead || c.command == ataRead28
	if !read && !c.write() {
		return // flush, check power
	}
	if read && len(b) < offATAData+c.sectors*sectorBytes {
		h.fail("slot %d: a read of %d sectors answered with %d bytes", v.slot, c.sectors, len(b)-offATAData)
		return
	}
	end := at
	if v.control.excludedAt(c, at) {
		end = min(end, v.control.closedFor(c))
		if end < c.at {
			h.fail("slot %d: %x was excluded by a reservation, its %02x of lba %d delivered later was executed", v.slot, c.initMAC, c.command, c.lba)
			return
		}
	}
	if fence := v.access.fence(c.initMAC, c.at, at); fence < c.at && !c.again {
		h.fail("slot %d: %v was detached, its %02x of lba %d delivered later was executed", v.slot, c.initMAC, c.command, c.lba)
	} else if c.write() {
		end = min(end, fence)
	}
	label := fmt.Sprintf("slot %d lba %d+%d tag %08x process %d", v.slot, c.lba, c.sectors, c.tag, proc)
	for i := range c.sectors {
		lba := c.lba + uint64(i)
		op := register.Op{Start: c.at, End: end, Write: c.write(), Label: label}
		if op.Write {
			op.Value = c.values[i]
		} else {
			p := b[offATAData+i*sectorBytes:]
			op.Value = readSector(p[:sectorBytes], uint64(position(v.slot)), lba)
		}
		if !c.again {
			v.add(lba, op)
		}
		v.answers[lba] = append(v.answers[lba], sectorAnswer{proc: c.proc, n: c.first, at: at})
		if op.Write {
			v.losses.wrote(lba, h.sender)
		}
	}
}

func (v *volumeHistory) add(lba uint64, op register.Op) {
	if len(v.ops[lba]) == 0 {
		v.touched = append(v.touched, lba)
	}
	v.ops[lba] = append(v.ops[lba], op)
}

// closing returns when an unanswered copy could last take effect on a sector.
func (v *volumeHistory) closing(c *dataCopy, lba uint64) int64 {
	end := min(c.closedNs, v.control.closedFor(c), v.access.fence(c.initMAC, c.at, forever))
	if c.hostLimit != nil {
		end = min(end, c.hostLimit())
	}
	for _, a := range v.answers[lba] {
		if a.proc == c.proc && a.n > c.n {
			end = min(end, a.at)
		}
	}
	for _, e := range v.epochs {
		if e.epoch > c.epoch && e.proc != c.proc {
			end = min(end, e.at)
			break
		}
	}
	return end
}

// judge checks the history of every sector and returns the number of operations checked.
func (h *history) judge() int {
	if h.rolledBack {
		return 0
	}
	checked := 0
	if !h.cut {
		h.addOrigins()
	}
	for _, list := range h.slots {
		for _, v := range list {
			if !h.cut || v.losses.initial != nil {
				checked += v.judge(h)
			}
		}
	}
	return checked
}

// restart begins a new history, in which the sectors that are not zeros have the given values.
func (v *volumeHistory) restart(values map[uint64]uint64) {
	v.losses.initial, v.touched = values, nil
	clear(v.ops)
	for _, c := range v.copies {
		c.eligible = false
	}
}

func (v *volumeHistory) judge(h *history) int {
	checked := 0
	for _, c := range v.copies {
		if c.answered && !c.again || !c.eligible {
			continue
		}
		for i, value := range c.values {
			lba := c.lba + uint64(i)
			end := v.closing(c, lba)
			if end < c.at {
				continue
			}
			v.add(lba, register.Op{Start: c.at, End: end, Optional: true, Write: true, Value: value,
				Label: fmt.Sprintf("slot %d lba %d tag %08x process %d", v.slot, lba, c.tag, c.proc)})
		}
	}
	if !h.cut { // afterwards, the copier and moment.saw judge the snapshots
		v.addMoments(h)
	}
	h.exempt[oldData] += len(v.losses.backs)
	for _, lba := range v.touched {
		v.ops[lba] = v.losses.old(v.ops[lba])
		checked += len(v.ops[lba])
		if why := linearize(v.losses.initial[lba], v.ops[lba]); why != "" {
			h.fail("slot %d volume %d sector %d is not linearizable: %s", v.slot, v.vol, lba, why)
			return checked
		}
	}
	v.control.judge(h, v)
	return checked
}

// identified checks what a volume has reported about itself. Its size may grow while an operator makes it larger, but never falls.
func (v *volumeHistory) identified(h *history, b []byte) string {
	b = slices.Clone(b)
	clear(b[2*129 : 2*130]) // the first rollback makes a volume tell its features, and each one counts (aoe.Features)
	clear(b[2*131 : 2*133])
	if !h.grows[v.slot] {
		return string(b)
	}
	sectors := binary.LittleEndian.Uint64(b[200:])
	if sectors < v.sectors && !h.exempt.when(stoppedClock, h.stood) {
		h.fail("slot %d volume %d has shrunk from %d to %d sectors", v.slot, v.vol, v.sectors, sectors)
	}
	v.sectors = sectors
	clear(b[120:124])
	clear(b[200:208])
	return string(b)
}

// same reports a change of something that an initiator must always find as it was (docs/dev/architecture.md, what must always hold, 7).
func (h *history) same(what, value string) {
	old, ok := h.identity[what]
	if !ok {
		h.identity[what] = value
		return
	}
	if old != value {
		h.fail("%s changed:\n  was % x\n  is  % x", what, old, value)
	}
}
