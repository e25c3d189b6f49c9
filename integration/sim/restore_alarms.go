package sim

import (
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// noSecondHistory checks that a node finds two histories only after a restore that can cause them.
func (c *invariants) noSecondHistory(p *process) {
	if d := p.node.Divergence(); d != nil {
		c.w.fail("false alarm of node %d: %s", p.index+1, report.DivergenceText(d))
	}
	for _, v := range p.node.State().Volumes {
		if v.Data.Forked() {
			c.w.fail("false alarm: volume %d has the fork %+v", v.ID(), v.Data.Fork)
		}
	}
}

// noDiskWentBack checks that an owner reports restored disks only if some disk has lost writes.
func (c *invariants) noDiskWentBack(p *process, reports []wire.VolumeReport) {
	for i := range reports {
		for _, id := range reports[i].Behind {
			counts := c.w.count.counts
			losses := counts[imageRestored] + counts[imageInRun] + counts[cacheLost] + counts[faultNames[faultLie]]
			rotten := c.w.called[id] != nil && c.w.called[id].rotten // that can cost its journal
			if p.judged() && losses == 0 && !c.w.history.cut && !rotten {
				c.w.fail("false alarm: node %d says that disk %d of volume %d went back in time",
					p.index+1, id, reports[i].Vol)
			}
		}
	}
}

// accuse checks an event that says that a disk has lost acknowledged writes. Damaged disks, and
// those that were given up, look the same to an owner.
func (c *invariants) accuse(p *process, id raid.DiskID) {
	s, d := &c.w.shape, c.w.called[id]
	c.accused = c.accused.With(id)
	c.w.count.hit("event names a disk")
	if p.judged() && !s.damage && !s.loses && !s.recovers && d != nil && !d.restored {
		c.w.fail("false alarm: node %d says that disk %d has lost writes", p.index+1, id)
	}
}

// yields checks that a node gives up its log only after some system disk has gone back in time.
func (c *invariants) yields(p *process) {
	counts := c.w.count.counts
	if counts[imageRestored]+counts[imageInRun]+counts[entriesLost] == 0 {
		c.w.fail("false alarm: node %d yields to another history", p.index+1)
	}
	c.w.count.hit("node yields")
}
