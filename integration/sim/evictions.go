package sim

import (
	"strings"

	"clade/cluster/core"
	"clade/cluster/core/mapped"
	"clade/membership"
	"clade/raid/blockmap"
)

// usefulBlocks is the least free space with which any write can proceed.
const usefulBlocks = 64

// evictionCheck checks each deletion of a snapshot for lack of space. It remembers the previous one
// of each owner.
type evictionCheck map[ownerKey]mapped.Eviction

// event takes an event of a process.
func (c *evictionCheck) event(p *process, e core.Event) {
	if !e.Deletes || !e.Bad {
		return
	}
	if *c == nil {
		*c = evictionCheck{}
	}
	for _, o := range p.node.Owners(p.now()) {
		if o.Vol != e.Volume || o.Map == nil || !strings.HasPrefix(e.Text, "deleting") {
			continue
		}
		key := ownerKey{o.Vol, o.Epoch}
		previous := (*c)[key]
		x := o.Map.LastEviction()
		(*c)[key] = x
		p.w.count.hit("snapshot deleted for space")
		useful := x.Benefit.Blocks >= usefulBlocks || x.Benefit.Parts > 0
		resumes := x.Space.Full && (x.Benefit.Unblocks || x.Space.Free+x.Benefit.Blocks >= usefulBlocks)
		another := previous.AtNs != 0 && previous.Snapshot.ID != x.Snapshot.ID
		switch {
		case x.Snapshot.Flags&blockmap.Scheduled == 0:
			p.w.fail("volume %d deletes a snapshot that is not scheduled: %+v", o.Vol, x)
		case !useful && !resumes:
			p.w.fail("volume %d deletes a snapshot although that helps no write: %+v", o.Vol, x)
		case x.Pending > 0:
			p.w.fail("volume %d deletes a snapshot while it is still freeing another: %+v", o.Vol, x)
		case another && x.AtNs-previous.AtNs < mapped.EvictionPatienceNs:
			checkSetGone(p, membership.SetOf(previous.Snapshot.ID))
		}
	}
}

// checkSetGone fails if the owner of a member still has a set that p has deleted.
func checkSetGone(p *process, set membership.SetID) {
	if p.node.State().Groups.Set(set) != nil { // the deletion was lost or refused
		return
	}
	for _, h := range p.w.hosts {
		if h.proc == nil {
			continue
		}
		for _, o := range h.proc.node.Owners(h.proc.now()) {
			v := p.node.State().Volume(o.Vol)
			current := o.Serving && v != nil && v.Data.Epoch == o.Epoch
			if current && h.proc.node.State().Groups.SetWith(o.Vol, set.SnapshotID(o.Vol)) != nil {
				p.w.fail("a further set is deleted before volume %d has heard of the deletion of %s", o.Vol, set)
			}
		}
	}
}
