package front

import (
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/rule"
)

// handover is the planned way of a volume from one owner to the next. Initiators know nothing of it, and some wait for seconds before they send a
// lost frame again. So the former owner finishes what it has admitted, and passes on what comes later (A.4.9).
type handover struct {
	beganNs int64 // at the former owner: since when it admits nothing; 0: it keeps the volume
	overNs  int64 // at the former owner: when the next one had the volume; 0: long ago
	passed  int   // frames that it has passed on

	frames []earlyFrame // at the next owner: these frames
	epoch  raid.Epoch   // at the next owner: the former one's
}

// finishMaxNs is how long requests that were admitted may delay a planned handoff until they are in a batch, or read.
const finishMaxNs = 50 * ms

// FollowHandoff begins a planned handover that has been agreed on, or ends one that was called off.
func (fr *Front) FollowHandoff(v *Volume) {
	if next := v.Conf.Handoff; next != 0 && next != fr.cfg.Node {
		v.limiter.release(fr, v, true) // their hosts would have to repeat them, and have learned to wait long
		v.letGo(fr.now, fr.Known.PassesFrames)
	} else if v.Conf.Data.Epoch == v.Epoch && v.Conf.Data.Released < v.Epoch {
		v.over.beganNs = 0
	}
}

// letGo ends the owner here when it has done what it has admitted. It is called until then.
func (v *Volume) letGo(nowNs int64, passes bool) {
	if v.over.beganNs == 0 {
		v.over.beganNs, v.over.passed = max(nowNs, 1), 0
	}
	if v.drained() || nowNs-v.over.beganNs >= finishMaxNs || !passes {
		v.Owner.Release(nowNs)
	}
}

// letGone notes that a volume has another owner. Frames arrive here until switches have learned of that.
func (fr *Front) letGone(v *Volume) {
	if next := v.Conf.Data.Owner; v.over.beganNs == 0 || next == 0 || next == fr.cfg.Node {
		v.over.overNs = 0
		v.receive(&fr.Wants, false)
	} else {
		v.over.overNs = fr.now
	}
	v.over.beganNs = 0
}

// passOn gives a frame to the next owner of a volume that is handed over, or was just now. It reports whether it did.
func (fr *Front) passOn(v *Volume, r *aoe.Request, f *SANFrame) bool {
	if v.over.beganNs|v.over.overNs == 0 {
		return false
	}
	to := v.Conf.Handoff
	if v.Owner == nil || v.Conf.Data.Epoch != v.Epoch {
		to = v.Conf.Data.Owner
	}
	if to == 0 || to == fr.cfg.Node || !fr.Known.connected(to) || v.over.passed == earlyMax ||
		r.Command != aoe.CommandATA || r.Dst == aoe.Broadcast || fr.now-f.RxNs > IntakeAgeNs || !fr.Known.PassesFrames {
		return false
	}
	v.over.passed++
	fr.Wants.Passed = append(fr.Wants.Passed, PassedFrame{to, &wire.PassedFrame{Vol: v.ID, Epoch: v.Epoch, Path: uint8(f.Path), AgeNs: fr.now - f.RxNs,
		Data: append([]byte(nil), f.Data...)}})
	return true
}

func (k *Known) connected(id raid.NodeID) bool {
	_, ok := slices.BinarySearch(k.Peers, id)
	return ok
}

// Passed keeps a frame that the former owner of a volume has passed on, as long as the owner here has admitted none. Later it could undo a newer
// write: its initiator may have sent it again, had an answer, and written anew.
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
	if v.over.epoch != p.Epoch {
		v.over.frames, v.over.epoch = nil, p.Epoch
	}
	if len(v.over.frames) < earlyMax {
		v.over.frames = append(v.over.frames, earlyFrame{p.Path, fr.now - p.AgeNs, p.Data})
	}
}

// takePassed returns the frames that the former owner has passed on and that may be executed before those that came here. They were received there,
// so it does not matter that they are from before the end of its epoch (B: C31). A write is left out if one that came here overlaps with it: over two
// networks a copy of an answered write may have come here while the next write of the same blocks went there, and no node knows which is the newer
// one.
func (fr *Front) takePassed(v *Volume) (out []earlyFrame) {
	type sectors struct{ from, to uint64 }
	var here []sectors
	if len(v.over.frames) > 0 {
		for i := range v.early {
			if from, to := fr.written(v, &v.early[i]); from < to {
				here = append(here, sectors{from, to})
			}
		}
	}
	for _, e := range v.over.frames {
		from, to := fr.written(v, &e)
		if v.over.epoch+1 != v.Epoch && !rule.Off("PASS_LATE") || fr.now-e.rxNs > IntakeAgeNs ||
			slices.ContainsFunc(here, func(x sectors) bool { return x.from < to && from < x.to }) && !rule.Off("PASS_UNSURE") {
			fr.Stats.DropOld++
			continue
		}
		e.rxNs = max(e.rxNs, v.FreeNs)
		out = append(out, e)
	}
	v.over.frames = nil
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
