package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
)

var roomSeeds = flag.Uint64("room-seeds", 1, "seeds for each scenario with two rooms")

// twoRooms is a calm cluster with rooms a and b and a witness. Three volumes have a shard on every
// node with a disk.
func twoRooms(racks string, k int) func(*shape) {
	return func(s *shape) {
		calm(len(racks), k, len(racks)-1-k)(s)
		s.topology = topology{racks: racks}
		s.witness = true
		s.spares = 0
		s.livenessNs = 30 * second
		s.initiators = s.initiators[:1]
		s.initiators[0].thinkNs = 60 * ms
		s.volumes = slices.Repeat(s.volumes, 3)
		for i := range s.volumes {
			s.volumes[i].slot = membership.Slot(i)
		}
	}
}

// roomScenario runs a script in a cluster that prefers room b.
func roomScenario(t *testing.T, tweak func(*shape), script func(*world)) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes seconds")
	}
	for seed := uint64(1); seed <= *roomSeeds && !t.Failed(); seed++ {
		printRun(t, runSeed(t, seed, options{quiet: true, nodes: 3, tweak: tweak, script: func(w *world) {
			w.operate("prefer_rack", &membership.PreferRack{Rack: "b"})
			w.sleep(2*second + w.rnd.delay(50*ms)) // votes have moved, and leases are short
			script(w)
			w.shape.topology.racks = "" // TestRackSeeds covers outlivesRacks
		}}))
	}
}

func (w *world) room(name string) []*host {
	return w.hosts[strings.Index(w.shape.topology.racks, name)].rack()
}

func (w *world) cutBetween(some, others []*host, cut bool) {
	w.note("cut between rooms: %v", cut)
	for _, a := range some {
		for _, b := range others {
			w.peers.setCut(a.index, b.index, cut)
			w.peers.setCut(b.index, a.index, cut)
		}
	}
}

func (w *world) cutRooms(cut bool) { w.cutBetween(w.room("a"), w.room("b"), cut) }

// servedBy waits until a room serves the mirrored volumes from its own disks, and every other
// volume is served beside its disk. Volumes without writes may still list the other room's disks.
func (w *world) servedBy(name string, withinNs int64) {
	idle := w.clients[0].sessions[0].stopped
	w.await("room "+name+" serves the volumes", withinNs, func() bool {
		s := w.newestState()
		return w.stats.steps%16 == 0 && w.unserved() == "" &&
			!slices.ContainsFunc(s.Volumes, func(v *membership.Volume) bool {
				room := membership.RoomsOf(s).Named(s.Node(v.Data.Owner).Rack)
				alone := v.Whole().SubsetOf(room.Disks) || (idle && room.Suffices(v))
				return !alone || (room.Name != name && v.Data.Layout.M > 0)
			})
	})
}

func (w *world) awaitWinner(name string) {
	w.await("the winner is "+name, 5*second, func() bool { return w.newestState().Rooms.Winner == name })
}

func (w *world) moveLeaderTo(to *host) {
	for _, h := range w.others(to) {
		if g := h.proc.node.Group(); g.IsLeader() {
			g.TransferLeader(to.id())
		}
	}
	w.await("the leader has moved", 5*second, to.proc.node.Group().IsLeader)
	w.sleep(500 * ms)
}

func TestThePreferredRoomServesAllVolumesAfterACut(t *testing.T) {
	for _, c := range []struct {
		racks, leader string
		k             int
		idle          bool
	}{{"abw", "a", 1, false}, {"abw", "w", 1, true}, {"aabbw", "a", 2, false}, {"aabbw", "b", 2, true},
		{"aaabbbw", "w", 2, false}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			roomScenario(t, twoRooms(c.racks, c.k), func(w *world) {
				if c.idle {
					w.clients[0].stop()
				}
				w.moveLeaderTo(w.room(c.leader)[0])
				before := slices.Clone(w.newestState().Nodes)
				w.cutRooms(true)
				w.servedBy("b", 5*second)
				p := w.room("w")[0].proc
				for deadline := w.sched.nowNs + 25*second; ; w.sleep(500 * ms) { // a connection must time out
					problems := fmt.Sprint(report.Judge(p.node.View(p.now())).Problems)
					if strings.Contains(problems, "rack b continues, and serves 3 of 3 volumes") {
						break
					} else if w.sched.nowNs > deadline {
						w.fail("status says %s", problems)
					}
				}
				for i, n := range w.newestState().Nodes {
					if n.Term != before[i].Term {
						w.fail("%s has lost its lease", n.Name)
					}
				}
			})
		})
	}
}

func TestVolumesOfOneRoomContinueDuringACut(t *testing.T) {
	roomScenario(t, func(s *shape) {
		twoRooms("abw", 1)(s)
		s.volumes[1].m = 0
		s.volumes[2].m = 0
	}, func(w *world) {
		for _, v := range w.newestState().Volumes[1:] {
			if far := 3 - w.newestState().Disk(v.Data.Disks()[0]).Node; far != v.Data.Owner {
				w.operate("handoff", &membership.Handoff{Vol: v.ID(), Epoch: v.Data.Epoch, Target: far})
			}
		}
		w.sleep(300 * ms)
		w.cutRooms(true)
		w.servedBy("b", 5*second)
	})
}

// The preferred room wins only once it has caught up.
func TestTheRoomWithMoreVolumesWinsOverThePreferredOne(t *testing.T) {
	roomScenario(t, twoRooms("abw", 1), func(w *world) {
		w.operate("prefer_rack", &membership.PreferRack{Rack: "a"})
		w.cutRooms(true)
		w.servedBy("a", 5*second)
		w.operate("prefer_rack", &membership.PreferRack{Rack: "b"})
		w.room("b")[0].powerLoss(4 * second)
		w.awaitWinner("")
		w.awaitWinner("a") // room b is back, but has no volume in sync
		w.cutRooms(false)
		w.awaitWinner("")
		w.await("the volumes are resynced", 30*second, func() bool { return w.unfilled() == "" })
		w.cutRooms(true)
		w.servedBy("b", 5*second)
	})
}

func TestTheLosingRoomContinuesIfTheWinnerDies(t *testing.T) {
	roomScenario(t, twoRooms("abw", 1), func(w *world) {
		w.cutRooms(true)
		w.awaitWinner("b")
		w.room("b")[0].powerLoss(forever / 2)
		w.servedBy("a", 6*second)
		w.awaitWinner("")
	})
}

func TestTheLosingRoomServesWhatTheWinnerCannot(t *testing.T) {
	roomScenario(t, twoRooms("aabbw", 2), func(w *world) {
		w.cutRooms(true)
		w.awaitWinner("b")
		w.room("b")[0].powerLoss(forever / 2)
		w.servedBy("a", 12*second)
	})
}

func TestARestartOfTheWinnerDoesNotDivideTheVolumes(t *testing.T) {
	roomScenario(t, twoRooms("abw", 1), func(w *world) {
		w.cutRooms(true)
		w.awaitWinner("b")
		w.room("b")[0].powerLoss(1500 * ms)
		w.servedBy("b", 18*second) // its reopened disk waits 10 s for the other copy
	})
}

func TestANodeThatAloneIsCutOffDoesNotWaitForAWinner(t *testing.T) {
	roomScenario(t, twoRooms("aabbw", 2), func(w *world) {
		o := w.owner()
		far := w.room("a")
		if slices.Contains(far, o) {
			far = w.room("b")
		}
		w.cutBetween([]*host{o}, far, true)
		w.await("the owner continues", 4*second, func() bool { return len(w.newestState().Slot(0).Whole()) == 2 })
	})
}

func TestARoomThatLosesPowerIsNotWaitedFor(t *testing.T) {
	roomScenario(t, twoRooms("aabbw", 2), func(w *world) {
		for _, h := range w.room("b") {
			h.powerLoss(forever / 2)
		}
		w.servedBy("a", second)
	})
}
