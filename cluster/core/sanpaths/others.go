package sanpaths

import (
	"encoding/binary"
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
)

// If two targets have one address, initiators take them for one volume with several paths and send
// each request to either. Nodes recognise other clusters by their beacons (see Rivals). Other
// vendors' targets send none, so nodes discover them as initiators do.
//
// Not every node hears them: a witness has no SAN, and cables break. So heartbeats report them, and
// all nodes report them and refuse to create volumes there.

// SeekTag is the tag of the nodes' own discovery. Linux ignores answers whose tag has the highest
// bit set, so it does no harm on a node that also is an initiator. Nodes do not answer it, except
// those of release 093e526.
const SeekTag uint32 = 0xC1ADE5EE

// How long others are remembered.
const (
	SeekEveryNs = 10 * second
	OtherGoneNs = 25 * second // it has missed two discoveries
	RivalGoneNs = 3 * second  // without a beacon for this long, another cluster counts as gone

	// ToldLaterNs is how much later than known here something must have been heard to be taken from
	// a report. It is longer than a heartbeat takes, so two nodes do not keep each other's reports
	// alive.
	ToldLaterNs = second
)

// Other is a target outside of this cluster that answers as one of our slots.
type Other struct {
	Slot membership.Slot
	MAC  aoe.MAC
	ns   int64 // when it was heard last
}

// seek adds a discovery for each of the cluster's shelves on every path, if they are due.
func (w *Watch) seek(nowNs int64, s *membership.State, out []Frame) []Frame {
	if w.soughtNs != 0 && nowNs-w.soughtNs < SeekEveryNs {
		return out
	}
	w.soughtNs = nowNs
	for _, shelf := range s.Addresses().Numbers() {
		out = append(out, w.discoveries(shelf)...)
	}
	return out
}

// discoveries returns a discovery for all slots of a shelf on each path that has a carrier.
func (w *Watch) discoveries(shelf uint16) (out []Frame) {
	h := aoe.Header{Dst: aoe.Broadcast, Shelf: shelf, Slot: aoe.SlotWildcard}
	binary.BigEndian.PutUint32(h.Tag[:], SeekTag)
	for i := range w.ports {
		if w.sends(i) {
			h.Src = w.cfg.MACs[i]
			out = append(out, Frame{Path: i, Data: aoe.AppendConfigRequest(nil, h, aoe.ConfigRead, nil)})
		}
	}
	return out
}

// Seeks reports whether a request is another node's discovery. Initiators may use the same tag for
// other requests.
func Seeks(r *aoe.Request) bool {
	return r.Slot == aoe.SlotWildcard && r.Command == aoe.CommandConfig && binary.BigEndian.Uint32(r.Tag[:]) == SeekTag
}

// Response notes a target outside of this cluster that answers as one of our slots, or announces
// itself there.
func (w *Watch) Response(nowNs int64, s *membership.State, frame []byte) {
	var r aoe.Response
	if !s.Initialised() || aoe.ParseResponse(frame, &r) != nil || r.Command != aoe.CommandConfig ||
		r.Slot == aoe.SlotWildcard {
		return
	}
	w.shelves.found(r.Shelf, "another target", r.Src)
	slot, ourShelf := s.Addresses().SlotAt(r.Shelf, r.Slot)
	if served, ourMAC := s.Addresses().SlotOf(r.Src); !ourShelf || (ourMAC && served == slot) {
		return
	}
	w.others = slices.DeleteFunc(w.others, func(o Other) bool { return o.Slot == slot || nowNs-o.ns > OtherGoneNs })
	w.others = append(w.others, Other{slot, r.Src, nowNs})
}

// Others returns the targets outside of this cluster that answer as our slots.
func (w *Watch) Others(nowNs int64) (out []Other) {
	for _, o := range w.others {
		if nowNs-o.ns <= OtherGoneNs {
			out = append(out, o)
		}
	}
	return out
}

// Tell adds to a heartbeat what this node knows of other targets and clusters with the addresses of
// its own.
func (w *Watch) Tell(nowNs int64, hb *wire.Heartbeat) {
	for _, o := range w.Others(nowNs) {
		hb.Others = append(hb.Others, wire.OtherReport{Slot: o.Slot, MAC: o.MAC, Age: nowNs - o.ns})
	}
	w.tellShelves(nowNs, hb)
}

// Told takes over what another node has heard. It returns the shelves that have a new rival.
func (w *Watch) Told(nowNs int64, hb *wire.Heartbeat) (rivals []uint16) {
	for _, r := range hb.Others {
		at := nowNs - max(r.Age, 0)
		if i := slices.IndexFunc(w.others, func(o Other) bool { return o.Slot == r.Slot }); i < 0 {
			w.others = append(w.others, Other{r.Slot, r.MAC, at})
		} else if at-w.others[i].ns > ToldLaterNs {
			w.others[i] = Other{r.Slot, r.MAC, at}
		}
	}
	return w.toldRivals(nowNs, hb)
}
