package front

import (
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/raid"
)

// handoff is the planned transfer of a volume to its next owner. Initiators know nothing of it,
// and some wait for seconds before they send a lost frame again. So the old owner finishes what it
// has admitted, and forwards later frames (A.4.9).
type handoff struct {
	beganNs int64 // at the old owner: since when it admits nothing; 0: it keeps the volume
	overNs  int64 // at the old owner: when the next one had the volume; 0: long ago
	passed  int   // frames that it has forwarded
	freeNs  int64 // at the old owner: FreeNs at its own takeover

	frames []earlyFrame // at the next owner: these frames
	epoch  raid.Epoch   // at the next owner: the old owner's
}

// finishMaxNs is how long requests that were admitted may delay a planned handoff until they are in
// a batch, or read.
const finishMaxNs = 50 * ms

// FollowHandoff begins a planned handoff that Raft has decided, or ends one that was cancelled.
// It is too late for that once a frame has been forwarded: the target keeps the frame, and could
// execute it after a second handoff, on top of what was acknowledged here meanwhile (A.4.9).
func (fr *Front) FollowHandoff(v *Volume) {
	if next := v.Conf.Handoff; next != 0 && next != fr.cfg.Node {
		v.limiter.release(fr, v, true) // their hosts would have to repeat them, and have learned to wait long
		v.releaseWhenDrained(fr.now)
	} else if v.Conf.Data.Epoch == v.Epoch && v.Conf.Data.Released < v.Epoch && v.handoff.passed == 0 {
		v.handoff.beganNs = 0
	}
}

// releaseWhenDrained ends the local owner when it has finished what it has admitted. It is called
// until then.
func (v *Volume) releaseWhenDrained(nowNs int64) {
	if v.handoff.beganNs == 0 {
		v.handoff.beganNs, v.handoff.passed = max(nowNs, 1), 0
	}
	if v.Drained() || nowNs-v.handoff.beganNs >= finishMaxNs {
		v.Owner.Release(nowNs)
	}
}

// ownerChanged notes that a volume has another owner. Frames arrive here until switches have
// learned of that.
func (fr *Front) ownerChanged(v *Volume) {
	if next := v.Conf.Data.Owner; v.handoff.beganNs == 0 || next == 0 || next == fr.cfg.Node {
		v.handoff.overNs = 0
		v.receive(&fr.Wants, false)
	} else {
		v.handoff.overNs = fr.now
	}
	v.handoff.beganNs = 0
}

// forward gives a frame to the next owner of a volume that is being handed off, or just was. It
// reports whether it did. A frame from before this node's own takeover is not forwarded, because
// the previous owner may have executed it, and later ones after it (B: C31).
func (fr *Front) forward(v *Volume, r *aoe.Request, f *SANFrame) bool {
	if v.handoff.beganNs|v.handoff.overNs == 0 || f.RxNs < v.handoff.freeNs {
		return false
	}
	to := v.Conf.Handoff
	if v.Owner == nil || v.Conf.Data.Epoch != v.Epoch {
		to = v.Conf.Data.Owner
	}
	if to == 0 || to == fr.cfg.Node || !fr.Known.connected(to) || v.handoff.passed == earlyMax ||
		r.Command != aoe.CommandATA || r.Dst == aoe.Broadcast || fr.now-f.RxNs > IntakeAgeNs {
		return false
	}
	v.handoff.passed++
	fr.Wants.Passed = append(fr.Wants.Passed,
		PassedFrame{to, &wire.PassedFrame{Vol: v.ID, Epoch: v.Epoch, Path: uint8(f.Path), AgeNs: fr.now - f.RxNs,
			Data: append([]byte(nil), f.Data...)}})
	return true
}

func (k *Known) connected(id raid.NodeID) bool {
	_, ok := slices.BinarySearch(k.Peers, id)
	return ok
}

// Passed keeps a frame that the old owner of a volume has passed on, as long as the owner here has
// admitted none. Later it could undo a newer write: its initiator may have sent it again, had an
// answer, and written newer data.
func (fr *Front) Passed(from raid.NodeID, p *wire.PassedFrame) {
	i, ok := fr.index(p.Vol)
	if !ok || int(p.Path) >= fr.cfg.Paths || p.AgeNs < 0 {
		return
	}
	v := fr.vols[i]
	coming := v.Owner == nil && v.Conf.Data.Epoch == p.Epoch && v.Conf.Data.Owner == from
	if !coming && (v.Owner == nil || v.Epoch != p.Epoch+1 || v.opened) {
		fr.Stats.DropClosed++
		return
	}
	if v.handoff.epoch != p.Epoch {
		v.handoff.frames, v.handoff.epoch = nil, p.Epoch
	}
	if len(v.handoff.frames) < earlyMax {
		v.handoff.frames = append(v.handoff.frames, earlyFrame{p.Path, fr.now - p.AgeNs, p.Data})
	}
}

// takeForwarded returns the frames that the old owner has passed on and that may be executed before
// those that came here. They were received there, so it does not matter that they are from before
// the end of its epoch (B: C31). A write is left out if one that came here overlaps with it: over
// two networks a copy of an answered write may have come here while the next write of the same
// blocks went there, and no node knows which is the newer one. Such a copy may also still wait in
// the kernel, so a forwarded write counts as received now.
func (fr *Front) takeForwarded(v *Volume) (out []earlyFrame) {
	var here []sectors
	if len(v.handoff.frames) > 0 {
		for i := range v.early {
			if from, to := fr.written(v, &v.early[i]); from < to {
				here = append(here, sectors{from, to})
			}
		}
	}
	for _, e := range v.handoff.frames {
		from, to := fr.written(v, &e)
		skippedEpoch := v.handoff.epoch+1 != v.Epoch
		expired := fr.now-e.rxNs > IntakeAgeNs
		overlaps := slices.ContainsFunc(here, sectors{from, to}.overlaps)
		if skippedEpoch || expired || overlaps {
			fr.Stats.DropOld++
			continue
		}
		fr.order.note(v.ID, sectors{from, to}, fr.now)
		e.rxNs = max(e.rxNs, v.FreeNs)
		out = append(out, e)
	}
	v.handoff.frames = nil
	return out
}

// written returns the sectors that a frame would write.
func (fr *Front) written(v *Volume, e *earlyFrame) (from, to uint64) {
	var r aoe.Request
	if aoe.ParseRequest(e.data, &r) != nil {
		return 0, 0
	}
	act := fr.wanted(v, &r, int(e.path))
	if act.Kind != aoe.ActionWrite {
		return 0, 0
	}
	return act.LBA, act.LBA + uint64(act.Sectors)
}
