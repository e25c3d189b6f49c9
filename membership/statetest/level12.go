package statetest

import (
	"fmt"
	"net/netip"

	"clade/membership"
	"clade/raid"
)

// level12Command returns a command that feature level 12 has added or extended, apart from those
// about NVMe/TCP and backups.
func (h *history) level12Command(v *membership.Volume) membership.Body {
	d := v.Data
	switch h.r.IntN(9) {
	case 0:
		return &membership.SetJumboFrames{On: h.oneIn(2)}
	case 1:
		return &membership.SetDefaultClass{Class: h.class()}
	case 2:
		return &membership.PreferRack{Rack: h.rack()}
	case 3:
		return &membership.SetWinner{Was: h.s.Rooms.Winner, Rack: h.rack()}
	case 4:
		lost := raid.VolumeCommand{Kind: raid.CmdLost, Vol: d.ID, Epoch: d.Epoch, Ver: d.Ver, LostRows: h.r.Uint64N(3)}
		return &membership.VolumeCommand{VolumeCommand: lost}
	case 5:
		return &membership.ReplicationEdit{Version: h.s.Replication.Version, Join: fmt.Sprint("g", h.r.IntN(6)),
			Members: []raid.VolumeID{d.ID}, CreatedMs: h.clockMs}
	}
	stale := d.Disks().Minus(d.InSync())
	if len(stale) == 0 {
		return h.ownerCommand(d)
	}
	h.apply(d.Owner, &membership.NodeDead{Node: d.Owner, Term: d.OwnerTerm})
	return &membership.Force{Vol: d.ID, Epoch: d.Epoch, Ver: d.Ver, Gone: d.InSync(), OldData: true, Rewind: stale}
}

// addLevel12Fields fills in the fields that feature level 12 has added to an owner's commands.
func (h *history) addLevel12Fields(b membership.Body) {
	c, ok := b.(*membership.VolumeCommand)
	if !ok || h.s.Volume(c.Vol) == nil {
		return
	}
	c.Watermarks = map[raid.DiskID]raid.Watermark{c.Disk: {Seq: c.S, Epoch: c.Epoch, Steps: 1}}
	if to := h.s.Volume(c.Vol).Data.RewindTo; len(to) > 0 {
		c.Rewind, c.F = true, to
	}
}

// nvmeCommand returns a command about NVMe/TCP, of feature level 12. v may be nil.
func (h *history) nvmeCommand(v *membership.Volume) membership.Body {
	switch n := h.r.IntN(8); {
	case n < 3 && v != nil:
		return &membership.VolumeAttach{Vol: v.ID(), Hosts: []string{h.host()}, NVMe: true, Seen: h.s.Applied}
	case n < 4:
		c := h.create()
		c.Hosts, c.NVMe = []string{h.host()}, true
		return c
	case n < 5:
		node := h.node()
		listeners := pick(h.r, []membership.Listeners{"", "10.0.1.1:4420", "10.0.1.1:4420,[fd00::1]:4420", "invalid"})
		return &membership.NodeListeners{Node: node.ID, Term: node.Term, NVMe: listeners}
	}
	login := membership.NVMeLogin{NQN: fmt.Sprint("nqn.", h.r.IntN(4)), Key: pick(h.r, []string{"", "a", "b"})}
	if h.oneIn(2) {
		login.From = netip.MustParsePrefix("10.0.2.0/24")
	}
	return &membership.HostAdd{Name: h.host(), NVMe: login, Replace: h.oneIn(2), Seen: h.r.Uint64N(h.s.Applied + 1)}
}
