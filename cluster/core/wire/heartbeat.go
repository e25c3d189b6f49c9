package wire

import (
	"cmp"
	"sort"

	"clade/aoe"
	"clade/cluster/core/lease"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// Heartbeat asks for a lease and reports the state of the node.
type Heartbeat struct {
	lease.Heartbeat
	Paths []PathReport
	// About every other node; empty: it hears nothing, or runs a release that does not report it.
	Silent  []SilenceReport `json:",omitempty"`
	Disks   raid.DiskSet    // open on the node itself
	Reach   raid.DiskSet    // its own open disks, and those of connected peers
	Peers   []raid.NodeID   // connected peers: they can relay messages to it (B: L2)
	Volumes []VolumeReport  // sorted by volume; see Sync
	Sync    ReportSync      `json:",omitzero"`
	NoSpace []NoSpaceReport `json:"NoRoom,omitempty"`  // volumes that cannot grow because a disk of the node refuses
	Notes   []DiskNote      `json:",omitempty"`        // about the node's own disks
	Apart   bool            `json:",omitempty"`        // it is in one of two rooms, and hears no node of the other
	LogHung bool            `json:"LogSlow,omitempty"` // its Raft log takes seconds for a write, or longer
	Space   *DirSpace       `json:"Room,omitempty"`    // for its own files, if that is little
	WallMs  int64           `json:",omitempty"`        // its wall clock, since 1970; 0: unknown
	Release string          `json:",omitempty"`        // Options.Release; for people

	Settings *Settings    `json:",omitempty"` // nil: its release does not report them
	Links    []LinkReport `json:",omitempty"` // bad connections to other nodes

	Copied  []uint64       `json:",omitempty"` // by disk on the node: the Raft index of its metadata backup
	Clients []ClientReport `json:",omitempty"` // hosts whose use of a volume has changed, and some others in turn
	Load    *Load          `json:",omitempty"` // every two seconds

	Others []OtherReport `json:",omitempty"` // targets outside of the cluster that answer at addresses of its shelf
	Rival  int64         `json:",omitempty"` // ns since another cluster with the same shelf was heard; 0: none is there

	Shelves ShelvesReport `json:",omitzero"`

	ProcessReport
}

// ProcessReport is what a node's process knows about its own setup and faults.
type ProcessReport struct {
	Violations []string `json:",omitempty"` // the first invariants that the process found violated

	Duties  membership.Duties `json:",omitempty"`
	Notices []Notice          `json:",omitempty"`

	Physical bool `json:",omitempty"` // no hypervisor can pause the node

	NoBackupAgent bool `json:",omitempty"` // none has asked the node for work in the last seconds

	ClusterMbit int             `json:",omitempty"` // the speed of its cluster interface; 0: unknown
	LinkHolds   []plan.LinkHold `json:",omitempty"` // only from the leader
}

// Volume returns the report on a volume, or nil if there is none. h may be nil.
func (h *Heartbeat) Volume(id raid.VolumeID) *VolumeReport {
	if h == nil {
		return nil
	}
	i := sort.Search(len(h.Volumes), func(i int) bool { return h.Volumes[i].Vol >= id })
	if i == len(h.Volumes) || h.Volumes[i].Vol != id {
		return nil
	}
	return &h.Volumes[i]
}

// DirSpace is the free space on the file system of a node's data directory.
type DirSpace struct {
	Dir string
	MiB int64
}

// NoSpaceReport says why a disk refuses to make shards for a volume that grows.
type NoSpaceReport struct {
	Vol raid.VolumeID
	Why string
}

// InterfaceFault is a cause for a missing carrier that is not the cable or the switch.
type InterfaceFault string

// The faults of a SAN interface.
const (
	InterfaceMissing  InterfaceFault = "missing"  // the machine has no such interface
	InterfaceDisabled InterfaceFault = "disabled" // it is administratively down
	InterfaceUnusable InterfaceFault = "unusable" // it cannot be opened
)

// PathReport is one SAN path as its node sees it. Ages are in ns; below 0: never.
type PathReport struct {
	Carrier      bool  `json:"carrier"`
	MTUOK        bool  `json:"mtu_ok"`
	BeaconAge    int64 `json:"beacon_age_ns"`
	InitiatorAge int64 `json:"initiator_age_ns"`
	Full         int   `json:"full_frames"`       // number of nodes with which it exchanges full-size frames
	SmallOnly    int   `json:"small_frames_only"` // number of nodes with which only small frames pass
	// 1: clients exchange full-size frames with it, -1: those are lost, 0: unknown.
	Clients int `json:"clients_full"`
	// Its interface dropped frames to serving MACs, so it is in promiscuous mode.
	Promiscuous bool `json:"promiscuous"`

	Fault     InterfaceFault `json:"fault,omitempty"`
	Interface string         `json:"interface,omitempty"` // the interface that has the fault

	// Serving MACs whose frames were lost even so, in the last ten minutes.
	Unreached []UnreachedMAC `json:"unreached,omitempty"`

	Jumbo Jumbo `json:"jumbo,omitempty"`

	SpeedMbit     int `json:"speed_mbit,omitempty"`     // 0: unknown
	CarrierLosses int `json:"carrier_losses,omitempty"` // since the node's process started
}

// Jumbo says whether a SAN path could carry jumbo frames, in a cluster that does not use them.
type Jumbo string

// Values of Jumbo.
const (
	JumboUntried Jumbo = "" // the interface's MTU is too small, or the cluster uses them already
	JumboLost    Jumbo = "lost"
	JumboPasses  Jumbo = "passes"
)

// UnreachedMAC is a serving MAC that could not be reached at the volume's owner, although its port
// received other frames.
type UnreachedMAC struct {
	MAC aoe.MAC `json:"mac"`
	Age int64   `json:"age_ns"` // since it was last unreachable
}

// SilenceReport says for how long a node has not heard another node's beacons from one of its
// paths.
type SilenceReport struct {
	Node raid.NodeID
	Path uint8
	Ns   int64
	Lost uint8 `json:",omitempty"` // percent of the beacons that it has sent recently

	Counts bool  `json:",omitempty"` // the sender's release reports Missed
	Missed uint8 `json:",omitempty"` // of its last 50 beacons
}

// VolumeReport is an owner's report on its volume, for `clade status` and the leader's decisions.
type VolumeReport struct {
	Vol       raid.VolumeID
	Epoch     raid.Epoch
	FenceSeen raid.Epoch
	CalmNs    int64
	State     raid.OwnerState
	Suspended string
	Resync    []raid.ResyncStatus
	Move      raid.MoveStatus  `json:",omitzero"`
	Scrub     raid.ScrubStatus // the next owner resumes there
	Commit    raid.Seq
	Awaited   raid.AwaitedStatus `json:",omitzero"`
	Behind    raid.DiskSet       `json:",omitempty"` // it is not served: these disks lack writes that others know of
	Unreached bool               `json:",omitempty"` // frames to its serving MACs are lost, though other frames arrive
	Pool      *PoolReport        `json:",omitempty"`
	Throttle  Throttle           `json:",omitzero"`
	Halted    bool               `json:",omitempty"` // it is suspended after a violated invariant
	Fork      raid.Fork          `json:",omitzero"`  // it is stopped by this fork, which Raft has not recorded
}

// DiskNote is what heartbeats say about a disk of the node, besides what the cluster has agreed on.
type DiskNote struct {
	Disk raid.DiskID
	Path string `json:",omitempty"` // where it is now: names of devices change
	Err  string `json:",omitempty"` // why the node cannot use it
	Do   string `json:",omitempty"` // and what to do
	Cut  bool   `json:",omitempty"` // its cable, controller or power may be the cause
	WriteLatency
	OthersUs uint32 `json:",omitempty"` // if the disk is slow: how long other disks take for a write
	LeftOut  bool   `json:",omitempty"` // volumes do not use it

	Stalls     int    `json:",omitempty"` // how often it has become slow or hung within health.StallsNs
	Stalled    bool   `json:",omitempty"` // it is on probation after the last of them
	FlushDoubt string `json:",omitempty"` // why it probably ignores flushes

	Opening  bool `json:",omitempty"` // the node is opening it, and has found nothing wrong
	Replayed int  `json:",omitempty"` // how far the replay of its journal has come, in percent

	Unknown []raid.VolumeID `json:",omitempty"`     // see UnknownOn
	Pieces  []uint64        `json:",omitempty"`     // see membership.FreeRuns
	Space   *DiskSpace      `json:"Room,omitempty"` // nil: its node has yet to report it, or is of an older release

	Hardware *membership.Hardware `json:",omitempty"` // only while it differs from the replicated state
	Smart    *Smart               `json:",omitempty"` // nil: smartctl is not installed, or has not run yet
}

// DiskSpace is what only the disk itself knows of its space.
type DiskSpace struct {
	WrittenMiB uint64 `json:",omitempty"` // how much of its shards was ever written
	UnusedMiB  uint64 `json:",omitempty"` // by how much its device was enlarged after formatting
	Twice      string `json:",omitempty"` // why long writes are written twice; empty: they are not

	// ByVolume is not sent with each heartbeat. The node sums it over its disks into Load.
	ByVolume map[raid.VolumeID]raid.ShardUsage `json:"-"`
}

// PiecesMax bounds DiskNote.Pieces. Where there are more, new volumes are not checked against them.
const PiecesMax = 64

// WriteLatency is how fast a disk writes.
type WriteLatency struct {
	NowUs   uint32 `json:",omitempty"` // how long a durable write takes now; 0: not known yet
	UsualUs uint32 `json:",omitempty"` // how long it takes at best; 0: not known yet
}

// ClientReport tells the other nodes of a client, so that the volume's next owner knows it.
type ClientReport struct {
	Slot    membership.Slot
	MAC     aoe.MAC
	Use     ClientUse
	IO      int64 // age of its last read or write in ns; below 0: none
	Heard   int64 `json:",omitempty"` // and of its last request of any kind, plus 1; 0: none
	Paths   uint8
	Reads   uint64
	Writes  uint64
	Resends uint64
	Plan9   bool `json:",omitempty"` // its tags look like those of the Plan 9 driver
}

// ClientUse says which volume of a slot a host has opened or closed last. Owners change it when
// they hear the host. If two nodes' views differ, the later volume wins, then the later owner: a
// node that was away may return with an old one.
type ClientUse struct {
	Vol   raid.VolumeID
	Epoch raid.Epoch // of the owner that noted it
	Turn  uint32     // counts the changes
	// A host's driver and its programs in user space, such as an NBD server, open and close the
	// volume without knowing of each other. Each is using it from its first I/O until its own
	// IDENTIFY.
	Driver, Tools bool   `json:",omitempty"`
	Rollbacks     uint32 `json:",omitempty"` // how many the volume had had
}

// Open reports whether the host has the volume open.
func (u ClientUse) Open() bool { return u.Driver || u.Tools }

// Compare tells which of two views of a host is the later one: it is 1 if u is.
func (u ClientUse) Compare(o ClientUse) int {
	return cmp.Or(cmp.Compare(u.Vol, o.Vol), cmp.Compare(u.Epoch, o.Epoch), cmp.Compare(u.Turn, o.Turn))
}

// OtherReport is a target outside of the cluster that answers as a slot of its shelf.
type OtherReport struct {
	Slot membership.Slot
	MAC  aoe.MAC
	Age  int64 // ns since it was heard
}
