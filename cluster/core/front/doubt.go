package front

import (
	"bytes"
	"slices"
)

// doubt is how the volumes here follow the lease: whether they answer, and what waits while it is
// unknown whether the lease clock was paused (A.2 Clocks, B: C18). Asking the voters takes about a
// millisecond. If no time was lost, frames and answers are handled as if nothing had happened.
// Otherwise they are dropped: the frames are too old, and the answers' tags may have been reused.
type doubt struct {
	valid     bool  // whether the lease was valid at the last Turn
	sinceNs   int64 // since when valid has its value
	notBefore int64 // frames received before this time are dropped, because the clock has jumped

	asked   bool // the clock has jumped, and what waits is still to be released or dropped
	frames  []SANFrame
	answers []answer
}

// doubtFramesMax bounds the frames that wait. Initiators repeat the others.
const doubtFramesMax = 1024

// InDoubt reports whether the voters have yet to say if the clock was paused.
func (fr *Front) InDoubt() bool { return fr.doubt.asked && fr.lease.InDoubt(fr.now) }

// Holding reports whether frames have to wait: see Hold. That lasts until Begin, or a new frame
// would overtake those that wait.
func (fr *Front) Holding() bool { return fr.doubt.asked }

// Hold keeps frames that came while the clock is in doubt.
func (fr *Front) Hold(frames []SANFrame) {
	d := &fr.doubt
	for _, f := range frames[:min(len(frames), doubtFramesMax-len(d.frames))] {
		f.Data = bytes.Clone(f.Data)
		d.frames = append(d.frames, f)
	}
}

// withhold keeps staged answers, whose buffers are used again, and returns the empty list.
func (d *doubt) withhold(staged []answer) []answer {
	for _, x := range staged {
		payload := bytes.Join(x.frame.Payload, nil)
		x.frame.Header = bytes.Clone(x.frame.Header)
		x.frame.Payload = nil
		if len(payload) > 0 {
			x.frame.Payload = [][]byte{payload}
		}
		d.answers = append(d.answers, x)
	}
	clear(staged)
	return staged[:0]
}

// ClockJumped says that the clock may have been paused. asked says that the voters will tell:
// otherwise there is no lease, or no other clock.
func (fr *Front) ClockJumped(asked bool) {
	d := &fr.doubt
	d.asked = asked
	if !asked {
		d.notBefore, d.frames, d.answers = fr.now, nil, nil
	}
}

// Begin begins a turn. It releases or drops what has waited once the voters have answered, or
// should have, and returns the frames to be taken now. sent says that the frames have left, up to
// and including those of the last turn for which it was true.
func (fr *Front) Begin(sent bool) []SANFrame {
	if sent {
		fr.blocks.Turn()
	}
	if fr.cache.stale {
		fr.cache.divide(fr)
	}
	fr.scheduler.Fast, fr.scheduler.Stopped = fr.Known.FastMoves, fr.Known.MovesStopped
	fr.scheduler.Priority = fr.Known.Priority
	d := &fr.doubt
	if !d.asked || fr.InDoubt() {
		return nil
	}
	frames, answers := d.frames, d.answers
	d.asked, d.frames, d.answers = false, nil, nil
	if !fr.lease.Valid(fr.now) {
		d.notBefore = fr.now
		fr.Mute() // their answers may be late by any time
		return nil
	}
	fr.tx.answers = slices.Concat(answers, fr.tx.answers)
	return frames
}

// longSilenceNs: after the lease was lost for this long, requests admitted before are not answered
// any more (A.4.1).
const longSilenceNs = second

// Mute suppresses the answers to everything that is in flight.
func (fr *Front) Mute() {
	for v := range fr.Schedule.Ready() {
		if v.Owner != nil {
			fr.Schedule.makeReady(v)
			v.Owner.Mute(fr.now)
		}
	}
}

// FollowLease empties the queues and leaves the serving MACs when the lease is lost, and comes back
// when the same term is valid again (A.4.10). It reports whether that has changed. The owners keep
// running, so their requests and proposals have to be sent.
func (fr *Front) FollowLease() (valid, changed bool) {
	d := &fr.doubt
	valid = fr.lease.Valid(fr.now)
	if fr.InDoubt() {
		return valid, false
	}
	if valid == d.valid {
		if !valid && fr.now-d.sinceNs > longSilenceNs {
			fr.Mute()
		}
		return valid, false
	}
	d.valid, d.sinceNs = valid, fr.now
	for _, v := range fr.vols {
		if v.Owner == nil {
			continue
		}
		v.WakeSoon() // a turn that visited all of them could cost the lease again
		if valid {
			v.receive(&fr.Wants, true)
			v.startAnnouncing(fr.now)
		} else {
			v.DropQueued()
			v.early = nil // an invalid lease empties the queue (A.4.1)
			v.receive(&fr.Wants, false)
		}
	}
	return valid, true
}
