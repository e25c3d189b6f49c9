package report

import (
	"fmt"
	"slices"
	"testing"

	"clade/membership"
	"clade/raid"
)

// house is a cluster of three nodes whose state changes as commands would change it.
type house struct {
	state membership.State
	past  Past
	nowMs int64
}

func newHouse() *house {
	h := &house{nowMs: 1e9, state: membership.State{Shelf: 7}}
	for i := range 3 {
		id := raid.NodeID(i + 1)
		h.state.Nodes = append(h.state.Nodes, membership.Node{ID: id, Name: fmt.Sprintf("n%d", id), Term: 1, Held: true})
		h.state.Disks = append(h.state.Disks, membership.Disk{ID: raid.DiskID(id), Node: id})
	}
	h.step(0)
	return h
}

// step lets time pass before the node sees the present state. A node that is down was heard last 200 ms before.
func (h *house) step(afterMs int64) {
	h.nowMs += afterMs
	h.past.Step(h.nowMs, &h.state, func(raid.NodeID) int64 { return h.nowMs - 200 })
}

func (h *house) create(slot int, owner raid.NodeID) {
	v := &raid.Volume{ID: raid.VolumeID(slot), Owner: owner, OwnerTerm: h.state.Node(owner).Term, Epoch: 1, Active: true}
	for i := range h.state.Disks {
		v.Members = append(v.Members, raid.Member{Disk: h.state.Disks[i].ID, InSync: true})
	}
	h.state.Volumes = append(h.state.Volumes, &membership.Volume{Data: v, Slot: uint8(slot)})
}

// change replaces a volume, as each command does.
func (h *house) change(slot int, f func(*raid.Volume)) {
	v := *h.state.Volumes[slot-1]
	v.Data = v.Data.Clone()
	f(v.Data)
	h.state.Volumes[slot-1] = &v
}

func (h *house) serve(slot int, by raid.NodeID) {
	h.change(slot, func(v *raid.Volume) {
		v.Owner, v.OwnerTerm, v.Epoch, v.Active = by, h.state.Node(by).Term, v.Epoch+1, true
	})
}

// end ends a node's lease term; begin gives it the next one.
func (h *house) end(id raid.NodeID)   { n := h.state.Node(id); n.Term, n.Held = n.Term+1, false }
func (h *house) begin(id raid.NodeID) { n := h.state.Node(id); n.Term, n.Held = n.Term+1, true }

func (h *house) tells(t *testing.T, want ...string) {
	t.Helper()
	var have []string
	for _, s := range h.past.Stories(h.nowMs) {
		have = append(have, s.Text)
	}
	if !slices.Equal(have, want) {
		t.Errorf("told:\n%q\nwant:\n%q", have, want)
	}
}

func TestPastOfANodeThatGoesDown(t *testing.T) {
	h := newHouse()
	for slot := 1; slot <= 4; slot++ {
		h.past.Did(h.nowMs, fmt.Sprintf("volume create vol%d --slot %d --size 1.0 GiB --layout 2+1; by root, through node n1: done", slot, slot))
		h.create(slot, 3)
		h.step(1000)
	}
	created := "4 volumes created by root: e7.1 to e7.4"
	h.tells(t, created)

	h.step(3600e3)
	h.change(1, func(v *raid.Volume) { v.Members[2].InSync = false }) // its owner says so first
	h.step(10)
	h.end(3)
	h.step(10)
	h.tells(t, created, "n3 went down; no node has taken over its 4 volumes yet")
	h.serve(1, 1)
	h.step(100)
	h.tells(t, created, "n3 went down; n1 took over 1 of its 4 volumes so far")
	h.serve(2, 2)
	h.serve(3, 1)
	h.serve(4, 2)
	h.step(300)
	down := "n3 went down; n1 and n2 took over its 4 volumes, 0.6 s"
	h.tells(t, created, down)

	h.begin(3)
	h.step(60e3)
	h.change(1, func(v *raid.Volume) { v.Members[2].InSync = true })
	h.step(5e3)
	h.tells(t, created, down, "n3 is up again, after 61 s", "disk 3 of n3 is in sync again")
	h.serve(4, 3)
	h.step(5e3)
	h.tells(t, created, down, "n3 is up again, after 61 s", "disk 3 of n3 is in sync again", "e7.4 moved to n3")
}

func TestPastOfShortAndLongGaps(t *testing.T) {
	h := newHouse()
	h.create(1, 1)
	h.step(0)
	h.step(100e3)
	h.end(1)
	h.begin(1) // both within one step
	h.step(100)
	h.serve(1, 1)
	h.step(300)
	short := "n1 was down for 0.2 s, and serves e7.1 again, after 0.5 s"
	h.tells(t, "e7.1 created", short)

	behind := func(on bool) func(*raid.Volume) { return func(v *raid.Volume) { v.Members[1].InSync = !on } }
	for _, lastsMs := range []int64{500, 5000} {
		h.past.Leader(h.nowMs, false)
		h.change(1, behind(true))
		h.step(0)
		h.step(lastsMs)
		h.past.Leader(h.nowMs, true)
		h.change(1, behind(false))
		h.step(0)
	}
	h.tells(t, "e7.1 created", short, "the cluster had no leader for 5.0 s", "e7.1 continued without disk 2 of n2",
		"disk 2 of n2 is in sync again")
}

// TestPastSaysOnceWhatIsRepeated, and leaves what operators typed as it is.
func TestPastSaysOnceWhatIsRepeated(t *testing.T) {
	h := newHouse()
	for range 3 {
		h.past.Said(h.nowMs, "", "disk 9: it hangs")
	}
	for _, v := range []string{"e7.2", "e7.1", "e7.3"} {
		h.past.Said(h.nowMs, v, "suspended: too few disks")
	}
	typed := `volume create <b>; by x, through node y: done --slot 1; by root, through node n1: failed: already used`
	h.past.Did(h.nowMs, typed)
	h.tells(t, "disk 9: it hangs (3 times)", "e7.1 to e7.3: suspended: too few disks", typed)
	for range 2 * storiesMax {
		h.past.Did(h.nowMs, "drain n1")
	}
	if n := len(h.past.Stories(h.nowMs)); n != storiesMax {
		t.Errorf("%d stories are kept", n)
	}
}
