package report

import (
	"testing"

	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func TestMissingNodes(t *testing.T) {
	check(t, reported(), []situation{
		{"all are up", unchanged, "healthy []"},
		{"a node with data", func(w *scene) { w.kill(3) },
			"degraded [node-3]|on that machine: systemctl start|--replace --node n3|--san|after 0s|!node remove"},
		{"a node without data", func(w *scene) { w.kill(4) }, "[node-4]|no volume has data|clade node remove n4"},
		{"a witness is replaced by a witness", func(w *scene) {
			w.racks("aabcW", 2, 1, 1, 3, 4)
			w.kill(5)
		}, "node-5|--witness|!--disk|!no volume has data"},
		{"before nodes can be replaced", func(w *scene) {
			w.below(membership.CapReplace)
			w.kill(3)
		}, "replace it with a new node|!--replace"},
		{"the placeholder for a successor", func(w *scene) {
			w.kill(3)
			w.node(3).Successor = 4
		}, "[node-3]|was replaced|!systemctl"},
		{"a node that was never heard", func(w *scene) { w.from(3).Said = nil }, "[node-3]|n3 is down|--replace"},
		{"a node that has not been heard since this one started", func(w *scene) {
			w.from(3).Said = nil
			w.from(1).TermNs = w.NowNs - 10e9
		}, "[node-3]|!--replace"},
		{"a heartbeat from an earlier term", func(w *scene) { w.node(3).Term++ }, "[node-3]|n3 is down"},
		{"a heartbeat from a node without a lease", func(w *scene) { w.node(3).Held = false }, "[node-3]|n3 is down"},
		{"a drained node alerts late", func(w *scene) {
			w.kill(4)
			w.node(4).Draining = true
		}, "[node-4]|after 4h|!no volume has data"},
		{"a node that has drained itself is rebooting", func(w *scene) {
			w.cluster.Must(3, &membership.SetDraining{Node: 3, On: true, Stopping: true})
			w.kill(3)
		}, "[node-3]|after 15m"},
		{"a node that was leaving", func(w *scene) {
			w.kill(3)
			w.node(3).Draining, w.node(3).Leaving = true, true
		}, "[node-3]|after 15m"},
		{"a new cluster waits for its machines", func(w *scene) {
			w.build(w.cluster.T, "---")
			w.State.Defaults.AwaitedNodes = 5
		}, "[awaited-nodes]|5 of its machines"},
		{"a node of a cluster without volumes", func(w *scene) {
			w.build(w.cluster.T, "---")
			w.kill(3)
		}, "[node-3]|--replace"},
	})
}

func TestThisNodeIsNoWorkingMember(t *testing.T) {
	refused := &Problem{Key: RefusedKey, What: "its key is revoked"}
	check(t, reported(), []situation{
		{"it is starting", func(w *scene) { w.node(1).Held = false }, "[node-1]|n1 is booting|nothing: it is admitted"},
		{"it is starting without a leader", func(w *scene) { w.node(1).Held, w.Leader = false, 0 },
			"n1 is booting -> nothing"},
		{"its log hangs", func(w *scene) { w.Log.Hangs = true }, "[log urgent]|cannot write its Raft log"},
		{"it is refused", func(w *scene) { w.Refused, w.node(1).Held = refused, false }, "[refused urgent]|revoked"},
		{"it was removed, and knows nothing about the others", func(w *scene) {
			w.Refused, w.Self, w.State.NextNode = refused, 5, 6
			w.kill(3)
		}, "down [refused urgent]"},
		{"it is refused, but hears the others", func(w *scene) {
			w.Refused = refused
			w.kill(3)
		}, "[node-3, refused urgent]"},
		{"it has halted between two histories", func(w *scene) {
			w.Refused = Diverged(&membership.Divergence{Restored: membership.Side{Nodes: []string{"n2", "n3"}}})
			w.below(membership.MaxFeatureLevel)
			w.kill(3)
		}, "down [histories urgent]|n2, n3 went back to an older state|--keep-history --dry-run"},
	})
}

func TestNoLeader(t *testing.T) {
	const others = "node-2 from quorum, node-3 from quorum, node-4 from quorum"
	check(t, reported(), []situation{
		{"too few nodes are up", (*scene).isolate,
			"down [" + others + ", quorum urgent, volume-1 urgent from quorum]|1 of 4|start more nodes|clade recover|" +
				"n2 is down -> on that machine|!--replace|!node remove"},
		{"a majority is electing", func(w *scene) {
			w.Leader, w.Log.LastNs = 0, 3e9
		}, "down [quorum urgent]|4 of 4 nodes|takes 3.0 s on n1 ->|!clade recover"},
		{"nodes without a term are connected", func(w *scene) {
			w.isolate()
			w.Connected = []raid.NodeID{2, 3}
		}, "3 of 4 nodes can be heard, and are electing one ->|n2 runs, but is not admitted|n4 is down"},
		{"a node that does not vote makes no majority", func(w *scene) {
			w.isolate()
			w.Connected, w.Addr = []raid.NodeID{4}, "10.9.0.1:7000"
		}, "no quorum: 2 of 4|!moved|!has changed"},
		{"the only node has a new address", func(w *scene) {
			w.racks("-", 1, 0)
			w.Leader, w.Addr, w.State.Voters.Cur = 0, "10.9.0.1:7000", nil
		}, "[quorum urgent]"},
		{"connected nodes that are up stay up", func(w *scene) { w.Leader, w.Connected = 0, []raid.NodeID{2, 3, 4} },
			"[quorum urgent]"},
		{"this node has a new address", func(w *scene) {
			w.isolate()
			w.Addr, w.node(4).Addr, w.node(1).Held = "10.9.0.1:7000", "", false
		}, "quorum urgent from moved|check that this node reaches|n2 does not answer at 10.0.0.2:7000|n1 is booting|" +
			`peers = ["NEW-HOST-OF-n2:7000", "NEW-HOST-OF-n3:7000"]`},
		{"this node's cable is pulled", func(w *scene) {
			w.isolate()
			w.path(1).Carrier = false
		}, "quorum urgent from node-1-san-0|only n1 is cut off|!no volume is served|!clade recover"},
		{"this node hears the others only on the SAN", func(w *scene) {
			w.isolate()
			w.hearBeacons(2, 3, 4)
		}, "the cluster network has failed|no volume is served|!still serve|!clade recover"},
		{"the voters that it does not hear may have a quorum", func(w *scene) {
			w.isolate()
			w.hearBeacons(4)
		}, "the cluster network has failed|only n1 is cut off|!no volume is served|!clade recover"},
		{"so may those of the previous release", func(w *scene) {
			w.isolate()
			w.hearBeacons(2, 3, 4)
			w.node(2).MaxFeature, w.node(3).MaxFeature = 16, 16
		}, "only n1 is cut off|!no volume is served"},
		{"the cable does not explain it while another node answers", func(w *scene) {
			w.isolate()
			w.path(1).Carrier, w.Connected = false, []raid.NodeID{4}
		}, "quorum urgent,"},
		{"a new address explains more than the cable", func(w *scene) {
			w.isolate()
			w.path(1).Carrier, w.Addr = false, "10.9.0.1:7000"
		}, "quorum urgent from moved"},
		{"a volume that is still served keeps its own cause", func(w *scene) {
			w.Leader = 0
			w.fail(3)
		}, "volume-1 from disk-3"},
	})
}

func TestNodesThatDrainOrStop(t *testing.T) {
	check(t, reported(), []situation{
		{"for maintenance", func(w *scene) { w.node(1).Draining = true }, "[node-1-drain choice]|drain --undo n1"},
		{"a retirement is a migration", func(w *scene) { w.node(1).Draining, w.node(1).Retires = true, true }, "[]"},
		{"a retired node has handed everything off", func(w *scene) {
			w.node(4).Draining, w.node(4).Retires, w.node(4).Leaving = true, true, true
		}, "[]"},
		{"a retired node still serves", func(w *scene) {
			w.node(1).Draining, w.node(1).Retires, w.node(1).Leaving = true, true, true
		}, "[node-1-drain]|still serves 1 volumes"},
		{"a node waits before it stops", func(w *scene) {
			w.node(2).Stop = membership.StopRequest{Term: 1, Waits: "until n3 is back"}
		}, "[node-2-stop]|keeps serving until n3 is back|SIGINT"},
		{"a node has died while it waited", func(w *scene) {
			w.node(2).Stop = membership.StopRequest{Term: 1, Waits: "until n3 is back"}
			w.from(2).AtNs = 1
		}, "[node-2]"},
		{"one volume is switched off", func(w *scene) {
			w.another()
			w.switchOff(1)
		}, "[volume-1-off]|clade site on"},
		{"the site is switched off", func(w *scene) { w.switchOff(1) }, "down [site-off urgent]|!not up"},
		{"the site's machines are switched off", func(w *scene) {
			w.switchOff(1)
			w.kill(2, 3)
		}, "down [site-off urgent]|not up: n2, n3 -> switch these machines on"},
	})
}

func (w *scene) switchOff(id raid.VolumeID) {
	w.cluster.Must(1, &membership.Handoff{Vol: id, Epoch: w.vol(id).Data.Epoch, Rest: true})
	w.stall(id)
}

func TestWhatNodesReportAboutThemselves(t *testing.T) {
	space := func(w *scene, mib int64) { w.said(2).Space = &wire.DirSpace{Dir: "/var/lib/clade", MiB: mib} }
	slow := lease.LogTimes{LastNs: 2e9, LeastNs: 2e9}
	check(t, reported(), []situation{
		{"little space", func(w *scene) { space(w, 100) }, "[node-2-room notice]|only 100 MiB"},
		{"no space", func(w *scene) { space(w, 1) }, "[node-2-room]|/var/lib/clade on node n2 is full"},
		{"no space explains an outage", func(w *scene) {
			space(w, 1)
			w.kill(2)
		}, "[node-2]|was full -> free up space there first"},
		{"little space explains no outage", func(w *scene) {
			space(w, 100)
			w.kill(2)
		}, "[node-2]|!free up"},
		{"an internal error", func(w *scene) { w.said(2).Violations = []string{"bad epoch"} },
			"[node-2-invariant-0 urgent]|bad epoch|clade support"},
		{"a removed node's last report", func(w *scene) {
			last := &wire.Heartbeat{Space: &wire.DirSpace{}}
			last.Violations = []string{"bad epoch"}
			w.Heard = append(w.Heard, Heard{Node: 9, Said: last})
		}, "[]"},
		{"a fault of its setup", func(w *scene) { w.said(2).Notices = []wire.Notice{{Key: "tls", Problem: true}} },
			"[node-2-tls]"},
		{"slow Raft logs", func(w *scene) { w.Log.LogTimes, w.from(3).Load = slow, &wire.Load{Log: slow} },
			"[slow-logs notice]|2.0 s on n1 and 2.0 s on n3"},
		{"a dead node's slow log", func(w *scene) {
			w.from(3).Load = &wire.Load{Log: slow}
			w.kill(3)
		}, "[node-3]"},
		{"an election reports a slow log itself", func(w *scene) { w.Log.LogTimes, w.Leader = slow, 0 },
			"[quorum urgent]"},
		{"late metadata backups", func(w *scene) { w.Log.BackupsLate = true }, "[copies]|clade state export"},
		{"two nodes with one address", func(w *scene) { w.node(3).Addr = w.node(2).Addr },
			"[node-3-address]|n2 and n3"},
		{"a node has taken the address of a dead one", func(w *scene) {
			w.node(3).Addr = w.node(2).Addr
			w.kill(2)
		}, "[node-2]"},
		{"a dead node's clock and settings", func(w *scene) {
			w.from(3).AheadMs, w.said(3).Settings = 60_000, &wire.Settings{}
			w.kill(3)
		}, "[node-3]"},
		{"settings differ", func(w *scene) {
			w.said(2).Settings.Spare, w.said(3).Settings.Spare = 90e9, 2*hourNs
		}, "[setting-spare choice]|30m on n1 and n4, 90s on n2, 2h on n3|into config.toml"},
		{"planned restarts", func(w *scene) { w.from(2).Starts, w.from(2).PlannedStarts = 3, 3 },
			"[node-2-restarts choice from node-2]"},
	})
}

func TestAnUnfinishedUpgrade(t *testing.T) {
	check(t, reported(), []situation{
		{"all nodes are upgraded", unchanged, "healthy [upgrade choice]|clade upgrade finish"},
		{"one node is not", func(w *scene) { w.node(3).MaxFeature-- }, "[upgrade info]|previous release: n3 ->"},
		{"the level is not known yet", func(w *scene) { w.State.FeatureLevel = 0 }, "[]"},
	}, func(w *scene) { w.below(membership.MaxFeatureLevel) })
}

// hearBeacons lets n1 receive the beacons of nodes on the SAN.
func (w *scene) hearBeacons(nodes ...raid.NodeID) {
	for _, id := range nodes {
		w.said(1).Silent = append(w.said(1).Silent, wire.SilenceReport{Node: id})
	}
}

func TestASlowNodeIsNotCalledCutOff(t *testing.T) {
	connect := func(w *scene) { w.Connected = []raid.NodeID{2, 3, 4} }
	check(t, reported("node-3"), []situation{
		{"only its beacons arrive", func(w *scene) { w.hearBeacons(3) }, "n3 is cut off"},
		{"it is connected too", func(w *scene) {
			w.hearBeacons(3)
			connect(w)
		}, "responds too slowly|CPUs|!cut off|!systemctl"},
		{"its last beacon is seconds old", func(w *scene) {
			w.said(1).Silent, w.from(3).AtNs = []wire.SilenceReport{{Node: 3, Ns: 5e9}}, w.NowNs-20e9
			connect(w)
		}, "responds too slowly"},
		{"it has lacked CPU time", func(w *scene) {
			w.from(3).Starved = strainTimes
			connect(w)
		}, "responds too slowly|!systemctl"},
		{"its connection has not timed out yet", connect, "n3 is down|systemctl start|!slowly"},
	}, func(w *scene) { w.kill(3) })
}

func TestWhatANodeWithoutALeaderLeavesToAnotherSender(t *testing.T) {
	hear := func(w *scene) { w.SAN.HearsSender = true }
	elect := func(w *scene) { w.SAN.HearsSender, w.Connected = true, []raid.NodeID{2, 3, 4} }
	check(t, reported("restarts"), []situation{
		{"it hears none", unchanged, "node-2-restarts notice|!after 1h"},
		{"it hears one", hear, "node-2-restarts notice|after 1h"},
		{"an election delays no other problem", elect, "node-2-restarts notice|!after 1h"},
	}, (*scene).isolate, func(w *scene) { w.from(2).Starts = strainTimes })
	check(t, reported("quorum"), []situation{{"an election", elect, "electing|after 1h"}}, (*scene).isolate)
}
