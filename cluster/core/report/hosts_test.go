package report

import (
	"cmp"
	"fmt"
	"net/netip"
	"testing"

	"clade/aoe"
	"clade/cluster/core/nvme"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// attachNVMe attaches e7.1 only to the host web, which is connected to all nodes over NVMe/TCP.
func attachNVMe(w *scene) {
	w.State.Hosts = membership.Hosts{{Name: "web", NVMe: membership.NVMeLogin{NQN: "nqn.web", Key: "key"}}}
	w.vol(1).Access = membership.Access{Restricted: true, Hosts: membership.Hosts{{Name: "web", NVMeIndex: 1}}}
	for _, h := range w.Heard {
		w.node(h.Node).NVMe = membership.Listeners(fmt.Sprintf("10.0.1.%d:4420", h.Node))
		h.Said.Sync.Controllers = wire.Controllers{1: {"web"}}
	}
}

func (w *scene) disconnect(nodes ...raid.NodeID) {
	for _, id := range nodes {
		w.said(id).Sync.Controllers = nil
	}
}

func (w *scene) sessions(node raid.NodeID, sessions ...nvme.Session) {
	for i := range sessions {
		sessions[i].Host = cmp.Or(sessions[i].Host, "web")
		sessions[i].State = cmp.Or(sessions[i].State, nvme.SessionLive)
	}
	w.said(node).Sync.Sessions = wire.Sessions{1: sessions}
}

func (w *scene) dropSAN() {
	for _, h := range w.Heard {
		w.node(h.Node).SANPaths, h.Said.Paths = 0, nil
	}
}

func TestProblemsOfNVMeHosts(t *testing.T) {
	mac := []aoe.MAC{{2, 0, 0, 0, 0, 1}}
	refused := nvme.Session{From: "10.0.2.2", HostID: [16]byte{2}, State: nvme.SessionRefused}
	alsoAoE := func(w *scene) { w.vol(1).Access.Restricted = false }
	check(t, reported(), []situation{
		{"none", func(w *scene) { w.sessions(1, nvme.Session{From: "10.0.2.1"}) }, "healthy []"},
		{"a second machine is refused", func(w *scene) { w.sessions(1, nvme.Session{From: "10.0.2.1"}, refused) },
			"[host-web-duplicate]|at 10.0.2.1 is connected|at 10.0.2.2 was refused"},
		{"the first machine has disconnected since", func(w *scene) { w.sessions(1, refused) }, "[]"},
		{"a connection to an ended attachment", func(w *scene) {
			w.sessions(2, nvme.Session{State: nvme.SessionEnded})
		},
			"[host-web-stale notice]|host connect e7.1"},
		{"a session of a detached host", func(w *scene) { w.sessions(2, nvme.Session{Host: "gone"}) }, "[]"},
		{"one connection has an old key", func(w *scene) { w.sessions(1, nvme.Session{OldKey: true}, nvme.Session{}) },
			"[host-web-old-key notice]|still uses an old key"},
		{"an old key is valid", func(w *scene) { w.State.Hosts[0].OldKeys = []membership.OldKey{{Index: 2}} },
			"[host-web-old-key choice]|revoke-key web"},
		{"an AoE mask", func(w *scene) { w.vol(1).Control.Mask = mac },
			"[volume-1-excludes-nvme notice]|web cannot use|AoE mask|remove the mask"},
		{"an AoE reservation", func(w *scene) { w.vol(1).Control.Reserved = mac }, "AoE reservation|clear-reservation"},
		{"no path to a dead node", func(w *scene) { w.kill(4) }, "[node-4]"},
		{"only running nodes are named", func(w *scene) {
			w.kill(4)
			w.disconnect(3)
		}, "host-web-missing-path notice,|through n3 ->"},
		{"the owner has no listener, which explains the missing path", func(w *scene) {
			w.node(1).NVMe = ""
			w.disconnect(1, 2)
		}, "[volume-1-transport urgent]"},
		{"only dead nodes would be further paths", func(w *scene) {
			w.State.Voters.Cur = []raid.NodeID{1}
			w.kill(2, 3, 4)
		}, "host-web-single-path from node-2|-> start n2, n3 and n4"},
		{"AoE hosts share the volume", alsoAoE, "[]"},
		{"its owner has no SAN for them", func(w *scene) {
			alsoAoE(w)
			w.path(1).Carrier = false
		}, "volume-1-transport urgent|AoE hosts cannot use"},
		{"a dead SAN does not explain an outage", func(w *scene) {
			w.dropSAN()
			w.said(2).Paths = []wire.PathReport{{}}
			w.stall(1)
		}, "volume-1 urgent]"},
		{"nor does the lack of one", func(w *scene) {
			w.dropSAN()
			w.stall(1)
		}, "failover should end this"},
		{"a replacement needs no SAN", func(w *scene) {
			w.dropSAN()
			w.node(4).Witness, w.node(4).SANPaths = true, 1
			w.kill(3)
		}, "--disk PATH|!--san"},
		{"unless the cluster has one", func(w *scene) { w.kill(3) }, "--san INTERFACE"},
		{"a single node and a witness", func(w *scene) {
			w.racks("-W", 1, 0)
			attachNVMe(w)
			w.node(2).NVMe = ""
		}, "healthy [two-racks choice]"},
	}, attachNVMe)
}

func TestWhichNodesCouldServeAnNVMeHost(t *testing.T) {
	check(t, shown(lastVolume), []situation{
		{"all that it is connected to", func(w *scene) { w.disconnect(3) }, "possible_owners:[1,2,4]|!reservation"},
		{"not one that is leaving", func(w *scene) { w.node(2).Leaving = true }, "possible_owners:[1,3,4]"},
		{"any with a listener, while the host is off", func(w *scene) {
			w.disconnect(1, 2, 3, 4)
			w.node(2).NVMe = ""
		}, "possible_owners:[1,3,4]"},
		{"a volume without hosts only needs a running node", func(w *scene) {
			w.vol(1).Access.Hosts, w.node(4).Witness = nil, true
			w.kill(3)
		}, "possible_owners:[1,2]|access:nobody"},
		{"those that reach the owner's host, if two hosts have different paths", func(w *scene) {
			w.said(3).Sync.Controllers, w.said(4).Sync.Controllers = wire.Controllers{1: {"db"}}, nil
		}, "possible_owners:[1,2]|access:hosts"},
		{"an AoE volume has no such list", func(w *scene) { w.vol(1).Access = membership.Access{} },
			"access:open|!possible_owners"},
	}, attachNVMe)
}

func TestHowAHostLogsIn(t *testing.T) {
	login := func(l membership.NVMeLogin) string { return fmt.Sprintf("%+v", HostOf(membership.Host{NVMe: l})) }
	checkWordings(t, []wording{
		{"over AoE", login(membership.NVMeLogin{}), "Auth: From: "},
		{"with a key, which stays secret", login(membership.NVMeLogin{NQN: "n", Key: "secret"}), "Auth:dhchap|!secret"},
		{"by its address", login(membership.NVMeLogin{NQN: "n", From: netip.MustParsePrefix("10.0.2.0/24")}),
			"Auth:none From:10.0.2.0/24"},
	})
}

func TestOnlyAHostThatMayBeConnectingIsExcused(t *testing.T) {
	read := func(w *scene) string {
		s, _ := JudgeAfter(w.View, PathDeadlines{})
		return listing(s)
	}
	check(t, read, []situation{
		{"it has its first path", unchanged, "healthy []"},
		{"it has lost a path in a restart", func(w *scene) { w.from(2).TermNs = w.NowNs }, "[host-web-single-path]"},
		{"another volume needs a node", func(w *scene) {
			w.serve(1, 1, 2, 4)
			w.node(4).Stop.Term = 1
		}, "[node-2-needed]"},
	}, attachNVMe, func(w *scene) { w.disconnect(2, 3, 4) })
}
