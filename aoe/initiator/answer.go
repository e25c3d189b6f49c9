package initiator

import "clade/aoe"

// ataReply matches an answer to a data command by its tag alone: neither the
// source MAC nor the interface has to be the one asked, as in the driver.
func (d *Device) ataReply(nowNs int64, r *reply) {
	if r.Failed && d.dropError(r) {
		return
	}
	c := d.flight.find(r.tag)
	late := c == nil
	if late {
		if c = d.findWaiting(r.tag); c == nil {
			d.unexpected(nowNs, r.tag)
			return
		}
	}
	if !r.Failed && (len(r.body) < aoe.ATAHeaderBytes-aoe.HeaderBytes || !d.answers(c, r)) {
		d.stats.Ignored++
		return
	}
	d.stats.Answers++
	if d.cfg.Mode != ModeIPXE {
		d.rtt.sample(nowNs - c.sentNs)
	}
	d.noteAnswer(c.path, late)
	d.noteWriteLatency(nowNs, c)
	if c.probe {
		d.probeAnswered(c)
		return
	}
	op := c.op
	if err := d.judge(c, r); err != nil {
		d.finish(nowNs, op, err)
		return
	}
	if c.kind == OpIdentify && d.cfg.LinuxTiming {
		d.rtt.reset() // the driver forgets its estimate at each IDENTIFY
	}
	d.takeOut(c)
	d.recycle(c)
	if op.left--; op.left == 0 && op.wholeCut() {
		d.finish(nowNs, op, nil)
	}
}

// answers reports whether an answer with a command's tag is for that command. Two processes of a host may send from the same MAC, and both get all answers, so
// one could take the other's data for its own. Targets usually return the command's LBA; once this one has done so, an answer with another LBA is not ours.
func (d *Device) answers(c *command, r *reply) bool {
	if c.kind == OpFlush || c.kind == OpIdentify || r.body[3]&ataStatusBad != 0 { // errors may name the bad sector
		return true
	}
	a, _ := aoe.ParseATA(r.Frame) // long enough, as its body is
	if a.LBA != c.lba {
		return !d.echoes
	}
	d.echoes = d.echoes || a.LBA != 0
	return true
}

// judge says whether an answer ends its operation badly; the data of a read is
// taken over.
func (d *Device) judge(c *command, r *reply) error {
	if r.Failed {
		return &ProtocolError{Shelf: d.cfg.Shelf, Slot: d.cfg.Slot, Code: r.Error}
	}
	if status := r.body[3]; status&ataStatusBad != 0 {
		return &ATAError{Shelf: d.cfg.Shelf, Slot: d.cfg.Slot, LBA: c.lba, Sectors: c.sectors,
			Write: c.kind == OpWrite || c.kind == OpZero, Status: status, Err: r.body[1]}
	}
	if c.kind == OpRead || c.kind == OpIdentify || c.kind == OpFind || c.kind == OpFindBlank {
		data := r.body[aoe.ATAHeaderBytes-aoe.HeaderBytes:]
		if len(data) < len(c.data) {
			return ErrRunt
		}
		copy(c.data, data)
	}
	return nil
}

// dropError reports whether an answer with the error flag is treated as lost: the driver does so with all, other modes except iPXE with
// "unavailable".
func (d *Device) dropError(r *reply) bool {
	d.stats.AoEErrors++
	return d.cfg.IgnoreErrors || r.Error == codeUnavailable && d.cfg.Mode != ModeIPXE
}

// findWaiting finds a command that timed out and has not been sent again yet: an answer to its last copy still counts.
func (d *Device) findWaiting(tag uint32) *command {
	for _, c := range d.resend {
		if c.tag == tag {
			return c
		}
	}
	return nil
}

// takeOut removes a command from where it is: in flight or waiting.
func (d *Device) takeOut(c *command) {
	if d.flight.find(c.tag) == c {
		d.land(c)
		return
	}
	for i, w := range d.resend {
		if w == c {
			d.resend = append(d.resend[:i], d.resend[i+1:]...)
			return
		}
	}
}

// unexpected counts an answer to a superseded tag. Its age, from the clock in
// the low half of the tag, still tells how slow the target is.
func (d *Device) unexpected(nowNs int64, tag uint32) {
	d.stats.Unexpected++
	if d.cfg.Mode == ModeIPXE || tag&userTag != d.userBit() {
		return
	}
	ageMs := int64(uint16(nowNs/millisecond) - uint16(tag))
	if ageMs < 30_000 { // beyond, the 16 bits may have wrapped
		d.rtt.sample(ageMs * millisecond)
	}
}

// controlReply matches the answer to a config, mask or reserve command.
func (d *Device) controlReply(nowNs int64, r *reply, kind OpKind) {
	for i, c := range d.controls {
		if c.tag != r.tag || c.kind != kind || c.copies == 0 {
			continue
		}
		if r.Failed && r.Error == codeUnavailable {
			d.stats.AoEErrors++
			return
		}
		d.stats.Answers++
		op := c.op
		op.Reply = append([]byte(nil), r.body...)
		var err error
		if r.Failed {
			d.stats.AoEErrors++
			err = &ProtocolError{Shelf: d.cfg.Shelf, Slot: d.cfg.Slot, Code: r.Error}
		}
		d.controls = append(d.controls[:i], d.controls[i+1:]...)
		d.recycle(c)
		op.left = 0
		d.finish(nowNs, op, err)
		return
	}
	if r.Command != aoe.CommandConfig { // config answers come unasked too: beacons
		d.stats.Unexpected++
	}
}

// probeAnswered lowers the taint of a path by one, as the driver does; the probe
// goes on until none is left.
func (d *Device) probeAnswered(c *command) {
	p := c.path
	if p.taint > 0 {
		p.taint--
	}
	p.probing = false
	d.takeOut(c)
	d.recycle(c)
}
