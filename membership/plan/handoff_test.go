package plan

import (
	"fmt"
	"testing"

	. "clade/membership"
	"clade/raid"
)

func firstPath(edit func(*PathHealth), nodes ...int) change {
	return reports(func(h *NodeHealth) { edit(&h.Paths[0]) }, nodes...)
}

func unplugged(nodes ...int) change {
	return firstPath(func(p *PathHealth) { p.Carrier = false }, nodes...)
}

func secondPaths(w *world) {
	reports(func(h *NodeHealth) { h.Paths = append(h.Paths, h.Paths[0]) }, 1, 2, 3)(w)
}

func onHold(n raid.NodeID) change {
	return func(w *world) { w.p.AdoptLinkHolds([]LinkHold{{Node: n, Failures: 1, LeftNs: 30e9}}, w.now) }
}

func noBalancing(w *world) { w.p.opt.NoOwnerBalance = true }

// movedAround changes the owner of volume 1 several times, and lastly to node 1.
func movedAround(times int) change {
	return func(w *world) {
		w.plan()
		for i := range raid.NodeID(times - 1) {
			w.own(1, 2+i%2)
			w.plan()
		}
		w.own(1, 1)
	}
}

func TestAVolumeLeavesAnOwnerThatLacksItsDisks(t *testing.T) {
	suspended := ownersReport(VolumeHealth{Vol: 1, Suspended: true}, VolumeHealth{Vol: 1},
		VolumeHealth{Vol: 99, Suspended: true})
	cutOff := reaches(raid.DiskSet{1}, 1)
	soFar := func(w *world) {
		if got := within(cutOffNs - 100*ms)(w); got != "" {
			w.T.Errorf("before a returning disk could be reached: %q", got)
		}
	}
	scenarios{
		"another node has them": after(suspended, cutOff, soFar).expect("handoff v1 n2"),
		"no node has them":      after(suspended, reaches(raid.DiskSet{1}, 1, 2, 3)).expect(""),
		"the owner was never heard": after(suspended, noSAN(2, 3), func(w *world) { w.h.Nodes = w.h.Nodes[1:] }).
			expect(""),
		"the owner reaches all":    after(suspended).expect(""),
		"the owner reaches enough": after(suspended, reaches(raid.DiskSet{1, 2}, 1)).expect(""),
		"only another volume is suspended": after(noBalancing, stored(2, 64, 1, 2, 3), cutOff,
			ownersReport(VolumeHealth{Vol: 2, Suspended: true})).expect("handoff v2 n2"),
	}.run(t, worldOf(3, 1), within(2*cutOffNs))
}

func TestWhereAVolumeGoesAfterASANFault(t *testing.T) {
	onePathLost := inTurn(secondPaths, unplugged(1))
	halted := ownersReport(VolumeHealth{Vol: 1, Halted: true})
	smallMTU := firstPath(func(p *PathHealth) { p.MTUOK = false }, 1)
	hostOnFirstPath := func(w *world) { w.node(1).Paths[0].InitiatorNs = w.now - 1e9 }
	restless := inTurn(secondPaths, movedAround(macMovesMax))
	scenarios{
		"one of two paths is lost":     after(onePathLost).expect("handoff v1 n2"),
		"n2 has lost one too":          after(onePathLost, unplugged(2)).expect("handoff v1 n3"),
		"n2 is drained":                after(onePathLost, drains(2)).expect("handoff v1 n3"),
		"all others are drained":       after(onePathLost, drains(2), drains(3)).expect(""),
		"n2 is on hold":                after(onePathLost, onHold(2)).expect("handoff v1 n3"),
		"all others are on hold":       after(onePathLost, onHold(2), onHold(3)).expect("handoff v1 n2"),
		"n2 filters the MACs":          after(filteredOn2, unplugged(1)).expect("handoff v1 n3"),
		"the owner's MTU is too small": after(smallMTU).expect("handoff v1 n2"),
		"only the others have carrier": after(unplugged(1), deaf(1, 2, 3)).expect("handoff v1 n2"),
		"they are drained and deaf":    after(unplugged(1), deaf(1, 2, 3), drains(2), drains(3)).expect(""),
		"an invariant has halted it":   after(unplugged(1), halted).expect(""),
		"the owner has just stalled":   after(deaf(1), func(w *world) { w.node(1).Stall.Note(w.now, 1e9) }).expect(""),
		"a stall explains no lost carrier": after(unplugged(1), func(w *world) { w.node(1).Stall.Note(w.now, 1e9) }).
			expect("handoff v1 n2"),

		"after many moves, an unused path fails": after(restless, unplugged(1)).expect(""),
		"the hosts' path loses its carrier": after(restless, hostOnFirstPath, unplugged(1)).
			expect("handoff v1 n2"),
		"the hosts' path gets a small MTU": after(restless, hostOnFirstPath, smallMTU).expect("handoff v1 n2"),
		"the hosts' path falls silent":     after(restless, hostOnFirstPath, deaf(1)).expect("handoff v1 n2"),
		"a path loses the hosts' large frames": after(restless,
			firstPath(func(p *PathHealth) { p.SmallOnly, p.Clients = 1, -1 }, 1)).expect("handoff v1 n2"),
	}.run(t, worldOf(3, 1), within(400*ms))
}

func TestWhereADrainedNodesVolumeGoes(t *testing.T) {
	lastBeacon := func(agoNs int64, n int) change {
		return func(w *world) { w.node(n).Paths[0].BeaconNs = w.now - agoNs }
	}
	notServed := inTurn(stored(2, 64, 1, 2, 3), released(2),
		applies(&Takeover{Vol: 2, Epoch: 1, Next: 2, Node: 3, Term: 1}))
	scenarios{
		"n2 is on hold":          after(onHold(2)).expect("handoff v1 n3"),
		"all others are on hold": after(onHold(2), onHold(3)).expect("handoff v1 n2"),
		"n2 has just gone deaf":  after(lastBeacon(550*ms, 2)).expect("handoff v1 n3"),
		"the SAN has just gone quiet": after(lastBeacon(600*ms, 1), lastBeacon(600*ms, 2), lastBeacon(600*ms, 3)).
			expect("handoff v1 n2"),
		"an invariant has halted it":   after(ownersReport(VolumeHealth{Vol: 1, Halted: true})).expect("handoff v1 n2"),
		"another volume is activating": after(notServed).expect(""),
		"it is being switched off": after(stored(2, 64, 1, 2, 3), applies(&Handoff{Vol: 1, Epoch: 1, Rest: true})).
			expect("handoff v2 n2"),
		"it waits for disks that n2 has": after(released(1),
			applies(&Takeover{Vol: 1, Epoch: 1, Next: 2, Node: 1, Term: 1}), reaches(nil, 1)).expect(""),
		"the recall of its handoff was just proposed": after(applies(&Handoff{Vol: 1, Epoch: 1, Target: 2}),
			noSAN(2), decides("handoff v1 n0")).expect(""),
		"its owner has died during the handoff": after(applies(&Handoff{Vol: 1, Epoch: 1, Target: 2}), noSAN(2),
			dies(1)).expect("takeover v1 1->2 n3"),
	}.run(t, worldOf(3, 1), func(w *world) string {
		drains(1)(w)
		return w.plan()
	})
}

// Node 1 owns two volumes, and the others none.
func TestWhichVolumeIsHandedOffForBalance(t *testing.T) {
	stale := func(disk raid.DiskID, seq raid.Seq) change {
		return ownerDoes(1, raid.VolumeCommand{Kind: raid.CmdStale, Disk: disk, S: seq})
	}
	holes := volumeIs(1, func(v *Volume) { v.Data.Holes = true })
	short := volumeIs(1, func(v *Volume) { v.Data.Members[1].InSync, v.Data.Members[2].InSync = false, false })
	replaced := volumeIs(1, func(v *Volume) { v.Data.Members[2] = raid.Member{Disk: 3} })
	resynced := ownerDoes(1, raid.VolumeCommand{Kind: raid.CmdInSync, Disk: 3})
	another := stored(2, 64, 1, 2, 3)
	handsOff := func(temporary bool) change {
		return func(w *world) {
			applies(&Handoff{Vol: 1, Epoch: w.State.Volume(1).Data.Epoch, Target: 1, Temporary: temporary})(w)
			released(1)(w)
		}
	}
	scenarios{
		"the leader is new":            after(func(w *world) { w.h.LeadNs = w.now }).expect(""),
		"n2 is drained":                after(drains(2)).expect("handoff v1 n3"),
		"n2 has fewer SAN paths":       after(secondPaths, unplugged(2)).expect("handoff v1 n3"),
		"a disk of the first is stale": after(stale(3, 5)).expect("handoff v2 n2"),
		"a disk of it is new":          after(replaced).expect("handoff v1 n2"),
		"it is being salvaged":         after(holes, short).expect("handoff v2 n2"),
		"it has been salvaged":         after(holes).expect("handoff v1 n2"),
		"it has moved often": after(noBalancing, movedAround(macMovesMax-1),
			func(w *world) { w.p.opt.NoOwnerBalance = false }).expect("handoff v2 n2"),
		"n2 owns even more": after(another, another, another, owns(2, 3), owns(2, 4), owns(2, 5)).
			expect("handoff v3 n3"),
		"it has just been balanced": after(decides("handoff v1 n2"), owns(2, 1), owns(1, 1)).
			expect("handoff v2 n2"),
		"the last wave's volume was deleted": after(decides("handoff v1 n2"), another,
			func(w *world) { w.State.Volumes = w.State.Volumes[1:] }).expect("handoff v2 n2"),
		"its stale disk was resynced": after(stale(3, 5), resynced).expect("handoff v1 n2"),
		"and is stale again, an hour later": after(stale(3, 5), decides("handoff v2 n2"), resynced, drains(2),
			drains(3), decides(""), waits(resyncWaitNs), stale(3, 9), applies(&SetDraining{Node: 2})).
			expect("handoff v2 n2"),
		"a drain's wave does not delay it": after(another, owns(3, 3), drains(3), decides("handoff v3 n2"),
			applies(&SetDraining{Node: 3})).expect("handoff v1 n2"),
		"the first is there temporarily": after(atLevel(CapTemporaryOwner), owns(2, 1), handsOff(true), owns(1, 1)).
			expect(""),
		"an operator has put it there":  after(owns(2, 1), handsOff(false), owns(1, 1)).expect("handoff v2 n2"),
		"the last wave may still apply": after(decides("handoff v1 n2"), waits(1e9)).expect(""),
		"the last wave has applied": after(decides("handoff v1 n2"), owns(2, 1), another).
			expect("handoff v2 n3"),
	}.run(t, worldOf(3, 2), (*world).plan)
}

func TestHoldOffsDelayOnlyOptionalHandoffs(t *testing.T) {
	plugged := firstPath(func(p *PathHealth) { p.Carrier = true }, 1)
	calm := func(ns int64) change { return ownersReport(VolumeHealth{Vol: 1, CalmNs: ns}) }
	failsAgain := func(w *world) {
		unplugged(2)(w)
		w.wantWithin(100*ms, "a path of the new owner fails", "handoff v1 n3")
		w.own(1, 3)
	}
	failsOver := func(w *world) {
		inTurn(secondPaths, unplugged(1))(w)
		w.wantWithin(100*ms, "a path fails", "handoff v1 n2")
		inTurn(owns(2, 1), plugged)(w)
	}
	scenarios{
		"the new owner loses a path":    after(failsOver, unplugged(2)).expect(""),
		"although its hosts are served": after(failsOver, calm(handoffCalmNs), unplugged(2)).expect(""),
		"the new owner loses both":      after(failsOver, noSAN(2)).expect("handoff v1 n3"),
		"the new owner filters the MACs": after(failsOver,
			ownersReport(VolumeHealth{Vol: 1, Unreached: true}, VolumeHealth{Vol: 1})).expect("handoff v1 n1"),
		"a short calm does not reset the hold-off": after(failsOver, waits(3e9), calm(1e9), failsAgain, waits(2e9),
			unplugged(3)).expect(""),
		"a long one does": after(failsOver, waits(3e9), calm(handoffCalmNs), failsAgain, waits(2e9), unplugged(3),
			firstPath(func(p *PathHealth) { p.Carrier = true }, 2)).expect("handoff v1 n1"),
		"the new owner is drained": after(failsOver, drains(2)).expect("handoff v1 n3"),
	}.run(t, worldOf(3, 1), within(1e9))
}

func TestWhichFailuresPutALinkOnHold(t *testing.T) {
	loses := reports(func(h *NodeHealth) { h.CarrierLosses++ }, 2)
	adopts := func(failures int, leftNs int64) change {
		return func(w *world) { w.p.AdoptLinkHolds([]LinkHold{{Node: 2, Failures: failures, LeftNs: leftNs}}, w.now) }
	}
	quiet := decides("")
	failed := inTurn(quiet, loses, quiet, waits(10e9))
	losesVolume := func(w *world) { w.wantWithin(100*ms, "the owner is deaf", "handoff v1 n2") }
	restarted := func(n int) change { return func(w *world) { w.node(n).TermNs = w.now } }
	scenarios{
		"losses before the leader's time": after(loses).expect(""),
		"one loss":                        after(failed).expect("n2 1x 20 s"),
		"a second loss":                   after(failed, loses).expect("n2 2x 60 s"),
		"a link that stays down":          after(failed, deaf(2)).expect("n2 2x 60 s"),
		"the node is down meanwhile":      after(failed, deaf(2), dies(2)).expect("n2 1x 20 s"),
		"it has just restarted":           after(failed, deaf(2), restarted(2)).expect("n2 1x 20 s"),
		"its carrier comes back last": after(quiet, loses, unplugged(1, 2, 3), quiet, waits(10e9), quiet,
			firstPath(func(p *PathHealth) { p.Carrier = true }, 1, 3)).expect("n2 1x 30 s"),
		"an idle node goes deaf":           after(deaf(2)).expect(""),
		"an owner goes deaf":               after(deaf(1), losesVolume).expect("n1 1x 30 s"),
		"no other node could serve":        after(deaf(1), reaches(nil, 2, 3), quiet, waits(50*ms)).expect(""),
		"an owner has never had a carrier": after(unplugged(1), losesVolume).expect("n1 1x 30 s"),
		"a new process hears nothing yet":  after(deaf(1), restarted(1), losesVolume).expect(""),
		"an owner has no SAN":              after(noSAN(1), losesVolume).expect(""),
		"the previous leader's hold":       after(adopts(3, 100e9)).expect("n2 3x 100 s"),
		"it is longer than the own one":    after(failed, adopts(3, 100e9)).expect("n2 3x 100 s"),
		"it is shorter than the own one":   after(failed, adopts(3, 5e9)).expect("n2 1x 20 s"),
	}.run(t, worldOf(3, 1), func(w *world) string {
		w.plan()
		return joined(w.p.LinkHolds(w.now), func(h LinkHold) string {
			return fmt.Sprintf("n%d %dx %d s", h.Node, h.Failures, h.LeftNs/1e9)
		})
	})
}

func TestACableCutMovesOnlyItsNodesVolumes(t *testing.T) {
	w := newWorld(t, 3, 3)
	inTurn(noBalancing, owns(2, 2), applies(&Handoff{Vol: 3, Epoch: 1, Target: 3}), secondPaths, unplugged(2),
		noSAN(1))(w)
	w.wantWithin(100*ms, "n1 has lost all paths, and n2 one", "handoff v1 n3")
}

func TestWhenNodesOfAMachineShareTheFramesOfHosts(t *testing.T) {
	staleBeacons := func(w *world) { w.node(1).Paths[0].BeaconNs = w.now - 1e9 }
	scenarios{
		"the busy node is a neighbour":   after(deaf(1, 2, 3), heardHost(0, 2)).expect(""),
		"the owner's last beacon is old": after(deaf(2, 3), staleBeacons, heardHost(0, 2)).expect(""),
		"it is on another machine":       after(deaf(1, 2, 3), heardHost(0, 3)).expect("handoff v1 n3"),
		"the neighbour receives beacons": after(deaf(1, 3), heardHost(0, 2)).expect("handoff v1 n2"),
	}.run(t, func(t *testing.T) *world { return machineWorld(t, "aab", 1) }, (*world).planOnOwnersWord)
}

// planOnOwnersWord returns the decisions after node 1's next heartbeat, which repeats its report.
func (w *world) planOnOwnersWord() string {
	w.plan()
	w.now += 20 * ms
	w.node(1).HeartbeatNs = w.now
	return w.plan()
}

func TestEvidenceAgainstTheOwnersPort(t *testing.T) {
	heard := func(by, path int, agoNs int64, missed int) change {
		return func(w *world) {
			w.node(by).Heard = append(w.node(by).Heard, HeardBeacon{1, path, w.now - agoNs, missed})
		}
	}
	ownerHears := func(agoNs int64, missed ...int) change {
		return func(w *world) {
			w.node(1).Paths[0].BeaconNs = w.now - agoNs
			for _, m := range missed {
				w.node(1).Heard = append(w.node(1).Heard, HeardBeacon{Node: 9, Missed: m})
			}
		}
	}
	frames := func(n, smallOnly, clients int) change {
		return firstPath(func(p *PathHealth) { p.SmallOnly, p.Clients = smallOnly, clients }, n)
	}
	const moves = "handoff v1 n2"
	scenarios{
		"a steady path is silent":       after(ownerHears(1e9, 0, 0)).expect(moves),
		"an unsteady path is silent":    after(ownerHears(1e9, 0, UnsteadyBeacons)).expect(""),
		"only one peer is unsteady":     after(ownerHears(1e9, 0, 0, UnsteadyBeacons)).expect(moves),
		"no peer hears the owner":       after(heard(2, 0, 1e9, 0)).expect(moves),
		"but often missed it before":    after(heard(2, 0, 1e9, UnsteadyBeacons)).expect(""),
		"on another path":               after(heard(2, 1, 1e9, 0)).expect(""),
		"the peer is deaf itself":       after(heard(3, 0, 1e9, 0), deaf(3)).expect(""),
		"the peer has lost its carrier": after(heard(3, 0, 1e9, 0), unplugged(3)).expect(""),
		"the owner hears only hosts":    after(heard(2, 0, 1e9, 0), ownerHears(1e9), heardHost(0, 1)).expect(""),
		"the peers have heard little":   after(deaf(1, 2, 3), heardHost(400*ms, 2)).expect(""),

		"only the peer's clients send large frames": after(frames(1, 1, 0), frames(2, 1, 1)).expect(moves),
		"the owner's clients do too":                after(frames(1, 1, 1), frames(2, 1, 1)).expect(""),
		"the peer's report is old": after(frames(1, 1, 0), frames(3, 1, 1), dies(3), silentFor(1e9, 3)).
			expect(""),
	}.run(t, worldOf(3, 1), (*world).planOnOwnersWord)
}

func TestOnlyDrainsAndBalancingHandOffSeveralVolumes(t *testing.T) {
	w := newWorld(t, 3, 2)
	w.h.InUse = func(id raid.VolumeID) bool { return id == 2 }
	inTurn(noBalancing, secondPaths, unplugged(1))(w)
	w.wantWithin(100*ms, "one of two paths is lost", "handoff v1 n2")
}

func TestAVolumeIsNotRetriedOnAWorseNodeThatFilteredItsMACs(t *testing.T) {
	scenarios{
		"it is as good":    after().expect("handoff v1 n1"),
		"it is drained":    after(drains(1)).expect(""),
		"it has gone deaf": after(deaf(1)).expect(""),
	}.run(t, filteredOnBoth, func(w *world) string {
		w.pass(unreachedAgainNs)
		return w.plan()
	})
}

// Large frames are lost on the owner's only path, and no client shows why.
func TestAnotherPortIsTriedOnlyIfTheFaultCouldBeTheOwners(t *testing.T) {
	passes := func(full, smallOnly int) change {
		return firstPath(func(p *PathHealth) { p.Full, p.SmallOnly = full, smallOnly }, 1)
	}
	scenarios{
		"with its only peer": after(passes(0, 1)).expect("handoff v1 n2"),
		"its volume is deleted meanwhile": after(passes(0, 1), func(w *world) {
			w.wantWithin(2*guessAfterNs, "the first guess", "handoff v1 n2")
			released(1)(w)
			d := w.vol().Data
			w.Must(1, &Delete{Vol: 1, Epoch: d.Epoch, Ver: d.Ver})
		}).expect(""),
		"with one of two peers":                      after(passes(1, 1)).expect(""),
		"with both peers, who lose each other's too": after(passes(0, 2)).expect(""),
	}.run(t, worldOf(3, 1), within(2*guessAfterNs))
}

func TestAnOwnerThatWasNeverHeardLosesItsVolumes(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.h.Nodes = w.h.Nodes[1:]
	w.want("the leader has no report of its own yet", "handoff v1 n2")
}
