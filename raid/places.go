package raid

// Places says with which of its places a volume was served in an epoch: shards change their disks only between epochs. The control state may be older
// when a cluster is founded anew, and the disks then tell what has become of the growth and the moves that it knows. Feature level 9.
type Places struct {
	Extents uint32 `json:"extents,omitempty"` // their number; 0: the owner did not say
	Moved   uint64 `json:"moved,omitempty"`   // generation of the twins that have taken their shards' places last
	Moving  uint64 `json:"moving,omitempty"`  // generation of the twins under way: missing disks may have gone on alone with these in place
	Pooled  uint32 `json:"pooled,omitempty"`  // as in Volume
}

// Places returns the places of an active volume.
func (v *Volume) Places() Places {
	p := Places{Extents: uint32(len(v.Extents)), Moved: v.Moved, Pooled: v.Pooled}
	if !mutated("PLACES_MOVING") {
		p.Moving = NewestGen(v.Twins)
	}
	return p
}

// MayGoOn reports whether disks could have served the volume alone: with its present places, or with its twins in place.
func (v *Volume) MayGoOn(disks DiskSet) bool {
	if v.EveryExtentKeeps(disks) {
		return true
	}
	if !v.Exchangeable() || mutated("TWINS_ALONE") {
		return false
	}
	n := v.Clone()
	n.Exchange()
	return n.EveryExtentKeeps(disks)
}

// Elsewhere reports whether the disks' rosters say that the volume's data lie in places that its state does not know. If an operator has accepted that
// newer writes may be lost, twins that are unknown do not count.
func (v *Volume) Elsewhere(p Places) bool {
	now := v.Places()
	return p.Extents > 0 && (p.Moved != now.Moved || p.Moving != now.Moving && !v.Forced) && !mutated("PLACES_OLD") || v.LacksPool(p)
}

// LacksPool reports whether the disks' rosters say that the volume has extents for a block map that its state does not know. Any block may lie there by
// now. Without them the volume would show a mix of old and new data, so it is not served at all. Nor is it if it has given such extents back.
func (v *Volume) LacksPool(p Places) bool {
	return p.Extents > 0 && (p.Pooled != v.Pooled || v.Pooled != 0 && int(p.Extents) < len(v.Extents)) && !mutated("V14")
}

// since returns the places in the roster if it is of a later epoch than e.
func (r *Roster) since(e Epoch) Places {
	if r == nil || r.Epoch <= e {
		return Places{}
	}
	return r.Places
}
