package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/poll"
	"clade/membership"
)

// addresses assigns slots. Hosts mount volumes by address, so a volume never gets the address of
// another volume of the original site, even of one that is not being restored (BR5).
type addresses struct {
	slots    *report.Slots
	shelves  []api.Shelf
	taken    map[int]bool
	reserved map[int]*backup.Volume // the last holder of each address, by its slot in this cluster
	passed   []int                  // reserved slots that assignNew has skipped
}

func newAddresses(status *report.Status, h history) *addresses {
	a := &addresses{slots: report.SlotsOf(status), shelves: status.Shelves, taken: map[int]bool{},
		reserved: map[int]*backup.Volume{}}
	for _, slot := range status.TakenSlots {
		a.taken[slot] = true
	}
	for _, v := range status.Volumes {
		a.taken[int(v.Slot)] = true
		for _, export := range v.Shown {
			a.taken[int(export.Slot)] = true
		}
	}
	for _, v := range h.holders {
		if slot, ok := a.originalSlot(h.address(v), v); ok {
			a.reserved[slot] = v
		}
	}
	return a
}

// address returns the original's address, or "" if no backup has recorded its shelf.
func (h history) address(v *backup.Volume) string {
	slot := membership.Slot(v.Settings.Slot)
	if v.Settings.Address == "" && slot.ShelfIndex() < len(h.site.Shelves) {
		return fmt.Sprintf("e%d.%d", h.site.Shelves[slot.ShelfIndex()].Number, slot.Minor())
	}
	return v.Settings.Address
}

// originalSlot returns the slot that has a volume's address in this cluster.
func (a *addresses) originalSlot(address string, v *backup.Volume) (slot int, ok bool) {
	if parsed, err := volref.ParseAddress(address); err == nil {
		return a.slots.At(parsed.Shelf, parsed.Slot)
	}
	return v.Settings.Slot, a.slots.Has(v.Settings.Slot)
}

// obstacle says why a volume cannot have a slot, or returns "".
func (a *addresses) obstacle(slot int, v *backup.Volume) string {
	switch holder := a.reserved[slot]; {
	case !a.slots.Has(slot):
		return "the cluster lacks that shelf"
	case holder != nil && holder.Serial != v.Serial:
		return "volume " + holder.Name + " had it last"
	case a.taken[slot]:
		return "it is in use"
	case a.shelves[membership.Slot(slot).ShelfIndex()].State != api.ShelfActive:
		return "that shelf is not active"
	}
	return ""
}

func (a *addresses) assign(m *Member, slot int) {
	a.taken[slot] = true
	a.slots.Take(slot)
	m.spec.Slot = &slot
	m.Address = a.slots.Address(slot)
}

// assignNew gives a volume the cluster's next slot that is not reserved for another volume. Deleted
// volumes may have reserved them all. Outside a site restore, theirs are then reused as usual.
func (a *addresses) assignNew(m *Member, mayReuse bool) error {
	for {
		slot, err := a.slots.Next()
		switch holder := a.reserved[slot]; {
		case err != nil && mayReuse && len(a.passed) > 0:
			slot, a.passed = a.passed[0], a.passed[1:]
		case err != nil:
			return err
		case holder != nil && (holder.Serial != m.source.Serial || !m.replacesOriginal()):
			a.passed = append(a.passed, slot)
			continue
		}
		a.assign(m, slot)
		return nil
	}
}

// planAddresses serves the volumes that keep their addresses first.
func (p *Plan) planAddresses(status *report.Status) {
	a := newAddresses(status, p.history)
	p.addresses = a
	// A host of a running site may still know the address as the deleted original.
	wanted := !p.history.current || p.Scope != Volumes
	obstacles := map[*Member]string{}
	for _, m := range p.members() {
		m.spec.Slot, m.ownAddress = nil, false
		if m.id != 0 || !m.replacesOriginal() || !wanted {
			continue
		}
		slot, ok := a.originalSlot(p.history.address(m.source), m.source)
		if !ok { // at least keep the number of the slot
			slot = m.source.Settings.Slot
		}
		if obstacles[m] = a.obstacle(slot, m.source); obstacles[m] == "" {
			a.assign(m, slot)
			m.ownAddress = ok
		}
		if !ok {
			obstacles[m] = "the cluster lacks that shelf; see clade shelf add"
		}
	}
	for j, m := range p.members() {
		if m.id == 0 && m.spec.Slot == nil {
			j.Err = a.assignNew(m, p.Scope == Volumes)
		}
		m.noteAddress(p.history.address(m.source), obstacles[m])
	}
}

// noteAddress replaces any earlier remark about the address.
func (m *Member) noteAddress(original, obstacle string) {
	m.Differences = slices.DeleteFunc(m.Differences, func(text string) bool { return text == m.addressNote })
	switch {
	case !m.replacesOriginal() || m.Address == original || original+obstacle == "":
		return
	case original == "":
		m.addressNote = fmt.Sprintf("its address differs from the original's, slot %d", m.source.Settings.Slot)
	default:
		m.addressNote = "its address differs from the original's, " + original
	}
	if obstacle != "" {
		m.addressNote += ": " + obstacle
	}
	m.Differences = slices.Insert(m.Differences, 0, m.addressNote)
}

// planShelves finds the shelves to add, in their original order.
func (p *Plan) planShelves() {
	if p.Scope == Volumes || p.NoShelves {
		return
	}
	needed := map[int]bool{}
	for _, m := range p.members() {
		if address, err := volref.ParseAddress(p.history.address(m.source)); err == nil && m.id == 0 {
			needed[int(address.Shelf)] = true
		}
	}
	for _, shelf := range p.history.site.Shelves {
		state := shelfState(p.status, shelf.Number)
		missing := state == "" || state == api.ShelfClaiming || state == api.ShelfRejected
		unused := p.Scope == WholeSite && !shelf.Retired && state != api.ShelfRejected
		add := missing && (needed[shelf.Number] || unused)
		if add {
			p.newShelves = append(p.newShelves, shelf.Number)
		}
		if shelf.Retired && (add || state == api.ShelfActive) {
			p.warn("shelf %d was retired; to retire it again after the restore: clade shelf retire %[1]d", shelf.Number)
		}
	}
}

func shelfState(status *report.Status, number int) string {
	if i := slices.IndexFunc(status.Shelves, func(x api.Shelf) bool { return x.Number == number }); i >= 0 {
		return status.Shelves[i].State
	}
	return ""
}

// withShelves returns the status as it will be after shelves have been added.
func withShelves(status *report.Status, numbers []int) *report.Status {
	after := *status
	after.Shelves = slices.DeleteFunc(slices.Clone(status.Shelves), func(x api.Shelf) bool {
		return x.Slots == nil || slices.Contains(numbers, x.Number)
	})
	for _, number := range numbers {
		after.Shelves = append(after.Shelves,
			api.Shelf{Number: number, State: api.ShelfActive, Slots: &api.SlotRange{}})
	}
	return &after
}

// addShelves starts all searches of the SAN, waits for them, and then assigns the slots again.
func (r *runner) addShelves(ctx context.Context) error {
	if len(r.newShelves) == 0 {
		return nil
	}
	for _, number := range r.newShelves {
		r.hooks.say("adding shelf %d, after a search of the SAN for other users of that number", number)
		_, err := retry(ctx, r.cluster.shelves.Add, api.ShelfSpec{Number: &number, NoWait: true})
		if backup.Temporary(err) {
			return err
		} else if err != nil {
			r.hooks.Warn(err.Error())
		}
	}
	var status *report.Status
	var err error
	claiming := func(number int) bool { return shelfState(status, number) == api.ShelfClaiming }
	settled := poll.Until(ctx, backup.OutageMax, func() bool {
		status, err = r.cluster.status(ctx)
		return err == nil && !slices.ContainsFunc(r.newShelves, claiming)
	})
	if !settled {
		return cmp.Or(context.Cause(ctx), err, errors.New("a shelf is still being added; see clade shelf list"))
	}
	for _, shelf := range status.Shelves {
		if slices.Contains(r.newShelves, shelf.Number) && shelf.State != api.ShelfActive {
			r.hooks.Warn(fmt.Sprintf("shelf %d was not added: %s", shelf.Number, shelf.Message))
		}
	}
	r.planAddresses(status)
	return nil
}
