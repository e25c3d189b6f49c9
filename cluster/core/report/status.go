package report

import (
	"encoding/hex"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Status is the state of the cluster as one node sees it: what clade status shows, and what scripts
// read.
type Status struct {
	Name         string      `json:"name"`
	Cluster      string      `json:"cluster"`
	Shelf        uint16      `json:"shelf"`
	FeatureLevel int         `json:"feature_level"`
	SectorCount  uint8       `json:"sector_count"`
	Self         raid.NodeID `json:"self"`
	Leader       raid.NodeID `json:"leader"` // 0: none
	LeaderName   string      `json:"leader_name"`
	LeaseValid   bool        `json:"lease_valid"`
	// Shortest time that was left when this node's lease was renewed; 0: never renewed.
	LeaseLeastNs int64          `json:"lease_least_ns"`
	Health       string         `json:"health"` // healthy, degraded or down
	Nodes        []NodeStatus   `json:"nodes"`
	Disks        []DiskStatus   `json:"disks"`
	Volumes      []VolumeStatus `json:"volumes"`
	Applied      uint64         `json:"applied"` // index of the last command in Raft's log that this status shows
	Hosts        []HostStatus   `json:"hosts"`

	// Other targets on the SAN answer as these slots. After View.Select, the slots of all volumes
	// are included too.
	TakenSlots []int `json:"taken_slots,omitempty"`
	// The claimed shelves by index, then those that are being claimed, then rejected ones. Earlier
	// releases do not report them: see SlotsOf.
	Shelves     []api.Shelf     `json:"shelves,omitempty"`
	AutoShelves bool            `json:"auto_shelves,omitempty"`
	NewestSlot  membership.Slot `json:"newest_slot,omitempty"` // see membership.Shelves.Newest

	Problems []Problem `json:"problems"` // each breaks HEALTHY
	// Weaknesses and failures that leave the cluster HEALTHY: see Alerting.
	Notices []Problem `json:"notices"`
	Stats   Stats     `json:"stats"`

	Bottlenecks []Bottleneck `json:"bottlenecks,omitempty"`

	Capacity *Capacity       `json:"capacity,omitempty"` // nil: the node's release does not report it
	Classes  ClassCapacities `json:"classes,omitempty"`  // only if there are several

	DefaultAccess string `json:"default_access,omitempty"` // of new volumes: open or nobody
	// The class of new volumes; missing: Clade chooses.
	DefaultClass membership.DiskClass `json:"default_class,omitempty"`
	// Volumes on hard disks are defragmented without a request.
	AutoDefragment bool `json:"auto_defragment,omitempty"`
	DefaultStrict  bool `json:"default_strict,omitempty"` // new volumes are strict
	// How long deleted volumes stay in the trash; missing: it is off.
	TrashSeconds int64 `json:"trash_seconds,omitempty"`

	Peers []api.Peer `json:"peers,omitempty"` // clusters with which volumes are replicated

	Groups []api.Group `json:"groups,omitempty"` // sorted by name

	Moves  []Move `json:"moves"` // see MoveWatch
	Moving Moving `json:"moving"`

	// missing: each node has a machine of its own, and none of these has a name.
	Machines []MachineStatus `json:"machines,omitempty"`
	Racks    Racks           `json:"racks,omitempty"` // missing: no rack is named
}

// NodeStatus is one member.
type NodeStatus struct {
	ID    raid.NodeID `json:"id"`
	Name  string      `json:"name"`
	Addr  string      `json:"addr"`
	State string      `json:"state"` // up, down, booting
	// Its name in config.toml, or else the UUID of its firmware; empty: not known.
	Machine  string `json:"machine,omitempty"`
	Rack     string `json:"rack,omitempty"`
	Witness  bool   `json:"witness"`
	Draining bool   `json:"draining"`
	Leaving  bool   `json:"leaving"` // it is being removed: clade node remove
	// Its data migrates to other nodes, then it is removed: clade node retire.
	Retiring bool              `json:"retiring,omitempty"`
	Term     raid.Term         `json:"term"`
	HeardNs  int64             `json:"heard_ns"` // time since its last heartbeat; -1: there was none
	Paths    []wire.PathReport `json:"paths"`
	Owns     int               `json:"owns"`
	Stop     *StopStatus       `json:"stop,omitempty"` // nil: it is not up, or its release does not report it

	LogWriteNs int64 `json:"log_write_ns,omitempty"` // time of its last write to the Raft log

	NVMe  []string `json:"nvme,omitempty"`   // where hosts connect over NVMe/TCP
	NoSAN bool     `json:"no_san,omitempty"` // it has no interface for AoE

	// The highest feature level that its program knows, as of its last start.
	MaxFeature int    `json:"max_feature"`
	Release    string `json:"release,omitempty"` // release of its program; empty: not reported

	Physical bool `json:"physical,omitempty"` // it reports that it runs on no hypervisor

	PublicKey membership.PublicKey `json:"public_key,omitzero"` // key with which it proves its identity

	NoAlerts bool `json:"-"` // it has no notify command, or its release does not report that
}

// DiskStatus is one disk.
type DiskStatus struct {
	ID          raid.DiskID `json:"id"`
	UUID        string      `json:"uuid"`
	Node        raid.NodeID `json:"node"`
	NodeName    string      `json:"node_name"`
	Label       string      `json:"label"`
	State       string      `json:"state"`
	CapacityMiB uint64      `json:"capacity_mib"`
	UsedMiB     uint64      `json:"used_mib"` // allocated to volumes, whether they were written or not
	FreeMiB     uint64      `json:"free_mib"` // the rest
	// The part of UsedMiB that was ever written; missing: not known.
	WrittenMiB *uint64 `json:"written_mib,omitempty"`
	// Why long writes take twice their size on this disk; empty: they do not, or it is not known.
	Twice string `json:"writes_twice,omitempty"`
	// Addresses of the volumes that could not continue without it.
	NeededBy []string `json:"needed_by,omitempty"`
	Emptying bool     `json:"emptying,omitempty"` // its shards move to other disks, and it gets no new ones

	NeedsRack bool `json:"needs_rack,omitempty"` // it gets no shards until its node has a rack

	Class membership.DiskClass `json:"class,omitempty"`
	// What its node finds it to be. That determines Class only when the disk is added.
	DetectedClass membership.DiskClass `json:"detected_class,omitempty"`
	ClassGuessed  bool                 `json:"class_guessed,omitempty"` // DetectedClass is only a guess
	// It took Class from the disk that it replaced, although it seems to be of this class.
	UnlikeClass membership.DiskClass `json:"unlike_class,omitempty"`

	Opening bool `json:"opening,omitempty"` // it is missing only because its node is still opening it

	// Volumes of which it holds orphaned data since the cluster was recovered.
	Keeps []raid.VolumeID `json:"keeps,omitempty"`
	// Space that the orphaned data takes, also while the disk is away.
	KeepsMiB uint64 `json:"keeps_mib,omitempty"`

	// 4 KiB blocks that it could not read, or not as they were written, and that were rebuilt.
	BadBlocks uint64 `json:"bad_blocks,omitempty"`
	BadPlaces uint64 `json:"bad_places,omitempty"` // at most this many 1 MiB regions contain them

	// The physical drive. The first three are remembered while it is missing.
	Model          string       `json:"model,omitempty"`
	Serial         string       `json:"serial,omitempty"`
	StablePath     string       `json:"stable_path,omitempty"`
	WriteLatencyUs uint32       `json:"write_latency_us,omitempty"` // of a durable write; missing: not measured
	Stalls         int          `json:"stalls,omitempty"`           // within 24 hours, since its node opened it
	Smart          *SmartStatus `json:"smart,omitempty"`
}

// VolumeStatus is one volume.
type VolumeStatus struct {
	ID         raid.VolumeID   `json:"id"`
	Name       string          `json:"name"`
	Slot       membership.Slot `json:"slot"`
	Address    string          `json:"address"` // e7.1
	SizeBytes  uint64          `json:"size_bytes"`
	DisksBytes uint64          `json:"disks_bytes"` // space that it takes on all disks together
	// What its growth waits for; empty: it does not grow.
	Growing      string        `json:"growing,omitempty"`
	GrowthHeld   bool          `json:"growth_held,omitempty"` // its growth needs an operator's action to continue
	GrowsToBytes uint64        `json:"grows_to_bytes,omitempty"`
	Layout       string        `json:"layout"`
	UnitBytes    int           `json:"unit_bytes"`
	ExtentBytes  uint64        `json:"extent_bytes,omitempty"` // of its first extent, without parity
	Owner        raid.NodeID   `json:"owner"`
	OwnerName    string        `json:"owner_name"`
	Epoch        raid.Epoch    `json:"epoch"`
	Active       bool          `json:"active"`
	ServingMACs  []aoe.MAC     `json:"serving_macs"`  // those of the first SAN path first
	MACsPerPath  int           `json:"macs_per_path"` // how many of them each path has
	InSync       raid.DiskSet  `json:"in_sync"`
	Stale        []raid.DiskID `json:"stale"`
	// By an operator: it is not rebalanced to other disks.
	ChosenDisks raid.DiskSet `json:"chosen_disks,omitempty"`
	NextLayout  string       `json:"next_layout,omitempty"` // the layout that it is changing to
	Health      string       `json:"health"`                // see docs/start/concepts.md
	// Why some I/O waits or fails although the volume is served: see HealthText.
	Condition string `json:"condition,omitempty"`
	// It is served, but no host can reach it; then its health is down.
	Unreached bool         `json:"unreached,omitempty"`
	GivenUp   raid.DiskSet `json:"given_up,omitempty"` // disks that were replaced although it needed them
	Suspended string       `json:"suspended,omitempty"`
	Halted    bool         `json:"halted,omitempty"` // by a violated invariant
	// Blocks that cannot be read until a disk is back; nil: none.
	Awaited *raid.AwaitedStatus `json:"awaited,omitempty"`
	// It is not served, because these disks are older than the others.
	Behind   raid.DiskSet        `json:"behind,omitempty"`
	Resync   []raid.ResyncStatus `json:"resync,omitempty"`
	Scrub    raid.ScrubStatus    `json:"scrub"`
	Commit   raid.Seq            `json:"commit"`
	Serial   string              `json:"serial"`
	Config   string              `json:"config"`
	Reserved []aoe.MAC           `json:"reserved,omitempty"`
	Mask     []aoe.MAC           `json:"mask,omitempty"`

	AllocatedBytes uint64    `json:"allocated_bytes"` // see Capacity
	WrittenBytes   uint64    `json:"written_bytes"`
	Tolerates      int       `json:"tolerates"`    // how many more of its disks may fail, whichever they are
	IO             *VolumeIO `json:"io,omitempty"` // nil: the node's release does not report it

	Strict bool   `json:"strict,omitempty"`  // disks confirm the lease before each read
	CopyOf string `json:"copy_of,omitempty"` // id of the snapshot that it was created to receive

	Class        membership.DiskClass `json:"class,omitempty"`
	ClassNamed   bool                 `json:"class_named,omitempty"`   // by an operator, so it binds the volume
	OutsideClass raid.DiskSet         `json:"outside_class,omitempty"` // disks of other classes with its shards

	Thin  bool         `json:"thin"`
	Space *VolumeSpace `json:"room,omitempty"` // nil: it is not thin, and never had a snapshot

	Access   string       `json:"access"`          // who may use it: AccessOpen, AccessHosts or AccessNobody
	Attached []string     `json:"attached"`        // names of the hosts that may
	Limit    *LimitStatus `json:"limit,omitempty"` // nil: it has none

	Shared bool `json:"shared,omitempty"` // further hosts may be attached while it is in use
	Unused bool `json:"unused,omitempty"` // its only host has not opened it yet

	// The hosts that have lost an attachment; missing: the cluster has not recorded them all.
	FormerHosts []string `json:"former_hosts,omitzero"`

	// The nodes that are up and could serve its hosts; missing: those with a working SAN path.
	PossibleOwners []raid.NodeID `json:"possible_owners,omitzero"`

	NVMe []api.NVMeAttachment `json:"nvme,omitempty"` // the attached hosts that use NVMe/TCP

	Reservation *api.Reservation `json:"reservation,omitempty"` // of NVMe hosts; Reserved is that of AoE

	Labels membership.Labels `json:"labels,omitempty"` // such as its Kubernetes claim

	Domain  membership.FailureDomain `json:"domain"`            // what the shards of an extent must not share
	Parting bool                     `json:"parting,omitempty"` // shards that share a domain are being moved apart
	// nil: no machine is known to have two shards of an extent.
	Crowded *Crowded `json:"crowded,omitempty"`
	// nil: no rack has two shards of an extent, or no rack is named.
	InRack *RackShare `json:"in_rack,omitempty"`

	Clients []ClientStatus `json:"clients"` // hosts that use or used it; null: its release does not report them

	Origin *OriginStatus `json:"origin,omitempty"` // nil: it was not created as a clone
	Clones []string      `json:"clones,omitempty"` // names of the clones that depend on it
	// Those in the trash, which are not among Clones.
	TrashedClones []string `json:"trashed_clones,omitempty"`

	Protected    bool       `json:"protected,omitempty"`     // every deletion fails
	TrashSeconds int64      `json:"trash_seconds,omitempty"` // its trash period; missing: a deletion is permanent
	Trash        *api.Trash `json:"trash,omitempty"`         // nil: it is not in the trash

	Replication *api.Replication `json:"replication,omitempty"` // nil: it is not replicated

	Group string `json:"group,omitempty"` // the name of its volume group

	Backups []api.BackupSeries `json:"backups,omitempty"` // the series that it is in

	Shown []ShownStatus `json:"shown,omitempty"` // its exported snapshots

	// What clade volume force would do now; nil: the volume is served.
	Forcing *membership.Forcing `json:"forcing,omitempty"`
	Rewinds uint32              `json:"rewinds,omitempty"` // how often that command has rewound it

	WentBack *WentBack `json:"went_back,omitempty"`
}

// NodeDownNs is the time without a heartbeat after which status shows a node as down.
const NodeDownNs = 500e6

// UUIDText formats a UUID in the usual way.
func UUIDText(u [16]byte) string {
	text := hex.AppendEncode(make([]byte, 0, 36), u[:4])
	for _, part := range [...][]byte{u[4:6], u[6:8], u[8:10], u[10:]} {
		text = hex.AppendEncode(append(text, '-'), part)
	}
	return string(text)
}

// ClientStatus is a host that uses a volume, known by its source MAC.
type ClientStatus struct {
	MAC aoe.MAC `json:"mac"`
	// It has sent I/O since its last closing IDENTIFY: Linux sends one when the last user has
	// closed the device.
	Open bool `json:"open"`
	// It still has a deleted volume of this slot open, and gets no answers until it has closed
	// that.
	Former  bool  `json:"former"`
	IOAgeNs int64 `json:"io_age_ns"` // since its last read or write; -1: that was before the nodes were restarted
	Paths   []int `json:"paths"`     // SAN paths that it has used

	// HeardAgeNs is the time since its last request of any kind; -1: that was before the nodes were
	// restarted. Linux' driver sends one each minute.
	HeardAgeNs int64  `json:"heard_age_ns"`
	Reads      uint64 `json:"reads"`
	Writes     uint64 `json:"writes"`
	Resends    uint64 `json:"resends"` // requests that it sent again before they were answered

	Host string `json:"host,omitempty"` // its name, if an operator has added it
	// It is not attached, so it can neither read nor write, even if it has the volume open.
	ShutOut bool `json:"shut_out,omitempty"`
}

// Stats counts what a node has done and dropped. Counters only grow.
type Stats struct {
	FramesIn      uint64 `json:"frames_in"`
	FramesOut     uint64 `json:"frames_out"`
	DropOld       uint64 `json:"drop_old"`       // older than 100 ms at intake
	DropOther     uint64 `json:"drop_other"`     // not for us
	DropClosed    uint64 `json:"drop_closed"`    // the owner admits nothing now
	DropInitiator uint64 `json:"drop_initiator"` // more than the windows of one initiator hold
	DropLease     uint64 `json:"drop_lease"`     // answers withheld by the serving rule
	BadPeer       uint64 `json:"bad_peer"`       // malformed or senseless peer messages
	Repeats       uint64 `json:"repeats"`        // requests sent again while they waited here
	Reads         uint64 `json:"reads"`
	Writes        uint64 `json:"writes"`
	Flushes       uint64 `json:"flushes"`
	Controls      uint64 `json:"controls"`
	RolledForward uint64 `json:"rolled_forward"`
	ReadBytes     uint64 `json:"read_bytes"`
	WriteBytes    uint64 `json:"write_bytes"`
	Takeovers     uint64 `json:"takeovers"`
	MovedBlocks   uint64 `json:"moved_blocks"` // to shrink or defragment volumes
}
