package report

import (
	"cmp"
	"slices"
	"testing"

	"clade/membership"
	"clade/raid"
)

// threeStand returns a healthy cluster of three nodes with one disk each, and a 2+1 volume.
func threeStand() *standing {
	s := &standing{voters: membership.Voters{Cur: []raid.NodeID{1, 2, 3}}}
	disks := raid.DiskSet{1, 2, 3}
	for _, id := range s.voters.Cur {
		others := slices.DeleteFunc(slices.Clone(s.voters.Cur), func(o raid.NodeID) bool { return o == id })
		s.nodes = append(s.nodes, nodeStanding{id: id, name: string(rune('a' + id - 1)), up: true, serves: true, peers: others, reach: disks})
	}
	s.volumes = []volumeStanding{{address: "e7.1", served: true, whole: disks, all: disks,
		keeps: func(in raid.DiskSet, without []raid.NodeID) bool {
			return len(in.Without(raid.DiskID(without[0]))) >= 2
		}}}
	return s
}

// Each case has a cluster state, the nodes that may stop, and what the other nodes wait for.
func TestWhichNodesMayStop(t *testing.T) {
	cut := func(s *standing, a, b raid.NodeID) {
		for _, p := range [][2]raid.NodeID{{a, b}, {b, a}} {
			x := s.node(p[0])
			x.peers = slices.DeleteFunc(x.peers, func(o raid.NodeID) bool { return o == p[1] })
			x.reach = x.reach.Without(raid.DiskID(p[1]))
		}
	}
	for _, c := range []struct {
		name string
		do   func(*standing)
		may  string // names of the nodes that may stop
		wait string // what the others wait for
	}{
		{"all is well", func(*standing) {}, "abc", ""},
		{"a node is down", func(s *standing) {
			s.nodes[2].up = false
			s.nodes[0].reach, s.nodes[1].reach = raid.DiskSet{1, 2}, raid.DiskSet{1, 2}
		}, "", "c is back"},
		{"a node is drained", func(s *standing) { s.nodes[2].drained = true }, "c", "the drain of c has ended"},
		{"two do not reach each other", func(s *standing) { cut(s, 1, 2) }, "ab", "a and b reach each other"},
		{"a disk is behind", func(s *standing) { s.volumes[0].whole = raid.DiskSet{1, 2} }, "c", "e7.1 is in sync"},
		{"only one has a SAN", func(s *standing) { s.nodes[1].serves, s.nodes[2].serves = false, false }, "bc", ""},
		{"no parity", func(s *standing) {
			s.volumes[0].keeps = func(in raid.DiskSet, without []raid.NodeID) bool {
				return len(in.Without(raid.DiskID(without[0]))) == 3
			}
		}, "", ""},
		{"two nodes", func(s *standing) {
			s.voters.Cur, s.nodes = s.voters.Cur[:2], s.nodes[:2]
			s.volumes[0].keeps = func(raid.DiskSet, []raid.NodeID) bool { return true }
		}, "", ""},
		{"a volume that stands still already needs nobody", func(s *standing) { s.volumes[0].served, s.volumes[0].whole = false, nil }, "abc", ""},
		{"no volumes, one node down", func(s *standing) { s.volumes, s.nodes[0].up = nil, false }, "", "a is back"},
	} {
		s := threeStand()
		c.do(s)
		may := ""
		for _, x := range s.nodes {
			if !x.up {
				continue
			}
			st := s.stopping(x.id)
			if st.May {
				may += x.name
			}
			if !st.May && st.After != c.wait {
				t.Errorf("%s: node %s waits for %q, not for %q", c.name, x.name, st.After, c.wait)
			}
		}
		if may != c.may {
			t.Errorf("%s: may stop: %q, not %q", c.name, may, c.may)
		}
	}
}

// The warning that ends a drain is computed while the last volume is still changing its owner.
func TestAVolumeThatIsChangingItsOwnerCountsAsServed(t *testing.T) {
	w := hearAll(movingCluster())
	v := w.State.Volumes[0]
	v.Data.Active = false
	holders := []raid.NodeID{w.State.Disk(v.Data.Disks()[0]).Node, w.State.Disk(v.Data.Disks()[1]).Node}
	status := Judge(w)
	if stop := w.standing(status).stopping(holders...); !slices.Contains(stop.Volumes, status.Volumes[0].Address) {
		t.Errorf("stopping two of its three nodes: %+v", stop)
	}
}

// stopWarnings reads why nodes, machines and racks must not stop.
func stopWarnings(w *scene) (text string) {
	s := Judge(w.View)
	add := func(name string, stop *StopStatus) {
		if stop != nil {
			text += cmp.Or(stop.Warning, name+" may stop") + ". "
		}
	}
	for _, n := range s.Nodes {
		add(n.Name, n.Stop)
	}
	for _, m := range s.Machines {
		add("machine "+m.Name, m.Stop)
	}
	for _, r := range s.Racks {
		add(r.Text(), r.Stop)
	}
	return text
}

func TestWarningsAgainstAStop(t *testing.T) {
	rotting := membership.Repairs{Blocks: 100, Places: badPlacesMax}
	clone := func(w *scene) {
		w.serve(1, 1, 1, 4)
		w.vol(2).Origin = &membership.Origin{Parent: 1}
	}
	relayed := func(w *scene) {
		w.racks("----", 1, 1, 1, 2)
		w.State.Voters.Cur, w.node(4).Witness = []raid.NodeID{1, 2, 3}, true
		w.cut(1, 2)
	}
	check(t, stopWarnings, []situation{
		{"none in a healthy cluster", unchanged, "^n1 may stop. n2 may stop. n3 may stop. n4 may stop. $"},
		{"the last majority", func(w *scene) {
			w.build(w.cluster.T, "-----")
			w.kill(4, 5)
		}, "do not stop n1 before n4 and n5 are back: that would stop the cluster|!n4 may|!stop n4"},
		{"a node with data comes before an empty one", func(w *scene) { w.kill(3, 4) }, "n1 before n3 is back"},
		{"a node that is about to stop counts as gone", func(w *scene) { w.node(3).Stop.Term = 1 },
			"n1 before n3 is back|n3 may stop"},
		{"its disks count as gone too", func(w *scene) {
			w.State.Voters.Cur, w.node(3).Stop.Term = []raid.NodeID{1, 2, 4}, 1
		}, "n1 before n3 is back"},
		{"several volumes are being resynced", func(w *scene) {
			w.another()
			w.stale(3)
		}, "n1 before 2 volumes are in sync: that would stop all 2 volumes|n3 may stop"},
		{"a stopped volume is not waited for", func(w *scene) {
			w.serve(2, 1, 1, 2, 3)
			w.serve(1, 0, 1)
			w.stale(3)
			w.vol(2).Data.Owner, w.vol(3).Data.Owner = 0, 0
		}, "n1 before e7.1 is in sync: that would stop e7.1 (v1)."},
		{"a volume that cannot start needs no node", func(w *scene) {
			w.stall(1)
			w.stale(2, 3)
		}, "n1 may stop"},
		{"nor does one without an owner", func(w *scene) {
			w.stall(1)
			w.stale(3)
			w.vol(1).Data.Owner = 0
		}, "n1 may stop"},
		{"a suspended volume needs no node", func(w *scene) {
			w.report(1).Suspended = "why"
			w.stale(3)
		}, "n1 may stop"},
		{"a clone stops with its parent", func(w *scene) {
			clone(w)
			w.stale(3)
		}, "n2 before e7.1 is in sync: that would stop all 2 volumes|n4 may stop"},
		{"a clone that is down already", func(w *scene) {
			clone(w)
			w.stale(3)
			w.vol(2).Data.Owner = 0
		}, "n2 before e7.1 is in sync: that would stop e7.1 (v1)."},
		{"a clone of a safe parent", func(w *scene) {
			clone(w)
			w.serve(1, 0, 2)
		}, "stopping n2 also stops e7.3 (v3)."},
		{"the other nodes are leaving or witnesses", func(w *scene) {
			w.node(2).Leaving, w.node(3).Leaving, w.node(4).Witness = true, true, true
		}, "stopping n1 also stops e7.1|n2 may stop"},
		{"the other nodes have no working SAN path", func(w *scene) {
			w.path(2).Carrier, w.path(3).MTUOK, w.path(4).Carrier = false, false, false
		}, "stopping n1 also stops e7.1"},
		{"a witness relays between two voters", relayed, "n3 may stop"},
		{"the relay has lost one of them", func(w *scene) {
			relayed(w)
			w.said(4).Peers = []raid.NodeID{2, 3}
		}, "do not stop n3"},
		{"the only relay must not stop", func(w *scene) {
			w.racks("---", 1, 1, 1, 2)
			w.cut(1, 2)
		}, "n3 before n1 and n2 reach each other|n1 may stop"},
		{"a connection that only one end reports", func(w *scene) {
			w.racks("---", 1, 1, 1, 2)
			w.said(1).Peers = []raid.NodeID{3}
		}, "n3 before n1 and n2 reach each other"},
		{"a connection that only the other end reports", func(w *scene) {
			w.racks("---", 1, 1, 1, 2)
			w.said(2).Peers = []raid.NodeID{3}
		}, "n3 before n1 and n2 reach each other"},
		{"a rotting disk under a volume that is down", func(w *scene) {
			w.disk(2).Repairs, w.vol(1).Data.Owner = rotting, 0
		}, "n1 may stop"},
		{"a rotting disk that a volume depends on already", func(w *scene) {
			w.disk(2).Repairs = rotting
			w.stale(3)
		}, "n4 may stop"},
		{"an outage outweighs a rotting disk", func(w *scene) {
			w.disk(2).Repairs = rotting
			w.serve(1, 0, 1)
		}, "stopping n1 also stops e7.2"},
		{"a rotting disk that is gone is not waited for", func(w *scene) {
			w.racks("-----", 2, 2, 1, 2, 3, 4)
			w.disk(2).Repairs, w.disk(3).Repairs = rotting, rotting
			w.fail(3)
		}, "n1 before disk 2 is replaced"},
		{"a machine with two shards", func(w *scene) { w.cluster.SetMachines("aabc") },
			"stopping machine a also stops e7.1|machine b may stop"},
		{"a machine that is down", func(w *scene) {
			w.cluster.SetMachines("abcd")
			w.kill(4)
		}, "machine a may stop|!machine d"},
		{"a rack that is down, and a machine without a rack", func(w *scene) {
			w.cluster.SetRacks("ab-d")
			w.kill(4)
		}, "rack a may stop|machine n3 may stop|!rack d"},
	})
}

// A rolling restart waits for HEALTHY, so that has to imply that the next node may stop.
func TestAClusterIsNotHealthyWhileANodeIsNeeded(t *testing.T) {
	check(t, reported(), []situation{
		{"a node is about to stop", func(w *scene) { w.node(3).Stop.Term = 1 },
			"degraded [node-1-needed, node-2-needed]|do not stop node n1 now"},
		{"another problem says so already", func(w *scene) { w.kill(3) }, "[node-3]"},
		{"waiting would not help", func(w *scene) { w.racks("-", 1, 0) }, "healthy []"},
		{"two nodes do not reach each other", func(w *scene) { w.cut(2, 3) }, "[apart-2-3]|n2 can be reached at"},
	})
}

func TestAnOutlineHasNoVerdictsWhileTheyMeanNothing(t *testing.T) {
	check(t, func(w *scene) string { return w.plainJSON(Outline(w.View).Nodes) }, []situation{
		{"a member has verdicts", unchanged, "stop:{may:true}"},
		{"this node was removed", func(w *scene) { w.Self, w.State.NextNode = 5, 6 }, "!stop:"},
		{"the site is switched off", func(w *scene) { w.switchOff(1) }, "!stop:"},
	})
}
