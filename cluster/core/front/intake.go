package front

import (
	"clade/aoe"
	"clade/cluster/core/sanpaths"
	"clade/membership"
	"clade/raid"
)

// earlyFrame is a frame that waits for the takeover to end.
type earlyFrame struct {
	path uint8
	rxNs int64
	data []byte
}

// earlyMax bounds the early frames of one volume, earlyEachMax those of one initiator, whose
// windows for all MACs could fill it.
const (
	earlyMax     = 256
	earlyEachMax = earlyMax / 4
)

// SANFrame is a frame received on a SAN path.
type SANFrame struct {
	Path int    // index of the SAN interface, the same on all nodes
	RxNs int64  // kernel receive time, CLOCK_BOOTTIME
	Data []byte // valid during the call only
}

// Kind is what a frame is to a Front.
type Kind uint8

// Kinds of frames.
const (
	Old      Kind = iota + 1 // it has waited for too long
	FromHost                 // an initiator's
	Other                    // another target's, or no AoE
)

// Frame takes a frame. Frames older than 100 ms have waited through a pause. Their initiator has
// sent them again, and a late answer would distort its round-trip estimate (A.4.1).
func (fr *Front) Frame(f *SANFrame) Kind {
	if f.RxNs < fr.doubt.notBefore {
		fr.Stats.DropOld++
		return Old
	}
	var r aoe.Request
	err := aoe.ParseRequest(f.Data, &r)
	if fr.now-f.RxNs > IntakeAgeNs {
		if err != nil || !fr.joins(fr.slots.addressed(&fr.Known.Addresses, &r), &r, f) {
			fr.Stats.DropOld++
		}
		return Old
	}
	if err != nil {
		fr.ownMACSeen(f)
		fr.Stats.DropOther++
		return Other
	}
	if sanpaths.Seeks(&r) {
		return Old
	}
	if r.Command == aoe.CommandOccupant {
		tellOccupant(fr, &r, f)
		return FromHost
	}
	if r.Slot != aoe.SlotWildcard && r.Shelf == aoe.ShelfWildcard {
		for shelf := range len(fr.Known.Addresses.Shelves.Further) + 1 {
			fr.frameFor(fr.slots.get(membership.SlotOn(shelf, r.Slot)), &r, f)
		}
		return FromHost
	}
	if r.Slot != aoe.SlotWildcard {
		fr.frameFor(fr.slots.addressed(&fr.Known.Addresses, &r), &r, f)
		return FromHost
	}
	fr.heedless.asked(&r, fr.now)
	fr.Clients.heard(r.Src, fr.now)
	for _, v := range fr.vols {
		fr.frameFor(v, &r, f)
	}
	return FromHost
}

// FromOwnHost reports whether a frame comes from the machine that the node runs on, whose ports
// have the MACs in own. It has crossed no cable, so it says nothing of the SAN.
func FromOwnHost(own []aoe.MAC, f *SANFrame) bool {
	return len(f.Data) >= 12 && isOwnPort(own, f.Path, aoe.MAC(f.Data[6:12]))
}

func isOwnPort(own []aoe.MAC, path int, mac aoe.MAC) bool {
	return path >= 0 && path < len(own) && own[path] == mac
}

// frameFor hands a frame to a volume if it is addressed to it and the volume is owned here. v may
// be nil.
func (fr *Front) frameFor(v *Volume, r *aoe.Request, f *SANFrame) {
	if v == nil || !r.Matches(v.target.Identity.Shelf, v.target.Identity.Slot) {
		return
	}
	if !fr.order.admits(v.ID, r, f) {
		fr.Stats.DropOld++
		return
	}
	if fr.forward(v, r, f) || v.Owner == nil {
		return
	}
	v.hear(fr.now)
	if !r.Wildcard() {
		v.announcements.wantedNs = fr.now
	}
	fr.handle(v, r, f)
}

// handle executes a frame for a volume that is owned here. Frames received before this node had
// applied the end of the previous owner's term are dropped: the previous owner may have executed
// them, and later ones after them (A.4.12, B: C31).
func (fr *Front) handle(v *Volume, r *aoe.Request, f *SANFrame) {
	switch {
	case f.RxNs < v.FreeNs:
		fr.Stats.DropOld++
		return
	case v.announcements.activeNs == 0:
		if !v.keepEarly(r, f) {
			fr.Stats.DropClosed++
		}
		return
	case !v.Serving() || !fr.lease.Valid(fr.now):
		if !fr.joins(v, r, f) {
			fr.Stats.DropClosed++
		}
		return
	}
	if !v.opened {
		// Forwarded writes are executed now, and so overtake this frame.
		if fr.openIntake(v); v.opened && !fr.order.admits(v.ID, r, f) {
			fr.Stats.DropOld++
			return
		}
	}
	buf := fr.tx.header(replyBytesMax(v))
	v.target.FrameBytes = fr.Known.FrameBytes[f.Path]
	act := v.decide(r, v.self(f.Path, r.Dst), buf)
	if act.Kind != aoe.ActionWrite {
		v.heard.askedNs = fr.now
	}
	if act.Kind == aoe.ActionReply && fr.heedless.misread(r, act.Reply, fr.now) {
		act.Kind = aoe.ActionDrop
	}
	if act.Kind != aoe.ActionReply {
		fr.tx.giveBack(buf)
	}
	switch act.Kind {
	case aoe.ActionReply:
		if fr.Clients.asked(v, r, fr.now) {
			fr.Wants.Tell = true // with the answer, so that another owner knows the host too
		}
		if !v.confirms(r, act.Reply) {
			fr.answerDirectly(v, r.Command, f.Path, act.Reply)
		} else if !fr.confirmReply(v, r, f.Path, act.Reply) {
			fr.Stats.DropInitiator++
		}
		fr.introduce(v, r, f)
	case aoe.ActionRead, aoe.ActionWrite, aoe.ActionVerify, aoe.ActionFlush, aoe.ActionControl, aoe.ActionFind:
		switch {
		case !v.opened:
			if !v.keepEarly(r, f) {
				fr.Stats.DropClosed++
			}
		case act.Kind == aoe.ActionControl:
			fr.control(v, r, f, act.Control)
		case !fr.Clients.mayUse(v, r, f.Path, act.Kind == aoe.ActionWrite, fr.now):
			fr.Stats.DropOther++
		default:
			var request Request
			request.setFrame(v, f, &act)
			fr.accept(v, &request)
		}
	default:
		fr.Stats.DropOther++
	}
}

// introduce answers a broadcast discovery from the volume's other MACs too, since an initiator
// keeps a window of frames for each. Tools that list volumes would list each answer, so they get
// only one.
func (fr *Front) introduce(v *Volume, r *aoe.Request, f *SANFrame) {
	discovery := r.Command == aoe.CommandConfig && r.Dst == aoe.Broadcast && r.Version == aoe.Version
	if !discovery || (r.Wildcard() && r.OfTool()) {
		return
	}
	for _, self := range v.macs[f.Path][1:] {
		act := v.target.Handle(r, self, fr.tx.header(replyBytesMax(v)))
		fr.answerDirectly(v, r.Command, f.Path, act.Reply)
	}
}

// joins reports whether a frame that cannot be admitted repeats a request that still waits. The
// answer then goes to this newest frame: after a pause of this process it may be the only one that
// its initiator still waits for.
func (fr *Front) joins(v *Volume, r *aoe.Request, f *SANFrame) bool {
	if v == nil || v.Owner == nil || !v.Serving() || f.RxNs < v.FreeNs {
		return false
	}
	act := fr.wanted(v, r, f.Path)
	if act.Kind != aoe.ActionRead && act.Kind != aoe.ActionWrite {
		return false
	}
	var request Request
	request.setFrame(v, f, &act)
	return fr.repeats(v, &request)
}

// wanted returns what a request asks of a volume, without the answer that its target would give.
func (fr *Front) wanted(v *Volume, r *aoe.Request, path int) aoe.Action {
	buf := fr.tx.header(replyBytesMax(v))
	v.target.FrameBytes = fr.Known.FrameBytes[path]
	act := v.decide(r, v.self(path, r.Dst), buf)
	fr.tx.giveBack(buf)
	act.Reply = nil
	return act
}

// replyBytesMax is the length of the longest answer that Target.Handle builds.
func replyBytesMax(v *Volume) int {
	return aoe.ATAHeaderBytes + max(raid.SectorBytes, 32+len(v.target.Control.Config), 32+8*len(v.target.Control.Mask),
		32+6*len(v.target.Control.Reserved))
}

// keepEarly keeps a frame until the takeover has ended, so that its initiator need not wait for its
// time-out (A.4.12). It returns false if there is no space, or the frame is for another.
func (v *Volume) keepEarly(r *aoe.Request, f *SANFrame) bool {
	mine := 0
	for i := range v.early {
		if aoe.MAC(v.early[i].data[6:12]) == r.Src {
			mine++
		}
	}
	if len(v.early) >= earlyMax || mine >= earlyEachMax || (r.Dst != v.self(f.Path, r.Dst) && r.Dst != aoe.Broadcast) {
		return false
	}
	v.early = append(v.early, earlyFrame{uint8(f.Path), f.RxNs, append([]byte(nil), f.Data...)})
	return true
}

// Open admits the frames that wait for the end of a takeover or for the volume's limit, if their
// time has come. It reports whether it has: the owner then has requests for disks.
func (fr *Front) Open(v *Volume) bool {
	shown := len(v.shown.slots) > 0 && v.openExports(fr)
	if v.opened {
		return (len(v.limiter.held) > 0 && v.limiter.release(fr, v, false)) || shown
	}
	if v.announcements.activeNs == 0 || !v.Serving() || !fr.lease.Valid(fr.now) {
		return false
	}
	fr.openIntake(v)
	return v.opened || shown
}

// openIntake begins to admit frames when the owner first does, and the volume's placement is backed
// up. Frames that were kept and are still young come first, in the order of their arrival.
func (fr *Front) openIntake(v *Volume) {
	if v.opened || !v.Owner.Admitting() || v.placed.index != 0 {
		return
	}
	v.opened = true
	early := append(fr.takeForwarded(v), v.early...)
	v.early = nil
	for _, e := range early {
		if fr.now-e.rxNs > IntakeAgeNs {
			fr.Stats.DropOld++
			continue
		}
		var r aoe.Request
		if aoe.ParseRequest(e.data, &r) == nil {
			fr.handle(v, &r, &SANFrame{Path: int(e.path), RxNs: e.rxNs, Data: e.data})
		}
	}
}
