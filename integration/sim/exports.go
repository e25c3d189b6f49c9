package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// viewer plays a backup host and its operator. It exports a snapshot, reads it over the SAN, and
// unexports it, while the volume's keeper continues to delete and roll back snapshots. The snapshot
// must exist and be served from the reply to the export until the request to unexport it.
type viewer struct {
	keeper // sends the admin requests
	ports  []*etherPort
	mac    aoe.MAC
	dev    *initiator.Device // nil unless the viewer is reading
	tried  map[string]bool   // each snapshot is exported only once, so a delayed unexport cannot hit it
}

// Each viewer cycles through its own viewerSlots slots. The first viewer's begin at viewerSlot.
const (
	viewerSlot  = 32
	viewerSlots = 24
)

func newViewer(w *world, slot membership.Slot) *viewer {
	v := &viewer{keeper: keeper{w: w, rnd: newRandom(w.shape.seed, fmt.Sprint("viewer", slot)), slot: slot}, tried: map[string]bool{}}
	v.next = v.choose
	for p := range w.shape.paths {
		v.ports = append(v.ports, w.switches[p].plug("viewer", func(dst aoe.MAC) bool { return v.dev != nil && dst == v.mac }, func(frame []byte) {
			v.dev.Receive(w.sched.nowNs, p, frame)
			v.send()
		}))
	}
	v.later()
	return v
}

// choose unexports the exported snapshot, if there is one, and otherwise may export another.
func (v *viewer) choose() {
	w := v.w
	v.dev, v.idle = nil, false
	s := w.newestState()
	if s == nil || s.Slot(v.slot) == nil {
		v.later()
		return
	}
	mv := s.Slot(v.slot)
	h := w.history.volume(v.slot, uint64(mv.ID()))
	if len(mv.Exports) > 0 {
		v.ask(h, wire.SnapshotRequest{Op: wire.SnapshotHide, Name: mv.Exports[0].Name,
			ID: fmt.Sprintf("%x", mv.Exports[0].Snapshot)},
			func(wire.AdminReply) { v.later() })
		return
	}
	fresh := slices.DeleteFunc(slices.Clone(h.moments.all), func(x *moment) bool { return x.gone || v.tried[x.id] })
	if v.idle = w.inject.stopped; v.idle || len(fresh) == 0 || v.rnd.chance(0.5) {
		v.later()
		return
	}
	x := pick(v.rnd, fresh...)
	v.tried[x.id] = true
	v.number++
	slot := int(membership.SlotOn(newestShelf(s), uint8(viewerSlot+viewerSlots*position(v.slot)+v.number%viewerSlots)))
	v.ask(h, wire.SnapshotRequest{Op: wire.SnapshotShow, Name: x.name, ID: x.id, Slot: &slot}, func(r wire.AdminReply) {
		if r.Code == refusal.NotFound && !x.doomed && !w.operator.doomed[mv.ID()] {
			w.fail("slot %d: snapshot %s is not found", v.slot, x.name)
		}
		if r.Err != "" {
			v.later()
			return
		}
		v.open(h, x, membership.Slot(slot), r.Snapshots.Snapshots[0].SizeBytes)
	})
}

// open reads every block of an exported snapshot for which an initiator has ever sent a write.
func (v *viewer) open(h *volumeHistory, x *moment, slot membership.Slot, size uint64) {
	w := v.w
	w.count.hit("snapshot shown")
	if len(v.ports) == 0 { // snapshots are exported only over AoE
		v.later()
		return
	}
	v.turn++
	// Use a new MAC, so that the host does not still have the slot's previous snapshot open.
	v.mac = aoe.MAC{0x02, 0x1B, 0, byte(position(v.slot)), byte(v.number >> 8), byte(v.number)}
	v.dev = initiator.NewDevice(initiator.Config{MAC: v.mac, Shelf: shelfOf(slot), Slot: slot.Minor(),
		DiscoverEachNs: 200 * ms,
		MTUs:           slices.Repeat([]int{w.shape.initiators[0].mtu}, len(v.ports))})
	var reads []*initiator.Op
	for _, b := range slices.Sorted(maps.Keys(h.sentBlocks())) {
		if b < size/raid.BlockBytes {
			reads = append(reads, &initiator.Op{Kind: initiator.OpRead, LBA: b * sectorsEach, Data: make([]byte, raid.BlockBytes)})
		}
	}
	v.follow(h, x, slot, reads, 0)
}

// viewerDepth is a viewer's queue depth.
const viewerDepth = 16

// follow submits reads[submitted:], polls until all reads are complete, and checks their data.
func (v *viewer) follow(h *volumeHistory, x *moment, slot membership.Slot, reads []*initiator.Op, submitted int) {
	w, now := v.w, v.w.sched.nowNs
	if x.gone && !w.shape.recovers && !h.losses.rewound {
		w.fail("slot %d: snapshot %s was deleted while it was exported", v.slot, x.name)
	}
	if s := w.newestState(); s != nil && !v.served(s.Volume(raid.VolumeID(h.vol)), slot) {
		v.later()
		return
	}
	for ; submitted < len(reads) && v.dev.Pending() < viewerDepth; submitted++ {
		v.dev.Submit(now, reads[submitted])
	}
	v.dev.Tick(now)
	if v.send(); v.dev.Pending() > 0 || submitted < len(reads) {
		w.sched.after(5*ms, func() { v.follow(h, x, slot, reads, submitted) })
		return
	}
	values := map[uint64]uint64{}
	for _, op := range reads {
		unexpected := errors.As(op.Err, new(*initiator.ATAError)) && !w.shape.damage && !w.shape.recovers
		if unexpected && !w.history.exempt.when(lostData, h.salvaged()) {
			w.fail("slot %d: exported snapshot %s: %v", v.slot, x.name, op.Err)
		}
		if op.Err != nil { // or the host was detached
			v.later()
			return
		}
		noteSectors(values, op.Data, v.slot, op.LBA)
	}
	x.saw(w, values, "shown")
	w.count.hit("shown snapshot read")
	v.later()
}

// served reports whether the viewer can expect replies from a slot. mv may predate the export.
func (v *viewer) served(mv *membership.Volume, slot membership.Slot) bool {
	if mv == nil {
		return false
	}
	isViewer := func(h membership.Host) bool { return slices.Contains(h.MACs, v.mac) }
	masked := len(mv.Control.Mask) > 0 && !slices.Contains(mv.Control.Mask, v.mac)
	if masked || (mv.Access.Restricted && !slices.ContainsFunc(mv.Access.Hosts, isViewer)) {
		return false
	}
	_, x := membership.ExportInSlot([]*membership.Volume{mv}, slot)
	return x != nil
}

func (v *viewer) send() {
	for _, f := range v.dev.Take().Frames {
		v.ports[f.Interface].send(slices.Concat(f.Header, f.Payload))
	}
}

// judgeShown reports whether a frame is a reply for an exported snapshot. It fails the run unless
// the volume's owner has sent that reply from one of the snapshot's own MACs.
func (p *process) judgeShown(path int, frame []byte) bool {
	mv, x := membership.ExportInSlot(p.node.State().Volumes, frameSlot(frame))
	if x == nil {
		return false
	}
	if mv.Data.Owner != p.h.id() || !slices.Contains(macsOf(&membership.Volume{Slot: x.Slot, Identity: x.Identity}, path), frameSrc(frame)) {
		p.w.fail("node %d answers for the snapshot in slot %d from %v; node %d owns its volume", p.index+1, x.Slot, frameSrc(frame), mv.Data.Owner)
	}
	return true
}
