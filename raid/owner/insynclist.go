package owner

import (
	"slices"

	"clade/raid"
)

// Each disk stores a list of the in-sync disks (raid.InSyncList), for takeovers after Raft's state
// was lost (docs/dev/lost-state.md). It must never name a disk that lacks an answered write, as far
// as any remaining disk can tell. Three rules ensure that:
//
//	D1  Start carries the first list of an epoch. Nothing is answered before all of W has started.
//	D2  A disk is named once it has acknowledged every batch up to the commit point as a member
//	    of W, and all of W has started. Raft lists it once all of W has stored that list.
//	D3  When a disk leaves W, the new list precedes the next batch on each stream, and no batch
//	    commits before all of W has stored that list.
//
// A list is written only when it changes, so it adds no cost to a batch.

// inSyncLists is the owner's list of in-sync disks, and which version of it the disks have stored.
type inSyncLists struct {
	enabled       bool
	current       raid.InSyncList
	lastRemoval   uint64               // number of the newest list that removes a disk
	removalStored bool                 // all of W has that list or a later one
	forward       []raid.RolledForward // the previous epoch's writes: answered when all of W has started
	fills         bool                 // see RecordFills
	stepsOwed     uint64               // steps that the list needs before a disk is named: see outdate
	steppedAt     raid.Seq             // commit point at the last step
	beatNs        int64                // when the next step is due; 0: none is planned
	stepsDue      int                  // steps that have yet to follow the last change of the disks
	copied        uint32               // progress of the migration at that change
	floor         raid.Floor
}

// listDelivery tracks which list one disk was sent, and which it has stored.
type listDelivery struct {
	named    bool   // named by the newest list, or by the first that KeepInSyncLists would make
	storedNo uint64 // number of the newest in-sync list that it has stored
	sentNo   uint64 // number of the last list that it was sent
	sentNs   int64
	id       uint64 // id of that request
}

// stored notes that the disk has stored the last in-sync list that it was sent.
func (c *listDelivery) stored() { c.storedNo = max(c.storedNo, c.sentNo) }

// first makes the first in-sync list of an epoch.
func (r *inSyncLists) first(v *raid.Volume, in raid.DiskSet) {
	r.current = raid.InSyncList{Epoch: v.Epoch, No: 1, In: in, Places: v.Places()}
	r.lastRemoval, r.removalStored = 1, false
}

// change makes a new in-sync list if the in-sync disks have changed.
func (r *inSyncLists) change(in raid.DiskSet) {
	if !r.enabled || slices.Equal(in, r.current.In) {
		return
	}
	left := !r.current.In.SubsetOf(in)
	r.current = raid.InSyncList{Epoch: r.current.Epoch, No: r.current.NextList(), In: in, Places: r.current.Places}
	if left {
		r.lastRemoval, r.removalStored = r.current.No, false
	}
}

// noteChange is called when the disks' contents have changed. Disks may be one step apart, so only
// two steps tell an image from before the change.
func (r *inSyncLists) noteChange() {
	r.stepsDue = 2
}

// noteCopied takes the progress of a migration, which changes disks without a commit.
func (r *inSyncLists) noteCopied(regions uint32) {
	if regions != r.copied {
		r.copied = regions
		r.noteChange()
	}
}

// needsStep reports whether the list has yet to date the disks' contents.
func (r *inSyncLists) needsStep(commit raid.Seq) bool { return commit != r.steppedAt || r.stepsDue > 0 }

// stepIfDue adds a step to the list's number while the volume is being written, if all of W has the
// current list. The disks of W are therefore never two steps apart. A disk that is further behind
// was restored from an old image (see raid.InSyncList.Outdated).
func (r *inSyncLists) stepIfDue(l disks, t *progress) bool {
	r.planStep(t)
	due := (r.beatNs != 0 && t.now >= r.beatNs) || r.current.Steps() < r.stepsOwed
	if !r.enabled || !due || !r.storedByAll(l, r.current.No) {
		return false
	}
	r.raiseFloor(l)
	r.stepsDue = max(r.stepsDue-1, 0)
	r.current.No = r.current.NextStep()
	r.steppedAt, r.beatNs = t.commit, 0
	r.planStep(t)
	return true
}

// planStep schedules a step that has become necessary for the node's next beat. All volumes of a
// node then step together, so that a disk stores all their lists with one journal write.
func (r *inSyncLists) planStep(t *progress) {
	if r.beatNs == 0 && r.needsStep(t.commit) {
		r.beatNs = (t.now/stepEveryNs + 1) * stepEveryNs
	}
}

// outdate is called when the resync of an empty disk begins. That disk may have taken the number of
// a lost disk, and an older state would mistake the lost disk for the one that the lists name. Two
// steps must therefore pass before the next disk is named, which makes the lost disk look outdated.
func (r *inSyncLists) outdate() {
	if r.enabled {
		r.stepsOwed = r.current.Steps() + 2
	}
}

// stepEveryNs is the time between two beats.
const stepEveryNs = 500 * ms

// sendTo returns the in-sync list that a disk is sent now, in the request with this id; nil if
// in-sync lists are not in use.
func (r *inSyncLists) sendTo(x *disk, id uint64, nowNs int64) *raid.InSyncList {
	if !r.enabled {
		return nil
	}
	x.list.sentNo, x.list.sentNs, x.list.id = r.current.No, nowNs, id
	list := r.current
	return &list
}

// named returns the disks that the next in-sync list names.
func (l disks) named() raid.DiskSet { return l.where(func(x *disk) bool { return x.list.named }) }

// mayAnswer reports whether anything of this epoch may be answered (D1). Otherwise a takeover that
// does not know this epoch could end the previous epoch differently.
func (r *inSyncLists) mayAnswer(l disks) bool { return !r.enabled || l.chained() }

// mayName reports whether a disk that has caught up may be named (D2). All of W must have started,
// because a disk that has not may hold a batch that is void in this epoch and in which x takes no
// part.
func (r *inSyncLists) mayName(x *disk, l disks) bool {
	if !r.enabled || x.list.named {
		return true
	}
	stepsDone := r.stepsOwed == 0 || (r.current.Steps() >= r.stepsOwed && r.storedByAll(l, r.current.No))
	return l.chained() && stepsDone
}

// storedByAll reports whether all of W has this in-sync list or a later one.
func (r *inSyncLists) storedByAll(l disks, no uint64) bool {
	return !r.enabled || !slices.ContainsFunc(l, func(x *disk) bool { return x.inW && x.list.storedNo < no })
}

// mayCommit reports whether batches may commit (D3).
func (r *inSyncLists) mayCommit(l disks) bool {
	r.removalStored = r.removalStored || r.storedByAll(l, r.lastRemoval)
	return r.removalStored
}

// rollForward lists the writes that a takeover has kept, so that nodes that received their Prepare
// recently can answer them (A.4.12).
func (r *inSyncLists) rollForward(kept []*raid.RecordID) {
	r.forward = slices.Grow(r.forward, len(kept))
	for _, id := range kept {
		for _, req := range id.Reqs {
			r.forward = append(r.forward, raid.RolledForward{ID: *id, Req: req})
		}
	}
}

// answerable returns the writes that the takeover rolled forward, once they may be answered.
func (r *inSyncLists) answerable(l disks) (out []raid.RolledForward) {
	if r.mayAnswer(l) {
		out, r.forward = r.forward, nil
	}
	return out
}

// KeepInSyncLists starts the use of in-sync lists. Nothing commits until all of W has the first.
func (o *Owner) KeepInSyncLists(nowNs int64) {
	if o.lists.enabled { // the node repeats this call without waking the volume, so no timer may expire
		return
	}
	o.tick(nowNs)
	o.lists.enabled = true
	if o.state == raid.OwnerActive {
		o.lists.first(o.v, o.disks.named())
		o.sendInSyncList()
	}
}

// sendInSyncList sends the current list to every reachable disk that has an older one. That
// includes stale disks, because any disk may be the only one to survive. A disk must learn that it
// is out of sync before it is wiped and reports itself undamaged.
func (o *Owner) sendInSyncList() {
	o.lists.change(o.disks.named())
	for _, x := range o.disks {
		if o.lists.enabled && x.link.started && x.list.sentNo < o.lists.current.No {
			id := o.newID()
			o.ask(x, id, &raid.ReqInSyncList{S: o.commit, InSyncList: o.lists.sendTo(x, id, o.now)})
		}
	}
}
