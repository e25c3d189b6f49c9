package mapped

import (
	"errors"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap"
)

// replicationCall is a request about replication while the owner executes it. Package replication
// decides what to commit; the front adds the fencing of hosts.
type replicationCall struct {
	call  *snapshotCall
	steps replication.Call
}

// replicate executes a request about replication.
func replicate(c *snapshotCall) {
	r := &replicationCall{call: c, steps: replication.Call{Request: *c.q.Replication}}
	r.steps.Name = freeName
	r.next()
}

// next makes the call's next commit.
func (r *replicationCall) next() {
	c := r.call
	if c.m == nil { // only OpStart would change anything, and that has waited for a map
		_, err := r.plan(&blockmap.Result{})
		r.committed(blockmap.Result{Err: err})
		return
	}
	c.token = c.m.Ask(func(k *blockmap.Keeper, token uint64) { k.Edit(token, r.plan) }, r.committed)
}

func (r *replicationCall) plan(has *blockmap.Result) (*blockmap.Edit, error) {
	c, local := r.call, &r.steps.Local
	local.NowMs, local.SizeBytes, local.Fenced = c.node.nowMs(), c.v.Conf.SizeBytes(), c.closes
	local.Rewinds = c.v.Conf.Data.Rewinds + c.v.Conf.OriginSalvages()
	if local.NowMs == 0 {
		return nil, blockmap.ErrBusy
	}
	if r.steps.Group != (replication.ID{}) && r.steps.Op != replication.OpStop {
		if err := c.node.Known.State.Groups.Of(c.v.ID).Busy(); err != nil {
			return nil, err // the final points would be from before and after the rollback
		}
	}
	local.Open = r.steps.Rehearse != "" && len(c.v.openHosts()) > 0
	if local.Open && has.Link.Role == blockmap.Replica { // NVMe hosts are attached to it in advance
		local.Open = c.v.openOverAoE()
	}
	if m := c.m; m != nil {
		local.Short, local.OthersTight = m.short(), m.reclaim.othersTight
		local.Tight = m.tight()
	}
	return r.steps.Plan(has)
}

func (r *replicationCall) committed(has blockmap.Result) {
	c := r.call
	switch {
	case errors.Is(has.Err, replication.ErrUnfenced):
		c.fenceHosts(r.steps.Force, "use --force", r.next)
		return
	case errors.Is(has.Err, blockmap.ErrOpen): // until the hosts' last requests have ended
		c.next = r.next
		return
	case has.Err != nil:
		c.end(nil, has.Err)
		return
	}
	reply := r.steps.Done(&has)
	if reply == nil {
		r.next()
		return
	}
	if r.steps.Op == replication.OpPromote {
		c.v.front.Announce()
	}
	c.end(&wire.SnapshotReply{Replication: reply}, nil)
}

// Replica reports whether the volume is a replica. A nil map is that of a volume that is not.
func (m *Map) Replica() bool { return m != nil && m.Blocks.Snapshots.Role() == blockmap.Replica }

// RoleKnown reports whether Map.Replica is as accurate as it can get. A new owner first has to read
// the block map, which a damaged volume may have lost.
func (v *Volume) RoleKnown() bool {
	return v.Conf.Pool == nil || (v.Map != nil && v.Map.Blocks.Space().Known) || v.damaged()
}

// tight reports whether the pool is past 90 %, and cannot grow enough to change that.
func (m *Map) tight() bool {
	space := m.Blocks.Space()
	return space.Free+m.upkeep.spareBytes/raid.BlockBytes < space.Pool/10
}

// SetOthersTight says whether another volume is past 90 % and cannot get the space that it needs.
func (m *Map) SetOthersTight(yes bool) { m.reclaim.othersTight = yes }

// prunePoints deletes a received point that the retention no longer keeps, if there is one.
func (v *Volume) prunePoints() bool {
	u := &v.Map.upkeep
	gen, ok := replication.Surplus(&u.have, v.node.clock())
	if !ok || u.isSending(v.node.now, gen) {
		return false
	}
	v.deleteSurplus(gen, "recovery point", (*blockmap.Keeper).Prune)
	return true
}
