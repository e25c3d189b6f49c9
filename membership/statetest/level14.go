package statetest

import (
	"fmt"

	"clade/membership"
)

// level14Command returns a command that feature level 14 has added. v may be nil.
func (h *history) level14Command(v *membership.Volume) membership.Body {
	secret := membership.Hash{1 + byte(h.r.IntN(4))}
	switch n := h.r.IntN(20); {
	case n < 5 && v != nil:
		return h.reservationCommands(v)
	case n < 7:
		invite := membership.Invite{Secret: secret, UntilMs: membership.NeverExpiresMs, Reusable: true}
		h.apply(h.node().ID, &membership.NodeInvite{Invite: invite, NowMs: h.clockMs})
		return h.replacement(*h.node())
	case n < 9:
		return &membership.MountJoinSecret{Secret: secret, NowMs: h.clockMs}
	case n < 11:
		return &membership.MountToken{Hash: secret, NowMs: h.clockMs}
	case n < 14:
		return &membership.MountedTokenUsed{Hash: secret}
	case n < 16 && len(h.s.Hosts) > 0:
		host := pick(h.r, h.s.Hosts)
		return &membership.HostKeysExpire{Name: host.Name, LoginIndex: host.LoginIndex + h.rarelyOne()}
	case n < 17:
		return &membership.AwaitNodes{Count: h.r.IntN(5) - 1}
	}
	node := h.node()
	request := membership.StopRequest{Term: node.Term, Waits: pick(h.r, []string{"", "needed"})}
	basis := pick(h.r, []membership.Hash{{}, {1}, membership.StopBasis(h.s)})
	return &membership.NodeStop{Node: node.ID, StopRequest: request, Basis: basis}
}

// rarelyOne is added to the guard of a command, which then sometimes fails.
func (h *history) rarelyOne() uint64 { return h.r.Uint64N(16) / 15 }

// reservationCommands lets three hosts compete for a volume, and returns the last command.
func (h *history) reservationCommands(v *membership.Volume) membership.Body {
	hosts := []string{"r0", "r1", "r2"}
	for _, name := range hosts {
		if h.s.Hosts.Named(name) == nil {
			login := membership.NVMeLogin{NQN: "nqn." + name, Key: name}
			h.apply(v.Data.Owner, &membership.HostAdd{Name: name, NVMe: login})
		}
	}
	h.apply(v.Data.Owner, &membership.VolumeAttach{Vol: v.ID(), Hosts: hosts, NVMe: true, Seen: h.s.Applied})
	for range 16 {
		h.apply(v.Data.Owner, h.reserve(h.s.Volume(v.ID()), pick(h.r, hosts)))
	}
	if h.oneIn(2) {
		return &membership.VolumeDetach{Vol: v.ID(), Hosts: hosts[:1], Seen: h.s.Applied}
	}
	return &membership.ClearReservation{Vol: v.ID(), Seen: h.s.Applied - h.r.Uint64N(2)}
}

func (h *history) reserve(v *membership.Volume, host string) *membership.Reserve {
	actions := []membership.ReservationAction{
		membership.ReservationRegister, membership.ReservationUnregister, membership.ReservationReplace,
		membership.ReservationAcquire, membership.ReservationAcquire, membership.ReservationPreempt,
		membership.ReservationPreempt, membership.ReservationRelease, membership.ReservationClear,
	}
	request := membership.ReservationRequest{Host: host, HostID: h.uuid(), Action: pick(h.r, actions),
		Type: membership.ReservationType(h.r.IntN(7)), OtherKey: h.r.Uint64N(4), IgnoreKey: h.oneIn(4)}
	if registrant := v.Access.Reservation.Registrant(host); registrant != nil {
		request.Key = registrant.Key + h.rarelyOne()
	} else if !h.oneIn(3) {
		request.Action = membership.ReservationRegister
	}
	c := &membership.Reserve{Vol: v.ID(), Epoch: v.Data.Epoch, Previous: v.Access.Decision.Index + h.rarelyOne(),
		Request: request, Rollbacks: v.Rollbacks()}
	if attached := v.Access.Hosts.Named(host); attached != nil {
		c.Attachment = attached.NVMeIndex + h.rarelyOne()
	}
	return c
}

// replacement usually ends a node's term, and returns the command that replaces the node.
func (h *history) replacement(old membership.Node) *membership.NodeReplace {
	if !h.oneIn(4) {
		h.apply(old.ID, &membership.NodeDead{Node: old.ID, Term: old.Term})
	}
	c := &membership.NodeReplace{Old: membership.NodeTerm{Node: old.ID, Term: old.Term}, Join: *h.join()}
	c.Join.Name = old.Name
	if h.oneIn(2) {
		c.Join.Node.Addr = old.Addr
	}
	if !h.oneIn(3) {
		c.Confirmed = old.ID
	}
	for _, d := range h.s.Disks {
		if d.Node == old.ID && !h.oneIn(4) {
			c.Disks = append(c.Disks, membership.ClaimedDisk{UUID: d.UUID, Label: "/dev/e"})
		}
	}
	return c
}

// addLevel14Fields fills in what feature level 14 has added to older commands.
func (h *history) addLevel14Fields(b membership.Body) {
	switch c := b.(type) {
	case *membership.SetDraining:
		c.Stopping = true
	case *membership.Rollback:
		c.Demotes = true
	case *membership.BackupRestore:
		c.Volume, c.Group = "", fmt.Sprint("g", h.r.IntN(6))
	case *membership.NodeBoot:
		if c.Term > 0 && h.oneIn(2) {
			c.Info.Addr = h.node().Addr
		}
	}
}
