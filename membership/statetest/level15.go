package statetest

import (
	"crypto/ed25519"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
)

// level15Command returns a command that feature level 15 has added, and the node that proposes it.
// v may be nil.
func (h *history) level15Command(v *membership.Volume) (raid.NodeID, membership.Body) {
	node := h.node()
	switch n := h.r.IntN(12); {
	case n < 2:
		return node.ID, h.signedLedger()
	case n < 4 || v == nil:
		return node.ID, &membership.NodeDuties{Node: node.ID, Term: node.Term + raid.Term(h.rarelyOne()),
			Duties: membership.Duties(h.r.IntN(8)), Declined: membership.Duties(h.r.IntN(8))}
	case n < 7:
		floor := membership.VolumeFloor{Vol: v.ID(), Floor: h.floor(v.Data)}
		takeover := pick(h.r, []raid.Epoch{0, v.Data.Epoch})
		return v.Data.Owner, &membership.RaiseFloors{Floors: []membership.VolumeFloor{floor}, Takeover: takeover}
	}
	return node.ID, h.forkCommands(v.Data)
}

func (h *history) floor(d *raid.Volume) raid.Floor {
	return raid.Floor{Epoch: d.LastActive, Steps: h.r.Uint64N(h.s.Applied), Seq: raid.Seq(h.r.IntN(100)),
		AtMs: h.clockMs}
}

// forkCommands usually records a fork, and returns an operator's decision about it.
func (h *history) forkCommands(d *raid.Volume) membership.Body {
	if len(d.Members) > 0 {
		member := pick(h.r, d.Members)
		h.apply(d.Owner, &membership.NodeDead{Node: d.Owner, Term: d.OwnerTerm})
		fork := raid.Fork{Disk: member.Disk, Epoch: member.Since, Commit: raid.Seq(h.r.IntN(10000))}
		h.apply(h.node().ID, &membership.RecordFork{Vol: d.ID, Fork: fork})
		d = h.s.Volume(d.ID).Data
	}
	rewind := pick(h.r, []raid.DiskSet{nil, d.RewindCandidates()})
	return &membership.KeepSide{Vol: d.ID, LastActive: d.LastActive + raid.Epoch(h.rarelyOne()), Fork: d.Fork,
		Rewind: rewind}
}

// signedLedger lets a node with a real key join, and returns its signature of the key ledger.
func (h *history) signedLedger() membership.Body {
	seed := [ed25519.SeedSize]byte{byte(h.r.IntN(2))}
	private := ed25519.NewKeyFromSeed(seed[:])
	public := membership.PublicKey(private[ed25519.SeedSize:])
	if h.s.Credentials.Ledger.Index(public) < 0 {
		invite := membership.Invite{Secret: membership.Hash{9}, UntilMs: membership.NeverExpiresMs, Reusable: true}
		h.apply(h.node().ID, &membership.NodeInvite{Invite: invite, NowMs: h.clockMs})
		join := h.join()
		join.Public = public
		h.apply(h.node().ID, join)
	}
	ledger := h.s.Credentials.Ledger
	key := membership.LedgerKey{Public: public, Signed: len(ledger) - int(h.rarelyOne())}
	key.Signature = ed25519.Sign(private, ledger.Statement())
	return &membership.SignLedger{LedgerKey: key}
}

// addLevel15Fields fills in what feature level 15 has added to older commands.
func (h *history) addLevel15Fields(b membership.Body) {
	switch c := b.(type) {
	case *membership.VolumeCommand:
		if v := h.s.Volume(c.Vol); v != nil {
			c.Floor = h.floor(v.Data)
			c.RewindTo = v.Data.RewindTo
		}
	case *membership.Reserve:
		if h.oneIn(2) {
			q := &c.Request
			q.Action = pick(h.r, []membership.ReservationAction{
				membership.ReservationJoin, membership.ReservationRejoin, membership.ReservationFence})
			q.OtherKey, q.Type = membership.FenceKeyPrefix<<48|h.r.Uint64N(4), membership.FenceType
			q.Victim = pick(h.r, []string{"r0", "r1", "r2"})
		}
	case *membership.ClearReservation:
		c.AoE = []aoe.MAC{{2, 0, 0, 0, 0, byte(h.r.IntN(3))}}
	case *membership.TokenCreate:
		if v := h.volume(); v != nil {
			c.Token.Role, c.Token.Volumes = membership.RoleFence, []raid.VolumeID{v.ID()}
		}
	}
}
