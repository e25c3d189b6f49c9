package plan

import (
	"strings"
	"testing"

	. "clade/membership"
	"clade/raid"
)

// twoRooms has nodes 1 and 2 in rack a, nodes 3 and 4 in rack b, and a witness. Node 1 serves a
// mirror on disks 1 and 3.
func twoRooms(t *testing.T) *world {
	w := newWorld(t, 5, 0)
	w.State.FeatureLevel, w.p.opt.NoOwnerBalance = int(capRooms), true
	w.Must(1, &DiskRemove{Disk: 5})
	w.State.Node(5).Witness = true
	w.SetRacks("aabbw")
	stored(1, 64, 1, 3)(w)
	w.h.Rooms, w.h.Self = RoomsOf(w.State), 5
	return w
}

func apart(is bool, nodes ...int) change {
	return reports(func(h *NodeHealth) { h.Apart = is }, nodes...)
}

func cutRooms(t *testing.T) *world {
	w := twoRooms(t)
	apart(true, 1, 2, 3, 4)(w)
	return w
}

func heardHost(agoNs int64, n int) change {
	return func(w *world) { w.node(n).Paths[0].InitiatorNs = w.now - agoNs }
}

func noSAN(nodes ...int) change { return reports(func(h *NodeHealth) { h.Paths = nil }, nodes...) }

func TestWhichRoomContinuesDuringACut(t *testing.T) {
	const a, b = `winner "a"`, `winner "b"`
	prefers := func(rack string) change { return applies(&PreferRack{Rack: rack}) }
	connected := reports(func(h *NodeHealth) { h.Controllers = map[raid.VolumeID][]string{1: {"x"}} }, 3)
	stale := ownerDoes(1, raid.VolumeCommand{Kind: raid.CmdStale, Disk: 1})
	scenarios{
		"a has the owner":       after().expect(a),
		"b has the owner":       after(owns(3, 1)).expect(b),
		"b has NVMe hosts":      after(connected).expect(b),
		"b hears AoE hosts":     after(heardHost(0, 3)).expect(b),
		"b heard them long ago": after(heardHost(1e9, 3)).expect(a),
		"only a witness hears them": after(heardHost(0, 4), nodeIs(4, func(n *Node) { n.Witness = true })).
			expect(a),
		"only a dead node heard them":    after(heardHost(0, 4), dies(4)).expect(a),
		"b is preferred":                 after(prefers("b"), heardHost(0, 1)).expect(b),
		"the preferred room is drained":  after(prefers("a"), drains(1), drains(2)).expect(b),
		"one of its nodes is drained":    after(prefers("a"), drains(2)).expect(a),
		"its copy is stale":              after(prefers("a"), stale).expect(b),
		"it reaches only the other copy": after(prefers("a"), reaches(raid.DiskSet{3}, 1, 2)).expect(b),
		"it has no SAN":                  after(prefers("a"), noSAN(1, 2)).expect(b),
		"b alone stores another volume":  after(stored(1, 64, 3, 4)).expect(a),

		"a node of a still hears b": after(apart(false, 2)).expect(""),
		"a node of b still hears a": after(apart(false, 4)).expect(""),
		"a dead node last heard b":  after(apart(false, 2), dies(2)).expect(a),
		"b is down":                 after(dies(3), dies(4)).expect(""),
	}.run(t, cutRooms, func(w *world) string {
		w.plan()
		w.pass(cutAfterNs)
		if first, _, _ := strings.Cut(w.plan(), ","); strings.HasPrefix(first, "winner") {
			return first
		}
		return ""
	})
}

func TestACutBeginsAndEndsAfterADelay(t *testing.T) {
	w := twoRooms(t)
	w.want("no cut", "")
	w.pass(10e9)
	apart(true, 1, 2, 3, 4)(w)
	w.want("the cut has just begun", "")
	w.pass(cutAfterNs)
	w.want("the cut lasts", `winner "a"`)
	w.want("the winner is proposed", "")
	w.Must(1, &SetWinner{Rack: "a"})
	w.pass(60e9)
	w.want("the cut still lasts", "")
	apart(false, 1, 2, 3, 4)(w)
	w.want("the cut has just ended", "")
	w.pass(WinnerPatienceNs)
	w.want("the cut is over", `winner ""`)
}

func TestVolumesGatherInTheWinningRoom(t *testing.T) {
	wins := applies(&SetWinner{Rack: "b"})
	scenarios{
		"the owner is in the other room": after(wins).expect("handoff v1 n3"),
		"the owner is in that room":      after(wins, owns(4, 1)).expect(""),
		"two volumes":                    after(wins, stored(1, 64, 2, 4)).expect("handoff v1 n3, handoff v2 n4"),
		"the owner has died":             after(wins, dies(1)).expect("takeover v1 1->2 n3"),
		"the owner hears both rooms":     after(wins, apart(false, 1)).expect(""),
		"a handoff is in progress":       after(wins, applies(&Handoff{Vol: 1, Epoch: 1, Target: 4})).expect(""),
		"the winner lacks its disk":      after(wins, reaches(raid.DiskSet{1}, 3, 4)).expect(""),
		"the winner has the owner, but not the disk": after(wins, owns(3, 1), reaches(nil, 3, 4)).
			expect("handoff v1 n1"),
		"each room reaches only the other's disk": after(wins, owns(3, 1), reaches(raid.DiskSet{1}, 3, 4),
			reaches(raid.DiskSet{3}, 1, 2)).expect(""),
		"the handoff is in the log": after(wins, decides("handoff v1 n3"), func(w *world) { w.v.Last++ },
			waits(proposeAgainNs)).expect(""),
		"the racks are no longer rooms": after(wins, func(w *world) { w.h.Rooms = nil }).
			expect(`winner ""`),
		"a new leader waits before it ends the cut": after(wins, apart(false, 1, 2, 3, 4)).expect(""),
	}.run(t, cutRooms, (*world).plan)
}

func TestOnlyIdleVolumesWaitToChangeTheirRoom(t *testing.T) {
	const inUse = takeoverVolumes + 10
	for used, want := range map[raid.VolumeID]int{0: takeoverVolumes, inUse: inUse} {
		w := cutRooms(t)
		w.Must(1, &SetWinner{Rack: "b"})
		w.enlarged().h.InUse = func(id raid.VolumeID) bool { return id <= used }
		w.wantCount("during a cut", "handoff", want)
	}
}
