package front

import (
	"slices"

	"clade/aoe"
	"clade/membership"
	"clade/raid/rule"
)

// Every disk has a copy of the control state, from which clade recover founds a cluster anew that has lost its logs. Nodes write these copies every
// now and then. An initiator that is told that a config string, mask or reservation is set relies on it, and so does one that writes to a new
// volume. So both wait until more disks than may fail at once have a copy that knows of it. One copy does for all that was applied before it.

// copyPatienceNs bounds these waits: disks that take no copies must not stop an initiator.
const copyPatienceNs = 1e9

// Copies says what the copies know, and who waits for that.
type Copies struct {
	Disks int      // that take copies; 0: this process writes none
	UpTo  []uint64 // by disk, the newest copies first: index of Raft's log up to which its copy goes

	waits []copyAnswer
	late  copyWait // the last wait that took too long
}

// have reports whether more disks have a copy up to index than may fail, or all that take copies.
func (c *Copies) have(index uint64, fail int) bool {
	need := min(fail+1, c.Disks)
	return need == 0 || need <= len(c.UpTo) && c.UpTo[need-1] >= index
}

// Know reports whether so many disks have a copy of what has applied up to index that some may fail, or all that take copies.
func (c *Copies) Know(index uint64, fail int) bool { return c.have(index, fail) }

// copyWait is a wait for copies that know of what was applied up to an index of Raft's log.
type copyWait struct {
	index   uint64 // 0: nothing is waited for
	fail    int    // so many disks may fail
	untilNs int64
}

type copyAnswer struct {
	copyWait
	then func()
}

// wait begins a wait. After one that took too long, nothing waits until the disks have caught up with it.
func (c *Copies) wait(nowNs int64, index uint64, fail int) copyWait {
	w := copyWait{index, fail, nowNs + copyPatienceNs}
	if c.lateNs() != 0 {
		w.untilNs = nowNs
	}
	return w
}

// over reports whether a wait is over.
func (c *Copies) over(nowNs int64, w copyWait) bool {
	if w.index == 0 || c.have(w.index, w.fail) {
		return true
	}
	if nowNs < w.untilNs {
		return false
	}
	if c.lateNs() == 0 {
		c.late = w
	}
	return true
}

// Late reports whether answers have left without copies for longer than ns, because disks took too long to write them.
func (c *Copies) Late(nowNs, ns int64) bool { return c.lateNs() != 0 && nowNs-c.lateNs() > ns }

// lateNs returns since when that is so; 0: it is not.
func (c *Copies) lateNs() int64 {
	if w := c.late; w.index != 0 && c.have(w.index, w.fail) {
		c.late = copyWait{}
	}
	return c.late.untilNs
}

// after calls then once so many disks have a copy of what has applied up to index that some may fail. It may do so at once.
func (c *Copies) after(nowNs int64, index uint64, fail int, then func()) {
	if w := c.wait(nowNs, index, fail); !c.over(nowNs, w) && !rule.Off("UNCOPIED") {
		c.waits = append(c.waits, copyAnswer{w, then})
		return
	}
	then()
}

// CopyStep ends the waits that are over.
func (fr *Front) CopyStep() {
	for v := range fr.Schedule.targets() {
		if v.placed.index != 0 && fr.Copies.over(fr.now, v.placed) {
			v.placed = copyWait{}
		}
	}
	waits := fr.Copies.waits
	fr.Copies.waits = nil
	for _, w := range waits {
		if fr.Copies.over(fr.now, w.copyWait) {
			w.then()
		} else {
			fr.Copies.waits = append(fr.Copies.waits, w)
		}
	}
}

// followConf makes initiators wait for copies that know what is new about a volume: where it lies if it is new or has grown, or its config string,
// mask or reservation.
func (fr *Front) followConf(v *Volume, now *membership.Volume, anew bool) {
	if g := now.Growth; !anew && g != nil && g.Index != 0 && (v.Conf.Growth == nil || v.Conf.Growth.Gen != g.Gen) {
		fr.Wants.Copies = true // a part of a pool waits for them before it is made, so initiators need not
	}
	if r := now.Planned; !anew && r != nil && (v.Conf.Planned == nil || v.Conf.Planned.Gen != r.Gen) {
		fr.Wants.Copies = true // so does a round of moves (T10)
	}
	grown := len(v.Conf.Data.Extents) != len(now.Data.Extents) && now.Pool == nil || now.Thin() && v.Conf.SizeBytes() != now.SizeBytes()
	if anew && now.Data.LastActive == 0 || !anew && grown {
		fr.Wants.Copies = true
		v.placed = fr.Copies.wait(fr.now, fr.Known.Applied, now.Data.Layout.M)
	}
	was, set := &v.target.Control, now.Control
	if !anew && (set.Mutation != was.Mutation || !slices.Equal(set.Mask, was.Mask) || !slices.Equal(set.Reserved, was.Reserved)) {
		fr.Wants.Copies = true
		v.settings = copyWait{fr.Known.Applied, v.Conf.Data.Layout.M, fr.now + copyPatienceNs}
	}
	v.target.Control = set
	if v.access.follow(&now.Access) && !anew {
		fr.Wants.Copies = true
		v.startAnnouncing(fr.now) // to the hosts that are new
	}
	v.limiter.follow(now.Limit)
	if !anew && now.Rollbacks() != v.Conf.Rollbacks() && !rule.Off("LIMIT_ROLLBACK") {
		v.limiter.clear() // these writes were meant for what the volume had before
	}
	// A host that is shut out and let in again must not find that its former writes have waited for this.
	v.limiter.drop(func(m aoe.MAC) bool {
		return (!v.access.admits(m) || !set.Allows(m) || !set.MayUse(m)) && !rule.Off("LIMIT_FENCE")
	})
}

// settled reports whether initiators may be shown the volume's settings: copies know them.
func (fr *Front) settled(v *Volume) bool {
	if v.settings.index != 0 && (fr.Copies.over(fr.now, v.settings) || rule.Off("SHOWN_EARLY")) {
		v.settings = copyWait{}
	}
	return v.settings.index == 0
}

// shownMax bounds how many answers wait for copies. Initiators ask again.
const shownMax = 4096

// answerAtOnce sends an answer that the target has built without the help of disks. Copies have to say where the volume lies that it
// shows. If it shows settings, those have to be settled.
func (fr *Front) answerAtOnce(v *Volume, command uint8, path int, reply []byte) {
	send := func(f []byte) {
		fr.tx.stage(answer{v: v, frame: TxFrame{Path: path, Header: f}})
	}
	w := v.placed
	if command != aoe.CommandATA && !fr.settled(v) && v.settings.index > w.index {
		w = v.settings // these copies have both
	}
	switch {
	case w.index == 0:
		send(reply)
	case len(fr.Copies.waits) < shownMax:
		reply = slices.Clone(reply) // its room is for answers that leave now
		fr.Copies.after(fr.now, w.index, w.fail, func() { send(reply) })
	}
}
