package front

import (
	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/raid"
)

// frameHandle is the reply handle of an AoE request: the frames that wait for its answer.
type frameHandle struct {
	header  aoe.ATAHeader // of the newest frame
	path    uint8
	partial bool         // the frame is full, so the host's request may continue in the next one
	bytes   int          // length of the frame; 0: the request did not come in one
	before  []sentBefore // older frames: see repeats
}

func (r *Request) framed() bool { return r.frame.bytes != 0 }

// setFrame makes an empty request that of a frame, which the volume's target has decoded as act.
func (r *Request) setFrame(v *Volume, f *SANFrame, act *aoe.Action) {
	const smallSectors = 2 // of a full frame at MTU 1500
	r.frame.header = aoe.ATAHeader(f.Data)
	r.frame.path = uint8(f.Path)
	r.frame.partial = act.Sectors >= int(v.target.Identity.SectorCount) || act.Sectors == smallSectors
	r.frame.bytes = len(f.Data)
	r.rxNs = f.RxNs
	r.Host = HostAt(aoe.MAC(f.Data[6:12]))
	r.Op = Op(act.Kind)
	r.Offset, r.Bytes = act.LBA*raid.SectorBytes, act.Sectors*raid.SectorBytes
	r.Data = act.Data
	r.Zeros = len(act.Data) > len(f.Data)
	r.Allocate = aoe.Allocates(&r.frame.header)
}

// absorbs reports whether a frame must not be executed, because it is a stray write or repeats a
// request in progress.
func (fr *Front) absorbs(v *Volume, r *Request) bool {
	if fr.Clients.tagsOfPlan9(v, r.Host.mac()) && fr.strays.stray(v, r, fr.now) {
		fr.Stats.DropOther++
		return true
	}
	return fr.repeats(v, r)
}

// errorRegisters holds the ATA error for each way in which an admitted request can fail.
var errorRegisters = map[hostio.Status]uint8{
	hostio.Unreadable: aoe.ErrRegUNC,
	hostio.NoSpace:    aoe.ErrRegNoSpace,
	hostio.Incomplete: aoe.ErrRegIncomplete,
}

// answerFrames answers the newest frame of a request that has ended, and its recent earlier ones.
func (fr *Front) answerFrames(t *token, outcome hostio.Status, data [][]byte) {
	const command = 19
	v := t.v
	status, errReg := uint8(aoe.StatusReady), uint8(0)
	var payload [][]byte
	switch {
	case outcome == hostio.Dropped:
		return
	case t.reply != nil:
		if outcome == hostio.Done {
			fr.answerDirectly(v, t.frame.header[command], int(t.frame.path), t.reply)
		}
		return
	case outcome != hostio.Done:
		if fr.heedless.has(t.Host.mac(), fr.now) {
			return
		}
		status, errReg = aoe.StatusError, errorRegisters[outcome]
	case t.Op == OpRead || t.Op == OpFind:
		payload = fr.tx.payload(data)
	}
	reply := func(path uint8, h *aoe.ATAHeader, counted Op) {
		head := aoe.AppendATAReply(fr.tx.header(aoe.FrameBytesMin), h, v.self(int(path), aoe.MAC(h[0:6])),
			&v.target.Identity, status, errReg, payload != nil)
		frame := TxFrame{Path: int(path), Header: head, Payload: payload}
		fr.tx.stage(answer{v: v, counted: counted, rxNs: t.admittedNs, frame: frame})
	}
	reply(t.frame.path, &t.frame.header, t.Op)
	for i := range t.frame.before {
		if c := &t.frame.before[i]; fr.now-c.rxNs <= IntakeAgeNs {
			reply(c.path, &c.header, 0)
		}
	}
}

// journalHeader returns the ATA header that the journal stores with a write. The next owner learns
// the range from it, and answers the frame if there was one.
func (r *Request) journalHeader(nowNs int64) raid.ReqHeader {
	if r.framed() {
		return raid.ReqHeader{Path: r.frame.path, AgeUs: uint32((nowNs - r.rxNs) / 1000), Header: r.frame.header}
	}
	h := raid.ReqHeader{Path: raid.NoPath}
	aoe.AppendATARequest(h.Header[:0], aoe.Header{}, aoe.ATA{AFlags: aoe.AFlagExtended, Command: aoe.ATAWriteExt,
		LBA: r.Offset / raid.SectorBytes, Sectors: uint8(r.Bytes / raid.SectorBytes)})
	return h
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
	if int64(f.Req.AgeUs)*1000+fr.now-atNs > IntakeAgeNs || int(f.Req.Path) >= len(v.macs) {
		return
	}
	fr.Stats.RolledForward++
	h := aoe.AppendATAReply(nil, &f.Req.Header, v.self(int(f.Req.Path), aoe.MAC(f.Req.Header[0:6])), &v.target.Identity,
		aoe.StatusReady, 0, false)
	fr.tx.stage(answer{v: v, frame: TxFrame{Path: int(f.Req.Path), Header: h}})
}
