package store

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// doShards makes and deletes shards of a volume so that they match the state that its node has applied (A.3 Shards). Missing ones are made only if
// the volume was never active on this disk (since 0); a live shard that is missing later is damage, never zeros (B: C27). Without any shard left the
// volume is deleted.
func (d *Disk) doShards(out []raid.DiskReply, r *raid.ReqShards) []raid.DiskReply {
	v := d.vols.find(r.Vol)
	if d.protects(v, r.Protection) {
		return d.refuseToDiscard(out, v, r)
	}
	if v.ahead(r) {
		return d.removeUnnamed(out, v, r) // it only answers
	}
	if later := func(s shard) bool { return s.Gen > r.Gen }; len(r.Shards) == 0 && v != nil && slices.ContainsFunc(v.shards, later) {
		return d.removeUnnamed(out, v, r) // shards for a growth may have been made since
	}
	if len(r.Shards) == 0 {
		return d.doDelete(out, r)
	}
	if job := d.space.find(r.Vol, false); job != nil { // repeat the request when these are made
		job.asked = append(job.asked, r)
		return out
	}
	var err error
	missing := v.lacks(r.Shards)
	switch {
	case len(missing) == 0:
	case r.Since == 0:
		err = d.makeShards(r.Vol, missing, false)
		if job := d.space.find(r.Vol, false); job != nil {
			job.asked = append(job.asked, r)
			return out
		}
	case v == nil && !d.space.stateFits(1, 0):
		err = d.space.errState(r.Vol)
	case v == nil: // otherwise a Fence reports what is missing
		v = d.vols.add(r.Vol) // so that a Fence finds the volume
		e := entry{kind: entryFence, vol: r.Vol, damaged: true}
		v.redoFence(&e)
		d.jrn.log(entry{kind: entryShards, vol: r.Vol})
		d.jrn.log(e)
	}
	if err != nil {
		if d.failed != nil {
			return append(out, d.nack(r, raid.NackGone, d.failed.Error()))
		}
		return d.refuse(out, r, "%v", err)
	}
	if v = d.vols.find(r.Vol); v != nil && !r.KeepUnlisted {
		return d.removeUnnamed(out, v, r)
	}
	return d.shardsDone(out, r)
}

// doDelete deletes all that the disk holds of the volume.
func (d *Disk) doDelete(out []raid.DiskReply, r raid.DiskRequest) []raid.DiskReply {
	vol := r.Env().Vol
	d.space.cancel(vol, false)
	d.space.cancel(vol, true)
	if v := d.vols.find(vol); v != nil {
		e := entry{kind: entryRemove, vol: vol}
		d.redoRemove(v, &e)
		d.jrn.log(e)
	}
	return d.shardsDone(out, r)
}

// shardsDone answers that the shards are as requested, once that is durable.
func (d *Disk) shardsDone(out []raid.DiskReply, r raid.DiskRequest) []raid.DiskReply {
	d.jrn.hold(&out, func() []raid.DiskReply { return []raid.DiskReply{d.reply(r, raid.RepShards)} })
	return out
}

// keeps returns the answer to a request from a state that is older than the disk, which deletes nothing. It says from which epoch on the node has to
// ask again; otherwise shards that are no longer named would take room until the disk is opened again.
func (v *volume) keeps(r *raid.ReqShards, rep raid.DiskReply) []raid.DiskReply {
	if v.frees(r) {
		rep.Fence = v.fence
	}
	return []raid.DiskReply{rep}
}

// ahead reports whether the disk was started for an epoch that a state has yet to learn of, or has forgotten: shards may have moved in it (T8).
func (v *volume) ahead(r *raid.ReqShards) bool {
	return v != nil && r.Active != 0 && v.start > r.Active
}

// doMake makes shards for a volume that grows or moves, which may be new on this disk. They do not count until the next epoch names them.
func (d *Disk) doMake(out []raid.DiskReply, r *raid.ReqMake) []raid.DiskReply {
	if job := d.space.find(r.Vol, false); job != nil {
		job.asked = append(job.asked, r)
		return out
	}
	v := d.vols.find(r.Vol)
	if r.New && v != nil {
		switch {
		case r.Epoch < v.fence, r.Active != 0 && r.Active < v.start:
			return d.refuse(out, r, "volume %d: the disk has come to it since", r.Vol)
		case r.Epoch > v.fence && (v.start > 0 || v.damaged):
			d.space.cancel(r.Vol, true)
			e := entry{kind: entryRemove, vol: r.Vol}
			d.redoRemove(v, &e)
			d.jrn.log(e)
			v = nil
		}
	}
	if missing := v.lacks(r.Shards); len(missing) > 0 {
		err := d.makeShards(r.Vol, missing, false)
		switch job := d.space.find(r.Vol, false); {
		case d.failed != nil:
			return append(out, d.nack(r, raid.NackGone, d.failed.Error()))
		case err != nil:
			return d.refuse(out, r, "%v", err)
		case job != nil:
			job.asked = append(job.asked, r)
			return out
		}
	}
	if v = d.vols.find(r.Vol); r.New && v != nil && v.fence < r.Epoch { // former owners must not take its word
		e := entry{kind: entryFence, vol: v.id, epoch: r.Epoch}
		v.redoFence(&e)
		d.jrn.log(e)
	}
	return d.shardsDone(out, r)
}

// removeUnnamed deletes shards that the applied state no longer names, and answers. Records about them keep their identity.
func (d *Disk) removeUnnamed(out []raid.DiskReply, v *volume, r *raid.ReqShards) []raid.DiskReply {
	if r.Epoch < v.fence || v.ahead(r) { // the node has yet to learn what was added since
		rep := v.keeps(r, d.reply(r, raid.RepShards))
		d.jrn.hold(&out, func() []raid.DiskReply { return rep })
		return out
	}
	e := entry{kind: entryRemove, vol: v.id}
	e.shards = slices.DeleteFunc(v.unnamed(r.Shards), func(s shard) bool { return s.Gen > r.Gen })
	if len(e.shards) > 0 {
		d.redoRemove(v, &e)
		d.jrn.log(e)
		if job := d.space.find(v.id, true); job != nil { // the chunks may soon be reused; the Wipe in progress goes on with the remaining shards
			job.shards, job.shard, job.region = slices.Clone(v.shards), 0, 0
		}
	}
	return d.shardsDone(out, r)
}

// unnamed returns the shards that are not among refs, in the order of v.shards. There may be a hundred thousand of each.
func (v *volume) unnamed(refs []raid.ShardRef) (out []shard) {
	refs = slices.Clone(refs)
	slices.SortFunc(refs, compareShards)
	for _, s := range v.shards {
		if _, named := slices.BinarySearchFunc(refs, s.ShardRef, compareShards); !named {
			out = append(out, s)
		}
	}
	return out
}

// lacks returns those of refs that are not here. v may be nil.
func (v *volume) lacks(refs []raid.ShardRef) []raid.ShardRef {
	return slices.DeleteFunc(slices.Clone(refs), func(s raid.ShardRef) bool { return v != nil && v.shard(s.Extent, s.Gen) != nil })
}

// frees reports whether a request deletes or empties shards.
func (v *volume) frees(r raid.DiskRequest) bool {
	switch r := r.(type) {
	case *raid.ReqShards:
		return len(v.unnamed(r.Shards)) > 0
	case *raid.ReqDelete:
		return len(v.shards) > 0
	case *raid.ReqMake:
		return r.New && len(v.shards) > 0
	case *raid.ReqWipe:
		return true
	}
	return false
}

// compareShards orders a volume's shards.
func compareShards(a, b raid.ShardRef) int {
	return cmp.Or(cmp.Compare(a.Extent, b.Extent), cmp.Compare(a.Gen, b.Gen))
}

// makeShards allocates shards and makes their pages. They are durable with the next group, and recovery can make the pages again. wipe: the volume is being
// wiped, which makes the pages with all others. Until it is done the volume is damaged, so it does not matter which part is durable.
func (d *Disk) makeShards(id raid.VolumeID, refs []raid.ShardRef, wipe bool) error {
	e, err := d.space.allot(id, refs)
	if err != nil && d.space.blockedByQuarantine(refs) { // chunks may be free that long writes have used
		if err := d.drainLongWrites(); err != nil {
			return d.fail(err)
		}
		e, err = d.space.allot(id, refs)
	}
	if err != nil {
		return err
	}
	for i := range e.shards {
		for _, r := range e.shards[i].runs(nil) {
			d.long.use(r)
		}
	}
	if wipe && d.pages.blank == nil {
		d.vols.addShards(&e)
		d.jrn.log(e)
		return nil
	}
	if !d.pages.quick(e.shards, d.cfg.AtOnce) {
		job := &freshJob{vol: id, shards: e.shards}
		job.finish = func(d *Disk) {
			d.vols.addShards(&e)
			d.jrn.log(e)
			for _, r := range job.asked {
				out := d.step(nil, r) // step may append to ready itself
				d.out.ready = append(d.out.ready, out...)
			}
		}
		d.space.jobs = append(d.space.jobs, job)
		return nil
	}
	if err := d.redoShards(&e); err != nil {
		return d.fail(err)
	}
	d.jrn.log(e)
	return nil
}

// redoShards is the effect of entryShards, including the pages.
func (d *Disk) redoShards(e *entry) error {
	for i := range e.shards {
		for _, r := range e.shards[i].runs(nil) {
			if r.at+r.n > d.super.regions {
				return fmt.Errorf("volume %d: shard of extent %d is beyond the end of the disk",
					e.vol, e.shards[i].Extent)
			}
		}
	}
	return d.pages.freshPages(d.vols.addShards(e), e.shards)
}

// addShards adds shards whose pages exist.
func (vs *volumes) addShards(e *entry) *volume {
	v := vs.add(e.vol)
	for _, s := range e.shards {
		if v.shard(s.Extent, s.Gen) == nil {
			v.shards = append(v.shards, s)
		}
	}
	slices.SortFunc(v.shards, func(a, b shard) int { return compareShards(a.ShardRef, b.ShardRef) })
	return v
}

// redoRemove is the effect of entryRemove.
func (d *Disk) redoRemove(v *volume, e *entry) {
	if len(e.shards) == 0 {
		d.pages.forgetShards(v.shards)
		d.vols.remove(v)
		v.shards = nil // a Fill that is not durable yet must not find them
		return
	}
	d.pages.forgetShards(e.shards)
	v.shards = slices.DeleteFunc(v.shards, func(x shard) bool {
		_, gone := slices.BinarySearchFunc(e.shards, x.ShardRef, func(s shard, ref raid.ShardRef) int { return compareShards(s.ShardRef, ref) })
		return gone // both lists are sorted in the same way
	})
	for _, r := range v.log { // their blocks in deleted shards are never written
		for i := range r.Blocks {
			if v.shard(r.Blocks[i].Extent, r.Blocks[i].Gen) == nil {
				if r.dead == nil {
					r.dead = make([]bool, len(r.Blocks))
				}
				r.dead[i] = true
			}
		}
	}
}
