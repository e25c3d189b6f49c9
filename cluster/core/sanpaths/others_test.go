package sanpaths

import (
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
)

var foreign = aoe.MAC{2, 0xFF}

func announcementOf(src aoe.MAC, shelf uint16, slot uint8) []byte {
	return aoe.AppendBeacon(nil, src, aoe.Broadcast, &aoe.Identity{Shelf: shelf, Slot: slot}, &aoe.Control{})
}

// hearCluster sends node 1 a beacon of another cluster.
func (n *san) hearCluster(shelf uint16, further aoe.BeaconShelves) {
	b := aoe.NodeBeacon{Cluster: [16]byte{9}, Node: 1, Seq: 1, Shelf: shelf}
	n.receive(n.watches[0], frame{Frame: Frame{Data: aoe.AppendNodeBeaconShelves(nil, foreign, b, further)}, seq: 1})
}

func (n *san) heartbeat(w *Watch) *wire.Heartbeat {
	hb := &wire.Heartbeat{}
	w.Tell(n.nowNs, hb)
	return hb
}

// discoveries returns how often node 1 has searched a shelf on path 0.
func (n *san) discoveries(shelf uint16) int {
	return n.count(func(f frame) bool {
		var r aoe.Request
		return aoe.ParseRequest(f.Data, &r) == nil && Seeks(&r) && r.Shelf == shelf
	})
}

func TestANodeSearchesItsShelvesForOtherTargets(t *testing.T) {
	n := newSAN(t, 1)
	n.addShelf(9)
	n.run(SeekEveryNs + second)
	if n.discoveries(7) != 2 || n.discoveries(9) != 2 {
		t.Errorf("%d and %d discoveries in 11 s", n.discoveries(7), n.discoveries(9))
	}
	n.watches[0].Port(0, false, true)
	n.watches[0].Port(0, true, true)
	n.run(100 * ms)
	if n.discoveries(7) != 1 {
		t.Error("a port that was plugged in again does not search immediately")
	}
}

func TestAHostsRequestIsNoDiscoveryOfANode(t *testing.T) {
	tag := [4]byte{0xC1, 0xAD, 0xE5, 0xEE}
	for name, r := range map[string]aoe.Request{
		"a host's discovery":         {Slot: aoe.SlotWildcard, Command: aoe.CommandConfig},
		"a query with the same tag":  {Slot: 1, Command: aoe.CommandConfig, Tag: tag},
		"IDENTIFY with the same tag": {Slot: aoe.SlotWildcard, Command: aoe.CommandATA, Tag: tag},
	} {
		if Seeks(&r) {
			t.Errorf("%s would not be answered", name)
		}
	}
}

func TestWhichResponsesRevealAnotherTarget(t *testing.T) {
	n := newSAN(t, 1)
	at := n.State.Addresses()
	ata := announcementOf(foreign, 7, 1)
	ata[19] = aoe.CommandATA
	for name, c := range map[string]struct {
		frame []byte
		found bool
	}{
		"a target at our address":      {announcementOf(foreign, 7, 1), true},
		"its MAC ends like ours":       {announcementOf(aoe.MAC{2, 5: 1}, 7, 1), true},
		"the MAC of another slot":      {announcementOf(at.MAC(2, 0, 0), 7, 1), true},
		"our own volume":               {announcementOf(at.MAC(1, 0, 0), 7, 1), false},
		"a target on another shelf":    {announcementOf(foreign, 8, 1), false},
		"a response without a slot":    {announcementOf(foreign, 7, aoe.SlotWildcard), false},
		"a response to an ATA command": {ata, false},
	} {
		w := New(Config{})
		w.Response(n.nowNs, n.State, c.frame)
		if got := w.Others(n.nowNs); (len(got) == 1) != c.found {
			t.Errorf("%s: %v", name, got)
		}
	}
	w := New(Config{})
	w.Response(n.nowNs, &membership.State{}, announcementOf(foreign, 0, 1))
	if got := w.Others(n.nowNs); len(got) > 0 {
		t.Errorf("a node without a cluster reports %v", got)
	}
}

func TestOtherTargetsAndClustersAreKnownToAllNodesUntilTheyLeave(t *testing.T) {
	n := newSAN(t, 2)
	n.addShelf(9)
	first, witness := n.watches[0], n.watches[1]
	// exchange lets time pass while the heartbeats of both nodes take 100 ms.
	exchange := func(forNs int64) (appeared []uint16) {
		for end := n.nowNs + forNs; n.nowNs < end; {
			there, back := n.heartbeat(first), n.heartbeat(witness)
			n.nowNs += 100 * ms
			appeared = slices.Concat(appeared, witness.Told(n.nowNs, there), first.Told(n.nowNs, back))
		}
		return appeared
	}
	var appeared []uint16
	for range 15 {
		first.Response(n.nowNs, n.State, announcementOf(foreign, 7, 1))
		first.Response(n.nowNs, n.State, announcementOf(foreign, 7, 2))
		n.hearCluster(7, aoe.BeaconShelves{Claimed: []uint16{8, 9}})
		appeared = append(appeared, exchange(2*second)...)
		for _, w := range n.watches {
			if others, rivals := w.Others(n.nowNs), w.Rivals(n.nowNs); len(others) != 2 || len(rivals) != 2 {
				t.Fatalf("node %d knows the targets %v, and rivals for %v", w.cfg.Node, others, rivals)
			}
		}
	}
	if !slices.Equal(n.rivals, []uint16{9, 7}) || !slices.Equal(appeared, []uint16{7, 9}) {
		t.Errorf("the nodes log rivals for %v and %v", n.rivals, appeared)
	}
	if hb := n.heartbeat(first); hb.Rival == 0 || len(hb.Shelves.Rivals) != 1 {
		t.Errorf("earlier releases read only the field for the first shelf: %+v", hb)
	}
	if late := exchange(OtherGoneNs); len(late) > 0 {
		t.Errorf("rivals for %v appear again", late)
	}
	for _, w := range n.watches {
		if hb := n.heartbeat(w); len(hb.Others)+len(hb.Shelves.Rivals) > 0 || hb.Rival != 0 {
			t.Errorf("node %d still reports %+v", w.cfg.Node, hb)
		}
	}
}

func TestWhatEndsTheSearchForANewShelf(t *testing.T) {
	target := func(n *san, shelf uint16) { n.watches[0].Response(n.nowNs, n.State, announcementOf(foreign, shelf, 1)) }
	for name, c := range map[string]struct {
		event    func(n *san)
		quietNs  int64
		conflict string
	}{
		"a quiet SAN":               {func(*san) {}, 3 * second, ""},
		"a target on another shelf": {func(n *san) { target(n, 8) }, 3 * second, ""},
		"a target, then a cluster": {func(n *san) {
			target(n, 9)
			n.hearCluster(9, aoe.BeaconShelves{})
		}, 3 * second, "another target"},
		"a cluster that searches too": {func(n *san) {
			n.hearCluster(8, aoe.BeaconShelves{Sought: []uint16{9}})
		}, 3 * second, "another cluster"},
		"a port comes up": {func(n *san) {
			n.watches[0].Port(1, false, true)
			n.watches[0].Port(1, true, true)
		}, second, ""},
		"all ports are down": {func(n *san) {
			n.watches[0].Port(0, false, true)
			n.watches[0].Port(1, false, true)
		}, second, ""},
	} {
		n := newSAN(t, 1)
		n.Must(1, &membership.ShelfSeek{Number: 9})
		n.run(2 * second)
		c.event(n)
		n.run(2 * second)
		got := n.heartbeat(n.watches[0]).Shelves.Searches[0]
		who, _, _ := strings.Cut(got.Conflict, " on the SAN")
		if got.QuietNs != c.quietNs || who != c.conflict || len(n.rivals) > 0 {
			t.Errorf("%s: %+v, rivals: %v", name, got, n.rivals)
		}
	}
}

func TestBeaconsClaimAShelfUntilItIsRetiredAndEmpty(t *testing.T) {
	for name, c := range map[string]struct{ retired, used, claimed bool }{
		"an empty shelf":                {false, false, true},
		"a retired shelf with a volume": {true, true, true},
		"a retired, empty shelf":        {true, false, false},
	} {
		n := newSAN(t, 1)
		n.addShelf(9)
		if c.used {
			n.serve(membership.SlotOn(1, 0), 1, 1)
		}
		n.Must(1, &membership.ShelfRetire{Number: 9, Undo: !c.retired})
		n.run(second)
		lists := n.count(func(f frame) bool { return f.seq != 0 && len(aoe.ParseBeaconShelves(f.Data).Claimed) > 0 })
		forOlderReleases := n.count(func(f frame) bool {
			b, _ := aoe.ParseNodeBeacon(f.Data)
			return b.Shelf == 9
		})
		if (lists == 10) != c.claimed || (forOlderReleases == 1) != c.claimed {
			t.Errorf("%s: %d beacons list it, and %d are its own", name, lists, forOlderReleases)
		}
	}
}
