package front

import (
	"fmt"

	"clade/aoe"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/rule"
)

// token is an initiator's request in progress.
type token struct {
	v        *Volume // nil: free
	epoch    raid.Epoch
	kind     aoe.ActionKind
	path     uint8
	rxNs     int64
	newestNs int64 // receive time of its newest frame, as are path and header: see repeats
	header   aoe.ATAHeader
	seen     raid.Seq        // ActionRead: what was committed when it was admitted
	before   []sentBefore    // older frames: see repeats
	ctl      *pendingControl // ActionControl
	reply    []byte          // ActionReply: what is sent when the disks have confirmed the epoch
	next     int             // free list
}

// tokenTable holds the requests in progress. Its rows are reused.
type tokenTable struct {
	rows []token
	free int // index+1 of the first free row, 0: none
	tags tagTable
}

func (t *tokenTable) take() int {
	if t.free == 0 {
		t.rows = append(t.rows, token{})
		return len(t.rows) - 1
	}
	i := t.free - 1
	t.free = t.rows[i].next
	return i
}

func (t *tokenTable) give(i int) {
	t.rows[i] = token{next: t.free}
	t.free = i + 1
}

// release frees the requests of an owner that is gone.
func (t *tokenTable) release(v *Volume) {
	for i := range t.rows {
		if x := t.rows[i].v; x == v || x != nil && x.shown.of == v {
			t.give(i)
		}
	}
}

// submit passes a read, write, verify or flush to the owner.
func (fr *Front) submit(v *Volume, r *aoe.Request, f *SANFrame, act *aoe.Action) {
	if !v.admitting(act.Kind == aoe.ActionRead || act.Kind == aoe.ActionVerify || act.Kind == aoe.ActionFind) {
		fr.Stats.DropClosed++
		return
	}
	if fr.Clients.tagsOfPlan9(v, r.Src) && fr.strays.stray(v, r, act, fr.now) {
		fr.Stats.DropOther++
		return
	}
	newest := fr.tokens.tags.of((*aoe.ATAHeader)(f.Data))
	if fr.repeats(*newest, v, f, act) {
		fr.Stats.Repeats++
		fr.Clients.slots.at(v.Conf.Slot).resent(r.Src)
		return
	}
	if mine := v.queued[r.Src]; mine >= v.framesMax() || mine >= int(v.target.Identity.BufCount) && v.Owner.Crowded() {
		fr.Stats.DropInitiator++
		return
	}
	v.queued[r.Src]++
	fr.cache.use(fr.now, v)
	i := fr.tokens.take()
	*newest = i + 1
	t := &fr.tokens.rows[i]
	t.v, t.epoch, t.kind, t.path = v, v.Epoch, act.Kind, uint8(f.Path)
	t.rxNs, t.newestNs, t.header = f.RxNs, f.RxNs, aoe.ATAHeader(f.Data)
	io := raid.IO{Token: uint64(i), Offset: act.LBA * raid.SectorBytes, Bytes: act.Sectors * raid.SectorBytes}
	switch act.Kind {
	case aoe.ActionFlush:
		fr.Stats.Flushes++
		v.Barrier(uint64(i))
	case aoe.ActionFind:
		v.find(io.Token, io.Offset)
	case aoe.ActionWrite:
		fr.Stats.Writes++
		fr.Stats.WriteBytes += uint64(io.Bytes)
		v.counters(act.Kind).Admit(io.Bytes)
		io.Data = act.Data
		io.Req = raid.ReqHeader{Path: t.path, AgeUs: uint32((fr.now - f.RxNs) / 1000), Header: t.header}
		v.Write(&io, aoe.Allocates(&io.Req.Header))
	default:
		fr.Stats.Reads++
		fr.Stats.ReadBytes += uint64(io.Bytes)
		v.counters(act.Kind).Admit(io.Bytes)
		t.seen = v.Owner.Committed()
		v.read(&io)
	}
}

// errorRegisters holds the ATA error for each way in which a request can fail.
var errorRegisters = map[raid.DoneKind]uint8{
	raid.DoneUnreadable:     aoe.ErrRegUNC,
	blockmap.DoneNoSpace:    aoe.ErrRegNoSpace,
	blockmap.DoneIncomplete: aoe.ErrRegIncomplete,
}

// finish answers a request that the owner has completed, or drops it.
func (fr *Front) finish(v *Volume, c raid.Completion) {
	i := int(c.Token)
	if i < len(fr.tokens.rows) && fr.tokens.rows[i].v != nil && fr.tokens.rows[i].v.shown.of == v {
		v = fr.tokens.rows[i].v
	}
	if i >= len(fr.tokens.rows) || fr.tokens.rows[i].v != v {
		panic(fmt.Sprintf("front: volume %d ended token %d, which it does not have", v.ID, i))
	}
	t := fr.tokens.rows[i]
	fr.tokens.give(i)
	if t.ctl != nil {
		// an operator waits for the answer, and has no tags that could be reused
		fr.controlSettled(v, t.ctl, c.Kind == raid.DoneBarrier || c.Kind == raid.DoneMuted && t.ctl.admin != nil)
		return
	}
	src := aoe.MAC(t.header[6:12])
	v.queued[src]--
	if v.queued[src] <= 0 {
		delete(v.queued, src)
	}
	if t.reply != nil {
		if c.Kind == raid.DoneRead {
			fr.answerDirectly(v, t.header[19], int(t.path), t.reply)
		}
		return
	}
	status, errReg := uint8(aoe.StatusReady), uint8(0)
	var payload [][]byte
	switch c.Kind {
	case raid.DoneDropped, raid.DoneMuted:
		return
	case raid.DoneWrite:
		if rule.Off("L11") && fr.now-t.rxNs > IntakeAgeNs {
			return
		}
	case raid.DoneUnreadable, blockmap.DoneNoSpace, blockmap.DoneIncomplete:
		if fr.heedless.has(src, fr.now) {
			return
		}
		status, errReg = aoe.StatusError, errorRegisters[c.Kind]
	case raid.DoneRead:
		if t.kind == aoe.ActionRead || t.kind == aoe.ActionFind {
			payload = fr.tx.payload(c.Data)
		}
	}
	reply := func(path uint8, h *aoe.ATAHeader, counted aoe.ActionKind) {
		head := aoe.AppendATAReply(fr.tx.header(aoe.FrameBytesMin), h, v.self(int(path), aoe.MAC(h[0:6])),
			&v.target.Identity, status, errReg,
			payload != nil)
		frame := TxFrame{Path: int(path), Header: head, Payload: payload}
		fr.tx.stage(answer{v: v, counted: counted, rxNs: t.rxNs, frame: frame})
	}
	reply(t.path, &t.header, t.kind)
	for i := range t.before {
		if c := &t.before[i]; fr.now-c.rxNs <= IntakeAgeNs {
			reply(c.path, &c.header, 0)
		}
	}
}

// writtenBy returns the bytes of a volume that a write changes, judged by its header.
func writtenBy(h *raid.ReqHeader) (off uint64, bytes int) {
	lba, sectors := aoe.WrittenBy(&h.Header)
	return lba * raid.SectorBytes, sectors * raid.SectorBytes
}

// Forwarded answers a write of the previous epoch that the takeover kept, if this node itself
// received its Prepare shortly before, at atNs. So the initiator need not wait for its time-out
// (A.4.12).
func (fr *Front) Forwarded(v *Volume, f raid.RolledForward, atNs int64) {
	if int64(f.Req.AgeUs)*1000+fr.now-atNs > IntakeAgeNs && !rule.Off("C31_LATE") || int(f.Req.Path) >= len(v.macs) {
		return
	}
	fr.Stats.RolledForward++
	h := aoe.AppendATAReply(nil, &f.Req.Header, v.self(int(f.Req.Path), aoe.MAC(f.Req.Header[0:6])), &v.target.Identity,
		aoe.StatusReady, 0, false)
	fr.tx.stage(answer{v: v, frame: TxFrame{Path: int(f.Req.Path), Header: h}})
}
