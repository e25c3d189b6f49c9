package plan

import (
	"testing"

	"clade/raid"
)

// settle carries out the planner's handoffs and takeovers, and returns the volumes that have moved.
func (w *world) settle() (moved []raid.VolumeID) {
	for range 20 {
		w.tell(50*ms, 1, 2, 3)
		for _, d := range w.p.Plan(w.State, &w.h, &w.v, w.now) {
			w.Must(1, d.Propose)
		}
		for _, v := range w.State.Volumes {
			d := v.Data
			if !d.Active && w.State.OwnerLives(d) {
				moved = append(moved, d.ID)
				w.Must(d.Owner, volCmd(raid.VolumeCommand{Kind: raid.CmdActivate, Vol: d.ID, Epoch: d.Epoch,
					Ver: d.Ver, F: d.InSync()}))
			} else if v.Handoff != 0 && w.State.OwnerLives(d) {
				w.Must(d.Owner, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: d.ID, Epoch: d.Epoch}))
			}
		}
	}
	return moved
}

// plug connects or disconnects a node's first SAN path. Without carrierToo, the path only falls
// silent.
func (w *world) plug(node int, in, carrierToo bool) {
	n := w.node(node)
	n.Paths[0].BeaconNs = w.now * int64(boolRank(in))
	if carrierToo {
		n.CarrierLosses += boolRank(n.Paths[0].Carrier && !in)
		n.Paths[0].Carrier = in
	}
}

func (w *world) owned(node raid.NodeID) (count int) {
	for _, v := range w.State.Volumes {
		count += boolRank(v.Data.Owner == node)
	}
	return count
}

func TestNoFlappingMovesAVolumeFiveTimesIn180Seconds(t *testing.T) {
	for _, period := range []int{3, 13, 34, 65} {
		for _, carrierToo := range []bool{true, false} {
			w := newWorld(t, 3, 6)
			w.settle()
			moves := map[raid.VolumeID][]int{}
			for second := range 400 {
				down := second%period == period-1
				w.plug(1, !down, carrierToo)
				for _, v := range w.settle() {
					moves[v] = append(moves[v], second)
					if n := len(moves[v]); n >= 5 && second-moves[v][n-5] < 180 {
						t.Fatalf("period %d s, carrier %t: volume %d moves at %v", period, carrierToo, v, moves[v])
					}
				}
				if down && w.owned(1) > 0 {
					t.Fatalf("period %d s, carrier %t: a failover waits in second %d", period, carrierToo, second)
				}
			}
		}
	}
}

func TestALinkHoldGrowsAndIsForgiven(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.settle()
	for _, c := range []struct{ quietNs, holdNs int64 }{
		{macMovesNs, 30e9}, {macMovesNs, 60e9}, {macMovesNs, 120e9}, {linkForgivenNs, 30e9},
	} {
		w.tell(c.quietNs, 1, 2, 3)
		w.plug(1, false, true)
		w.settle()
		w.plug(1, true, true)
		w.tell(c.holdNs-2e9, 1, 2, 3)
		if w.settle(); w.owned(1) != 0 {
			t.Fatalf("%+v: a volume has returned early", c)
		}
		w.tell(1e9, 1, 2, 3)
		if w.settle(); w.owned(1) != 1 {
			t.Fatalf("%+v: %d volumes have returned", c, w.owned(1))
		}
	}
}

func TestANecessaryFailoverIgnoresHoldsAndCounts(t *testing.T) {
	w := newWorld(t, 3, 1)
	for move := range 8 {
		owner := w.vol().Data.Owner
		w.plug(int(owner), false, true)
		if w.settle(); w.vol().Data.Owner == owner {
			t.Fatalf("move %d waits", move)
		}
		w.plug(int(owner), true, true)
		w.tell(3e9, 1, 2, 3)
	}
}

// The first path fails on each owner in turn, and the second always works.
func TestOptionalMovesBetweenPathsAreLimited(t *testing.T) {
	for hostsOn, want := range map[int]int{0: 5, 1: macMovesMax} {
		w := newWorld(t, 3, 1)
		for n := 1; n <= 3; n++ {
			w.node(n).Paths = append(w.node(n).Paths, w.node(n).Paths[0])
			w.node(n).Paths[hostsOn].InitiatorNs = 1
		}
		moves := 0
		for range 5 {
			owner := int(w.vol().Data.Owner)
			w.plug(owner, false, true)
			moves += len(w.settle())
			w.plug(owner, true, true)
			w.tell(20e9, 1, 2, 3)
		}
		if moves != want {
			t.Errorf("hosts on path %d: %d moves, want %d", hostsOn, moves, want)
		}
	}
}
