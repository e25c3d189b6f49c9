package owner

import (
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// Disks keep a roster of the in-sync disks, for takeovers after Raft's state was lost (A.4 Rosters). It must never name a disk that lacks an answered
// write, as far as any remaining disk can tell. Three rules ensure that:
//
//	R1  The first roster of an epoch comes with Start. Nothing is answered before all of W has started.
//	R2  A disk is named when it has acknowledged every batch up to the commit point, in W, and all of W has started; Raft counts it in when all
//	    of W has that roster.
//	R3  When a disk leaves W, the others are told before anything that comes after: on each stream the roster precedes the next batch, and no batch
//	    commits before all of W has it.
//
// Rosters are written only when they change, so they cost batches nothing.

// rosters is the owner's list of in-sync disks, and how far the disks know it.
type rosters struct {
	on      bool
	now     raid.Roster
	cut     uint64               // number of the newest one that leaves out a disk of its predecessor
	known   bool                 // all of W has that one or a later one
	forward []raid.RolledForward // writes of the former epoch that are answered when all of W has started
	dates   bool                 // see date
	places  bool                 // rosters say where the data lie
	owed    uint64               // steps that it must have before a disk is named: see outdate
	dated   raid.Seq             // commit point at the last step
	datedNs int64
}

// rollCall is what one disk has been told of it.
type rollCall struct {
	named  bool   // named by the newest roster, or by the one that KeepRosters would begin with
	has    uint64 // number of the newest roster that it has stored
	sent   uint64 // number of the last one that it was sent
	sentNs int64
	id     uint64 // id of that request
}

// stored notes that the disk has stored the last roster that it was sent.
func (c *rollCall) stored() { c.has = max(c.has, c.sent) }

// first makes the first roster of an epoch.
func (r *rosters) first(v *raid.Volume, in raid.DiskSet) {
	r.now, r.cut, r.known = raid.Roster{Epoch: v.Epoch, No: 1, In: in}, 1, false
	if r.places {
		r.now.Places = v.Places()
	}
}

// change makes a new roster if the in-sync disks have changed.
func (r *rosters) change(in raid.DiskSet) {
	if !r.on || slices.Equal(in, r.now.In) {
		return
	}
	left := !r.now.In.SubsetOf(in)
	r.now = raid.Roster{Epoch: r.now.Epoch, No: r.now.NextList(), In: in, Places: r.now.Places}
	if left {
		r.cut, r.known = r.now.No, false
	}
}

// date adds a step to the number of the roster while the volume is written to, if all of W has the present one. So the disks of W are never two
// steps apart, and a disk that is was restored from an old copy (Outdated).
func (r *rosters) date(l disks, t *progress) bool {
	due := t.commit != r.dated && t.now-r.datedNs >= datedEveryNs || r.now.Steps() < r.owed
	if !r.on || !r.dates || !due || !r.heard(l, r.now.No) {
		return false
	}
	r.now.No = r.now.NextStep()
	r.dated, r.datedNs = t.commit, t.now
	return true
}

// outdate is called when a disk begins to be filled from nothing. It may have taken the number of a lost one, which an older state takes for the
// disk that rosters name. So two steps come before the next name: then the lost disk looks like the old copy that it is.
func (r *rosters) outdate() {
	if r.on && r.dates && !rule.Off("PREDECESSOR") {
		r.owed = r.now.Steps() + 2
	}
}

// datedEveryNs is the least time between two steps that writes cause.
const datedEveryNs = 500 * ms

// tell returns the roster that a disk is sent now, in the request with this id; nil if rosters are not in use.
func (r *rosters) tell(x *disk, id uint64, nowNs int64) *raid.Roster {
	if !r.on {
		return nil
	}
	x.roll.sent, x.roll.sentNs, x.roll.id = r.now.No, nowNs, id
	now := r.now
	return &now
}

// named returns the disks that the next roster names.
func (l disks) named() raid.DiskSet { return l.where(func(x *disk) bool { return x.roll.named }) }

// begun reports whether anything of this epoch may be answered (R1). Otherwise a takeover that does not know this epoch could end the former one
// differently.
func (r *rosters) begun(l disks) bool { return !r.on || l.chained() || rule.Off("R1") }

// mayName reports whether a disk that has caught up may be named (R2): one that has not started may hold a batch that is void in this epoch and in
// which x takes no part.
func (r *rosters) mayName(x *disk, l disks) bool {
	return !r.on || x.roll.named || l.chained() && (r.owed == 0 || r.now.Steps() >= r.owed && r.heard(l, r.now.No))
}

// heard reports whether all of W has this roster or a later one.
func (r *rosters) heard(l disks, no uint64) bool {
	return !r.on || !slices.ContainsFunc(l, func(x *disk) bool { return x.inW && x.roll.has < no })
}

// rolled reports whether batches may commit (R3).
func (r *rosters) rolled(l disks) bool {
	r.known = r.known || r.heard(l, r.cut)
	return r.known || rule.Off("R3")
}

// rollForward lists the writes that a takeover has kept, so that nodes that received their Prepare lately can answer them (A.4.12).
func (r *rosters) rollForward(kept []*raid.RecordID) {
	r.forward = slices.Grow(r.forward, len(kept))
	for _, id := range kept {
		for _, req := range id.Reqs {
			r.forward = append(r.forward, raid.RolledForward{ID: *id, Req: req})
		}
	}
}

// answerable returns the writes that the takeover rolled forward, once they may be answered.
func (r *rosters) answerable(l disks) (out []raid.RolledForward) {
	if r.begun(l) {
		out, r.forward = r.forward, nil
	}
	return out
}

// KeepRosters starts the use of rosters: the cluster has reached feature level 7. Nothing commits until all of W has the first one.
func (o *Owner) KeepRosters(nowNs int64) {
	o.tick(nowNs)
	if o.roster.on {
		return
	}
	if o.roster.on = true; o.state == raid.OwnerActive {
		o.roster.first(o.v, o.disks.named())
		o.callRoll()
	}
}

// DateRosters has old copies of disks found out by their rosters: the cluster has reached feature level 8.
func (o *Owner) DateRosters() { o.roster.dates = true }

// PlaceRosters has the rosters of the owner's epoch say where the data lie: the cluster has reached feature level 9. Below that nothing moves.
func (o *Owner) PlaceRosters() { o.roster.places = true }

// callRoll sends the roster to all disks that can take it and have an older one: stale ones too, as each may be the only one left. A disk that is out
// must know that before it is wiped and calls itself whole.
func (o *Owner) callRoll() {
	o.roster.change(o.disks.named())
	for _, x := range o.disks {
		if o.roster.on && x.link.started && x.roll.sent < o.roster.now.No && (x.inW || !rule.Off("WIPED_EARLY")) {
			id := o.newID()
			o.ask(x, id, &raid.ReqRoster{S: o.commit, Roster: o.roster.tell(x, id, o.now)})
		}
	}
}
