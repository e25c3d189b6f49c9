package statetest

import (
	"fmt"

	"clade/membership"
	"clade/raid"
)

// level11Command returns a command that feature level 11 has added or extended. v may be nil.
func (h *history) level11Command(v *membership.Volume) membership.Body {
	switch n := h.r.IntN(20); {
	case n < 11 && v != nil:
		return h.groupCommand(v)
	case n < 12 && v != nil:
		return &membership.VolumeMove{Vol: v.ID(), Class: h.class()}
	case n < 13:
		return &membership.DiskSetClass{Disks: h.disks(8), Class: h.class()}
	case n < 14:
		d := h.disk()
		hardware := membership.Hardware{Model: "m", Serial: fmt.Sprint(h.r.IntN(9)), Detected: h.detection()}
		return &membership.DiskIdentify{Disk: d.ID, Gen: d.AttachGen, Hardware: hardware}
	case n < 17:
		return &membership.SetRack{Node: h.node().ID, Rack: h.rack()}
	case n < 19:
		return h.shelfCommand()
	case len(h.s.Credentials.Invites) > 0:
		return &membership.NodeUninvite{Secret: h.s.Credentials.Invites[0].Secret}
	}
	return &membership.SetDefaultAccess{Closed: h.oneIn(2)}
}

// addLevel11Fields fills in the fields that feature level 11 has added to an older command.
func (h *history) addLevel11Fields(b membership.Body) {
	switch c := b.(type) {
	case *membership.NodeJoin:
		c.Rack = h.rack()
	case *membership.SetDraining:
		c.Rack = h.oneIn(3)
	case *membership.DiskAdd:
		c.Detected = h.detection()
	case *membership.DiskReplace:
		c.Detected = h.detection()
	case *membership.Create:
		c.Open = h.oneIn(4)
		c.Chosen = c.Disks
		c.Labels = membership.Labels{"k0": "a"}
		c.Class = membership.VolumeClass{Name: h.class(), Named: h.oneIn(4)}
		if h.oneIn(4) {
			c.Domain, c.DefaultRack = membership.DomainRack, h.oneIn(2)
		}
		if len(h.s.Shelves.Further) > 0 {
			c.Slot = membership.SlotOn(1, uint8(c.Slot))
		}
		if len(h.s.Hosts) > 0 {
			c.Hosts = []string{h.s.Hosts[0].Name}
		}
	}
}

func (h *history) rack() string { return pick(h.r, []string{"", "a", "a", "b", "b", "c"}) }

func (h *history) class() membership.DiskClass {
	return pick(h.r, []membership.DiskClass{membership.ClassSSD, membership.ClassHDD, membership.ClassAny, "nvme"})
}

func (h *history) detection() membership.Detection {
	class := pick(h.r, []membership.DiskClass{membership.ClassSSD, membership.ClassHDD})
	return membership.Detection{Class: class, Guessed: h.oneIn(4)}
}

func (h *history) shelfCommand() membership.Body {
	shelves := &h.s.Shelves
	number := uint16(7 + h.r.IntN(3))
	switch {
	case len(shelves.Searches) > 0:
		return &membership.ShelfClaim{Search: shelves.Searches[0].ID, Conflict: pick(h.r, []string{"", "", "other"})}
	case shelves.Adding():
		return &membership.ShelfReady{Number: number}
	case h.oneIn(3):
		return &membership.ShelfRetire{Number: number, Undo: h.oneIn(2)}
	case h.oneIn(3):
		return &membership.SetAutoShelves{On: h.oneIn(2)}
	}
	return &membership.ShelfSeek{Number: number, Auto: h.oneIn(3)}
}

func (h *history) groupCommand(v *membership.Volume) membership.Body {
	groups := &h.s.Groups
	volumes := []raid.VolumeID{v.ID()}
	if len(groups.All) == 0 || h.oneIn(12) {
		return &membership.GroupCreate{Name: fmt.Sprint("g", h.r.IntN(3)), Volumes: volumes, CreatedMs: h.clockMs}
	}
	g := pick(h.r, groups.All)
	switch n := h.r.IntN(16); {
	case n == 0:
		return &membership.GroupRemove{Group: g.ID, Volumes: volumes, Force: h.oneIn(2)}
	case n == 1:
		return &membership.GroupDelete{Group: g.ID, Sets: h.oneIn(2)}
	case g.Rollback != nil:
		return &membership.MemberRolledBack{Vol: pick(h.r, g.Rollback.Pending), Undo: g.Rollback.Undo.ID}
	case len(groups.Taking) > 0:
		return h.endSet(groups.Taking[0])
	case n < 4:
		return &membership.GroupAdd{Group: g.ID, Volumes: volumes}
	case n < 5:
		return &membership.GroupSchedule{Group: g.ID, TimeMs: h.clockMs,
			Schedule: membership.SetSchedule{Daily: uint16(h.r.IntN(3))}}
	case n < 7 && len(h.s.Replication.Peers) > 0:
		return h.replicateGroup(g)
	case n < 13 && len(groups.Sets) > 0:
		return h.setCommand(g, pick(h.r, groups.Sets))
	}
	kinds := []membership.SetKind{membership.SetManual, membership.SetScheduled, membership.SetPoint}
	return &membership.SetBegin{Request: h.s.Applied, Group: g.ID, Name: fmt.Sprint("s", h.r.IntN(9)),
		Kind: pick(h.r, kinds), TimeMs: h.clockMs}
}

func (h *history) endSet(set *membership.Set) membership.Body {
	if h.oneIn(6) {
		return &membership.SetAbort{Set: set.ID}
	}
	c := &membership.SetCommit{Set: set.ID, PauseUs: 900}
	for _, m := range set.Members {
		if v := h.s.Volume(m.Vol); v != nil {
			c.Members = append(c.Members, membership.SealedMember{Epoch: v.Data.Epoch, SizeBytes: v.SizeBytes()})
		}
	}
	return c
}

func (h *history) setCommand(g *membership.Group, set *membership.Set) membership.Body {
	switch h.r.IntN(7) {
	case 0:
		return &membership.SetDelete{Set: set.ID}
	case 1:
		return &membership.SetLose{Set: set.ID, Vol: pick(h.r, set.Members).Vol}
	case 2, 3:
		c := &membership.GroupClone{Set: set.ID, Name: fmt.Sprint("g", h.r.IntN(6)), Flatten: h.oneIn(3)}
		for _, m := range set.Members {
			slot := membership.Slot(8 + h.r.IntN(8))
			clone := membership.Create{Slot: slot, Name: fmt.Sprint("v", slot)}
			c.Clones = append(c.Clones, membership.MemberClone{Parent: m.Vol, Volume: clone})
		}
		return c
	}
	return &membership.GroupRollback{Set: set.ID, Version: g.Version, Request: h.s.Applied,
		Name: fmt.Sprint("undo", h.s.Applied), TimeMs: h.clockMs}
}

// replicateGroup starts or stops the links of a group's members, or adds a replica to a group.
func (h *history) replicateGroup(g *membership.Group) membership.Body {
	c := &membership.ReplicationEdit{Version: h.s.Replication.Version, GroupVersion: g.Version}
	link := membership.Link{ID: h.uuid(), Peer: h.s.Replication.Peers[0].ID, IntervalSeconds: 60, Stopped: h.oneIn(3),
		Group: membership.LinkGroup{ID: membership.UUID{4, byte(g.ID)}, Members: uint8(len(g.Volumes))}}
	if h.oneIn(3) {
		link.Replica = true
		c.Link = &link
		c.Join = fmt.Sprint("g", h.r.IntN(6))
		c.Replica = h.create()
		c.Replica.Thin = true
		return c
	}
	for _, vol := range g.Volumes {
		link.ID, link.Vol = membership.UUID{5, byte(vol)}, vol
		c.Links = append(c.Links, link)
	}
	return c
}
