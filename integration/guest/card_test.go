package guest

import (
	"encoding/json"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/wait"
)

// An emulated card sends instantly, so no queue forms, and an emulated CPU cannot fill 1 Gbit/s.
// slowMotion therefore models that link 50 times slower: fq_codel's defaults are 5 ms and 100 ms.
const slowMotion = `/sbin/tc qdisc replace dev eth0 root handle 1: tbf rate 20mbit burst 20k limit 32m
/sbin/tc qdisc add dev eth0 parent 1:1 fq_codel target 250ms interval 5s`

// A node serves a host through the kernel's e1000e driver and fq_codel, the usual default.
func TestANodeWithAnIntelCard(t *testing.T) {
	needLong(t)
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SANPaths: 1, SizeBytes: 256 << 20}.WithSmallDisks())
	s.beSlow()
	g := s.joinGuest("g", Features{Node: true, Intel: true})
	g.run(g.m, "readlink /sys/class/net/eth0/device/driver | grep e1000e")
	g.run(g.m, "/sbin/tc qdisc replace dev eth0 root fq_codel") // BusyBox has a tc of its own

	w := s.mountAndLoad(s.boot("h", Features{}))
	for range 3 {
		w.take()
		g.servesDuring(func() { w.row("a handoff to the node with e1000e", w.progress(100)) })
		must(t, s.lab.Place(within(t, 10*time.Minute), 1, "n1"))
		w.row("a handoff from it", w.progress(100))
	}
	w.end()
	g.expectNoDrops()

	g.run(g.m, slowMotion)
	g.servesDuring(func() {
		read, err := output(within(t, 10*time.Minute), "", "ip", "netns", "exec", s.lab.InitiatorNamespace(), built(t),
			"bench", "-i", "san0", "e7.1", "--macs=8", "--depth=4", "--size=64KiB", "--span=4MiB",
			"--seconds=20", "--timeout=5m")
		must(t, err)
		t.Log(read)
	})
	if g.expectNoDrops()["tbf"].Overlimits == 0 {
		t.Error("the reads have not saturated the link")
	}
	s.expectNotLogged(g.m, "Hardware Unit Hang", "NETDEV WATCHDOG")
}

// servesDuring hands the volume to the guest, and runs a load. It repeats that if the guest has
// lost the volume meanwhile: on a busy machine, an emulated node may miss even the longest lease.
func (g *member) servesDuring(load func()) {
	g.t.Helper()
	name := g.m.spec.Name
	handoff := []string{"handoff", "e7.1", name, "--dir", g.lab.DataDir("n1")}
	for range 5 {
		wait.NoError(g.t, func() error { // in the guest, the command would take the node's CPU
			_, err := g.lab.Run(g.t.Context(), 0, handoff)
			return err
		})
		load()
		status, err := g.lab.AskNode(within(g.t, time.Minute), "n1")
		must(g.t, err)
		if lab.OwnerIn(status, 1) == name {
			return
		}
		g.t.Log("the guest has lost the volume:\n", g.run(g.m, "tail -n 8 /data/log"))
	}
	g.t.Fatal("the guest does not keep the volume")
}

// qdisc has the counters of a queueing discipline.
type qdisc struct {
	Kind       string `json:"kind"`
	Bytes      int64  `json:"bytes"`
	Drops      int64  `json:"drops"`
	Overlimits int64  `json:"overlimits"`
}

// expectNoDrops checks the queueing disciplines of the SAN interface, and returns them by kind.
func (g *member) expectNoDrops() map[string]qdisc {
	g.t.Helper()
	var all []qdisc
	must(g.t, json.Unmarshal([]byte(g.run(g.m, "/sbin/tc -json -stats qdisc show dev eth0")), &all))
	byKind := map[string]qdisc{}
	for _, q := range all {
		byKind[q.Kind] = q
	}
	g.t.Logf("%+v", all)
	if q := byKind["fq_codel"]; q.Drops > 0 || q.Bytes < 1<<20 {
		g.t.Errorf("fq_codel has sent %d bytes, and dropped %d frames", q.Bytes, q.Drops)
	}
	return byKind
}
