package sim

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"clade/aoe"
	"clade/aoe/initiator/load/register"
)

// Control requests (config string, reservation) are operations on two more registers of a volume. A request and its retransmissions, which have the
// same tag, are ONE operation: its first answer holds for all of them. Data commands are operations on the reservation as well: an answer to one
// proves that the reservation admitted the initiator.

const (
	cmdConfig  = 1
	cmdMask    = 2
	cmdReserve = 3

	errConfigPresent = 4
	errReserved      = 6
)

// interned turns strings into register values; the empty string is 0.
type interned struct {
	ids   map[string]uint64
	names []string
}

func newInterned() *interned { return &interned{ids: map[string]uint64{"": 0}, names: []string{""}} }

func (n *interned) id(s string) uint64 {
	id, ok := n.ids[s]
	if !ok {
		id = uint64(len(n.names))
		n.ids[s] = id
		n.names = append(n.names, s)
	}
	return id
}

// controlRequest is one logical request.
type controlRequest struct {
	mac      aoe.MAC
	tag      uint32
	body     string
	command  byte
	sub      byte // CCmd, RCmd
	text     string
	startNs  int64
	waiting  []controlCopy
	copies   int // delivered
	answered bool
	firstNs  int64
	won      bool
	changes  bool // may change the state
	lapsed   bool // it was answered, and the cluster may have forgotten it since
	uncopied bool // it was answered before enough disks had a copy of the control state with it
}

type controlCopy struct {
	at   int64
	proc int
}

type controlHistory struct {
	foundedNs int64 // when the cluster was last founded anew; 0: never

	requests  []*controlRequest
	byKey     map[string]*controlRequest
	strings   *interned
	lists     *interned
	config    []register.Op
	reserve   []register.Op
	reserved  bool // any reservation was ever asked for
	data      []register.Op
	masks     *interned
	mask      []register.Op
	maskAsked bool // any edit was ever asked for
	operator  []*register.Op
}

func newControlHistory() *controlHistory {
	return &controlHistory{byKey: map[string]*controlRequest{}, strings: newInterned(), lists: newInterned(), masks: newInterned()}
}

// requestBody returns what identifies a request besides MAC and tag, its sub-command and its argument.
func requestBody(b []byte) (body string, sub byte, text string) {
	switch b[offCommand] {
	case cmdConfig:
		if len(b) < 32 {
			return string(b[24:]), 0xff, ""
		}
		n := min(int(binary.BigEndian.Uint16(b[30:])), len(b)-32)
		return string(b[29 : 32+n]), b[29] & 0x0f, string(b[32 : 32+n])
	case cmdMask:
		return maskBody(b)
	case cmdReserve:
		if len(b) < 26 {
			return string(b[24:]), 0xff, ""
		}
		n := min(int(b[25])*6, len(b)-26)
		return string(b[24 : 26+n]), b[24], string(b[26 : 26+n])
	}
	return string(b[24:]), 0xff, ""
}

func (c *controlHistory) delivered(at int64, proc int, b []byte) {
	body, sub, text := requestBody(b)
	mac, tag := frameSrc(b), frameTag(b)
	key := fmt.Sprintf("%x %08x %d %x", mac, tag, b[offCommand], body)
	if b[offCommand] == cmdConfig && sub <= 2 || b[offCommand] == cmdReserve && sub == 0 || b[offCommand] == cmdMask && sub == 0 {
		key = fmt.Sprintf("%x %08x %d", mac, tag, b[offCommand]) // a read is known by its tag alone; it changes nothing
	}
	r := c.byKey[key]
	if r == nil || !r.changes && len(r.waiting) == 0 {
		r = &controlRequest{mac: mac, tag: tag, body: body, command: b[offCommand], sub: sub, text: text, startNs: at}
		r.changes = r.command == cmdMask && sub == maskEdit || r.command == cmdConfig && (sub == 3 || sub == 4) || r.command == cmdReserve && (sub == 1 || sub == 2)
		c.byKey[key] = r
		c.requests = append(c.requests, r)
	}
	c.maskAsked = c.maskAsked || r.command == cmdMask && r.changes
	c.reserved = c.reserved || r.command == cmdReserve && r.changes
	r.copies++
	r.waiting = append(r.waiting, controlCopy{at, proc})
}

// emitted checks an answer to a control request, or an announcement.
func (c *controlHistory) emitted(h *history, v *volumeHistory, at int64, proc int, b []byte) {
	body, _, text := requestBody(b)
	switch b[offCommand] {
	case cmdConfig:
		if len(b) < 32 {
			h.fail("slot %d: config answer of %d bytes", v.slot, len(b))
			return
		}
		h.same(fmt.Sprintf("slot %d volume %d buffer count, firmware word, sector count", v.slot, v.vol), string(b[24:29]))
		if frameDst(b) == broadcastMAC {
			c.readConfig(h, register.Op{Start: at, End: at, Value: c.strings.id(text), Label: "announcement"})
			return
		}
	}
	r, copyAt, ok := c.match(proc, b, body)
	if !ok {
		if b[offCommand] == cmdConfig { // an announcement to one initiator
			c.readConfig(h, register.Op{Start: at, End: at, Value: c.strings.id(text), Label: "announcement"})
			return
		}
		h.fail("slot %d: answer to a control request that was not delivered: tag %08x", v.slot, frameTag(b))
		return
	}
	if b[offError] == errReserved && v.access.mayRefuse(r.mac, copyAt, at) {
		return
	}
	if r.changes && b[offFlags]&flagError == 0 && v.access.fence(r.mac, r.startNs, at) < r.startNs {
		h.fail("slot %d: %x was detached, its control request with tag %08x delivered later was executed", v.slot, r.mac, r.tag)
	}
	if b[offCommand] == cmdMask {
		c.maskAnswer(h, v, r, copyAt, at, b, text)
		return
	}
	c.answer(h, v, r, copyAt, at, b, text)
}

// match finds the request that an answer is for, and removes the oldest copy of it that waits at this process.
func (c *controlHistory) match(proc int, b []byte, body string) (*controlRequest, int64, bool) {
	mac, tag := frameDst(b), frameTag(b)
	for i := len(c.requests) - 1; i >= 0; i-- {
		r := c.requests[i]
		if r.mac != mac || r.tag != tag || r.command != b[offCommand] || len(r.waiting) == 0 {
			continue
		}
		if len(r.body) > 0 && r.command == cmdConfig && r.body[0]&0x0f != body[0]&0x0f {
			continue
		}
		for j, w := range r.waiting {
			if w.proc == proc {
				r.waiting = slices.Delete(r.waiting, j, j+1)
				return r, w.at, true
			}
		}
	}
	return nil, 0, false
}

// readConfig records an answer that tells the config string. A machine whose clock stood still believes in its lease for a while, so it may tell an
// old one: strict volumes ask the disks before they answer reads of data, but not before they tell this. Such runs do not check it.
func (c *controlHistory) readConfig(h *history, op register.Op) {
	if !h.exempt.when(stoppedClock, h.stood) {
		c.config = append(c.config, op)
	}
}

// registerOf returns the register of the command config or reserve: its values, and the operations on it.
func (c *controlHistory) registerOf(command byte) (values *interned, ops *[]register.Op) {
	if command == cmdConfig {
		return c.strings, &c.config
	}
	return c.lists, &c.reserve
}

// condition returns what the register must contain for a request to succeed; nil: the request succeeds always.
func (c *controlHistory) condition(r *controlRequest) func(uint64) bool {
	switch {
	case r.command == cmdConfig && r.sub == 3:
		mine := c.strings.id(r.text)
		return func(s uint64) bool { return s == 0 || s == mine }
	case r.command == cmdReserve && r.sub == 1:
		mac := r.mac
		return func(s uint64) bool { return c.admits(s, mac) }
	}
	return nil
}

// answer checks the answer to a request for the config string or the reservation.
func (c *controlHistory) answer(h *history, v *volumeHistory, r *controlRequest, copyAt, at int64, b []byte, text string) {
	failed := b[offFlags]&flagError != 0
	form, refusal := "reserve rcmd %d by %x tag %08x %x -> error %v %x", byte(errReserved)
	if r.command == cmdConfig {
		form, refusal = "config ccmd %d by %x tag %08x %q -> error %v %q", errConfigPresent
	}
	label := fmt.Sprintf(form, r.sub, r.mac[5], r.tag, r.text, failed, text)
	values, ops := c.registerOf(r.command)
	now := values.id(text)
	if failed && b[offError] != refusal {
		h.fail("slot %d: %s: error %d", v.slot, label, b[offError])
		return
	}
	if !r.changes {
		if op := (register.Op{Start: copyAt, End: at, Value: now, Label: label}); r.command == cmdConfig {
			c.readConfig(h, op)
		} else {
			*ops = append(*ops, op)
		}
		return
	}
	mine := values.id(r.text)
	switch {
	case !r.answered && !failed:
		*ops = append(*ops, register.Op{Start: r.startNs, End: at, Write: true, Value: mine, Pre: c.condition(r), Label: label})
	case !failed && !r.won:
		h.fail("slot %d: %s: told that it won after it was told that it lost", v.slot, label)
	case !failed:
		*ops = append(*ops, register.Op{Start: copyAt, End: at, Value: mine, Label: label + " (again)"})
	default:
		*ops = append(*ops, register.Op{Start: r.startNs, End: at, Value: now, Label: label})
		if !r.answered && r.copies > 1 && (now != mine || r.command == cmdReserve) { // the list in an answer may be newer than its refusal
			h.exempt[formerCopy]++
			*ops = append(*ops, c.earlier(r, mine, at, label))
		}
	}
	if !r.answered {
		r.answered, r.firstNs, r.won = true, at, !failed
		r.uncopied = h.exempt.when(settingWithoutBackup, h.uncopied)
	}
}

// earlier is the possible effect of a former copy of a request whose answer got lost: it succeeded, another request has changed the state since, and
// a later copy is therefore answered with the present state (B: C20).
func (c *controlHistory) earlier(r *controlRequest, mine uint64, at int64, label string) register.Op {
	return register.Op{Start: r.startNs, End: at, Write: true, Optional: true, Value: mine, Pre: c.condition(r), Label: label + " (a former copy)"}
}

// admits reports whether a list of MACs admits one of them.
func (c *controlHistory) admits(list uint64, mac aoe.MAC) bool {
	s := c.lists.names[list]
	for i := 0; i+6 <= len(s); i += 6 {
		if bytes.Equal([]byte(s[i:i+6]), mac[:]) {
			return true
		}
	}
	return len(s) == 0
}

// refused checks an AoE error in the answer to a data command: only a reservation causes one.
func (c *controlHistory) refused(h *history, v *volumeHistory, since, at int64, d *dataCopy, code byte) {
	if code != errReserved {
		h.fail("slot %d: AoE error %d to command %02x", v.slot, code, d.command)
		return
	}
	mac := d.initMAC
	d.closedNs = d.at - 1
	c.reserve = append(c.reserve, register.Op{Start: since, End: at, Pre: func(s uint64) bool { return !c.admits(s, mac) },
		Label: fmt.Sprintf("command %02x of %x refused", d.command, mac[5])})
}

// excludedAt reports whether a reservation that was answered before the time at excludes the copy's initiator.
func (c *controlHistory) excludedAt(d *dataCopy, at int64) bool {
	c.masked(d.initMAC, d.at, at, d.command)
	if c.reserved {
		c.executed(d, at)
	}
	return c.closedFor(d) < at
}

// executed notes that the reservation must have admitted a copy's initiator before its answer. Of
// the copies that are answered simultaneously, the last to arrive demands the most, and stands for
// all. A throttled host may have more of them than the checker can hold open.
func (c *controlHistory) executed(d *dataCopy, at int64) {
	mac := d.initMAC
	op := register.Op{Start: d.at, End: at, Pre: func(s uint64) bool { return c.admits(s, mac) },
		Label: fmt.Sprintf("command %02x of %x executed", d.command, mac)}
	for i := len(c.data) - 1; i >= 0 && c.data[i].End == at; i-- {
		if c.data[i].Label == op.Label {
			c.data[i].Start = max(c.data[i].Start, op.Start)
			return
		}
	}
	c.data = append(c.data, op)
}

// closedFor returns the time of the first answer to a reservation that excludes a copy's initiator, after which the copy can no longer take effect;
// or forever. If a later request may admit the initiator again, the copy may have waited for that, and nothing is concluded.
func (c *controlHistory) closedFor(d *dataCopy) int64 {
	if !c.reserved || !d.write() {
		return forever
	}
	end := forever
	for _, r := range c.requests {
		if r.command != cmdReserve || !r.changes || !r.won || r.lapsed || r.firstNs < d.at || c.admits(c.lists.id(r.text), d.initMAC) {
			continue
		}
		reopened := false
		for _, o := range c.requests {
			if o != r && o.command == cmdReserve && o.changes && (!o.answered || o.firstNs > r.startNs) && c.admits(c.lists.id(o.text), d.initMAC) {
				reopened = true
			}
		}
		if !reopened {
			end = min(end, r.firstNs)
		}
	}
	return end
}

func (c *controlHistory) judge(h *history, v *volumeHistory) {
	for _, r := range c.requests {
		if !r.changes || r.answered || r.command == cmdMask {
			continue
		}
		values, ops := c.registerOf(r.command)
		*ops = append(*ops, register.Op{Start: r.startNs, End: forever, Optional: true, Write: true, Value: values.id(r.text), Pre: c.condition(r),
			Label: fmt.Sprintf("command %d sub %d by %x tag %08x %q never answered", r.command, r.sub, r.mac[5], r.tag, r.text)})
	}
	c.judgeMask(h, v)
	if why := linearize(0, c.config); why != "" {
		h.fail("slot %d: config string is not linearizable: %s\n    strings: %q", v.slot, why, c.strings.names)
	}
	if why := linearize(0, append(slices.Clone(c.reserve), c.data...)); why != "" {
		h.fail("slot %d: reservation is not linearizable: %s\n    lists: %x", v.slot, why, c.lists.names)
	}
}
