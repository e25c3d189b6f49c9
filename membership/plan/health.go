package plan

import (
	"clade/membership"
	"clade/raid"
)

// PathHealth is one SAN path of a node, as the node's heartbeats report it (B: L1).
type PathHealth struct {
	Carrier     bool
	MTUOK       bool
	BeaconNs    int64 // when another node's newest beacon arrived, by the reader's clock; 0: never
	InitiatorNs int64 // when the newest initiator frame was received; 0: never
	Full        int   // number of nodes with which it exchanges full-size frames
	SmallOnly   int   // number of nodes with which only small frames pass
	Clients     int   // above 0: clients exchange full-size frames; below 0: they are lost; 0: unknown
}

// HeardBeacon records when a node last received a beacon that another node sent on one of its
// paths, or when it began to listen.
type HeardBeacon struct {
	Node raid.NodeID
	Path int
	AtNs int64 // by the reader's clock

	Missed int // of the last 50 beacons; below 0: unknown
}

// NodeHealth is what the leader knows of a node.
type NodeHealth struct {
	Node        raid.NodeID
	Term        raid.Term // of the heartbeat
	HeartbeatNs int64     // when the last heartbeat arrived; 0: never
	Stall       Stall
	TermNs      int64 // when the leader applied the node's term; 0: before it became leader
	// Resets says that its connections were reset and its port refuses new ones: a suspicion, but
	// no proof of death (B: C4).
	Resets   bool
	LV       uint64       // version of the lease voters that it has applied
	Paths    []PathHealth // empty: it reports no SAN
	Heard    []HeardBeacon
	Starved  bool         // it has sent far too few heartbeats for seconds, by its own clock
	Prompt   bool         // it has recently sent nearly all heartbeats on time
	Apart    bool         // it is in a room, and hears no node of the other room
	Reach    raid.DiskSet // disks that it can use
	ReachAll bool         // it can use every disk (shortcut for tests and small clusters)

	CarrierLosses int // of all its paths, since its process started

	// Controllers lists the hosts with a live NVMe controller on the node, sorted, for each volume.
	Controllers map[raid.VolumeID][]string
	Outdated    bool // a change of Controllers may have been missed
}

// VolumeHealth is what a volume's current or previous owner has reported to the leader.
type VolumeHealth struct {
	Vol       raid.VolumeID
	FenceSeen raid.Epoch // the highest fence of a disk that rejected the owner (B: L7)
	CalmNs    int64      // how long initiators have been heard without a gap
	Suspended bool       // its owner waits for disks
	Halted    bool       // its owner has stopped it after a violated invariant
	Unreached bool       // frames to its serving MACs do not arrive at its owner
}

// Health is the leader's view of the cluster.
type Health struct {
	Self    raid.NodeID
	Rooms   membership.RoomPair
	Nodes   []NodeHealth
	Volumes []VolumeHealth // reports with nothing to say may be left out
	LeadNs  int64          // when this node became leader
	Silent  raid.NodeID    // the previous leader, if it was abandoned because its heartbeats stopped
	// InUse reports whether an AoE host has a volume open. If it is nil, none has.
	InUse func(raid.VolumeID) bool

	LogWriteNs int64 // how long each recent write to this node's Raft log took at least

	byVolume map[raid.VolumeID]VolumeHealth // see indexVolumes
}

func (h *Health) node(n raid.NodeID) *NodeHealth {
	for i := range h.Nodes {
		if h.Nodes[i].Node == n {
			return &h.Nodes[i]
		}
	}
	return nil
}

// indexVolumes combines the reports on each volume. It includes previous owners, which know the
// fence that rejected them.
func (h *Health) indexVolumes() {
	h.byVolume = make(map[raid.VolumeID]VolumeHealth, len(h.Volumes))
	for _, x := range h.Volumes {
		all := h.byVolume[x.Vol]
		h.byVolume[x.Vol] = VolumeHealth{Vol: x.Vol, FenceSeen: max(all.FenceSeen, x.FenceSeen),
			CalmNs: max(all.CalmNs, x.CalmNs), Suspended: all.Suspended || x.Suspended,
			Unreached: all.Unreached || x.Unreached, Halted: all.Halted || x.Halted}
	}
}

func (h *Health) volume(v raid.VolumeID) VolumeHealth { return h.byVolume[v] }

// alive reports whether a node holds its term and has sent a recent heartbeat.
func alive(n *membership.Node, h *NodeHealth, nowNs int64) bool {
	return n.Held && h != nil && h.Term == n.Term && h.HeartbeatNs != 0 && nowNs-h.HeartbeatNs < SuspectNs
}

// shareFrames credits the initiator frames that one node has received to the other nodes of its
// machine, on paths where no beacon distinguishes them. Nodes that share an interface never hear
// each other, and each receives only the requests for its own volumes. Without another machine on
// the SAN, the busy node would seem to be the only reachable one, and would get all volumes.
func (h *Health) shareFrames(s *membership.State, nowNs int64) {
	alone := func(p *PathHealth) bool { return p.BeaconNs == 0 || nowNs-p.BeaconNs > seenRecentNs }
	for i := range h.Nodes {
		a := &h.Nodes[i]
		n := s.Node(a.Node)
		for k := 0; n != nil && n.Machine.Name != "" && k < len(h.Nodes); k++ {
			b := &h.Nodes[k]
			for p := 0; n.Beside(s.Node(b.Node)) && p < min(len(a.Paths), len(b.Paths)); p++ {
				if alone(&a.Paths[p]) && alone(&b.Paths[p]) {
					a.Paths[p].InitiatorNs = max(a.Paths[p].InitiatorNs, b.Paths[p].InitiatorNs)
				}
			}
		}
	}
}
