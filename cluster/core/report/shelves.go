package report

import (
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/membership"
)

// fewSlots is the number of free slots below which a cluster needs another shelf.
const fewSlots = 32

// addShelfAdvice says how a cluster gets more addresses.
const addShelfAdvice = "update all CSI drivers and fence agents to this release, then run: " +
	"clade shelf add, or: clade shelf auto on"

// Conflicts says who else on the SAN uses the cluster's shelves.
type Conflicts struct {
	Rivals []uint16      // shelves that another cluster has too
	Others []OtherTarget // targets outside of the cluster
}

// RivalText says that another cluster uses a shelf. Initiators take two volumes with one address
// for one volume with several paths, and send each request to either.
func RivalText(shelf uint16) string {
	return fmt.Sprintf("another cluster on this SAN also has shelf number %d: "+
		"initiators MIX UP the volumes of the two, and their data", shelf)
}

// Of returns the conflict that stops the creation of volumes on the shelf with the given index, or
// nil. The first shelf may be shared with other targets, as long as their slots differ.
func (c Conflicts) Of(at membership.Addresses, index int) *Problem {
	shelf := at.Shelf(membership.SlotOn(index, 0))
	rival := slices.Contains(c.Rivals, shelf)
	key := fmt.Sprintf("shelf-%d", shelf)
	other := slices.IndexFunc(c.Others, func(o OtherTarget) bool { return o.Slot.ShelfIndex() == index })
	switch {
	case rival && index == 0:
		return &Problem{Key: "shelf", What: RivalText(shelf), Urgent: true,
			Do: "stop one of the two clusters immediately, and create it again with another --shelf; if the other " +
				"cluster got this number from clade shelf add, follow its clade status instead"}
	case rival:
		return &Problem{Key: key, What: RivalText(shelf), Urgent: true,
			Do: fmt.Sprintf("disconnect one of the two clusters from the SAN immediately; to give the shelf up, "+
				"run clade shelf retire %d, then copy its volumes and delete them", shelf)}
	case other >= 0 && index > 0:
		return &Problem{Key: key, Do: fmt.Sprintf("give that target another shelf, or: clade shelf retire %d", shelf),
			What: fmt.Sprintf("another target on this SAN (MAC %s) answers as %s, so shelf %d gets no new volumes",
				c.Others[other].MAC, at.Text(c.Others[other].Slot), shelf)}
	}
	return nil
}

// shelves returns the shelves that the cluster has claimed, by index.
func (c Conflicts) shelves(s *membership.State) (out []api.Shelf) {
	for i, number := range s.Addresses().Numbers() {
		row := api.Shelf{Number: int(number), State: api.ShelfActive, Slots: &api.SlotRange{
			First: int(membership.SlotOn(i, 0)), Last: int(membership.SlotOn(i, membership.MaxMinor))}}
		if p := c.Of(s.Addresses(), i); p != nil {
			row.State, row.Message = api.ShelfConflict, p.What
		}
		switch {
		case i > 0 && !s.Shelves.Further[i-1].Ready && !s.Shelves.Further[i-1].Retired:
			row.State = api.ShelfClaiming
		case !s.Shelves.Open(i):
			row.State = api.ShelfRetired
		}
		out = append(out, row)
	}
	for slot := range membership.UsedSlots(s.Volumes) {
		out[slot.ShelfIndex()].Used++
	}
	for i := 1; i < len(out); i++ { // a shelf that is retired and empty has no volumes to mix up
		if x := &out[i]; x.State == api.ShelfRetired && x.Used == 0 && slices.Contains(c.Rivals, uint16(x.Number)) {
			x.Message = fmt.Sprintf("another cluster on this SAN uses shelf number %d", x.Number)
		}
	}
	return out
}

// NeedsShelf reports whether few slots are free, and another shelf would help.
func (c Conflicts) NeedsShelf(s *membership.State) bool {
	shelves, used, free := c.shelves(s), 0, 0
	for _, x := range shelves {
		used += x.Used
		if x.State == api.ShelfActive {
			free += membership.SlotsPerShelf - x.Used
		}
	}
	for _, o := range c.Others {
		if o.Slot.ShelfIndex() == 0 && shelves[0].State == api.ShelfActive {
			free--
		}
	}
	return free < fewSlots && used+free < membership.MaxVolumes && len(shelves) < membership.MaxShelves
}

// addShelves says in a status which slots there are.
func (c Conflicts) addShelves(s *membership.State, out *Status) {
	out.Shelves, out.AutoShelves, out.NewestSlot = c.shelves(s), s.Shelves.Auto, s.Shelves.Newest
	for _, x := range s.Shelves.Searches {
		out.Shelves = append(out.Shelves, api.Shelf{Number: int(x.Number), State: api.ShelfClaiming})
	}
	for _, x := range s.Shelves.Rejected {
		out.Shelves = append(out.Shelves, api.Shelf{Number: int(x.Number), State: api.ShelfRejected,
			Message: x.Conflict})
	}
	for _, o := range c.Others {
		out.TakenSlots = append(out.TakenSlots, int(o.Slot))
	}
	slices.Sort(out.TakenSlots)
}

// problems reports conflicts on shelves, and a shortage of addresses.
func (c Conflicts) problems(s *membership.State, out *Status) {
	used, open := 0, 0
	for i, x := range c.shelves(s) {
		used += x.Used
		givenUp := i > 0 && x.State == api.ShelfRetired
		if p := c.Of(s.Addresses(), i); p != nil && (!givenUp || (p.Urgent && x.Used > 0)) {
			out.add(p.Key, p.Do, "%s", p.What).Urgent = p.Urgent
		}
	}
	for _, v := range s.Volumes {
		if !v.Access.Restricted {
			open++
		}
	}
	switch {
	case used > membership.MaxVolumes-fewSlots:
		out.notice("volume-limit", "delete volumes that you no longer need, or set up a second cluster",
			"the cluster has %d volumes and exported snapshots, and can have %d", used, membership.MaxVolumes)
	case s.Shelves.Auto || s.Shelves.Adding() || len(c.Rivals) > 0 || !c.NeedsShelf(s):
	default:
		out.notice("slots", addShelfAdvice, "fewer than %d addresses are left for new volumes",
			fewSlots)
	}
	if open > membership.SlotsPerShelf && out.HasSAN() {
		out.choice("open-volumes", "attach each volume to the hosts that use it: clade volume attach VOLUME HOST; "+
			"for new volumes: clade volume default-access nobody",
			"%d volumes are open to all hosts: every Linux host creates a device for each, which slows all its AoE I/O",
			open)
	}
}
