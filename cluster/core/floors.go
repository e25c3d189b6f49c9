package core

import (
	"maps"
	"slices"

	"clade/membership"
	"clade/raid"
)

// The manual promises that an image is detected if it lacks 15 s of writes. These two delays, a
// step of the in-sync list (0.5 s) and the write of the commit index (0.5 s) must stay below that.
const (
	// floorsEveryNs is how often a node notes the floors of its volumes. All nodes do so at the
	// same time of day, so that their entries share one write of the commit index.
	floorsEveryNs = 7500 * ms
	// floorAgeNs is how much later the node proposes them. It exceeds the 5 s that a write cache
	// may lose in a power failure, so that such a disk does not stop a volume. Neither does an
	// image that was taken a moment before that of the Raft log.
	floorAgeNs = 5500 * ms
)

// floorKeeper records in Raft what reveals disks that go back in time: floors and forks.
type floorKeeper struct {
	notedNs int64
	nextNs  int64 // when to note again
	noted   []membership.VolumeFloor
	due     []membership.VolumeFloor
	forks   map[raid.VolumeID]raid.Fork // found here, and perhaps not recorded yet
}

// step proposes what is due. A floor whose proposal is lost is noted again.
func (k *floorKeeper) step(out *outlet, vols volumes, wallMs int64) {
	s := out.group.State()
	k.proposeForks(out)
	if out.now-k.notedNs >= floorAgeNs && len(k.due) == 0 {
		recorded := func(f membership.VolumeFloor) bool { return !f.After(s.Floor(f.Vol)) }
		k.due, k.noted = slices.DeleteFunc(k.noted, recorded), nil
	}
	if out.now >= k.nextNs && len(k.noted) == 0 {
		k.noted = vols.raisedFloors(s, wallMs)
		k.notedNs = out.now
		k.nextNs = out.now + floorsEveryNs - max(wallMs, 0)%(floorsEveryNs/ms)*ms
	}
	if count := min(len(k.due), membership.FloorsPerCommand); count > 0 {
		_, _ = out.proposeUnordered(&membership.RaiseFloors{Floors: k.due[:count]})
		k.due = k.due[count:]
	}
}

// raisedFloors returns the floors of the local owners that are ahead of the state.
func (l volumes) raisedFloors(s *membership.State, wallMs int64) (out []membership.VolumeFloor) {
	for _, v := range l {
		if v.Owner == nil {
			continue
		}
		if floor := v.Owner.Floor(); floor.After(s.Floor(v.id)) {
			floor.AtMs = wallMs
			out = append(out, membership.VolumeFloor{Vol: v.id, Floor: floor})
		}
	}
	return out
}

// proposeRevealedFloor does not wait for a period, because the volume has stopped already.
func proposeRevealedFloor(out *outlet, v *volume) {
	if floor := v.Owner.RevealedFloor(); floor.Steps > 0 && floor.After(out.group.State().Floor(v.ID)) {
		revealed := []membership.VolumeFloor{{Vol: v.ID, Floor: floor}}
		out.proposeRepeated(&membership.RaiseFloors{Floors: revealed, Takeover: v.Epoch})
	}
}

func (k *floorKeeper) noteFork(vol raid.VolumeID, fork raid.Fork) {
	if k.forks == nil {
		k.forks = map[raid.VolumeID]raid.Fork{}
	}
	k.forks[vol] = fork
}

// forksInFlight bounds the proposals when one restored machine has forked thousands of volumes.
const forksInFlight = 64

func (k *floorKeeper) proposeForks(out *outlet) {
	if len(k.forks) == 0 {
		return
	}
	vols := slices.Sorted(maps.Keys(k.forks))
	for _, vol := range vols[:min(len(vols), forksInFlight)] {
		if c := (&membership.RecordFork{Vol: vol, Fork: k.forks[vol]}); c.Pending(out.group.State()) {
			out.proposeRepeated(c)
		} else {
			delete(k.forks, vol)
		}
	}
}

// floorRun is the latest run of Raft entries that have only raised floors. Nothing that a node
// sends or backs up depends on those.
type floorRun struct{ after, last uint64 }

func (r *floorRun) add(index uint64) {
	if index != r.last+1 {
		r.after = index - 1
	}
	r.last = index
}

// lastChange returns the last index up to applied that is not in the run.
func (r floorRun) lastChange(applied uint64) uint64 {
	if applied == r.last {
		return r.after
	}
	return applied
}

// LastChange returns the index of the last applied entry that did more than to raise floors.
func (n *Node) LastChange() uint64 { return n.ready.last.floors.lastChange(n.group.Applied()) }
