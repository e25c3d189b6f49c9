package report

import (
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// deafen makes a node miss the beacons of others on the first SAN path.
func (w *scene) deafen(node raid.NodeID, others ...raid.NodeID) {
	for _, id := range others {
		w.said(node).Silent = append(w.said(node).Silent, wire.SilenceReport{Node: id, Ns: 10e9})
	}
}

func (w *scene) splitSAN() {
	w.deafen(1, 3, 4)
	w.deafen(2, 3, 4)
	w.deafen(3, 1, 2)
	w.deafen(4, 1, 2)
}

func (w *scene) eachPath(change func(*wire.PathReport)) {
	for _, h := range w.Heard {
		change(&h.Said.Paths[0])
	}
}

func TestNodesThatDoNotHearEachOtherOnTheSAN(t *testing.T) {
	never := func(p *wire.PathReport) { p.BeaconAge = -1 }
	check(t, reported("san", "node"), []situation{
		{"a node hears none", func(w *scene) { w.path(2).BeaconAge = 10e9 }, "[node-2-deaf-0]|names the interface"},
		{"a node has never heard one", func(w *scene) { never(w.path(2)) }, "[node-2-deaf-0]"},
		{"a node has just started", func(w *scene) { w.path(2).BeaconAge, w.from(2).TermNs = -1, w.NowNs }, "[]"},
		{"a node has no carrier", func(w *scene) { w.path(2).BeaconAge, w.path(2).Carrier = -1, false },
			"[node-2-san-0]"},
		{"an interface has recovered", func(w *scene) { w.path(2).Fault = wire.InterfaceDisabled }, "[]"},
		{"no node hears another", func(w *scene) { w.eachPath(never) }, "[san-apart-0]|n1, n2, n3 and n4"},
		{"nodes of one machine share an interface", func(w *scene) {
			w.cluster.SetMachines("aaaa")
			w.eachPath(never)
			w.path(2).BeaconAge = 10e9
		}, "[]"},
		{"nodes of one machine have their own interfaces", func(w *scene) {
			w.cluster.SetMachines("aaaa")
			never(w.path(2))
		}, "[node-2-deaf-0]"},
		{"only one node has the path", func(w *scene) {
			w.said(2).Paths = append(w.said(2).Paths, wire.PathReport{Carrier: true, MTUOK: true})
		}, "[]"},
		{"a node is heard by none", func(w *scene) {
			w.deafen(1, 2)
			w.deafen(3, 2)
			w.deafen(4, 2)
		}, "[node-2-mute-0]"},
		{"a node is cut off, which is no split", func(w *scene) {
			w.deafen(1, 2)
			w.deafen(3, 2)
			w.deafen(4, 2)
			w.deafen(2, 1, 3, 4)
			never(w.path(2))
		}, "[node-2-deaf-0]"},
		{"the only SAN is split", (*scene).splitSAN, "[san-split-0 urgent]|SAN is in two parts: n1 and n2; n3 and n4."},
		{"one of two paths is split", func(w *scene) {
			w.splitSAN()
			w.SAN.Paths = 2
		}, "[san-split-0]|SAN path 0 is in two parts"},
		{"one node still hears the other part", func(w *scene) {
			w.splitSAN()
			w.said(1).Silent[0].Ns = 1e9
		}, "[]"},
		{"one node is still heard by the other part", func(w *scene) {
			w.splitSAN()
			w.said(3).Silent[0].Path = 1
		}, "[]"},
	})
}

func TestFramesThatTheSANLoses(t *testing.T) {
	lose := func(w *scene, report wire.SilenceReport, nodes ...raid.NodeID) {
		for _, id := range nodes {
			w.said(id).Silent = append(w.said(id).Silent, report)
		}
	}
	check(t, reported(), []situation{
		{"many at one node", func(w *scene) { lose(w, wire.SilenceReport{Node: 2, Lost: 5}, 1, 3) },
			"[node-2-loss-0]|n2 loses 5 %"},
		{"some between two nodes", func(w *scene) { lose(w, wire.SilenceReport{Node: 2, Lost: 2}, 1) },
			"[san-loss-0 notice]|between n1 and n2"},
		{"hardly any", func(w *scene) { lose(w, wire.SilenceReport{Node: 2, Lost: 1}, 1) }, "[]"},
		{"on another path", func(w *scene) { lose(w, wire.SilenceReport{Node: 2, Lost: 9, Path: 1}, 1) }, "[]"},
		{"silence is no loss", func(w *scene) { lose(w, wire.SilenceReport{Node: 2, Lost: 99, Ns: 10e9}, 1) }, "[]"},
		{"large ones at one node", func(w *scene) {
			w.path(2).SmallOnly = 3
			w.path(1).SmallOnly, w.path(1).Full = 1, 2
		}, "[node-2-size-0]|its switch port"},
		{"large ones at one node, as the hosts of another show", func(w *scene) {
			w.path(2).SmallOnly = 3
			w.path(1).SmallOnly, w.path(1).Clients = 1, 1
		}, "[node-2-size-0]"},
		{"large ones everywhere", func(w *scene) { w.eachPath(func(p *wire.PathReport) { p.SmallOnly = 3 }) },
			"[san-size-0 urgent]|n1, n2, n3 and n4"},
		{"large ones between two nodes", func(w *scene) {
			w.path(1).SmallOnly, w.path(1).Full = 1, 2
			w.path(2).SmallOnly, w.path(2).Full = 1, 2
		}, "[san-size-0 urgent]|between n1 and n2 are lost"},
		{"a node that is starting is not judged", func(w *scene) {
			w.node(1).Held, w.path(1).SmallOnly, w.path(1).BeaconAge, w.path(1).Promiscuous = false, 3, -1, true
		}, "[node-1]"},
		{"a small MAC filter", func(w *scene) { w.path(2).Promiscuous = true }, "[node-2-promiscuous-0 info]"},
	})
}

func TestAVolumeWhoseMACsAreFiltered(t *testing.T) {
	filter := func(w *scene, slot membership.Slot, ageNs int64, nodes ...raid.NodeID) {
		for _, id := range nodes {
			w.path(id).Unreached = []wire.UnreachedMAC{{MAC: w.State.Addresses().MAC(slot, 0, 0), Age: ageNs}}
		}
	}
	const unreached = "volume-1 urgent|no host can reach"
	check(t, reported(), []situation{
		{"at some nodes", unchanged, "degraded [node-1-mac-|clade handoff e7.1 n1|!notice"},
		{"at a node that it has left", func(w *scene) { filter(w, 1, 60e9, 1, 2, 3) }, "healthy [node-1-mac-|notice"},
		{"at all nodes", func(w *scene) { filter(w, 1, 0, 4) }, unreached},
		{"while it is degraded", func(w *scene) {
			filter(w, 1, 0, 4)
			w.stale(3)
		}, unreached},
		{"while it is suspended", func(w *scene) {
			filter(w, 1, 0, 4)
			w.report(1).Suspended = "why"
		}, "is suspended|!no host can reach"},
		{"its owner receives frames again", func(w *scene) {
			filter(w, 1, 0, 4)
			w.report(1).Unreached = false
		}, "!volume-1"},
		{"the last node filters another volume", func(w *scene) { filter(w, 2, 0, 4) }, "!volume-1"},
		{"the last node is down", func(w *scene) { w.kill(4) }, unreached},
		{"the last node is a witness", func(w *scene) { w.node(4).Witness = true }, unreached},
		{"the last node has no carrier", func(w *scene) { w.path(4).Carrier = false }, unreached},
		{"the last node's MTU is too small", func(w *scene) { w.path(4).MTUOK = false }, unreached},
	}, func(w *scene) {
		w.report(1).Unreached = true
		filter(w, 1, 0, 1, 2, 3)
	})
}

func TestUnreliableAndSlowLinks(t *testing.T) {
	hold := func(w *scene, node raid.NodeID, failures int, leftNs int64) {
		w.said(1).LinkHolds = append(w.said(1).LinkHolds, plan.LinkHold{Node: node, Failures: failures, LeftNs: leftNs})
	}
	speeds := func(w *scene, mbit ...int) {
		for i, speed := range mbit {
			w.Heard[i].Said.ClusterMbit = speed
		}
	}
	check(t, reported("link", "speed"), []situation{
		{"one failure", func(w *scene) { hold(w, 2, 1, 30e9) },
			"[node-2-link-hold info]|n2 has failed.|another 30 s|handoff VOLUME n2"},
		{"flapping", func(w *scene) { hold(w, 2, 3, 600e9) }, "[node-2-link-hold notice]|failed 3 times|10 min"},
		{"at several nodes", func(w *scene) {
			hold(w, 2, 1, 30e9)
			hold(w, 3, 1, 30e9)
		}, "check the switch first"},
		{"the hold has ended", func(w *scene) { hold(w, 2, 3, -1) }, "[]"},
		{"the node is down or removed", func(w *scene) {
			hold(w, 2, 3, 30e9)
			hold(w, 9, 3, 30e9)
			w.kill(2)
		}, "[]"},
		{"the only node keeps its volumes", func(w *scene) {
			w.racks("-", 1, 0)
			hold(w, 1, 3, 30e9)
		}, "[]"},
		{"one node is slower", func(w *scene) { speeds(w, 10_000, 1000, 10_000, 0) },
			"[node-2-speed-0 notice]|1 Gbit/s instead of 10 Gbit/s"},
		{"one node is faster", func(w *scene) { speeds(w, 10_000, 1000, 1000, 0) },
			"[node-2-speed-0 choice, node-3-speed-0 choice]"},
		{"a witness and a dead node are slower", func(w *scene) {
			speeds(w, 10_000, 10_000, 1000, 1000)
			w.node(4).Witness = true
			w.kill(3)
		}, "[]"},
		{"a dead node has lost packets", func(w *scene) {
			w.said(1).Links = []wire.LinkReport{{Node: 3, Lost: 50}}
			w.kill(3)
		}, "[]"},
	})
}

func TestHostsInTrouble(t *testing.T) {
	mac := aoe.MAC{2, 0, 0, 0, 0, 1}
	check(t, reported(), []situation{
		{"a deleted volume is still open", func(w *scene) { w.Volumes[0].Former = []aoe.MAC{mac} },
			"former-1 notice]|deleted volume open"},
		{"the volume was rolled back while open", func(w *scene) {
			w.Volumes[0].Former, w.vol(1).Data.Rewinds = []aoe.MAC{mac}, 1
		}, "former-1 notice]|before it was rolled back"},
		{"a mask without NVMe hosts", func(w *scene) { w.vol(1).Control.Mask = []aoe.MAC{mac} }, "[]"},
		{"another target has the address", func(w *scene) { w.Conflicts.Others = []OtherTarget{{Slot: 1}} },
			"[taken-e7.1 urgent]|MIX UP"},
		{"another target has a free address", func(w *scene) { w.Conflicts.Others = []OtherTarget{{Slot: 2}} }, "[]"},
	})
}

func TestALostCarrierIsUrgentOnlyIfNoNodeHasOne(t *testing.T) {
	unplugAll := func(w *scene) { w.eachPath(func(p *wire.PathReport) { p.Carrier = false }) }
	risk := func(w *scene) string {
		s := Judge(w.View)
		f := Findings(s.Problems)[0]
		if stalled := s.Volumes[0].HealthText() == Unreachable; stalled != f.Urgent || stalled != (s.Health == "down") {
			t.Errorf("the cluster is %s, and its volume %s: %s", s.Health, s.Volumes[0].HealthText(), f.What)
		}
		if f.Urgent {
			_, do := f.Text()
			return "urgent: " + f.Risk() + " -> " + do
		}
		return f.Risk()
	}
	check(t, risk, []situation{
		{"the only switch is dead", unplugAll, "urgent: AoE hosts cannot reach any volume|SAN's switch"},
		{"all interfaces are disabled", func(w *scene) {
			unplugAll(w)
			w.eachPath(func(p *wire.PathReport) { p.Fault, p.Interface = wire.InterfaceDisabled, "e1" })
		}, "urgent: AoE hosts|ip link set e1 up|!switch"},
		{"one node is still connected", func(w *scene) {
			unplugAll(w)
			w.path(1).Carrier = true
		}, "!urgent|!one path less"},
		{"one of two switches is dead", func(w *scene) {
			unplugAll(w)
			for _, h := range w.Heard {
				h.Said.Paths = append(h.Said.Paths, wire.PathReport{Carrier: true, MTUOK: true})
			}
		}, "^hosts have one path less$"},
	})
}
