package core

import (
	"errors"
	"fmt"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/wire"
	"clade/membership"
)

const (
	defaultShelfSearchNs = 30 * second
	shelfStepNs          = 200 * ms
	// autoShelfAgainNs keeps a target that answers on every shelf from filling the Raft log.
	autoShelfAgainNs = 10 * second
)

// shelfDuty is the leader's part in adding shelves: see membership.ShelfSeek. It keeps nothing that
// the next leader would miss, and proposes each step until it has applied.
type shelfDuty struct {
	searchNs int64 // Options.ShelfSearchNs
	out      *outlet
	book     *peerBook
	san      *sanpaths.Watch
	copies   *front.Copies

	nextNs, nextAutoNs int64
}

func (d *shelfDuty) step(nowNs int64, s *membership.State) {
	if nowNs < d.nextNs {
		return
	}
	d.nextNs = nowNs + shelfStepNs
	for _, search := range s.Shelves.Searches {
		if conflict, over := searchResult(search.ID, d.book.present(nowNs, 0), d.searchNs); over || onlyNVMe(s) {
			_, _ = d.out.propose(&membership.ShelfClaim{Search: search.ID, Conflict: conflict})
		}
	}
	for _, shelf := range s.Shelves.Further {
		if !shelf.Ready && d.copies.Know(shelf.Claimed, mostParity(s.Volumes)) {
			_, _ = d.out.propose(&membership.ShelfReady{Number: shelf.Number})
		}
	}
	if !s.Shelves.Auto || nowNs < d.nextAutoNs || s.Shelves.Adding() {
		return
	}
	if shelfConflicts(d.san, nowNs).NeedsShelf(s) {
		d.nextAutoNs = nowNs + autoShelfAgainNs
		random := d.out.ids.next() * 0x9E3779B97F4A7C15 >> 32 // the upper half of an id is Options.Seed
		_, _ = d.out.propose(&membership.ShelfSeek{Number: membership.PickShelf(random, s.Addresses().Watched()),
			Auto: true})
	}
}

// onlyNVMe reports whether the cluster serves hosts without any SAN, so that there is nowhere to
// search. A cluster with neither transport is still waiting for its SAN.
func onlyNVMe(s *membership.State) bool {
	return !slices.ContainsFunc(s.Nodes, func(n membership.Node) bool { return n.SANPaths > 0 }) &&
		slices.ContainsFunc(s.Nodes, func(n membership.Node) bool { return len(n.NVMe.List()) > 0 })
}

// searchResult judges a search by the heartbeats of the nodes that are up. It is over when one of
// them has heard another user of the number, or when all that are on the SAN have heard none for
// searchNs.
func searchResult(id uint64, beats []*wire.Heartbeat, searchNs int64) (conflict string, over bool) {
	quiet, searching := 0, 0
	for _, hb := range beats {
		var r wire.SearchReport
		if i := slices.IndexFunc(hb.Shelves.Searches, func(r wire.SearchReport) bool { return r.ID == id }); i >= 0 {
			r = hb.Shelves.Searches[i]
		}
		switch {
		case r.Conflict != "":
			return r.Conflict, true
		case r.QuietNs >= searchNs:
			quiet++
		case slices.ContainsFunc(hb.Paths, func(p wire.PathReport) bool { return p.Carrier }):
			searching++
		}
	}
	return "", quiet > 0 && searching == 0
}

// mostParity returns how many disks may fail without the loss of the safest volume, and at least 1.
func mostParity(volumes []*membership.Volume) int {
	most := 1
	for _, v := range volumes {
		most = max(most, v.Data.Layout.M)
	}
	return most
}

// shelfConflicts returns who else uses the cluster's addresses.
func shelfConflicts(w *sanpaths.Watch, nowNs int64) report.Conflicts {
	c := report.Conflicts{Rivals: w.Rivals(nowNs)}
	for _, o := range w.Others(nowNs) {
		c.Others = append(c.Others, report.OtherTarget{Slot: o.Slot, MAC: o.MAC})
	}
	return c
}

// rivalsAppeared logs the shelves that another cluster has begun to use.
func (o *outlet) rivalsAppeared(shelves []uint16) {
	for _, shelf := range shelves {
		o.event(Event{Kind: EventRival, Bad: true, Text: report.RivalText(shelf)})
	}
}

// mayCreate returns why no volume may be created in a slot, or nil.
func mayCreate(w *sanpaths.Watch, nowNs int64, at membership.Addresses, slot membership.Slot) error {
	c := shelfConflicts(w, nowNs)
	if p := c.Of(at, slot.ShelfIndex()); p != nil {
		return errors.New(p.What + "; " + p.Do)
	}
	if i := slices.IndexFunc(c.Others, func(o report.OtherTarget) bool { return o.Slot == slot }); i >= 0 {
		return fmt.Errorf("%s is taken: another target on this SAN (MAC %s) has that address; "+
			"stop it, or leave out --slot to get a free one", at.Text(slot), c.Others[i].MAC)
	}
	return nil
}
