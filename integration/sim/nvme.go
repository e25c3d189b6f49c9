package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"clade/aoe"
	"clade/cluster/core"
	"clade/cluster/core/nvme"
	"clade/membership"
	"clade/raid"
)

// With the feature nvme, some clients use NVMe/TCP instead of AoE, for the same load. This file
// sets them up and injects their faults. nvme_host.go and nvme_controller.go follow Linux's driver,
// nvme_network.go is TCP, and nvme_check.go judges the nodes' answers.

// addNVMe gives every volume three hosts, of which one or two use NVMe.
func addNVMe(s *shape, r random) {
	s.initiators = append(s.initiators[:2], s.initiators[1])
	for _, i := range r.Perm(len(s.initiators))[:pick(r, 1, 2, 2)] {
		s.initiators[i].nvme = true
	}
	if !s.features.has(featForce | featSnap | featClone | featGroup | featFull) {
		s.volumes[0].thin = r.chance(0.5) // for discards
	}
	if r.chance(0.4) && !s.features.has(featGroup|featFull) { // the cache fills, and reads bypass it
		s.cacheBytes = raid.BlockBytes
		s.initiators[2].scans = true
		s.initiators[2].thinkNs /= 4
	}
}

func removeSAN(s *shape, _ random) {
	s.paths = 0
	for i := range s.initiators {
		s.initiators[i].nvme = true
	}
}

func (s *shape) usesNVMe() bool {
	return slices.ContainsFunc(s.initiators, func(i initiatorShape) bool { return i.nvme })
}

// listeners returns the number of each node's NVMe addresses.
func (s *shape) listeners() int {
	if !s.usesNVMe() {
		return 0
	}
	return pick(newRandom(s.seed, "listeners"), 1, 1, 2)
}

// nvmePaths returns a host's paths. In some runs, hosts have two ports.
func (w *world) nvmePaths() (paths []nvmePath) {
	ports := 1
	if generation(w.shape.seed) >= genSalvage {
		ports = pick(newRandom(w.shape.seed, "ports"), 1, 2)
	}
	for port := range ports {
		for listener := range w.shape.listeners() {
			for node := range w.hosts {
				paths = append(paths, nvmePath{node, listener, port})
			}
		}
	}
	return paths
}

// longBytes returns the length from which reads bypass a full cache, or 0 for the default.
func (s *shape) longBytes() int {
	if !s.usesNVMe() {
		return 0
	}
	return raid.BlockBytes
}

func (p *process) nvmeOptions() core.NVMeOptions {
	var addresses []string
	for network := range p.w.shape.listeners() {
		addresses = append(addresses, fmt.Sprintf("10.0.%d.%d:4420", network, p.index+1))
	}
	return core.NVMeOptions{Listeners: membership.Listeners(strings.Join(addresses, ",")),
		Seed: [32]byte{1, byte(p.number)}}
}

func (c *client) nqn() string   { return "nqn.2026-01.sim:" + hostName(c) }
func (c *client) key() nvme.Key { return nvme.NewKey([32]byte{byte(c.index)}) }

func (c *client) address(port int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 1, byte(c.index), byte(port)})
}

// registration makes a client a known host. Every other NVMe host authenticates.
func (c *client) registration() *membership.HostAdd {
	add := &membership.HostAdd{Name: hostName(c)}
	switch {
	case !c.shape.nvme:
		add.MACs = []aoe.MAC{c.mac}
	case c.index%2 == 0:
		add.NVMe = membership.NVMeLogin{NQN: c.nqn(), Key: c.key().Reveal()}
	default:
		add.NVMe = membership.NVMeLogin{NQN: c.nqn(), From: netip.PrefixFrom(c.address(0), 24)}
	}
	return add
}

// requiredHosts returns the hosts that every volume must be attached to. AoE alone needs none.
func (w *world) requiredHosts() (names []string) {
	if w.shape.usesNVMe() {
		for _, c := range w.clients {
			names = append(names, hostName(c))
		}
	}
	return names
}

// connected reports whether every attached host has a controller on every running node.
func (f *fabric) connected() bool {
	s := f.w.newestState()
	for _, d := range f.devices {
		a := d.attachmentIn(s)
		for _, h := range f.w.hosts {
			needed := a != attachment{} && h.proc != nil && s.Node(h.id()) != nil
			works := func(c *nvmeController) bool { return c.live && c.io.proc == h.proc && c.mount.attachment == a }
			if needed && !slices.ContainsFunc(d.controllers, works) {
				return false
			}
		}
	}
	return true
}

// injectFaults has its own clock, so that the nodes fail as often as without NVMe.
func (f *fabric) injectFaults() {
	f.w.sched.after(f.rnd.delay(250*ms), func() {
		if !f.w.inject.stopped {
			f.injectFault(pick(f.rnd, f.devices...))
			f.injectFaults()
		}
	})
}

func (f *fabric) injectFault(d *nvmeDevice) {
	w, c := f.w, d.bestPath()
	if c == nil {
		return
	}
	ns := f.rnd.between(1, pick[int64](f.rnd, 100, 500, 1500)) * ms
	switch f.rnd.weighted([]float64{4, 3, 1, 1, 0.7, 2}) {
	case 0: // the write arrives after its retry
		d.onWrite = func(c *nvmeController) {
			c.io.toNode.stall(ns)
			w.sched.after(f.rnd.delay(10*ms), func() { c.abandon("a write is late") })
		}
	case 1:
		c = pick(f.rnd, c, pick(f.rnd, d.controllers...))
		d.note("a stream of node %d stalls for %d ms", c.path.node+1, ns/ms)
		pick(f.rnd, &c.io.toNode, &c.io.toHost, &c.admin.toNode, &c.admin.toHost).stall(ns)
	case 2: // the write is in progress during its retry
		d.onWrite = func(c *nvmeController) {
			w.sched.after(f.rnd.delay(200*us), func() { c.abandon("reset") })
		}
	case 3:
		d.note("cut off from node %d for %d ms", c.path.node+1, 3*ns/ms)
		f.cutUntilNs[route{d.session.c, c.path}] = w.sched.nowNs + 3*ns
	case 4:
		d.onWrite = func(*nvmeController) {
			w.sched.after(0, func() { f.resetHost(d.session.c, deadHostNs+ns/4) })
		}
	case 5:
		d.onWrite = f.handAwayAndBack
	}
}

// handAwayAndBack delays a write until the next owner has completed its retry, and ownership has
// returned. Other faults may spoil that sequence.
func (f *fabric) handAwayAndBack(c *nvmeController) {
	w, d := f.w, c.device
	c.io.toNode.stall(400 * ms)
	c.admin.toNode.stall(second)
	w.sched.after(0, func() {
		if !c.abandoned {
			c.abandon("a write is late, and the volume is handed off")
			d.connectNs[c.path] = w.sched.nowNs + 500*ms
			w.operator.handoff((c.path.node + 1) % w.shape.nodes)
		}
	})
	w.sched.after(200*ms, func() { w.operator.handoff(c.path.node) })
}

// resetHost cuts a host's power. No node is told.
func (f *fabric) resetHost(c *client, downNs int64) {
	f.w.count.hit("NVMe host reset")
	f.w.note("host %s is reset, back in %d ms", hostName(c), downNs/ms)
	for _, q := range f.conns {
		if q.route.client == c && q.toNode.blocked() {
			q.toNode.queue = nil // nobody retransmits it
		}
	}
	for _, s := range c.sessions {
		s.nvme.die(downNs)
	}
}
