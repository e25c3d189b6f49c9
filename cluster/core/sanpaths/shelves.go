package sanpaths

import (
	"fmt"
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
)

const (
	// searchEveryNs is the time between two discoveries on a shelf that the cluster wants to claim.
	searchEveryNs = second
	// singleEveryNs is how often each further shelf gets a beacon of its own, for clusters of
	// earlier releases. It is well below RivalGoneNs.
	singleEveryNs = second
)

// shelves is what a node has heard of other users of the cluster's shelf numbers.
type shelves struct {
	rivals   []rival
	searches []search
	singleNs int64 // when the last beacons for single shelves were sent
}

// rival is another cluster that uses one of our shelves.
type rival struct {
	shelf uint16
	ns    int64 // when it was heard last
}

// search is this node's part in a membership.ShelfSearch. It counts discoveries rather than time,
// so that a pause of the process does not pass for a quiet SAN.
type search struct {
	membership.ShelfSearch
	sent   int
	sentNs int64
}

// rivalNs returns when a rival for a shelf was heard last; 0: never.
func (x *shelves) rivalNs(shelf uint16) int64 {
	if i := slices.IndexFunc(x.rivals, func(r rival) bool { return r.shelf == shelf }); i >= 0 {
		return x.rivals[i].ns
	}
	return 0
}

// heardRival notes a rival that was heard at atNs, and reports whether it is new.
func (x *shelves) heardRival(nowNs, atNs int64, shelf uint16) bool {
	x.rivals = slices.DeleteFunc(x.rivals, func(r rival) bool { return nowNs-r.ns > RivalGoneNs })
	if i := slices.IndexFunc(x.rivals, func(r rival) bool { return r.shelf == shelf }); i >= 0 {
		x.rivals[i].ns = atNs
		return false
	}
	x.rivals = append(x.rivals, rival{shelf, atNs})
	return nowNs-atNs <= RivalGoneNs
}

// found notes another user of a shelf number, if this node is searching for one.
func (x *shelves) found(shelf uint16, who string, mac aoe.MAC) {
	for i := range x.searches {
		if s := &x.searches[i]; s.Number == shelf && s.Conflict == "" {
			s.Conflict = fmt.Sprintf("%s on the SAN (MAC %s) uses this number", who, mac)
		}
	}
}

// restartSearches discards their progress: a port has got a carrier, and may reach other targets.
func (x *shelves) restartSearches() {
	for i := range x.searches {
		x.searches[i].sent = 0
	}
}

// foreignBeacon takes the beacon of another cluster, and returns the shelves on which that cluster
// has just appeared as a rival. Two clusters that search for the same number both give it up.
func (w *Watch) foreignBeacon(nowNs int64, s *membership.State, first uint16, frame []byte) (appeared []uint16) {
	theirs := aoe.ParseBeaconShelves(frame)
	from := aoe.MAC(frame[6:12])
	for _, shelf := range append(theirs.Claimed, first) {
		w.shelves.found(shelf, "another cluster", from)
		ours := shelf == w.cfg.Shelf ||
			slices.ContainsFunc(s.Shelves.Further, func(f membership.Shelf) bool { return f.Number == shelf })
		if ours && w.shelves.heardRival(nowNs, nowNs, shelf) {
			appeared = append(appeared, shelf)
		}
	}
	for _, shelf := range theirs.Sought {
		w.shelves.found(shelf, "another cluster", from)
	}
	return appeared
}

// announcedShelves returns what beacons say of further shelves. A shelf that is retired and empty
// is left out, so that an operator can end a conflict with another cluster.
func announcedShelves(s *membership.State) (out aoe.BeaconShelves) {
	var used [membership.MaxShelves]bool
	if slices.ContainsFunc(s.Shelves.Further, func(f membership.Shelf) bool { return f.Retired }) {
		for slot := range membership.UsedSlots(s.Volumes) {
			used[slot.ShelfIndex()] = true
		}
	}
	for i, f := range s.Shelves.Further {
		if !f.Retired || used[i+1] {
			out.Claimed = append(out.Claimed, f.Number)
		}
	}
	for _, search := range s.Shelves.Searches {
		out.Sought = append(out.Sought, search.Number)
	}
	return out
}

// beacons returns the beacons that are due on all paths.
func (w *Watch) beacons(nowNs int64, s *membership.State) (out []Frame) {
	further := announcedShelves(s)
	var single []uint16
	if nowNs-w.shelves.singleNs >= singleEveryNs {
		single, w.shelves.singleNs = further.Claimed, nowNs
	}
	for i := range w.ports {
		if !w.sends(i) {
			continue
		}
		b := w.LastBeacon()
		b.Path = uint8(i)
		out = append(out, Frame{Path: i, Data: aoe.AppendNodeBeaconShelves(nil, w.cfg.MACs[i], b, further)})
		for _, b.Shelf = range single {
			out = append(out, Frame{Path: i, Data: aoe.AppendNodeBeacon(nil, w.cfg.MACs[i], b)})
		}
	}
	return out
}

// search follows the searches of the state, and adds their discoveries that are due.
func (w *Watch) search(nowNs int64, wanted []membership.ShelfSearch, out []Frame) []Frame {
	was := w.shelves.searches
	w.shelves.searches = nil
	for _, want := range wanted {
		x := search{ShelfSearch: want}
		if i := slices.IndexFunc(was, func(s search) bool { return s.ID == want.ID }); i >= 0 {
			x = was[i]
		}
		if x.sentNs == 0 || nowNs-x.sentNs >= searchEveryNs {
			if frames := w.discoveries(x.Number); len(frames) > 0 {
				out, x.sent, x.sentNs = append(out, frames...), x.sent+1, nowNs
			}
		}
		w.shelves.searches = append(w.shelves.searches, x)
	}
	return out
}

// Rivals returns the cluster's shelves that another cluster on the SAN uses too.
func (w *Watch) Rivals(nowNs int64) (shelves []uint16) {
	for _, r := range w.shelves.rivals {
		if nowNs-r.ns <= RivalGoneNs {
			shelves = append(shelves, r.shelf)
		}
	}
	return shelves
}

// tellShelves adds rivals and the progress of searches to a heartbeat.
func (w *Watch) tellShelves(nowNs int64, hb *wire.Heartbeat) {
	for _, shelf := range w.Rivals(nowNs) {
		age := nowNs - w.shelves.rivalNs(shelf) + 1
		if shelf == w.cfg.Shelf {
			hb.Rival = age
		} else {
			hb.Shelves.Rivals = append(hb.Shelves.Rivals, wire.RivalReport{Shelf: shelf, Age: age})
		}
	}
	for _, s := range w.shelves.searches {
		hb.Shelves.Searches = append(hb.Shelves.Searches,
			wire.SearchReport{ID: s.ID, QuietNs: int64(max(s.sent-1, 0)) * searchEveryNs, Conflict: s.Conflict})
	}
}

// toldRivals takes over the rivals that another node has heard, and returns the new ones.
func (w *Watch) toldRivals(nowNs int64, hb *wire.Heartbeat) (appeared []uint16) {
	told := func(r wire.RivalReport) {
		at := nowNs - r.Age
		if r.Age > 0 && at-w.shelves.rivalNs(r.Shelf) > ToldLaterNs && w.shelves.heardRival(nowNs, at, r.Shelf) {
			appeared = append(appeared, r.Shelf)
		}
	}
	told(wire.RivalReport{Shelf: w.cfg.Shelf, Age: hb.Rival})
	for _, r := range hb.Shelves.Rivals {
		told(r)
	}
	return appeared
}
