package sim

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/placement"
	"clade/raid"
)

// With -racks, the hosts stand in racks that lose power as a whole, and their disks may be of two
// classes. At the end of a run, every rack that status says may fail does fail.

// topology says what the hosts have in common.
type topology struct {
	machines string // a letter for each node, the same for those of a machine; empty: each has its own
	racks    string // likewise for racks; '-' is none
	classes  bool   // the first disk of each node is an SSD, and the second one a hard disk
}

// rackOf returns the name of a host's rack, or "".
func (t *topology) rackOf(host int) string {
	if host >= len(t.racks) || t.racks[host] == '-' {
		return ""
	}
	return t.racks[host : host+1]
}

// classOf returns the class of a node's nth disk. The volumes take turns in the same way.
func (t *topology) classOf(nth int) membership.DiskClass {
	if !t.classes {
		return ""
	}
	return [...]membership.DiskClass{membership.ClassSSD, membership.ClassHDD}[nth%2]
}

// rackShapes lists clusters with a layout that survives the loss of any rack. Rack w is a witness.
// In some, the first five nodes to join would give one rack half of the votes.
var rackShapes = []struct {
	racks string
	k, m  int
}{
	{"abc", 2, 1}, {"aabc", 2, 1}, {"aaabc", 2, 1}, {"aaabbc", 2, 1}, {"aabbcc", 2, 1}, {"aab-", 2, 1},
	{"aabbcc", 4, 2}, {"aabbc", 3, 2}, {"abw", 1, 1}, {"aabbw", 1, 1}, {"aabbw", 2, 2}, {"aaabbw", 2, 2},
}

// chooseRacks replaces the nodes and volumes of a shape.
func (s *shape) chooseRacks() {
	r := newRandom(s.seed, "racks")
	x := pick(r, rackShapes...)
	s.topology = topology{racks: x.racks, classes: r.chance(0.5)}
	s.nodes, s.witness, s.spares, s.drift = len(x.racks), x.racks[len(x.racks)-1] == 'w', 0, nil
	v := volumeShape{k: x.k, m: x.m, unitBytes: 4096, sizeMiB: 2 * x.k, extentMiB: uint32(x.k)}
	s.volumes, s.disksPerNode, s.livenessNs = []volumeShape{v}, 1, 30*second
	if s.topology.classes {
		v.slot = 1
		s.volumes, s.disksPerNode = append(s.volumes, v), 2
	}
}

// racked has racks, the faults of stressed, and sometimes an operator who migrates data.
func racked(s *shape) {
	stressed(s)
	s.chooseRacks()
	r := newRandom(s.seed, "racked")
	s.safetyNs, s.guardian = 5*second, r.chance(0.7)
	s.rates[faultPower], s.rates[faultEmpty] = 0.5+r.Float64(), pick(r, 0, 0, 0.3)
}

// rack returns the hosts in the rack of h.
func (h *host) rack() []*host {
	own := h.w.shape.topology.rackOf(h.index)
	if own == "" {
		return h.machine()
	}
	return slices.DeleteFunc(slices.Clone(h.w.hosts), func(o *host) bool {
		return h.w.shape.topology.rackOf(o.index) != own
	})
}

// powerCircuit returns the hosts that lose power together with h: its machine, or its whole rack.
func (j *injector) powerCircuit(h *host) []*host {
	if j.w.shape.topology.racks == "" || j.rnd.chance(0.4) {
		return h.machine()
	}
	j.w.count.hit("rack lost")
	return h.rack()
}

// outlivesRacks cuts the power of one rack after the other, when all is well and status says that
// the rack may fail. The volumes must be served without it. Unless an operator has moved data or
// retired nodes, status must say so of every rack.
func (w *world) outlivesRacks() {
	w.confirmUnnamedRacks()
	w.spreadVolumes()
	for _, h := range w.hosts {
		if w.shape.topology.rackOf(h.index) == "" || h.rack()[0] != h {
			continue
		}
		w.await("NVMe hosts have reconnected", 3*keepAliveMaxNs, w.fabric.connected)
		w.sleep(noticeNs)   // votes have moved by then
		w.awaitMigrations() // a pool may have grown within one rack while another was off
		asked := w.operator.anyone(w.newestState())
		status := report.Judge(asked.node.View(asked.now()))
		rack := status.Racks.Of(h.id())
		if rack == nil || rack.Stop == nil || !rack.Stop.May {
			if w.shape.rates[faultEmpty] > 0 || (rack != nil && w.lacksSpaceToSpread(status, rack.Stop, h.id())) {
				continue
			}
			if rack == nil {
				w.fail("all is well, but status lacks rack %s", w.shape.topology.rackOf(h.index))
			} else if !w.atRiskFromRot(status, rack.Stop) {
				w.fail("all is well, but rack %s may not fail: %+v", rack.Name, rack.Stop)
			}
		}
		w.count.hit("rack may fail")
		w.outlives("rack "+rack.Name, h.rack())
	}
}

// confirmUnnamedRacks answers the question of status about a machine that has joined again without
// a rack. Until then its disks get no shards, so a growth may have put two into another rack.
func (w *world) confirmUnnamedRacks() {
	for _, h := range w.hosts {
		answered := func(s *membership.State) bool { return s.Node(h.id()) == nil || !s.Node(h.id()).NeedsRack }
		if w.shape.topology.rackOf(h.index) != "" || answered(w.newestState()) {
			continue
		}
		asked := w.operator.anyone(w.newestState())
		status := report.Judge(asked.node.View(asked.now()))
		question := func(p report.Problem) bool { return p.Key == fmt.Sprintf("node-%d-rack", h.id()) }
		if !slices.ContainsFunc(slices.Concat(status.Problems, status.Notices), question) {
			w.fail("machine %d gets no shards, but status does not ask for its rack", h.index+1)
		}
		c := &membership.SetRack{Node: h.id()}
		w.operator.want(&task{
			what: fmt.Sprintf("machine %d is a rack of its own", h.index+1),
			done: answered,
			next: func(*membership.State) wire.AdminRequest { return proposal(c.CommandType(), c) },
		})
		w.sleep(w.shape.livenessNs)
	}
}

// spreadVolumes follows the advice of status for volumes that Clade does not spread automatically.
// They were created while spares in another rack had replaced a node's disks, or their shards
// shared a rack when an operator named the racks again after a recovery.
func (w *world) spreadVolumes() {
	f := w.shape.features
	for _, v := range w.newestState().Volumes {
		recreated := int(v.ID()) > len(w.shape.volumes) && f.has(featRecreate) && f.has(featSpare)
		if (!recreated && !f.has(featRecover)) || v.Choice.PerRack <= v.Data.Layout.M {
			continue
		}
		asked := w.operator.anyone(w.newestState())
		if !warnsOfSharedRack(report.Judge(asked.node.View(asked.now())), w.newestState().Address(v.Slot)) {
			continue
		}
		c, answered := &membership.SetDomain{Vol: v.ID(), Domain: v.Domain}, false
		w.operator.want(&task{
			what:    fmt.Sprintf("slot %d is spread over the racks", v.Slot),
			done:    func(*membership.State) bool { return answered },
			next:    func(*membership.State) wire.AdminRequest { return proposal(c.CommandType(), c) },
			replied: func() { answered = true },
		})
		w.sleep(w.shape.livenessNs)
	}
}

// warnsOfSharedRack reports whether status says that the failure of a rack would stop a volume.
func warnsOfSharedRack(s *report.Status, address string) bool {
	return slices.ContainsFunc(slices.Concat(s.Problems, s.Notices), func(p report.Problem) bool {
		if p.Key == "shards-in-one-rack" {
			return listsVolume(p.What, address)
		}
		return strings.HasPrefix(p.Key, "volume-") && strings.HasSuffix(p.Key, "-rack") && p.Of == address
	})
}

// awaitsSeparation reports whether status says that shards of a volume have yet to be moved apart.
// A pool that grows after a recovery may use a missing disk, which then returns on the machine of
// another shard.
func awaitsSeparation(s *report.Status, address string) bool {
	return slices.ContainsFunc(s.Notices, func(p report.Problem) bool {
		return p.Key == "parting" && listsVolume(p.What, address)
	})
}

var addressRange = regexp.MustCompile(`e(\d+)\.(\d+)(?: to e\d+\.(\d+))?`)

// listsVolume reports whether a text has an address, also within a range such as "e7.1 to e7.3".
func listsVolume(text, address string) bool {
	for _, m := range addressRange.FindAllStringSubmatch(text, -1) {
		first, _ := strconv.Atoi(m[2])
		last, _ := strconv.Atoi(cmp.Or(m[3], m[2]))
		for slot := first; slot <= last; slot++ {
			if address == fmt.Sprintf("e%s.%d", m[1], slot) {
				return true
			}
		}
	}
	return false
}

type diskSpace map[raid.DiskID]placement.Disk

// spaceFor lists the disks where they really are, with the free space that a volume may use.
func (w *world) spaceFor(v *membership.Volume) diskSpace {
	s, space := w.newestState(), diskSpace{}
	for _, h := range w.hosts {
		for _, id := range s.DisksOf(h.id()) {
			d := placement.Disk{Machine: h.machine()[0].id(), Rack: h.rack()[0].id()}
			if class := v.Choice.Class; !class.Named || !class.Name.Specific() || s.Disk(id).Class == class.Name {
				d.FreeMiB = freeMiB(s, s.Disk(id))
			}
			space[id] = d
		}
	}
	return space
}

// lacksSpaceToSpread reports whether full disks explain each volume that would stop with a rack.
func (w *world) lacksSpaceToSpread(status *report.Status, stop *report.StopStatus, rack raid.NodeID) bool {
	if stop == nil {
		return false
	}
	s, excused := w.newestState(), 0
	for _, v := range s.Volumes {
		address := s.Address(v.Slot)
		warned := warnsOfSharedRack(status, address) || awaitsSeparation(status, address)
		if warned && slices.Contains(stop.Volumes, address) && w.mustShareRack(v.Data, rack, w.spaceFor(v)) {
			excused++
		}
	}
	return excused > 0 && excused == len(stop.Volumes)
}

// mustShareRack reports whether a rack has too many shards of some extents, and no disk can take
// any of those.
func (w *world) mustShareRack(v *raid.Volume, rack raid.NodeID, space diskSpace) bool {
	crowded := false
	for _, x := range v.Extents {
		inRack, onMachine := map[raid.NodeID]int{}, map[raid.NodeID]int{}
		for _, p := range x.Shards {
			inRack[space[p.Disk].Rack]++
			onMachine[space[p.Disk].Machine]++
		}
		if inRack[rack] <= v.Layout.M {
			continue
		}
		crowded = true
		for _, d := range space {
			if inRack[d.Rack] < v.Layout.M && onMachine[d.Machine] == 0 && d.FreeMiB >= int64(x.Regions) {
				return false
			}
		}
	}
	return w.history.exempt.when(fullRack, crowded)
}

// atRiskFromRot reports whether status advises against a stop only because of bad blocks, on a disk
// that the run has really damaged. Status still promises service then.
func (w *world) atRiskFromRot(s *report.Status, stop *report.StopStatus) bool {
	rotten := slices.ContainsFunc(s.Disks, func(d report.DiskStatus) bool {
		driver := w.driverOf(d.ID)
		return d.BadPlaces > 0 && driver != nil && driver.hd.rotten
	})
	return w.history.exempt.when(rottenDisk, stop != nil && stop.AtRisk && rotten)
}
