package core

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/cluster/core/lease"
	"clade/cluster/core/report"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/consensus"
	"clade/membership/plan"
	"clade/raid"
	"clade/raid/owner"
)

const (
	ms     = int64(1_000_000)
	second = 1000 * ms
)

// Options holds the options of a node.
type Options struct {
	ID          raid.NodeID
	Cluster     membership.UUID
	Shelf       uint16
	Info        membership.NodeInfo
	Virtual     bool               // a hypervisor may pause the node
	Release     string             // name of the program's release, for people
	Storage     raft.Storage       // reads only; Effects.Raft is executed against the same store
	Revoked     []lease.Revoked    // durable, from earlier processes
	Clients     front.KnownClients // the same
	Divergence  []byte             // the same
	ProofTerm   raid.Term          // the previous process's term, if its death is proven; 0: none (A.2)
	Paths       int                // SAN paths
	PathMACs    []aoe.MAC          // source addresses for node beacons, by path
	Seed        uint64             // random, differs between processes
	Group       consensus.Options  // timing only
	Lease       lease.VoterOptions
	HeartbeatNs int64 // default 50 ms
	CacheBytes  int   // stripe caches of all owned volumes; default 64 MiB

	ShelfSearchNs    int64 // how long the SAN is searched before a shelf is claimed; default 30 s
	DurableNs        int64 // see mapped.Config
	CacheVolumeBytes int   // the largest part of CacheBytes for one volume; 0: no bound
	Planner          plan.Config
	Owner            owner.Config // timing and memory only
	NVMe             NVMeOptions
}

// Node is one process of the cluster. It only combines its parts: each concern has a struct of its own.
type Node struct {
	opt      Options
	now      int64
	tickedNs int64 // last Tick
	group    *consensus.Group
	lease    lease.Lease
	leader   leaderDuty
	san      sanpaths.Watch
	peers    peerTable
	book     peerBook
	disks    localDisks
	admin    adminTable
	front    *front.Front
	nvme     nvmeFront
	vols     volumes
	copies   copies
	ready    outlet
	heard    uint64 // last index of the Raft log when this process began: notes up to there are old

	reclaim reclaimer
	scans   scans
	floors  floorKeeper
	synced  syncedState

	histories histories
}

// syncedState is what a node remembers of the state that it has last followed.
type syncedState struct {
	level   int                  // the feature level at the last checkOwners
	volumes []*membership.Volume // State.Volumes at the last syncState
}

// New creates a node from its storage. It serves nothing before its own NodeBoot has applied.
func New(nowNs int64, opt Options) (*Node, error) {
	opt.HeartbeatNs = cmp.Or(opt.HeartbeatNs, lease.DefaultHeartbeatNs)
	opt.CacheBytes = cmp.Or(opt.CacheBytes, 64<<20)
	g := opt.Group
	g.Node, g.Storage = opt.ID, opt.Storage
	group, err := consensus.NewGroup(nowNs, g)
	if err != nil {
		return nil, fmt.Errorf("cluster: node %d: %w", opt.ID, err)
	}
	n := &Node{opt: opt, now: nowNs, group: group, ready: outlet{ids: ids{opt.Seed &^ 0xFFFFFFFF}, self: opt.ID, now: nowNs, group: group}}
	if n.heard, err = opt.Storage.LastIndex(); err != nil {
		return nil, fmt.Errorf("cluster: node %d: %w", opt.ID, err)
	}
	voter := opt.Lease
	voter.Node = opt.ID
	n.lease = lease.New(nowNs, voter, opt.Revoked, opt.ProofTerm)
	n.lease.ForgetFormer(group.State())
	n.disks.node, n.disks.out, n.peers.self, n.peers.out, n.peers.book = opt.ID, &n.ready, opt.ID, &n.ready, &n.book
	n.leader.peers, n.book.self = &n.peers, opt.ID
	n.peers.rooms.heartbeatNs = opt.HeartbeatNs
	n.front = front.New(front.Config{Node: opt.ID, Cluster: opt.Cluster, PathMACs: opt.PathMACs, Paths: opt.Paths,
		CacheBytes: opt.CacheBytes, CacheVolumeBytes: opt.CacheVolumeBytes, Lend: opt.Owner.Lend,
		DurableNs: opt.DurableNs}, &n.lease.Record)
	n.front.Tick(nowNs)
	n.leader.inUse = n.front.InUse
	n.disks.copies = &n.front.Copies
	n.front.Known.FrameBytes = make([]int, opt.Paths)
	n.front.Clients.Load(&opt.Clients, group.State().NextVolume, opt.Cluster)
	n.san = sanpaths.New(sanpaths.Config{Cluster: opt.Cluster, Node: opt.ID, Shelf: opt.Shelf, Paths: opt.Paths, MACs: opt.PathMACs})
	n.leader.shelves = shelfDuty{searchNs: cmp.Or(opt.ShelfSearchNs, defaultShelfSearchNs), out: &n.ready,
		book: &n.book, san: &n.san, copies: &n.front.Copies}
	n.front.Known.Beacon = n.san.LastBeacon()
	n.nvme.init(&opt, n.front, &n.ready, &n.book, &n.vols)
	n.syncState(true)
	n.histories.peers = map[raid.NodeID]*wire.History{}
	n.histories.upgraded = map[raid.NodeID]bool{}
	n.histories.estranged = map[raid.NodeID]bool{}
	divergence, err := membership.DecodeDivergence(opt.Divergence)
	if err != nil {
		return nil, fmt.Errorf("cluster: node %d: stored divergence: %w", opt.ID, err)
	}
	if divergence != nil {
		n.halt(divergence)
	}
	return n, nil
}

func (n *Node) tick(nowNs int64) {
	n.lease.Passed(nowNs, nowNs-n.now)
	n.now = max(n.now, nowNs)
	n.front.Tick(n.now)
	n.ready.now = n.now
	n.nvme.tick(&n.lease.Record)
}

// State returns the applied replicated state; it changes with the node's inputs.
func (n *Node) State() *membership.State { return n.group.State() }

// Group returns the Raft group, for status.
func (n *Node) Group() *consensus.Group { return n.group }

// Stats returns the counters.
func (n *Node) Stats() report.Stats { return n.front.Stats }

// Latencies returns how long requests have taken since the process began.
func (n *Node) Latencies() *front.Latencies { return &n.front.Latencies }

// ClientChanges counts the changes of KnownClients in this process.
func (n *Node) ClientChanges() uint64 { return n.front.Clients.Changes() }

// KnownClients returns what Options.Clients should be when this node starts again.
func (n *Node) KnownClients() front.KnownClients {
	known := n.front.Clients.Known(n.opt.Cluster)
	known.FurtherShelves = n.front.Known.Addresses.Numbers()[1:]
	return known
}

func (n *Node) bad(f string, a ...any) {
	n.front.Stats.BadPeer++
	n.ready.event(Event{Kind: EventDropped, Text: fmt.Sprintf(f, a...)})
}

// Tick lets time pass.
func (n *Node) Tick(nowNs int64) {
	n.tick(nowNs)
	n.tickedNs = n.now
	n.front.Schedule.Tick()
	n.group.Tick(n.now)
	n.takeGroup()
	n.bootStep()
	n.beatAfter(n.opt.HeartbeatNs)
	n.leaderStep()
	n.sanStep()
	n.adminStep()
	n.leader.groups.step(n)
	for _, c := range n.disks.repairs.due(n.group.State(), n.now) {
		n.ready.proposeRepeated(c)
	}
	n.copiesStep()
	n.disks.keepsStep(n.now, n.group.State())
	reclaimStep(n)
	n.scans.step(n)
	n.floors.step(&n.ready, n.vols, n.book.machine.wallMs(n.now))
	for v := range n.vols.due(n.front) {
		n.disks.growStep(n.now, n.group.State(), v)
		if v.Owner != nil {
			v.Owner.Tick(n.now)
			n.handOffToGrow(v)
			v.ControlStep(n.now)
		}
	}
}

// UnknownOn returns the volumes of which a local disk holds data that a recovery has orphaned.
func (n *Node) UnknownOn(d raid.DiskID) []raid.VolumeID { return n.disks.unknownOn(n.group.State(), d) }

// RaftStored says that all StorageWrites up to seq are durable.
func (n *Node) RaftStored(nowNs int64, seq uint64) {
	n.tick(nowNs)
	n.lease.Log.Ended(n.now, seq)
	n.group.WriteTook(n.lease.Log.Times(n.now).LastNs)
	n.group.Stored(seq)
	n.takeGroup()
}

// ClockSlewed says by how many percent, beyond the 1 % that leases allow for, the host's clock is being made to run fast or slow from now on.
func (n *Node) ClockSlewed(nowNs, percent int64) {
	n.tick(nowNs)
	n.lease.Slewed(n.now, percent)
}

// takeGroup collects what the group wants and follows what has applied.
func (n *Node) takeGroup() {
	for {
		fx := n.group.Take()
		if len(fx.Applied) > 0 || fx.Restored {
			n.announceHistory()
		}
		for _, m := range fx.Messages {
			n.peers.control(n.group.State(), raid.NodeID(m.GetTo()), &wire.PeerMessage{Raft: m})
		}
		n.ready.Raft = append(n.ready.Raft, fx.Writes...)
		n.lease.Log.Begun(n.now, fx.Writes)
		for _, e := range fx.Events {
			n.ready.event(Event{Kind: EventRaft, Text: e})
		}
		n.ready.repeats.applied(fx.Applied)
		if len(fx.Applied) > 0 || fx.Restored {
			n.syncState(fx.Restored || slices.ContainsFunc(fx.Applied, beyondVolumes))
		}
		for i := range fx.Applied {
			n.applied(&fx.Applied[i])
		}
		if n.leader.ownerLost { // once for all of them: a wave of handoffs releases many volumes
			n.leader.ownerLost = false
			n.plan()
		}
		if len(fx.Applied) > 0 {
			n.leader.groups.step(n)
		}
		if fx.Restored { // the commands that ended terms and removed nodes are not seen one by one
			n.lease.ForgetFormer(n.group.State())
			for _, h := range slices.Clone(n.book.rows) {
				if n.group.State().Former(h.id) {
					n.nodeRemoved(h.id)
				}
			}
			for i := range n.group.State().Disks {
				n.diskMoved(n.group.State().Disks[i].ID)
			}
			// Terms come last, because an owner takes a reconnected disk's node for alive.
			for i := range n.group.State().Nodes {
				n.nodeTermMoved(n.group.State().Nodes[i].ID)
			}
		}
		if len(fx.Applied) > 0 || fx.Restored {
			n.recheckHistories()
		}
		if n.lease.Ended(n.group.State()) {
			n.termEnded()
		}
		if len(fx.Messages) == 0 && len(fx.Writes) == 0 && len(fx.Applied) == 0 && !fx.Restored && len(fx.Events) == 0 {
			break
		}
	}
	if lead, _ := n.group.Leader(); lead != n.leader.was {
		n.leader.follow(lead, n.now, n.lease.WokeNs())
		n.leaderChanged(lead)
	}
}

// applied follows one command that has applied.
func (n *Node) applied(r *membership.Result) {
	switch r.Type {
	case "node_boot", "node_dead", "node_revoke":
		n.termApplied(r)
	case "floors":
		n.ready.last.floors.add(r.Index)
	case "node_join":
		n.book.seen.note(n.now, r.Node)
	case "node_replace":
		if r.OK() {
			n.book.seen.note(n.now, r.Node)
			for _, id := range n.group.State().DisksOf(r.Node) {
				n.diskMoved(id)
			}
			n.copies.want(n.group.Applied(), &n.ready) // the disks' backups then refuse the old directory
		}
	case "node_remove":
		if r.OK() {
			n.nodeRemoved(r.Node)
		}
	case "disk_attach", "disk_replace", "use_spare":
		if r.OK() {
			n.diskMoved(r.Disk)
			n.copies.want(n.group.Applied(), &n.ready) // an older backup does not recognize the new disk
		}
	case "delete", "undelete", "set_protected":
		n.leader.forgetDeletions(n.now, n.group.State())
		if n.group.State().Volume(r.Volume) != nil {
			n.copies.want(n.group.Applied(), &n.ready) // a recovery must not undo it
			n.leader.ownerLost = n.leader.ownerLost || (r.Type == "delete" && n.leader.planner != nil)
		}
	case "move", "shelf_claim":
		n.copies.want(n.group.Applied(), &n.ready) // the next step waits for these
	case "control":
		n.copies.want(n.group.Applied(), &n.ready)
		if v := n.vols.of(r.Volume); v != nil && r.By == n.opt.ID {
			n.front.Applied(v.Volume, r)
		}
	case "volume":
		if mv := n.group.State().Volume(r.Volume); r.OK() && n.leader.planner != nil && mv != nil && !n.group.State().OwnerLives(mv.Data) {
			n.deletionStep(mv) // the volume has lost its owner: the leader acts immediately
			n.leader.ownerLost = true
		}
	case "note": // that node has reported it itself; what was in the log when this process began is old
		if r.OK() && r.By != n.opt.ID && r.Index > n.heard {
			n.ready.event(Event{Kind: EventOperator, Node: r.By, Text: r.Note.Text, AtMs: r.Note.AtMs})
		}
	}
	if r.By == n.opt.ID {
		n.nvme.applied(r.ID)
		if q, out, ok := n.admin.applied(r, n.group.State()); ok {
			n.adminEnd(q, out)
		}
	}
}

// beyondVolumes reports whether a command may have done more than to add or replace rows of
// volumes. A failover applies a few commands of the other types for each volume, and so does a
// request of the admin API.
func beyondVolumes(r membership.Result) bool {
	return !slices.Contains([]string{"takeover", "handoff", "volume", "barrier", "note", "create", "reserve",
		"floors", "fork"}, r.Type)
}

// syncState brings volumes, voters and disks in line with the applied state. Unless all is set, it
// only compares the volumes' rows, and visits those that have changed.
func (n *Node) syncState(all bool) {
	s := n.group.State()
	n.lease.SetVoters(s.Voters)
	n.lease.FollowStop(s)
	n.followSettings()
	if all {
		n.peers.rooms.follow(s, n.opt.ID)
		n.vols = slices.DeleteFunc(n.vols, func(v *volume) bool {
			gone := s.Volume(v.ID) == nil
			if gone {
				n.volumeDeleted(v)
			}
			return gone
		})
	}
	var changed volumes
	head, tail := membership.ChangedSpan(n.synced.volumes, s.Volumes)
	n.synced.volumes = slices.Replace(n.synced.volumes, head, len(n.synced.volumes)-tail,
		s.Volumes[head:len(s.Volumes)-tail]...)
	for i := head; i < len(s.Volumes)-tail; i++ {
		mv := s.Volumes[i]
		if i >= len(n.vols) || n.vols[i].id != mv.Data.ID {
			n.vols = slices.Insert(n.vols, i, &volume{Volume: n.front.Add(mv), id: mv.Data.ID, fresh: true})
		}
		if v := n.vols[i]; v.Conf != mv || v.fresh {
			n.volumeChanged(v, mv)
			changed = append(changed, v)
		}
	}
	n.disks.settle(n.group.State())
	if all {
		changed = n.vols
		n.nvme.followCluster(n.vols)
	}
	n.checkOwners(changed)
	n.front.Mapped.Groups.Follow()
	n.takeFront()
}

// followSettings tells the front what the applied state says to all volumes.
func (n *Node) followSettings() {
	s, k := n.group.State(), &n.front.Known
	if at := s.Addresses(); at.Cluster != k.Addresses.Cluster || !slices.Equal(at.Watched(), k.Addresses.Watched()) ||
		len(at.Shelves.Further) != len(k.Addresses.Shelves.Further) {
		n.ready.Addresses = new(at)
	}
	k.Addresses, k.Applied = s.Addresses(), n.group.Applied()
	n.front.SetSectorCount(s.SectorCount)
	k.NextVolume, k.State = s.NextVolume, s
}
