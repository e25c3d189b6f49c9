package sim

import (
	"errors"
	"slices"

	"clade/cluster/core/diskpolicy"
	"clade/membership"
	"clade/store"
	"clade/store/raftlog"
)

// backsUp reports whether nodes write metadata backups to their disks, as real nodes do. Only runs
// in which a node may lose its Raft log, or a part of it, need them.
func (s *shape) backsUp() bool { return s.recovers || s.features.has(featRestore|featCuts) }

// copyKeeper tracks the metadata backups on the disks of one process.
type copyKeeper struct {
	policy diskpolicy.Copies[*driver]
	told   []uint64 // the Raft indices that were last reported to the node
	plans  int      // counts the timers; all but the newest are ignored
}

// keepCopies schedules the next metadata backup for the time that the policy asks for.
func (p *process) keepCopies() {
	if !p.w.shape.backsUp() {
		return
	}
	p.copies.plans++
	mine := p.copies.plans
	p.after(p.copies.policy.WaitNs(p.now())+p.rnd.delay(ms), func() {
		if p.copies.plans == mine {
			p.writeCopies()
			p.keepCopies()
		}
	})
}

// hurryCopies brings the next backup forward, because a reply is waiting for it.
func (p *process) hurryCopies() {
	p.copies.policy.Rush()
	p.keepCopies()
}

func (p *process) writeCopies() {
	g := p.node.Group()
	p.copies.policy.Skip(p.node.LastChange(), g.Applied())
	behind := p.copies.policy.Look(g.Applied(), p.drivers, func(d *driver) bool { return len(p.node.UnknownOn(d.id)) > 0 })
	if g.State().Initialised() {
		p.copies.policy.Begin(p.now(), behind)
		for _, d := range behind {
			d.keepCopy(g.Backup())
		}
	}
	p.tellCopies()
}

// tellCopies reports the Raft index of each disk's backup to the node.
func (p *process) tellCopies() {
	own := p.copies.policy.Indices()
	if p.copies.told == nil || !slices.Equal(own, p.copies.told) {
		p.copies.told = own
		p.input(func(now int64) { p.node.Copied(now, own) })
	}
}

// keepCopy writes one backup while the disk continues to serve requests.
func (d *driver) keepCopy(c *membership.Backup) {
	c.Writer, c.WallMs = d.p.h.id(), d.p.w.sched.nowNs/ms
	data, err := c.Encode()
	if err != nil {
		d.p.w.fail("node %d: %v", d.p.index+1, err)
	}
	job, err := d.disk.BeginCopy(data)
	if errors.Is(err, store.ErrNoBackupSpace) {
		d.p.w.fail("disk %d: %v", d.hd.number, err)
	}
	k := &d.p.copies.policy
	if err != nil {
		k.End(d.p.now(), d, c.Index, false, err)
		return
	}
	early := d.rnd().chance(0.5)
	if early {
		err = job.Run()
	}
	g, takesNs := d.p.w.operator.grouper, d.rnd().delay(d.p.w.shape.disk.syncNs)*d.hd.slow
	if g != nil && g.rollback.target != nil { // otherwise a backup is faster than any rollback
		takesNs += d.rnd().between(50, 200) * ms
	}
	d.after(takesNs, func() {
		if d.failed {
			k.Left(d)
			return
		}
		if !early {
			err = job.Run()
		}
		if d.disk.EndCopy(job, err); err == nil {
			d.copied = c.Index
			if g != nil {
				g.backedUp(c.State)
			}
		}
		k.End(d.p.now(), d, c.Index, false, err)
		d.p.tellCopies()
		d.check()
		d.p.keepCopies()
	})
}

// copied reports whether every disk has a metadata backup that includes index.
func (w *world) copied(index uint64) bool {
	for _, h := range w.hosts {
		for _, d := range h.disks {
			if x := w.driverOf(d.id); x == nil || x.copied < index {
				return false
			}
		}
	}
	return true
}

// newestCopy returns the newest backup on the host's disks that applies to its cluster, or nil.
func (h *host) newestCopy() (newest *membership.Backup) {
	for _, d := range h.disks {
		copies, err := store.ReadCopies(d.dev)
		if err != nil {
			continue
		}
		for _, raw := range copies {
			if c, err := membership.DecodeBackup(raw); err == nil && c.Supersedes(h.cluster, newest) {
				newest = c
			}
		}
	}
	return newest
}

// catchUp updates the host's data directory if its disks hold newer metadata, as a starting node
// does. It returns false if the node must not start, because the cluster has since been recovered.
func (h *host) catchUp() bool {
	if !h.w.shape.backsUp() {
		return true
	}
	newest := h.newestCopy()
	if newest == nil {
		return true
	}
	if newest.State.ID() != h.cluster || h.replacedIn(newest.State) {
		h.w.count.hit("former node refused")
		return false
	}
	l, err := membership.ReadLog(h.log)
	if err != nil {
		h.w.fail("node %d: %v", h.index+1, err)
	}
	if snap, hard := l.CatchUp(newest, h.id()); snap != nil {
		h.w.count.hit("directory caught up with its disks")
		if err := h.log.Write(raftlog.Batch{Snapshot: snap, HardState: hard}); err != nil {
			h.w.fail("node %d: %v", h.index+1, err)
		}
	}
	return true
}
