package sim

import (
	"fmt"
	"slices"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// A disk that lies: it reports that a sync is done, and a power failure then loses everything since some earlier moment. Two kinds are detected, as
// the protocol promises (B: C15, C26, C32): a disk that has lost what it acknowledged to a living owner, by that owner's memory; and a disk that is
// blank or older than its own last Activate, by the fence. One that returns after another owner has taken over could only be detected by what other
// disks still have in their journals. That is outside the fault model, so here it returns blank. Until a lie is detected, no other fault is injected.

// lie is what is known of a disk that lost its newest records, until it is detected.
type lie struct {
	volumes []lieOf
}

type lieOf struct {
	vol   raid.VolumeID
	epoch raid.Epoch // of the owner to whom it lied
	top   raid.Seq   // the newest committed batch that it took part in
}

const (
	lieForNs     = 200 * ms // what is lost is at most so old
	lieNoticedNs = 5 * second
)

// lies returns what a disk would be lying about now, or false while some owner could not find it out.
func (j *injector) lies(x *hostDisk) (*lie, bool) {
	w := j.w
	st := w.newestState()
	if x.h.proc == nil || x.h.proc.paused || x.h.frozen || st == nil || x.gate.gone || w.driverOf(x.id) == nil {
		return nil, false
	}
	l := &lie{}
	for _, v := range st.Volumes {
		if v.Data.Member(x.id) == nil {
			continue
		}
		if !v.Data.Active || !st.OwnerLives(v.Data) || v.Data.Owner == x.h.id() || v.Handoff != 0 || v.Growth != nil {
			return nil, false
		}
		p := w.ownerOf(v.Data)
		if p == nil || p.bootedTerm != v.Data.OwnerTerm || p.paused || w.atlas.victim(p.index) {
			return nil, false
		}
		of := lieOf{vol: v.ID(), epoch: v.Data.Epoch}
		for _, o := range p.node.Owners(p.now()) {
			if o.Vol != v.ID() {
				continue
			}
			if o.Epoch != v.Data.Epoch || o.Status.State != raid.OwnerActive {
				return nil, false
			}
			w.checks.owner(p)
			if !raid.NewDiskSet(o.Status.Waiting...).Has(x.id) || raid.NewDiskSet(o.Status.Joining...).Has(x.id) {
				return nil, false // one that catches up has yet to acknowledge what was committed without it: no lie if that is gone
			}
			for n := o.Status.Commit; n > 0 && of.top == 0; n-- {
				if b := &w.checks.committed[v.ID()][n-1]; b.parts.Has(x.id) && b.epoch == v.Data.Epoch {
					of.top = n
				}
			}
		}
		l.volumes = append(l.volumes, of)
	}
	return l, true
}

// lie begins one: the disk's present contents are what will be left.
func (j *injector) lie(x *hostDisk, back int64, hit func(string, ...any)) {
	if _, ok := j.lies(x); !ok || j.calm {
		return
	}
	j.calm = true
	past := x.dev.Clone(j.rnd.Uint64())
	since := j.rnd.between(1, lieForNs)
	j.w.sched.after(since, func() {
		l, ok := j.lies(x)
		if !ok || j.stopped {
			j.calm = false
			return
		}
		hit("node %d: power lost, and disk %d has lied for %.1f ms; back in %d ms", x.h.index+1, x.number, float64(since)/float64(ms), back/ms)
		x.replace(past)
		x.lied = l
		j.w.checks.forgetDisk(x)
		x.h.powerLoss(back)
		j.awaitNotice(x, j.w.sched.nowNs+back+lieNoticedNs)
	})
}

func (d *hostDisk) replace(dev *disktest.Device) {
	d.dev, d.gate.Device = dev, dev
}

// blank is a new device under a disk's name.
func blank(x *hostDisk) *disktest.Device {
	dev := disktest.New(x.dev.Size(), x.h.w.rnd.Uint64())
	if err := store.Format(dev, x.identity(), store.FormatOptions{JournalBytes: journalBytes}); err != nil {
		panic(err)
	}
	return dev
}

// awaitNotice keeps everything calm until the lie is found out.
func (j *injector) awaitNotice(x *hostDisk, until int64) {
	j.w.sched.after(10*ms, func() {
		if st := j.w.newestState(); st != nil {
			for _, v := range st.Volumes {
				j.w.checks.excuseFormerMember(x, v.Data)
			}
		}
		open := x.lied == nil && j.w.driverOf(x.id) != nil
		why := ""
		for _, s := range j.w.checks.lying {
			if s.disk == x.number {
				open, why = false, fmt.Sprintf("volume %d", s.vol)
			}
		}
		if x.gate.deaf { // it cannot be opened
			until = max(until, j.w.sched.nowNs+lieNoticedNs)
		}
		switch {
		case open:
			j.calm = false
		case j.w.sched.nowNs > until && x.h.proc != nil:
			j.w.fail("disk %d lied, and nobody has noticed: %s", x.number, why)
		default:
			j.awaitNotice(x, until)
		}
	})
}

// excuseFormerMember ends the wait for a disk that a migration has removed from a volume. No owner
// contacts it again, and nothing depends on what it has lost.
func (c *invariants) excuseFormerMember(x *hostDisk, v *raid.Volume) {
	s := c.shadows[shadowKey{x.number, v.ID}]
	left := x.id != 0 && v.Member(x.id) == nil
	if c.w.history.exempt.when(liarHasLeft, left && slices.Contains(c.lying, s)) {
		c.noticed(s)
		s.rolled = false // if it becomes a member again, it is checked like any other disk
	}
}

// confess is what a disk that lied looks like when it is opened again: rolled back, or blank if its owner's memory is gone.
func (d *hostDisk) confess() {
	w := d.h.w
	if d.lied == nil {
		return
	}
	st := w.newestState()
	for _, of := range d.lied.volumes {
		if v := st.Volume(of.vol); v != nil && (v.Data.Epoch != of.epoch || w.ownerOf(v.Data) == nil) {
			w.note("disk %d comes back blank", d.number)
			d.replace(blank(d))
			break
		}
	}
}

// confessed notes what has to be found out now that the disk is open.
func (c *invariants) confessed(d *driver) {
	l := d.hd.lied
	d.hd.lied = nil
	if l == nil {
		return
	}
	for _, of := range l.volumes {
		s := c.shadow(d.hd.number, of.vol)
		s.rolled = s.rolled && s.view.EndSeq < of.top
		if s.view.EndSeq < of.top && !s.view.Damaged && c.w.newestState().Volume(of.vol) != nil {
			c.w.count.hit("lie that has to be noticed")
			c.lying = append(c.lying, s)
			s.liedTop = of.top
		}
	}
}

// forgetDisk drops what was known of a disk whose contents have gone back in time.
func (c *invariants) forgetDisk(d *hostDisk) {
	for k, s := range c.shadows {
		if k.disk == d.number {
			s.forget()
			s.rolled = true
		}
	}
}
