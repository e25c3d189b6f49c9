package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/membership/statetest"
	"clade/raid"
)

// rackCluster is a healthy cluster whose node i has disk i, and is in the rack that the i-th letter
// names. An upper-case letter is a witness.
type rackCluster struct{ *statetest.Cluster }

func newRackCluster(t *testing.T, racks string, voters ...raid.NodeID) rackCluster {
	t.Helper()
	c := rackCluster{statetest.New(t, int(membership.CapKeys)-1, len(racks), 1)}
	c.State.FeatureLevel = membership.MaxFeatureLevel
	for i, rack := range racks {
		if rack >= 'A' && rack <= 'Z' {
			c.Must(1, &membership.DiskRemove{Disk: raid.DiskID(i + 1)})
			c.State.Nodes[i].Witness = true
		}
	}
	c.SetRacks(strings.ToLower(racks))
	if len(voters) > 0 {
		c.State.Voters.Cur = voters
	}
	return c
}

// serve creates a volume on the given disks, or on any, and lets n1 serve it.
func (c rackCluster) serve(k, m int, disks ...raid.DiskID) {
	c.T.Helper()
	create := statetest.Create(membership.Slot(len(c.State.Volumes)+1), k, m, 2<<10)
	create.Disks = disks
	id := c.Must(1, create).Volume
	c.Must(1, &membership.Takeover{Vol: id, Next: 1, Node: 1, Term: 1})
	if err := c.Own(id, raid.VolumeCommand{Kind: raid.CmdActivate, F: c.State.Volume(id).Data.Disks()}); err != nil {
		c.T.Fatal(err)
	}
}

func (c rackCluster) view() *View {
	return hearAll(&View{State: c.State, Self: 1, Leader: 1, Open: c.State.Working(),
		Volumes: make([]KnownVolume, len(c.State.Volumes))})
}

func (c rackCluster) status() *Status { return fullStatus(c.view()) }

func mayFail(s *Status) (racks string) {
	for _, r := range s.Racks {
		if r.Stop != nil && r.Stop.May {
			racks += r.Name
		}
	}
	return racks
}

func TestWhichRacksMayFail(t *testing.T) {
	for _, c := range []struct {
		name, racks string
		voters      []raid.NodeID
		k, m        int
		disks       []raid.DiskID
		may, notice string
	}{
		{"2+1 on three racks", "aabbcc", []raid.NodeID{1, 2, 3, 4, 5}, 2, 1, nil, "abc", ""},
		{"4+2 on three racks", "aabbcc", []raid.NodeID{1, 2, 3, 4, 5}, 4, 2, nil, "abc", ""},
		{"two rooms and a witness", "aabbW", nil, 2, 2, nil, "abw", ""},
		{"the votes are in one rack", "aabbcc", []raid.NodeID{1, 2, 3}, 2, 1, nil, "bc", ""},
		{"two rooms", "aabb", []raid.NodeID{1, 3, 4}, 2, 2, nil, "a", "if rack b fails, the cluster has no quorum"},
		{"two nodes", "ab", nil, 1, 1, nil, "", "if rack a or rack b fails"},
		{"too few racks for the layout", "aabbW", nil, 2, 1, []raid.DiskID{1, 2, 3}, "bw",
			"would stop e7.1 (v1): rack a has 2 shards of an extent of e7.1 (2+1) -> add machines in another rack, " +
				"or change to a layout that survives: clade volume migrate e7.1 --layout 2+2"},
		{"placed while rack c was away", "aabbc", nil, 2, 1, []raid.DiskID{1, 2, 3}, "bc",
			"its shards are spread automatically"},
	} {
		cluster := newRackCluster(t, c.racks, c.voters...)
		cluster.serve(c.k, c.m, c.disks...)
		s := cluster.status()
		notices := noticeText(s, "two-racks") + noticeText(s, "shards-in-one-rack") +
			noticeText(s, "shards-share-racks")
		if got := mayFail(s); got != c.may || (notices == "") != (c.notice == "") ||
			!strings.Contains(notices, c.notice) {
			t.Errorf("%s: racks %q may fail, want %q; notices %q, want %q", c.name, got, c.may, notices, c.notice)
		}
	}
}

func TestStatusNamesAnOlderVolumeThatARackWouldStop(t *testing.T) {
	for want, l := range map[string]raid.Layout{"rack": {K: 2, M: 1}, "machine": {K: 2, M: 2}} {
		c := newRackCluster(t, "-------", 1, 2, 4, 5, 6)
		c.serve(l.K, l.M, []raid.DiskID{1, 2, 3, 4}[:l.Width()]...)
		if s := c.status(); len(s.Racks) > 0 || s.Volumes[0].InRack != nil {
			t.Errorf("without racks: %+v", s.Racks)
		}
		c.SetRacks("aaabbcc")
		s := c.status()
		if notice := noticeText(s, "shards-in-one-rack"); mayFail(s) != "bc" ||
			!strings.HasSuffix(notice, "clade volume domain e7.1 "+want) {
			t.Errorf("%+v: racks %q may fail; %s", l, mayFail(s), notice)
		}
	}
}

func TestALostRackIsOneProblem(t *testing.T) {
	c := newRackCluster(t, "aabbcc", 1, 2, 3, 4, 5)
	c.serve(4, 2)
	c.Must(1, &membership.DiskAdd{Node: 1, UUID: membership.UUID{99}, CapacityMiB: 10 << 10}) // a spare
	c.Must(1, &membership.SetDraining{Node: 6, On: true, Rack: true})
	if f := Findings(c.status().Problems); len(f) != 1 || f[0].What != "rack c is draining" {
		t.Errorf("drained: %+v", f)
	}
	c.Must(1, &membership.SetDraining{Node: 6, Rack: true})
	for _, id := range []raid.NodeID{5, 6} {
		c.Must(1, &membership.NodeDead{Node: id, Term: 1})
		if err := c.Own(1, raid.VolumeCommand{Kind: raid.CmdStale, Disk: raid.DiskID(id)}); err != nil {
			t.Fatal(err)
		}
	}
	s := c.status()
	if f := Findings(s.Problems); len(f) != 1 || f[0].What != "rack c is down" ||
		!strings.Contains(f[0].Do, "not rebuilt automatically") {
		t.Errorf("down: %+v", f)
	}
	if len(s.Notices) > 0 || mayFail(s) != "" {
		t.Errorf("racks %q may fail; notices %+v", mayFail(s), s.Notices)
	}
}

func TestAnUnknownRackIsRefusedWithThoseThatExist(t *testing.T) {
	_, err := newRackCluster(t, "ab-").status().Racks.Find("n3")
	if err == nil || !strings.Contains(err.Error(), "the racks are: a, b") {
		t.Errorf("got %v", err)
	}
}

func TestADryRunWarnsIfARackCouldNoLongerFail(t *testing.T) {
	type move = membership.VolumeMove
	spread, crowded := raid.DiskSet{1, 4, 6}, raid.DiskSet{1, 2, 4}
	for _, x := range []struct {
		on      raid.DiskSet
		command membership.Body
		warns   bool
	}{
		{spread, &move{Vol: 1, Class: "hdd"}, true},
		{spread, &move{Vol: 1, Disks: crowded}, true},
		{spread, &move{Vol: 1, Disks: raid.DiskSet{2, 5, 6}}, false},
		{spread, &move{Vol: 1, Layout: raid.Layout{K: 3, M: 1}}, true},
		{spread, &move{Vol: 1, Layout: raid.Layout{K: 3, M: 2}}, false},
		{spread, &move{Vol: 1, Parity: 2, Disks: raid.DiskSet{1, 2, 3, 4}}, true},
		{spread, &move{Vol: 1, Parity: 2, Disks: raid.DiskSet{1, 2, 4, 5}}, false},
		{spread, &membership.DiskEvacuate{Disk: 6, Gen: 1}, true},
		{spread, &membership.DiskEvacuate{Disk: 4, Gen: 1}, false},
		{spread, &membership.NodeRetire{Node: 6}, true},
		{crowded, &move{Vol: 1, Class: "hdd"}, false},
	} {
		c := newRackCluster(t, "------", 1, 4, 6)
		c.serve(2, 1, x.on...)
		c.SetRacks("aaabbc")
		c.Must(1, &membership.DiskSetClass{Disks: raid.DiskSet{2, 3, 5}, Class: "hdd"})
		after, err := plan.DryRun(c.State, x.command)
		if err != nil {
			t.Fatalf("%+v: %v", x.command, err)
		}
		c.State = after
		moves := Foreseen(c.view())
		warns := func(m Move) bool {
			return slices.Contains(m.Warnings(), "after the migration, the failure of one rack would stop e7.1")
		}
		if len(moves) == 0 || slices.ContainsFunc(moves, warns) != x.warns {
			t.Errorf("from %v, %+v: %+v", x.on, x.command, moves)
		}
	}
}

func TestAFullRackIsNamedAsTheCauseOfAFullVolume(t *testing.T) {
	for racks, sharingHelps := range map[string]bool{"cabab": true, "cbaa": true, "cab": false} {
		c := newRackCluster(t, racks)
		c.serve(2, 1)
		c.State.Disk(1).CapacityMiB = c.State.UsedMiB(1)
		c.State.Disk(2).CapacityMiB = c.State.UsedMiB(2)
		c.State.Volumes[0].Pool = &membership.Pool{Parts: []uint64{256}}
		w := c.view()
		w.Volumes[0].Owned = &wire.VolumeReport{Pool: &wire.PoolReport{Full: true}}
		problems := fullStatus(w).Problems
		i := slices.IndexFunc(problems, func(p Problem) bool { return p.Key == "volume-1-room-full" })
		if i < 0 || strings.Contains(problems[i].Do, "clade volume domain e7.1 machine") != sharingHelps {
			t.Errorf("%s: %+v", racks, problems)
		}
	}
}

func TestNotesAfterARelabelling(t *testing.T) {
	c := newRackCluster(t, "-----")
	c.Must(1, &membership.DiskSetClass{Disks: c.State.Working(), Class: "hdd"})
	c.Must(1, &membership.SetMoving{Rebalance: new(true)})
	for range 8 {
		c.serve(2, 1, 1, 2, 5)
	}
	c.SetRacks("aabbc")
	c.Must(1, &membership.DiskSetClass{Disks: raid.DiskSet{5}, Class: "ssd"})
	s, notes := c.status(), map[string]string{"volume-1-class": "on disk 5; likewise e7.2 to e7.8",
		"shards-in-one-rack": "add disks of class hdd", "spread": "has been suspended"}
	for key, want := range notes {
		if got := noticeText(s, key); !strings.Contains(got, want) {
			t.Errorf("%s: %q lacks %q", key, got, want)
		}
	}
	if got := noticeText(s, "volume-2-class"); got != "" {
		t.Errorf("each volume has its own note: %s", got)
	}
}

func TestTheStatusOfRacks(t *testing.T) {
	check(t, shown(func(s *Status) any { return s.Racks }), []situation{
		{"none is named", unchanged, "^null$"},
		{"some are named", func(w *scene) { w.cluster.SetRacks("aa-b") },
			"name:a,state:up,nodes:[1,2],votes:2|name:b,state:up,nodes:[4],votes:0|unnamed|!preferred|!winner"},
		{"one is preferred, and has won", func(w *scene) {
			w.cluster.SetRacks("aabb")
			w.State.Rooms = membership.Rooms{Preferred: "b", Winner: "b"}
		}, "preferred:true,winner:true}]$"},
	})
	_, err := Racks(nil).Find("a")
	expect(t, fmt.Sprint(err), "no rack has been named")
}

func TestProblemsOfAWholeRack(t *testing.T) {
	const retire = "clade node retire"
	check(t, reported(), []situation{
		{"down, with data", func(w *scene) { w.kill(3, 4) }, "rack-c|" + retire + " n3, and likewise"},
		{"down, with one node", func(w *scene) { w.kill(2) }, "rack-b|" + retire + " n2 ("},
		{"down, without data", func(w *scene) { w.kill(5) }, "rack-d|!" + retire},
		{"down, and being evacuated", func(w *scene) {
			w.kill(2)
			w.disk(2).Evacuating = true
		}, "rack-b|!" + retire},
		{"its machine is an effect, whose nodes are its effects", func(w *scene) {
			w.cluster.SetMachines("abccd")
			w.kill(3, 4)
		}, "machine-3 from rack-c|node-3 from machine-3"},
		{"a machine without a rack is only a node", func(w *scene) {
			w.cluster.SetRacks("abcc-")
			w.kill(5)
		}, "[node-5]"},
		{"without a leader, it may only be cut off", func(w *scene) { w.isolate() }, "!rack-"},
		{"its node is leaving", func(w *scene) { w.node(5).Draining, w.node(5).Leaving = true, true }, "!rack-d"},
		{"its node retires", func(w *scene) { w.node(5).Draining, w.node(5).Retires = true, true }, "!rack-d"},
		{"a leaving node needs no rack", func(w *scene) { w.node(5).NeedsRack, w.node(5).Leaving = true, true }, "[]"},
		{"nor does a retiring one", func(w *scene) { w.node(5).NeedsRack, w.node(5).Retires = true, true }, "[]"},
	}, func(w *scene) { w.racks("abccd", 2, 1, 1, 2, 3) })
}

func TestACutBetweenTwoRooms(t *testing.T) {
	cut := func(w *scene) {
		w.cut(1, 2)
		w.stale(2)
	}
	check(t, reported(), []situation{
		{"it explains the rest", cut,
			"[apart-1-2 from racks-cut, racks-cut, volume-1 from racks-cut]|rack a continues, and serves 1 of 1"},
		{"a volume is not served", func(w *scene) {
			cut(w)
			w.stall(1)
		}, "serves 0 of 1"},
		{"a volume is still in the other room", func(w *scene) {
			cut(w)
			w.State.Rooms.Winner = "b"
		}, "rack b continues, and serves 0 of 1"},
		{"it has ended", unchanged, "[]"},
	}, func(w *scene) {
		w.racks("abW", 1, 1)
		w.State.Rooms.Winner = "a"
	})
}

func TestAdviceForShardsThatShareARack(t *testing.T) {
	relabel := func(racks string, k, m int, then func(*scene)) func(*scene) {
		return func(w *scene) {
			w.racks(strings.Repeat("-", len(racks)), k, m, raid.DiskSet{1, 2, 3, 4}[:k+m]...)
			w.cluster.SetRacks(racks)
			then(w)
		}
	}
	perRack := func(limit int) func(*scene) { return func(w *scene) { w.vol(1).Choice.PerRack = limit } }
	check(t, reported("rack", "two-"), []situation{
		{"two racks have one notice about the quorum", relabel("ab", 1, 1, unchanged), "[two-racks choice]"},
		{"also with several nodes on a machine", relabel("aabb", 2, 2, onMachines("aabb")), "two-racks|!two-machines"},
		{"only the rack with most votes is named", relabel("abb", 1, 1, unchanged), "if rack b fails"},
		{"they could be spread further", relabel("aabcd", 2, 2, unchanged),
			"[shards-share-racks choice]|domain e7.1 rack"},
		{"the other rack has no disk", relabel("aabcd", 2, 2, func(w *scene) {
			w.cluster.Must(1, &membership.DiskRemove{Disk: 5})
		}), "[]"},
		{"no parity claims nothing", relabel("aabc", 2, 0, unchanged), "[]"},
		{"they are being moved apart", relabel("aabc", 2, 1, func(w *scene) { w.vol(1).Separating = true }), "[]"},
		{"a lost tolerance is reported once", relabel("aabc", 2, 1, func(w *scene) {
			w.vol(1).Choice.SurvivedRack = true
		}),
			"[volume-1-rack]|To accept the risk"},
		{"the leader spreads them", relabel("aabc", 2, 1, perRack(1)), "spread automatically"},
		{"its limit is what it has", relabel("aabcd", 2, 2, perRack(2)), "domain e7.1 rack"},
		{"its limit is above its parity", relabel("aaabc", 2, 1, perRack(2)), "domain e7.1 rack"},
		{"its limit cannot be met", relabel("aabb", 2, 1, perRack(1)), "add machines in another rack"},
		{"its layout is changing", relabel("aabc", 2, 1, func(w *scene) {
			w.vol(1).Choice.Layout = raid.Layout{K: 1, M: 1}
		}),
			"wait until its layout"},
		{"it is getting more parity", relabel("aabc", 2, 1, func(w *scene) { w.vol(1).Choice.Parity = 2 }),
			"wait until its layout"},
		{"an operator has chosen its disks", relabel("aabc", 2, 1, func(w *scene) {
			w.vol(1).Choice.Disks = raid.DiskSet{1, 2, 3}
		}), "--disks LIST"},
		{"no class has enough racks", relabel("aabb", 2, 1, func(w *scene) { w.twoClasses(true) }),
			"add machines in another rack"},
		{"several volumes", func(w *scene) {
			w.another()
			w.cluster.SetRacks("aabc")
		}, "-> for e7.1, to spread"},
	})
}
