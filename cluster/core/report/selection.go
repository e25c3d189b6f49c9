package report

import (
	"clade/cluster/api"
	"clade/cluster/core/volref"
	"clade/membership"
	"clade/raid"
)

// FindVolumes returns the volume that a word means, or several if the word is ambiguous.
func (s *Status) FindVolumes(word string, forms volref.Forms) []*VolumeStatus {
	return volref.Find(volref.Parse(word, forms), func(yield func(*VolumeStatus, volref.Volume) bool) {
		for i := range s.Volumes {
			v := &s.Volumes[i]
			at, _ := volref.ParseAddress(v.Address) // every volume has a valid address
			if !yield(v, volref.Volume{ID: v.ID, Name: v.Name, Serial: v.Serial, Slot: v.Slot, Address: at}) {
				return
			}
		}
	})
}

// Keys returns the keys for View.Select that match exactly the given volumes.
func Keys(volumes []raid.VolumeID) (keys []string) {
	for _, id := range volumes {
		keys = append(keys, api.VolumeByID(uint64(id)))
	}
	return keys
}

// Select narrows a view to the named volumes and those on which their status depends: their
// origins, the sources of copies, and the other members of their groups.
//
// Judge then reports those volumes and groups exactly, except for VolumeSpace.DaysLeft. It reports
// no health, problems or capacity of the cluster, and the volumes of a node, disk, host or peer
// include only the selected ones. The view stays whole if an operator is migrating a selected
// volume, because the progress depends on the plan for all volumes.
func (w *View) Select(keys []string) {
	whole := w.State
	selected := map[raid.VolumeID]bool{}
	var add func(id raid.VolumeID)
	add = func(id raid.VolumeID) {
		v := whole.Volume(id)
		if v == nil || selected[id] {
			return
		}
		selected[id] = true
		if v.Origin != nil {
			add(v.Origin.Parent)
		}
		if v.Pool != nil {
			add(v.Pool.CopyFrom)
		}
		if g := whole.Groups.Of(id); g != nil {
			for _, member := range g.Volumes {
				add(member)
			}
		}
	}
	for _, v := range volref.Candidates(keys, volref.InState(whole)) {
		if v.Choice.Busy() {
			return
		}
		add(v.ID())
	}
	part := *whole
	part.Volumes = matching(whole.Volumes, func(v *membership.Volume) bool { return selected[v.ID()] })
	part.Replication.Links = matching(whole.Replication.Links, func(l membership.Link) bool { return selected[l.Vol] })
	part.Groups.All = matching(whole.Groups.All, func(g *membership.Group) bool {
		return len(g.Volumes) > 0 && selected[g.Volumes[0]]
	})
	w.State, w.whole = &part, whole
}

// Partial reports whether Select has narrowed the view.
func (w *View) Partial() bool { return w.whole != nil }

// wholeState returns the state with all volumes, for what they share: space, slots and parents.
func (w *View) wholeState() *membership.State {
	if w.Partial() {
		return w.whole
	}
	return w.State
}

func matching[T any](list []T, match func(T) bool) (out []T) {
	for _, x := range list {
		if match(x) {
			out = append(out, x)
		}
	}
	return out
}
