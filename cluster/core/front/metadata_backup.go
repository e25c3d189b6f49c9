package front

import (
	"slices"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
)

// Every disk holds a backup (a "copy") of the cluster metadata, from which clade recover restores a
// cluster that has lost its Raft logs. An initiator relies on the answer that a config string, mask
// or reservation is set, and on a new volume to which it writes. Both therefore wait until the
// change is backed up on more disks than may fail simultaneously. One backup covers everything that
// was applied before it.

// backupWaitMaxNs bounds these waits: disks that write no backups must not stop an initiator.
const backupWaitMaxNs = 1e9

// Copies tracks how far the metadata backups reach, and what waits for them.
type Copies struct {
	Disks int      // that take backups; 0: this process writes none
	UpTo  []uint64 // the Raft index of each disk's backup, the newest first
	// Racks has the newest backup in each rack that takes any. It is empty without named racks.
	Racks map[raid.NodeID]uint64

	waits []copyAnswer
	late  backupWait // the last wait that took too long
}

// have reports whether the state up to index is backed up on fail+1 disks, or on all that take
// backups.
func (c *Copies) have(index uint64, fail int) bool {
	need := min(fail+1, c.Disks)
	return need == 0 || (need <= len(c.UpTo) && c.UpTo[need-1] >= index)
}

// suffice reports whether the backups that w waits for exist. If a disk may fail, so may its rack,
// and they must be in two racks (P14). Only waits with a time limit ask for that: a rack whose
// disks hang must not stop the others.
func (c *Copies) suffice(w backupWait) bool {
	racks := 0
	for _, index := range c.Racks {
		if index >= w.index {
			racks++
		}
	}
	return c.have(w.index, w.fail) && racks >= min(w.fail+1, len(c.Racks), 2)
}

// Know reports whether the state up to index is backed up on fail+1 disks, or on all that take
// backups.
func (c *Copies) Know(index uint64, fail int) bool { return c.have(index, fail) }

// backupWait is a wait for backups of the state up to a Raft index.
type backupWait struct {
	index   uint64 // 0: nothing is waited for
	fail    int    // how many disks may fail
	untilNs int64
}

type copyAnswer struct {
	backupWait
	then func()
}

// wait begins a wait. After one that took too long, nothing waits until the disks have caught up
// with it.
func (c *Copies) wait(nowNs int64, index uint64, fail int) backupWait {
	w := backupWait{index, fail, nowNs + backupWaitMaxNs}
	if c.lateNs() != 0 {
		w.untilNs = nowNs
	}
	return w
}

// over reports whether a wait is over.
func (c *Copies) over(nowNs int64, w backupWait) bool {
	if w.index == 0 || c.suffice(w) {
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

// Await begins a wait for backups of the state up to index on fail+1 disks.
func (c *Copies) Await(nowNs int64, index uint64, fail int) (over func(nowNs int64) bool) {
	w := c.wait(nowNs, index, fail)
	return func(nowNs int64) bool { return c.over(nowNs, w) }
}

// Late reports whether answers have been sent without backups for longer than ns, because disks
// took too long to write them.
func (c *Copies) Late(nowNs, ns int64) bool { return c.lateNs() != 0 && nowNs-c.lateNs() > ns }

// lateNs returns since when that is so; 0: it is not.
func (c *Copies) lateNs() int64 {
	if w := c.late; w.index != 0 && c.suffice(w) {
		c.late = backupWait{}
	}
	return c.late.untilNs
}

// After calls then once the state up to index is backed up on fail+1 disks. It may do so
// immediately.
func (c *Copies) After(nowNs int64, index uint64, fail int, then func()) {
	if w := c.wait(nowNs, index, fail); !c.over(nowNs, w) {
		c.waits = append(c.waits, copyAnswer{w, then})
		return
	}
	then()
}

// CopyStep ends the waits that are over.
func (fr *Front) CopyStep() {
	for v := range fr.Schedule.targets() {
		if v.placed.index != 0 && fr.Copies.over(fr.now, v.placed) {
			v.placed = backupWait{}
		}
	}
	waits := fr.Copies.waits
	fr.Copies.waits = nil
	for _, w := range waits {
		if fr.Copies.over(fr.now, w.backupWait) {
			w.then()
		} else {
			fr.Copies.waits = append(fr.Copies.waits, w)
		}
	}
}

// followConf makes initiators wait for backups of what is new about a volume: its placement if it
// is new or has grown, or its config string, mask or reservation.
func (fr *Front) followConf(v *Volume, now *membership.Volume, first bool) {
	if g := now.Growth; !first && g != nil && g.Index != 0 && (v.Conf.Growth == nil || v.Conf.Growth.Gen != g.Gen) {
		fr.Wants.Copies = true // a part of a pool waits for them before it is allocated, so initiators need not
	}
	if r := now.Planned; !first && r != nil && (v.Conf.Planned == nil || v.Conf.Planned.Gen != r.Gen) {
		fr.Wants.Copies = true // so does a migration (T10)
	}
	grown := (len(v.Conf.Data.Extents) != len(now.Data.Extents) && now.Pool == nil) ||
		(now.Thin() && v.Conf.SizeBytes() != now.SizeBytes())
	if (first && now.Data.LastActive == 0) || (!first && grown) {
		fr.Wants.Copies = true
		v.backedUpBytes = v.BackedUpBytes()
		v.placed = fr.Copies.wait(fr.now, fr.Known.Applied, now.Data.Layout.M)
	}
	was, set := &v.target.Control, now.Control
	if !first && (set.Mutation != was.Mutation || !slices.Equal(set.Mask, was.Mask) ||
		!slices.Equal(set.Reserved, was.Reserved)) {
		fr.Wants.Copies = true
		v.settings = backupWait{fr.Known.Applied, v.Conf.Data.Layout.M, fr.now + backupWaitMaxNs}
	}
	v.target.Control = set
	if v.access.follow(&now.Access) && !first {
		fr.Wants.Copies = true
		v.startAnnouncing(fr.now) // to the hosts that are new
	}
	fr.followReservation(v, &now.Access, first)
	v.limiter.follow(now.Limit)
	if !first && now.Rollbacks() != v.Conf.Rollbacks() {
		v.limiter.clear(fr) // these writes were meant for what the volume had before
	}
	// The waiting writes of a fenced host must not run, even if it is admitted again.
	v.limiter.drop(fr, func(r *Request) bool {
		if v.writers.conflicts(r) {
			return true
		}
		return !v.access.admits(r.Host) || !v.unmasked(r.Host)
	})
}

// BackedUpBytes returns the size that hosts may be told: that before a growth, until the metadata
// backups contain the growth and its epoch is active.
func (v *Volume) BackedUpBytes() uint64 {
	if v.placed.index != 0 {
		return v.backedUpBytes
	}
	return v.Conf.ActivatedBytes()
}

// settled reports whether initiators may be shown the volume's settings: they are backed up.
func (fr *Front) settled(v *Volume) bool {
	if v.settings.index != 0 && fr.Copies.over(fr.now, v.settings) {
		v.settings = backupWait{}
	}
	return v.settings.index == 0
}

// waitingAnswersMax bounds how many answers wait for backups. Initiators ask again.
const waitingAnswersMax = 4096

// answerDirectly sends an answer that the target has built without the help of disks. The placement
// of the volume that it shows must be backed up first. If it shows settings, those have to be
// settled.
func (fr *Front) answerDirectly(v *Volume, command uint8, path int, reply []byte) {
	send := func(f []byte) {
		fr.tx.stage(answer{v: v, frame: TxFrame{Path: path, Header: f}})
	}
	w := v.placed
	if command != aoe.CommandATA && !fr.settled(v) && v.settings.index > w.index {
		w = v.settings // these backups cover both
	}
	switch {
	case w.index == 0:
		send(reply)
	case len(fr.Copies.waits) < waitingAnswersMax:
		reply = slices.Clone(reply) // its buffer is reused after this turn
		fr.Copies.After(fr.now, w.index, w.fail, func() { send(reply) })
	}
}
