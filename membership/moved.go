package membership

import "clade/raid"

// The state from which a cluster is founded anew may be older than the last moves. The disks' newest roster says with which places the volume was
// served then (raid.Places). No round begins before copies of the control state know it, so the state knows the places of the last one; if it does
// not, too many disks are lost, and the volume waits for a newer state.

// movedSince brings the moves that an old state knows up to date. r is the volume's newest roster, or nil. What was only planned is forgotten.
func (v *Volume) movedSince(r *raid.Roster) {
	d := v.Data // a clone
	planned, told := v.Round, r != nil && r.Epoch > d.LastActive && r.Places.Extents > 0 && !mutated("MOVED_SINCE")
	v.Round, v.Dropped, v.Retries = nil, false, 0
	if d.Swapped { // it was to begin with the twins in place
		d.Exchange()
	}
	if !told {
		return
	}
	for _, gen := range []uint64{r.Places.Moved, r.Places.Moving} {
		if planned != nil && planned.Gen == gen && planned.Parity > 0 {
			if len(planned.Twins) == len(d.Extents)*(planned.Parity-d.Layout.M) && d.Moved != gen {
				planned.widen(d, 0)
			}
		} else if planned != nil && planned.Gen == gen && (planned.Layout.K == 0 || planned.Follows(d)) {
			planned.begin(d)
			v.MovesFor = planned.Why
		}
		if gen == r.Places.Moved && d.Exchangeable() && raid.NewestGen(d.Twins) == gen {
			v.commitCutover()
		}
	}
	if r.Places.Moving == 0 {
		d.DropTwins()
	}
	v.updateMembers(d, 0)
}

// commitCutover puts the twins of the volume, whose Data is a clone, in the places of their shards for good.
func (v *Volume) commitCutover() {
	d := v.Data
	gen := raid.NewestGen(d.Twins)
	if g := v.Growth; g != nil && len(g.Extents) > 0 && d.Recodes() {
		v.Growth = nil // its extents have the former layout (T19)
	}
	d.Exchange()
	d.DropTwins()
	d.Moved = gen
}

// placedBy brings the moves of a volume up to date when its disks have found out that Raft has forgotten something. Its shards change only between
// epochs: this one is over if they do.
func (v *Volume) placedBy(p raid.Places) {
	if p == (raid.Places{}) {
		return
	}
	v.Data = v.Data.Clone()
	was := v.Data.Places()
	v.movedSince(&raid.Roster{Epoch: v.Data.LastActive + 1, Places: p})
	if v.Data.Places() != was {
		v.Data.Released = v.Data.Epoch
	}
}

// extentsSince returns how many extents the volume had when its disks got their newest roster, if that is of a later epoch than the state, and says
// so.
func (v *Volume) extentsSince(r *raid.Roster) (n int, told bool) {
	if r == nil || r.Epoch <= v.Data.LastActive || r.Places.Extents == 0 {
		return 0, false
	}
	return int(r.Places.Extents), true
}
