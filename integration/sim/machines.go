package sim

import (
	"fmt"
	"slices"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid/raidtest"
)

// In the profile crowded, several hosts are the nodes of one machine. They lose power together and share their SAN ports: so they never hear each
// other there, and during a handoff between them both receive the volume's frames.

// crowded has machines with several nodes. The first five to join would give one machine half of the votes, or more.
func crowded(s *shape) {
	stressed(s)
	r := newRandom(s.seed, "crowded")
	s.topology.machines = pick(r, "aabc", "aaabc", "aabbc", "aaabbc", "aabbcc", "aaaabc")
	s.nodes, s.spares, s.drift, s.safetyNs = len(s.topology.machines), 0, nil, 5*second
	s.paths, s.guardian = pick(r, 1, 1, 2), r.chance(0.7)
	s.rates[faultPower], s.rates[faultHandoff], s.rates[faultPort] = 0.3+r.Float64(), 0.3+r.Float64(), 0.3*r.Float64()
	s.rates[faultEmpty] = pick(r, 0, 0, 0.3)
	s.livenessNs = 30 * second // shards may be on the move
}

// machineOf returns what the node of a host says of its machine.
func (s *shape) machineOf(host int) membership.Machine {
	if host >= len(s.topology.machines) {
		return membership.Machine{}
	}
	return membership.Machine{Name: s.topology.machines[host : host+1], Named: true}
}

// machine returns the hosts that make up the machine of h, so far as they exist yet.
func (h *host) machine() []*host {
	own := h.w.shape.machineOf(h.index)
	if own.Name == "" {
		return []*host{h}
	}
	return slices.DeleteFunc(slices.Clone(h.w.hosts), func(o *host) bool { return h.w.shape.machineOf(o.index) != own })
}

// plugIn gives a new host its SAN ports: those of its machine, if it has some already.
func (h *host) plugIn() {
	if before := h.machine(); len(before) > 0 && before[0] != h {
		h.ports, h.macs = before[0].ports, before[0].macs
		return
	}
	for p := range h.w.shape.paths {
		var all []*host // known once all hosts exist
		takes := func(o *host, dst aoe.MAC) bool { return o.proc != nil && o.proc.accepts(p, dst) }
		h.macs = append(h.macs, aoe.MAC{0x02, 0x0E, 0, byte(p), 0, byte(h.index + 1)})
		h.ports = append(h.ports, h.w.switches[p].plug(fmt.Sprintf("node %d", h.index+1),
			func(dst aoe.MAC) bool {
				if all == nil {
					all = h.machine()
				}
				return slices.ContainsFunc(all, func(o *host) bool { return takes(o, dst) })
			},
			func(frame []byte) {
				for _, o := range all {
					if takes(o, frameDst(frame)) {
						o.frame(p, frame)
					}
				}
			}))
	}
}

// tooFewMachines reports whether nodes have retired and left only two machines. One of these has at
// least half of the votes.
func (w *world) tooFewMachines(s *membership.State) bool {
	left := map[membership.Machine]bool{}
	for _, h := range w.hosts {
		if s.Node(h.id()) != nil {
			left[w.shape.machineOf(h.index)] = true
		}
	}
	return w.history.exempt.when(twoMachines, len(left) < 3)
}

// outlivesMachines cuts the power of one machine after the other, when all is well. The volumes
// must be served without that machine.
func (w *world) outlivesMachines() {
	if w.shape.topology.machines == "" || w.tooFewMachines(w.newestState()) {
		return
	}
	for _, h := range w.hosts {
		if len(h.machine()) < 2 || h.machine()[0] != h {
			continue
		}
		w.sleep(2 * second) // votes have moved by then
		asked := w.operator.anyone(w.newestState())
		status := report.Judge(asked.node.View(asked.now()))
		// Shards that must be in different racks leave a machine only for another rack.
		if m := status.MachineOf(h.id()); m != nil && w.lacksSpaceToSpread(status, m.Stop, h.rack()[0].id()) {
			continue
		}
		w.count.hit("machine may fail")
		w.outlives("machine "+w.shape.machineOf(h.index).Name, h.machine())
	}
}

// outlives cuts the power of a machine or rack, demands that the volumes are served without it,
// and brings it back.
func (w *world) outlives(what string, hosts []*host) {
	w.note("%s loses its power", what)
	for _, o := range hosts {
		o.powerLoss(forever / 2)
	}
	w.sleep(2 * second)
	if why := w.unserved(); why != "" {
		w.fail("2 s after %s has lost its power, %s", what, why)
	}
	for _, v := range w.newestState().Volumes {
		if !raidtest.Readable(v.Data, v.Whole().And(w.newestState().Working())) {
			w.fail("without %s the volume of slot %d has too few disks", what, v.Slot)
		}
	}
	w.heal()
	w.demand(w.sched.nowNs+w.shape.livenessNs, false)
}
