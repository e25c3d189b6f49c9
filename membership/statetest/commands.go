package statetest

import (
	"fmt"
	"slices"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
)

var domains = []membership.FailureDomain{membership.DomainMachine, membership.DomainNode, membership.DomainDisk}

func (h *history) layout() raid.Layout { return raid.Layout{K: 1 + h.r.IntN(4), M: h.r.IntN(3)} }

func (h *history) create() *membership.Create {
	slot := membership.Slot(h.r.IntN(4))
	c := &membership.Create{Slot: slot, Name: fmt.Sprint("v", slot), SizeBytes: (1 + h.r.Uint64N(4000)) << 20,
		Layout: h.layout(), ExtentMiB: uint32(h.r.IntN(3) * 300), Thin: h.oneIn(3), Nobody: h.oneIn(8)}
	c.Layout.UnitBytes = 64 << 10
	if h.oneIn(2) {
		c.Domain = pick(h.r, domains)
	}
	if h.oneIn(4) {
		c.Disks = h.disks(8)
	}
	return c
}

// migration returns the next migration that the operator's choice for v needs, or a random one.
func (h *history) migration(v *membership.Volume) membership.Body {
	switch {
	case v.Choice.Busy() && h.oneIn(3):
		return &membership.MovesDone{Vol: v.ID()}
	case v.Choice.Layout.K > 0:
		return &membership.Move{Vol: v.ID(), Why: membership.MoveLayout, Avoid: raid.DiskSet{h.disk().ID}}
	case v.Choice.Parity > 0:
		return &membership.Move{Vol: v.ID(), Why: membership.MoveParity, Parity: true}
	}
	reasons := []membership.MoveReason{membership.MoveLost, membership.MoveEvacuate, membership.MoveRebalance}
	c := &membership.Move{Vol: v.ID(), Why: pick(h.r, reasons)}
	for range 1 + h.r.IntN(3)/2 {
		x := h.r.IntN(len(v.Data.Extents))
		from := pick(h.r, v.Data.Extents[x].Shards).Disk
		c.Shards = append(c.Shards, membership.ShardMove{Extent: uint32(x), From: from, To: h.disk().ID})
	}
	return c
}

func (h *history) shrink(v *membership.Volume) *membership.ShrinkPool {
	c := &membership.ShrinkPool{Vol: v.ID(), Ver: v.Data.Ver, Parts: 1 + h.r.IntN(2), Stage: v.ShrinkStage() + 1}
	if v.Pool != nil && v.Pool.Shrink != nil {
		c.Parts = v.Pool.Shrink.Parts
	}
	if h.oneIn(8) {
		c.Stage = membership.ShrinkNone
	}
	return c
}

func (h *history) choice(v *membership.Volume) *membership.VolumeMove {
	c := &membership.VolumeMove{Vol: v.ID()}
	switch h.r.IntN(6) {
	case 0:
		c.Undo, c.Forget = true, h.oneIn(2)
	case 1:
		c.Disks, c.Add = h.disks(8), h.oneIn(2)
	case 2, 3:
		c.Layout = h.layout()
	default:
		c.Parity, c.For = v.Data.Layout.M+1+h.r.IntN(4)/3, h.disks(20).Minus(v.Data.Disks())
	}
	return c
}

func (h *history) ownerCommand(d *raid.Volume) *membership.VolumeCommand {
	c := raid.VolumeCommand{Kind: raid.CommandKind(1 + h.r.IntN(int(raid.CmdCopied))), Vol: d.ID, Epoch: d.Epoch,
		Ver: d.Ver - uint64(h.r.IntN(8)/7), Disk: pick(h.r, d.Members).Disk, S: raid.Seq(h.r.IntN(9))}
	switch {
	case h.oneIn(3):
		c.Kind = raid.CmdStale
	case c.Kind == raid.CmdActivate:
		c.F = d.InSync().Without(c.Disk)
	case c.Kind == raid.CmdHistTrim:
		c.Upto = d.Epoch / 2
	case c.Kind == raid.CmdCopied:
		c.Copied = d.DestRegions() / 2
	}
	return &membership.VolumeCommand{VolumeCommand: c}
}

func (h *history) host() string { return fmt.Sprint("h", h.r.IntN(3)) }

func (h *history) volumeCommand(v *membership.Volume) membership.Body {
	id := v.ID()
	d := v.Data
	switch h.r.IntN(27) {
	case 0:
		return &membership.Delete{Vol: id, Epoch: d.Epoch, Ver: d.Ver}
	case 1, 2, 3:
		return &membership.Grow{Vol: id, SizeBytes: v.SizeBytes() + h.r.Uint64N(4)*700<<20, Disks: h.disks(2),
			FromBytes: v.SizeBytes() * h.r.Uint64N(2)}
	case 4, 5, 6:
		return &membership.GrowPool{Vol: id, Ver: d.Ver, MiB: 1 + h.r.Uint64N(3000), Works: h.disks(20)}
	case 7:
		return h.shrink(v)
	case 8:
		return &membership.Rollback{Vol: id, Epoch: d.Epoch, Count: v.Rollbacks()}
	case 9:
		return &membership.Widen{Vol: id, MACs: uint8(h.r.IntN(7))}
	case 10:
		return &membership.SetDomain{Vol: id, Domain: pick(h.r, domains)}
	case 11, 12:
		return h.migration(v)
	case 13:
		if v.Planned != nil {
			return &membership.MoveDrop{Vol: id, Gen: v.Planned.Gen}
		}
		return &membership.MoveDrop{Vol: id, Gen: raid.NewestGen(d.Dests)}
	case 14, 15, 16:
		return h.choice(v)
	case 17:
		return &membership.Force{Vol: id, Epoch: d.Epoch, Ver: d.Ver, Gone: d.Disks().Minus(h.disks(20)),
			OldData: h.oneIn(3)}
	case 18:
		if v.Resting() {
			return &membership.Handoff{Vol: id, Epoch: d.Epoch}
		}
		return &membership.Handoff{Vol: id, Epoch: d.Epoch, Target: h.node().ID, Auto: h.oneIn(2), Rest: h.oneIn(6)}
	case 19:
		src := aoe.MAC{2, 0, 0, 0, 0, byte(h.r.IntN(3))}
		return &membership.Control{Vol: id, Epoch: d.Epoch, Req: aoe.ControlRequest{Src: src, MACs: []aoe.MAC{src},
			Kind: aoe.ControlKind(1 + h.r.IntN(5)), Tag: [4]byte{byte(h.r.IntN(4))}, Config: []byte("s")}}
	case 20:
		if len(v.Exports) > 0 {
			return &membership.UnexportSnapshot{Vol: id, ID: v.Exports[0].ID}
		}
		return &membership.ExportSnapshot{Vol: id, Epoch: d.Epoch, ID: h.s.NextVolume,
			Slot:     membership.Slot(3 + h.r.IntN(5)),
			Snapshot: h.uuid(), Name: "s", SizeBytes: v.SizeBytes()}
	case 21:
		return &membership.VolumeAttach{Vol: id, Hosts: []string{h.host()}, Exclusive: h.oneIn(3), Seen: h.s.Applied}
	case 22:
		return &membership.VolumeDetach{Vol: id, Hosts: []string{h.host()}, Force: h.oneIn(2), Seen: h.s.Applied}
	case 23:
		return &membership.SetLimit{Vol: id, IOPS: new(h.r.Uint32N(3) * 100)}
	}
	return h.ownerCommand(d)
}

func (h *history) nodeCommand(n *membership.Node) membership.Body {
	if !n.Held && !h.oneIn(4) {
		return h.boot(n)
	}
	switch h.r.IntN(14) {
	case 0:
		return h.boot(n)
	case 1:
		return &membership.NodeDead{Node: n.ID, Term: n.Term}
	case 2:
		return &membership.NodeRevoke{Node: n.ID, Term: n.Term, Yes: []raid.NodeID{1, h.node().ID, h.node().ID}}
	case 3, 4:
		return &membership.SetDraining{Node: n.ID, On: h.oneIn(2), Machine: h.oneIn(5)}
	case 5:
		return &membership.NodeLeave{Node: n.ID}
	case 6:
		return &membership.NodeRemove{Node: n.ID}
	case 7:
		return &membership.NodeRetire{Node: n.ID, Undo: n.Retires}
	case 8:
		return &membership.NodeMachine{Node: n.ID, Term: n.Term, Machine: h.machine()}
	case 9:
		return &membership.NodeKey{Node: n.ID, Public: membership.PublicKey{byte(h.r.IntN(20))}}
	case 10:
		return &membership.MovesDone{Node: n.ID}
	case 11:
		return h.join()
	case 12:
		return h.addDisk(n.ID)
	}
	if !h.s.Voters.Joint() {
		return &membership.VotersBegin{New: []raid.NodeID{1, n.ID, h.node().ID}, LV: h.s.Voters.LV}
	}
	end := &membership.VotersEnd{LV: h.s.Voters.LV}
	for _, o := range h.s.Nodes {
		end.Reported = append(end.Reported, membership.NodeTerm{Node: o.ID, Term: o.Term})
	}
	return end
}

func (h *history) diskCommand(d *membership.Disk) membership.Body {
	id, gen := d.ID, d.AttachGen
	if d.State != membership.DiskOK && h.oneIn(2) {
		spare := h.disk()
		return &membership.UseSpare{Disk: id, Gen: gen, Spare: spare.ID, SpareGen: spare.AttachGen}
	}
	switch h.r.IntN(12) {
	case 0, 1, 2:
		states := []membership.DiskState{membership.DiskOK, membership.DiskFailed, membership.DiskDetached}
		return &membership.DiskSetState{Disk: id, Gen: gen, State: pick(h.r, states)}
	case 3:
		return &membership.DiskAttach{Disk: id, Gen: gen, Node: h.node().ID, Label: pick(h.r, []string{"", "/x"})}
	case 4:
		c := &membership.DiskReplace{Disk: id, Gen: gen, Node: d.Node, UUID: h.uuid(), CapacityMiB: 3000, Label: "new"}
		if v := h.volume(); v != nil && h.oneIn(3) {
			c.GiveUp = []raid.VolumeID{v.ID()}
		}
		return c
	case 5:
		return &membership.DiskRemove{Disk: id}
	case 6:
		return &membership.DiskOrphans{Disk: id, Gen: gen, MiB: h.r.Uint64N(2) * 200}
	case 7:
		return &membership.DiskForget{Disk: id, Gen: gen}
	case 8:
		return &membership.DiskRepaired{Disk: id, Gen: gen, Known: d.Repairs.Blocks, Places: 1, Blocks: 3}
	case 9:
		return &membership.DiskDismiss{Disk: id, Gen: gen}
	case 10:
		return &membership.MovesDone{Disk: id, Back: id}
	}
	return &membership.DiskEvacuate{Disk: id, Gen: gen, Replacement: h.disk().ID * raid.DiskID(h.r.IntN(2)),
		Remove: h.oneIn(2), Undo: d.Evacuating}
}

func (h *history) clusterCommand() membership.Body {
	switch h.r.IntN(11) {
	case 0, 1:
		c := &membership.SetFeatureLevel{Level: min(h.s.FeatureLevel+1+h.r.IntN(4), h.maxLevel)}
		for i := 0; c.Level >= 7 && i < len(h.s.Nodes); i++ {
			id := h.s.Nodes[i].ID
			c.Keys = append(c.Keys, membership.KeyOf{Node: id, Public: membership.PublicKey{byte(id), 1}})
		}
		return c
	case 2:
		invite := membership.Invite{Secret: membership.Hash{byte(h.r.IntN(9))}, UntilMs: h.clockMs + 500_000}
		return &membership.NodeInvite{Invite: invite, NowMs: h.clockMs}
	case 3:
		return &membership.TokenCreate{Token: membership.Token{Name: h.host(), Role: membership.RoleRead,
			Hash: slices.Repeat([]byte{byte(h.r.IntN(2))}, membership.TokenHashBytes), CreatedMs: h.clockMs}}
	case 4:
		return &membership.TokenRevoke{Name: h.host()}
	case 5:
		return &membership.Note{AtMs: h.clockMs, Text: "note"}
	case 6:
		return &membership.HostRemove{Name: h.host()}
	case 7:
		return &membership.SetMoving{Stopped: new(h.oneIn(4)), Fast: new(h.oneIn(2)),
			Rebalance: pick(h.r, []*bool{nil, new(true), new(false)})}
	case 8:
		return &membership.MovesDone{All: h.oneIn(2), Forget: true, Said: h.s.Moving.Said}
	}
	mac := aoe.MAC{2, 0, 0, 0, 1, byte(h.r.IntN(6))}
	return &membership.HostAdd{Name: h.host(), MACs: []aoe.MAC{mac}, Replace: h.oneIn(2)}
}
