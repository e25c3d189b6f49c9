package sim

import (
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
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
			if p.judged() && losses == 0 {
				c.w.fail("false alarm: node %d says that disk %d of volume %d went back in time",
					p.index+1, id, reports[i].Vol)
			}
		}
	}
}
