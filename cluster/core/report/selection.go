package report

import (
	"slices"
	"strconv"
	"strings"

	"clade/cluster/api"
	"clade/membership"
	"clade/raid"
)

// Named returns the volumes with the given names, addresses, slots, serial numbers or ids, sorted
// by id. A key may match several volumes; the caller decides what that means.
func Named(s *membership.State, keys []string) (out []*membership.Volume) {
	texts := map[string]bool{}
	slots := map[int]bool{}
	ids := map[raid.VolumeID]bool{}
	for _, key := range keys {
		texts[key] = true
		if slot, ok := parseSlot(s, key); ok {
			slots[slot] = true
		}
		if number, ok := strings.CutPrefix(key, "id:"); ok {
			id, _ := strconv.ParseUint(number, 10, 32) // a malformed id matches no volume
			ids[raid.VolumeID(id)] = true
		}
	}
	for _, v := range s.Volumes {
		if ids[v.ID()] || slots[int(v.Slot)] || texts[v.Name] || texts[v.Identity.Serial] {
			out = append(out, v)
		}
	}
	return out
}

// Keys returns the keys for Named and View.Select that match exactly the given volumes.
func Keys(volumes []raid.VolumeID) (keys []string) {
	for _, id := range volumes {
		keys = append(keys, api.VolumeByID(uint64(id)))
	}
	return keys
}

// parseSlot reads a slot's number, or its address.
func parseSlot(s *membership.State, key string) (int, bool) {
	if slot, err := strconv.Atoi(key); err == nil {
		return slot, true
	}
	major, minor, _ := strings.Cut(strings.TrimPrefix(strings.ToLower(key), "e"), ".")
	shelf, shelfErr := strconv.ParseUint(major, 10, 16)
	slot, slotErr := strconv.ParseUint(minor, 10, 8)
	index := slices.Index(s.Addresses().Numbers(), uint16(shelf))
	if shelfErr != nil || slotErr != nil || index < 0 || slot > membership.MaxMinor {
		return 0, false
	}
	return int(membership.SlotOn(index, uint8(slot))), true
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
	for _, v := range Named(whole, keys) {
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
