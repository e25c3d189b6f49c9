package report

import (
	"cmp"
	"slices"

	"clade/aoe"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/clustertime"
)

// View is what one node knows of the cluster at one moment: the input of Judge. Nothing in it
// changes later, so any goroutine can judge it while the node continues.
type View struct {
	NowNs        int64
	Self         raid.NodeID
	Addr         string            // under which this node can be reached now; the cluster may know a previous address
	State        *membership.State // a copy: State.Clone
	Leader       raid.NodeID       // 0: none
	LeaseValid   bool
	LeaseLeastNs int64 // shortest time that was left when the lease was renewed; 0: never renewed
	Stats        Stats
	Refused      *Problem // why the cluster does not admit this node; nil: it does
	Log          OwnLog

	Heard     []Heard       // sorted by node; of this one too
	Connected []raid.NodeID // nodes to which there is a connection; sorted
	Open      raid.DiskSet  // disks in use on this node
	Reach     raid.DiskSet  // the same, and those of connected nodes
	Notes     []wire.DiskNote

	BeatsPerSecond int // that nodes send when all is well

	SAN       SANView
	Volumes   []KnownVolume // what else is known of each of State.Volumes, in the same order
	Conflicts Conflicts

	ClusterTime
	News News

	whole *membership.State // nil unless Select has narrowed State
}

// ClusterTime tells what is due. Status deletes nothing, so it needs no jumps of the clock.
type ClusterTime struct {
	WallMs int64 // the cluster's Unix time, which is the median of the nodes' wall clocks
	Zones  clustertime.Zones
}

func (t ClusterTime) clock() clustertime.Clock {
	return clustertime.Clock{NowMs: t.WallMs, Zones: t.Zones}
}

// SANView describes this node's side of the SAN.
type SANView struct {
	Paths int
	Plan9 []aoe.MAC // hosts that lose data at the next long stall

	HearsQuorum bool // another node's beacons say that it is a working member of a quorum
	HearsSender bool // another node's beacons say that it sends alerts, and it comes before this one
}

// OwnLog describes this node's Raft log.
type OwnLog struct {
	lease.LogTimes
	Hangs bool // this node cannot write it, and the others can write theirs

	BackupsLate bool // too few disks accept metadata backups of it
	Outdated    bool // its feature level is too low for this release to serve volumes
}

// Heard is what a node has heard of another one, or says itself.
type Heard struct {
	Node   raid.NodeID
	Term   raid.Term
	TermNs int64           // when that term was applied
	AtNs   int64           // when Said came
	Said   *wire.Heartbeat // its last one; nil: none came

	Load, LoadBefore *wire.Load // its last two; nil: none came

	Waited, Starved, Starts, Lapses int // see Strain
	Restarts, PlannedStarts         int // see Strain
	Beats                           int // heartbeats a second while it is starved
	Overload

	AheadMs int64 // how far its wall clock is ahead of View.WallMs
}

// KnownVolume is what a node knows of a volume besides the replicated state.
type KnownVolume struct {
	Owned   *wire.VolumeReport // nil: this node does not own it
	IO      wire.IOCounters    // what this node has served
	Clients []ClientStatus
	Shown   [][]ClientStatus // those of each of its exported snapshots
	Narrow  []ClientPort     // if it is owned here: its clients that seem to lose large frames
	Former  []aoe.MAC        // if it is owned here: hosts that still have a deleted volume of its slot open, and use it

	InCutover bool // its owner has just released it for a growth or migration, and will serve it again
}

// ClientPort is a host's interface on a SAN path.
type ClientPort struct {
	MAC  aoe.MAC
	Path int
}

// OtherTarget is a target outside of the cluster that answers as a slot of its shelf.
type OtherTarget struct {
	Slot membership.Slot
	MAC  aoe.MAC
}

// heard returns what was heard of a node, nil for nothing.
func (w *View) heard(id raid.NodeID) *Heard {
	i, ok := slices.BinarySearchFunc(w.Heard, id, func(h Heard, id raid.NodeID) int { return cmp.Compare(h.Node, id) })
	if !ok || w.Heard[i].Said == nil {
		return nil
	}
	return &w.Heard[i]
}

// alive reports whether a node may be serving volumes.
func (w *View) alive(id raid.NodeID) bool {
	if id == w.Self {
		return w.LeaseValid
	}
	h := w.heard(id)
	return h != nil && w.NowNs-h.AtNs < NodeDownNs
}

// Note returns what the node that has a disk said of it recently, nil for nothing.
func (w *View) Note(d *membership.Disk) *wire.DiskNote {
	if d.Node == w.Self {
		return NoteOn(w.Notes, d.ID)
	}
	h := w.heard(d.Node)
	if h == nil || w.NowNs-h.AtNs > NodeDownNs {
		return nil
	}
	return NoteOn(h.Said.Notes, d.ID)
}

// NoteOn returns the note on a disk, nil if there is none.
func NoteOn(notes []wire.DiskNote, d raid.DiskID) *wire.DiskNote {
	for i := range notes {
		if notes[i].Disk == d {
			return &notes[i]
		}
	}
	return nil
}

// DiskState says whether a disk can be used: "ok", "missing", "unreachable", or what the cluster
// has agreed on.
func (w *View) DiskState(d *membership.Disk) string {
	switch {
	case d.State != membership.DiskOK:
		return string(d.State)
	case d.Node == w.Self && !w.Open.Has(d.ID):
		return "missing"
	case d.Node == w.Self:
		return "ok"
	}
	h := w.heard(d.Node)
	if h == nil || w.NowNs-h.AtNs > NodeDownNs {
		return "unreachable"
	}
	if !h.Said.Reach.Has(d.ID) {
		return "missing"
	}
	return "ok"
}

// Up reports whether a node is up.
func (w *View) Up(id raid.NodeID) bool {
	row := w.State.Node(id)
	return row != nil && w.nodeState(row) == "up"
}

// Working returns the disks that can be used.
func (w *View) Working() (out raid.DiskSet) {
	for i := range w.State.Disks {
		if d := &w.State.Disks[i]; w.DiskState(d) == "ok" {
			out = append(out, d.ID) // sorted, as the state has them
		}
	}
	return out
}

// ownerReport returns the last report of a volume's owner, nil if there is none.
func (w *View) ownerReport(i int) *wire.VolumeReport {
	d := w.State.Volumes[i].Data
	if d.Owner == w.Self {
		return w.Volumes[i].Owned
	}
	if h := w.heard(d.Owner); h != nil {
		r := h.Said.Volume(d.ID)
		if r != nil && r.Epoch == d.Epoch {
			return r
		}
	}
	return nil
}
