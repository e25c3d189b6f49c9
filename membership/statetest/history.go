package statetest

import (
	"fmt"
	"math/rand/v2"

	"clade/membership"
	"clade/raid"
)

// Step is one entry of a random Raft log.
type Step struct {
	Command []byte
	Result  membership.Result
	State   *membership.State // after the command; the next step modifies it
}

// history generates the commands of one random log. Its output is pinned by digests, so it reads
// only plain fields of the state and never asks the planner. Commands for a new feature level must
// not consume random numbers in histories of older levels.
type history struct {
	r        *rand.Rand
	s        *membership.State
	maxLevel int
	clockMs  int64
	visit    func(Step)
}

// History applies a random log of the given length and calls visit after each command. The cluster
// has unequal, nearly full disks, shared machines, and nodes that are down or draining. It never
// exceeds feature level maxLevel, so a release that knows this level can replay the log.
func History(seed uint64, maxLevel, length int, visit func(Step)) {
	r := rand.New(rand.NewPCG(seed, uint64(maxLevel)))
	h := &history{r: r, s: &membership.State{}, maxLevel: maxLevel, visit: visit}
	h.createCluster()
	for h.s.Applied < uint64(length) {
		v := h.volume()
		switch n := r.IntN(100); {
		case maxLevel >= 16 && h.oneIn(16):
			h.apply(h.node().ID, h.level16Command(v))
		case maxLevel >= 15 && h.oneIn(12):
			h.apply(h.level15Command(v))
		case maxLevel >= 14 && h.oneIn(16):
			h.apply(h.node().ID, h.level14Command(v))
		case maxLevel >= 13 && h.oneIn(12):
			h.apply(h.node().ID, h.level13Command(v))
		case maxLevel >= 12 && h.oneIn(4):
			h.apply(h.node().ID, h.backupCommand(v))
		case maxLevel >= 12 && h.oneIn(12):
			h.apply(h.node().ID, h.nvmeCommand(v))
		case maxLevel >= 12 && v != nil && h.oneIn(10):
			h.apply(v.Data.Owner, h.level12Command(v))
		case maxLevel >= 11 && h.oneIn(4):
			h.apply(h.node().ID, h.level11Command(v))
		case maxLevel >= 10 && h.oneIn(6):
			by := h.node().ID
			if v != nil && v.Data.Owner != 0 {
				by = v.Data.Owner
			}
			h.apply(by, h.level10Command(v))
		case n < 50 && v != nil:
			h.advance(v)
		case n < 78 && v != nil:
			h.apply(v.Data.Owner, h.volumeCommand(v))
		case n < 81 || (v == nil && n < 40):
			h.apply(h.node().ID, h.create())
		case n < 90:
			h.apply(h.node().ID, h.nodeCommand(h.node()))
		case n < 97 && len(h.s.Disks) > 0:
			h.apply(h.node().ID, h.diskCommand(h.disk()))
		default:
			h.apply(h.node().ID, h.clusterCommand())
		}
	}
}

// apply applies a command, unless a node would refuse to propose it at the present feature level.
func (h *history) apply(by raid.NodeID, b membership.Body) {
	if h.s.Initialised() && membership.LevelOf(b) > h.s.FeatureLevel {
		return
	}
	if h.s.FeatureLevel >= 11 && h.oneIn(2) {
		h.addLevel11Fields(b)
	}
	if h.s.FeatureLevel >= 12 && h.oneIn(2) {
		h.addLevel12Fields(b)
	}
	if h.s.FeatureLevel >= 13 && h.oneIn(2) {
		h.addLevel13Fields(b)
	}
	if h.s.FeatureLevel >= 14 && h.oneIn(2) {
		h.addLevel14Fields(b)
	}
	if h.s.FeatureLevel >= 15 && h.oneIn(2) {
		h.addLevel15Fields(b)
	}
	if h.s.FeatureLevel >= 16 && h.oneIn(2) {
		h.addLevel16Fields(b)
	}
	h.clockMs += h.r.Int64N(4000)
	index := h.s.Applied + 1
	data, err := membership.Encode(membership.Header{ID: index, By: by, ClockMs: h.clockMs}, b)
	if err != nil {
		panic(err)
	}
	h.visit(Step{Command: data, Result: h.s.Apply(index, data), State: h.s})
}

func (h *history) createCluster() {
	level := h.maxLevel
	if h.oneIn(4) {
		level = 1 + h.r.IntN(h.maxLevel)
	}
	h.apply(0, &membership.ClusterInit{Cluster: membership.UUID{1}, Name: "test", Shelf: 7, SectorCount: 16,
		Feature: level, NodeName: "n1", NodeKey: membership.UUID{1}, Node: h.info(1)})
	for range 2 + h.r.IntN(6) {
		h.apply(1, h.join())
	}
	for _, n := range h.s.Clone().Nodes {
		h.apply(n.ID, h.boot(&n))
		for range 1 + h.r.IntN(2) {
			h.apply(n.ID, h.addDisk(n.ID))
		}
	}
}

func (h *history) info(n raid.NodeID) membership.NodeInfo {
	return membership.NodeInfo{Addr: fmt.Sprintf("10.0.0.%d:7000", n), MaxFeature: h.maxLevel, SANPaths: 2}
}

func (h *history) join() *membership.NodeJoin {
	id := h.s.NextNode
	c := &membership.NodeJoin{Name: fmt.Sprint("n", id), Key: membership.UUID{byte(id)}, Node: h.info(id)}
	if len(h.s.Credentials.Invites) > 0 {
		c.Secret, c.Public, c.NowMs = h.s.Credentials.Invites[0].Secret, membership.PublicKey{byte(id)}, h.clockMs
	}
	return c
}

func (h *history) boot(n *membership.Node) *membership.NodeBoot {
	c := &membership.NodeBoot{Node: n.ID, Term: n.Term, Proof: h.oneIn(2), Info: h.info(n.ID)}
	c.Info.Machine = n.Machine
	if n.Term == 0 && h.s.FeatureLevel >= 9 {
		c.Info.Machine = h.machine()
	}
	return c
}

func (h *history) machine() membership.Machine {
	m := membership.Machine{Name: fmt.Sprint("m", h.r.IntN(5)), Named: !h.oneIn(3)}
	if !m.Named {
		m.Boot = fmt.Sprint("b", h.r.IntN(3))
	}
	return m
}

func (h *history) addDisk(n raid.NodeID) *membership.DiskAdd {
	return &membership.DiskAdd{Node: n, UUID: h.uuid(), CapacityMiB: 300 + h.r.Uint64N(4000), Label: "/dev/d"}
}

// advance does what a volume's owner, its disks or the leader would do next. Without it, random
// commands would seldom get through the many steps of a growth or a migration.
func (h *history) advance(v *membership.Volume) {
	d := v.Data
	c := raid.VolumeCommand{Vol: d.ID, Epoch: d.Epoch, Ver: d.Ver}
	stale := d.Disks().Minus(d.InSync())
	switch grown := h.allocation(v); {
	case !h.s.OwnerLives(d):
		n := h.node()
		h.apply(n.ID, &membership.Takeover{Vol: d.ID, Epoch: d.Epoch, Next: d.Epoch + 1, Node: n.ID, Term: n.Term})
		return
	case d.Swapped && h.oneIn(6):
		h.apply(d.Owner, &membership.NodeDead{Node: d.Owner, Term: d.OwnerTerm})
		return
	case d.Swapped && h.oneIn(6):
		c.Kind = raid.CmdRelease
	case d.Full() && h.oneIn(4):
		h.apply(d.Owner, &membership.NodeDead{Node: d.Owner, Term: d.OwnerTerm})
		h.apply(d.Owner, &membership.Force{Vol: d.ID, Epoch: d.Epoch, Ver: d.Ver, Gone: d.Disks()[:1]})
		return
	case !d.Active:
		c.Kind, c.F, c.C0, c.End = raid.CmdActivate, d.InSync(), 1, raid.Seq(1+h.r.IntN(3))
	case grown != nil && !h.oneIn(8):
		h.apply(d.Owner, grown)
		return
	case len(stale) > 0 && h.oneIn(3):
		c.Kind, c.Disk = raid.CmdInSync, stale[0]
	case len(d.Dests) > 0 && d.Copied < d.DestRegions():
		c.Kind, c.Copied = raid.CmdCopied, d.DestRegions()
	case v.Planned == nil && len(d.Dests) == 0 && v.Choice.Busy():
		h.apply(d.Owner, h.migration(v))
		return
	case v.Pool != nil && v.Pool.Shrink != nil && h.oneIn(2):
		h.apply(d.Owner, h.shrink(v))
		return
	default:
		c.Kind = raid.CmdRelease
	}
	h.apply(d.Owner, &membership.VolumeCommand{VolumeCommand: c})
}

// allocation returns the report of a disk that still has to allocate shards for v, or nil.
func (h *history) allocation(v *membership.Volume) *membership.Grown {
	var gen uint64
	var disks raid.DiskSet
	switch {
	case v.Growth != nil && len(v.Waits()) > 0:
		gen, disks = v.Growth.Gen, v.Waits()
	case v.Planned != nil:
		gen, disks = v.Planned.Gen, v.Planned.Disks().Minus(v.Planned.Made)
	case v.Pool != nil && len(v.Pool.Deferred) > 0:
		gen, disks = v.Pool.Deferred[0].Gen, v.Pool.Deferred[0].Disks
	}
	if len(disks) == 0 {
		return nil
	}
	c := &membership.Grown{Vol: v.ID(), Gen: gen, Disk: pick(h.r, disks)}
	if d := h.s.Disk(c.Disk); d != nil {
		c.UUID = d.UUID
	}
	return c
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

func (h *history) oneIn(n int) bool { return h.r.IntN(n) == 0 }

func (h *history) uuid() membership.UUID {
	return membership.UUID{1, byte(h.s.Applied), byte(h.s.Applied >> 8)}
}

func (h *history) node() *membership.Node { return &h.s.Nodes[h.r.IntN(len(h.s.Nodes))] }

func (h *history) disk() *membership.Disk {
	if len(h.s.Disks) == 0 {
		return &membership.Disk{}
	}
	return &h.s.Disks[h.r.IntN(len(h.s.Disks))]
}

// disks returns a random subset of the disks, or none once in a while.
func (h *history) disks(noneOneIn int) (out raid.DiskSet) {
	if h.oneIn(noneOneIn) {
		return nil
	}
	for i := range h.s.Disks {
		if !h.oneIn(4) {
			out = append(out, h.s.Disks[i].ID)
		}
	}
	return out
}

func (h *history) volume() *membership.Volume {
	if len(h.s.Volumes) == 0 {
		return nil
	}
	return pick(h.r, h.s.Volumes)
}
