package api

import "strconv"

// VolumeByID returns a reference to a volume that can be used in place of its name. Unlike a name
// or an address, it never refers to another volume later.
func VolumeByID(id uint64) string { return "id:" + strconv.FormatUint(id, 10) }

// SlotPlaceholder in the name of a new volume is replaced with the volume's slot.
const SlotPlaceholder = "{slot}"

// Values of Volume.Access.
const (
	AccessOpen   = "open"   // every host on the SAN may use the volume
	AccessHosts  = "hosts"  // only attached hosts may use the volume
	AccessNobody = "nobody" // no host may use the volume
)

// Volume is a block device that the cluster serves.
type Volume struct {
	ID             uint64      `json:"id" doc:"Never reused, unlike the name and the slot"`
	Name           string      `json:"name"`
	Address        string      `json:"address" doc:"AoE address, such as e7.1"`
	Slot           int         `json:"slot"`
	Serial         string      `json:"serial" doc:"Serial number that hosts see"`
	SizeBytes      uint64      `json:"size_bytes"`
	RawBytes       uint64      `json:"raw_bytes" doc:"Space allocated on all disks, including parity"`
	AllocatedBytes uint64      `json:"allocated_bytes" doc:"Space reserved for it and its snapshots, without parity"`
	WrittenBytes   uint64      `json:"written_bytes" doc:"The part of the allocated space that holds data"`
	Thin           bool        `json:"thin"`
	Strict         bool        `json:"strict,omitempty" doc:"The disks confirm the lease before each read"`
	Tolerates      int         `json:"tolerates" doc:"How many more of its disks may fail"`
	IO             *IO         `json:"io,omitempty" doc:"Omitted by nodes of older releases"`
	Layout         string      `json:"layout" doc:"Data and parity shards, such as 2+1"`
	FailureDomain  string      `json:"failure_domain" doc:"rack, machine, node or disk"`
	Health         string      `json:"health" doc:"healthy, degraded, receiving, suspended, down or lost"`
	Condition      string      `json:"condition,omitempty" doc:"damaged, full, unreachable or stopped (replica)"`
	Node           string      `json:"node" doc:"The node that serves the volume; empty if there is none"`
	Access         string      `json:"access" doc:"Who may use the volume: open, hosts or nobody"`
	Hosts          []string    `json:"hosts" doc:"Names of the attached hosts"`
	Shared         bool        `json:"shared,omitempty" doc:"Further hosts may be attached while it is in use"`
	Clients        []Initiator `json:"clients" doc:"Initiators that use or have used the volume"`
	Limit          Limit       `json:"limit"`
	Origin         *Origin     `json:"origin,omitempty" doc:"Present if it was created as a clone"`
	Clones         []string    `json:"clones" doc:"Names of the clones that depend on it"`
	SnapshotCount  int         `json:"snapshot_count"`
	Operations     []Operation `json:"operations" doc:"Operations in progress on this volume"`

	Class        string   `json:"class,omitempty" doc:"The class of its disks, or any"`
	ClassNamed   bool     `json:"class_named,omitempty" doc:"An operator has named the class, so it is binding"`
	OutsideClass []uint32 `json:"outside_class,omitempty" doc:"Disks of other classes that hold its shards"`

	Replication *Replication      `json:"replication,omitempty" doc:"Omitted if the volume is not replicated"`
	Group       string            `json:"group,omitempty" doc:"Omitted if the volume is in no group"`
	Labels      map[string]string `json:"labels,omitempty"`
	Backups     []BackupSeries    `json:"backups,omitempty" doc:"The backup series that it is in"`
	NVMe        []NVMeAttachment  `json:"nvme,omitempty" doc:"Its attachments over NVMe/TCP"`
	Reservation *Reservation      `json:"reservation,omitempty" doc:"Omitted unless an NVMe host is registered"`

	Protected    bool   `json:"protected,omitempty" doc:"Every deletion fails"`
	TrashSeconds int64  `json:"trash_seconds,omitempty" doc:"Its trash period. Omitted if a deletion is permanent"`
	Trash        *Trash `json:"trash,omitempty" doc:"Present if it is in the trash"`

	FragmentationPercent *int `json:"fragmentation_percent,omitempty" doc:"An estimate; omitted unless measured"`
}

// IO is a volume's load, averaged over about two seconds.
type IO struct {
	ReadIOPS            float64 `json:"read_iops"`
	WriteIOPS           float64 `json:"write_iops"`
	ReadBytesPerSecond  float64 `json:"read_bytes_per_second"`
	WriteBytesPerSecond float64 `json:"write_bytes_per_second"`
	ReadLatencyNs       int64   `json:"read_latency_ns"`
	WriteLatencyNs      int64   `json:"write_latency_ns"`
}

// Initiator is a network interface that has sent requests to a volume.
type Initiator struct {
	MAC    string `json:"mac"`
	Host   string `json:"host,omitempty" doc:"Its host, if that is registered"`
	Open   bool   `json:"open" doc:"It has sent I/O and has not closed the volume since"`
	Fenced bool   `json:"fenced" doc:"It can neither read nor write"`
}

// Limit is a volume's QoS limit.
type Limit struct {
	IOPS      uint32  `json:"iops" doc:"Requests per second; 0 is unlimited"`
	MBps      float64 `json:"mbps" doc:"1,000,000 bytes per second; 0 is unlimited"`
	Throttled bool    `json:"throttled" doc:"The limit has delayed requests in the last second"`
}

// VolumeSpec describes a volume to create. The server chooses whatever is omitted.
type VolumeSpec struct {
	Name          string       `json:"name" doc:"Letters, digits, dashes, dots and underscores"`
	SizeBytes     uint64       `json:"size_bytes,omitempty" doc:"Rounded up to 4 KiB. Optional for a copy or a clone"`
	Thin          bool         `json:"thin,omitempty" doc:"Allocate space only when it is written"`
	Layout        string       `json:"layout,omitempty" doc:"Such as 2+1. Default: what fits the cluster"`
	Slot          *int         `json:"slot,omitempty" doc:"See the shelves. Default: the next free slot"`
	FailureDomain string       `json:"failure_domain,omitempty" enum:"rack,machine,node,disk"`
	Disks         []uint32     `json:"disks,omitempty" maxItems:"2048" doc:"Use only these disks"`
	Access        string       `json:"access,omitempty" enum:"open,nobody" doc:"Default: see the settings"`
	Hosts         []string     `json:"hosts,omitempty" maxItems:"256" doc:"Instead of access: attach these hosts"`
	NVMe          bool         `json:"nvme,omitempty" doc:"Attach them over NVMe/TCP. Implied for hosts without MACs"`
	FromSnapshot  *SnapshotRef `json:"from_snapshot,omitempty" doc:"Create a thin, full copy of this snapshot"`

	Class       string `json:"class,omitempty" doc:"A disk class, or any. Default: the source's, or ssd"`
	PreferClass string `json:"prefer_class,omitempty" doc:"Instead of class: use this one if it exists and has space"`

	Labels map[string]string `json:"labels,omitempty" doc:"Up to 8. Lists can be filtered by them"`

	UnitBytes   uint64 `json:"unit_bytes,omitempty" doc:"Stripe unit, a power of two up to 1 MiB. Default: 64 KiB"`
	ExtentBytes uint64 `json:"extent_bytes,omitempty" doc:"A multiple of 1 MiB. Default: 1 GiB"`
	Serial      string `json:"serial,omitempty" doc:"Serial number that hosts see. Default: generated"`
	MACs        uint8  `json:"macs,omitempty" doc:"Serving MAC addresses on each SAN path"`
	Strict      bool   `json:"strict,omitempty" doc:"Check the lease with the disks before each read"`
	NotStrict   bool   `json:"not_strict,omitempty" doc:"Override a strict source, and the setting default_strict"`
	Receives    string `json:"receives,omitempty" doc:"Keep it closed until it has received the snapshot with this id"`
	Exclusive   bool   `json:"exclusive,omitempty" doc:"Reject the request if the volume exists"`
	NoWait      bool   `json:"no_wait,omitempty" doc:"Respond before the volume is served"`

	DryRun bool `json:"dry_run,omitempty" doc:"Create nothing. The reply has the address and the layout, and id 0"`
}

// VolumeUpdate lists changes to a volume. Omitted properties keep their values.
type VolumeUpdate struct {
	Name      string       `json:"name,omitempty" maxLength:"255" doc:"Rename the volume"`
	SizeBytes uint64       `json:"size_bytes,omitempty" doc:"Grow to this size. The current size cancels a growth"`
	Limit     *LimitUpdate `json:"limit,omitempty"`
	Node      string       `json:"node,omitempty" doc:"Hand the volume off to this node"`
	Access    string       `json:"access,omitempty" enum:"open,nobody" doc:"Both values end all attachments"`
	Force     bool         `json:"force,omitempty" doc:"Close a volume in use, or rename one of the CSI driver"`

	Labels    map[string]string `json:"labels,omitempty" doc:"Labels to set. An empty value removes a label"`
	FromBytes uint64            `json:"from_bytes,omitempty" doc:"Grow only from this size, and not during a growth"`
	Disks     []uint32          `json:"disks,omitempty" maxItems:"2048" doc:"Grow only onto these disks"`
	NoWait    bool              `json:"no_wait,omitempty" doc:"Respond as soon as a growth has begun"`

	FailureDomain string `json:"failure_domain,omitempty" enum:"rack,machine,node,disk" doc:"Shards migrate to fit it"`
	Strict        *bool  `json:"strict,omitempty" doc:"Check the lease with the disks before each read"`

	Protected   *bool  `json:"protected,omitempty" doc:"Make every deletion fail"`
	TrashPeriod string `json:"trash_period,omitempty" doc:"A duration such as 7d, off, or default for the cluster's"`
}

// GrowthSpec describes a growth, for its dry run.
type GrowthSpec struct {
	SizeBytes uint64   `json:"size_bytes" doc:"The new size"`
	Disks     []uint32 `json:"disks,omitempty" maxItems:"2048" doc:"Grow only onto these disks"`
}

// LimitUpdate changes a QoS limit. An omitted value is kept, and 0 removes the limit.
type LimitUpdate struct {
	IOPS *uint32  `json:"iops,omitempty" doc:"Requests per second; 0 removes the limit"`
	MBps *float64 `json:"mbps,omitempty" doc:"1,000,000 bytes per second; 0 removes the limit"`
}

// DeleteOptions are the query parameters for deleting a volume.
type DeleteOptions struct {
	DryRun bool   `query:"dry_run" doc:"Only check the request and describe its effects"`
	Force  bool   `query:"force" doc:"Delete the volume even if a host has it open"`
	ID     uint64 `query:"id" doc:"Delete the volume only if it has this id"`

	DeleteSnapshots bool `query:"delete_snapshots" doc:"Delete the volume even if it has manual snapshots"`
	AfterClones     bool `query:"after_clones" doc:"In a dry run: assume that its clones are deleted first"`

	Purge     bool `query:"purge" doc:"Permanently delete a volume that is in the trash, and no other"`
	SkipTrash bool `query:"skip_trash" doc:"Permanently delete a volume that would go to the trash"`
}

// Attachment is a host's permission to use a volume.
type Attachment struct {
	Volume string   `json:"volume"`
	Host   string   `json:"host"`
	MACs   []string `json:"macs"`
	Open   bool     `json:"open" doc:"The host has the volume open. Always true over NVMe/TCP"`

	Transport string   `json:"transport,omitempty" doc:"aoe or nvme. Omitted by nodes of older releases"`
	NQN       string   `json:"nqn,omitempty" doc:"Of the NVMe subsystem"`
	NGUID     string   `json:"nguid,omitempty" doc:"Of the NVMe namespace, in hexadecimal"`
	Addresses []string `json:"addresses,omitempty" doc:"The NVMe/TCP addresses of all nodes"`
}

// AttachOptions are the query parameters for attaching a host.
type AttachOptions struct {
	Force     bool `query:"force" doc:"On the first attach, fence other hosts that have the volume open"`
	Exclusive bool `query:"exclusive" doc:"Reject the request if another host is attached"`
	Shared    bool `query:"shared" doc:"Allow several hosts to use the volume at the same time, from now on"`
	NVMe      bool `query:"nvme" doc:"Attach over NVMe/TCP. Implied for a host without MACs"`

	Seen uint64 `query:"seen" doc:"From /v1/sync. Reject the request if it could undo a later change"`
}

// DetachOptions are the query parameters for detaching a host.
type DetachOptions struct {
	By   string `query:"by" doc:"Reject the request unless this host is attached"`
	Seen uint64 `query:"seen" doc:"From /v1/sync. Reject the request if it could undo a later change"`
}

// AccessUpdate attaches or detaches several hosts in one atomic step.
type AccessUpdate struct {
	Detach    bool     `json:"detach,omitempty" doc:"Detach the hosts instead of attaching them"`
	Hosts     []string `json:"hosts,omitempty" maxItems:"1024"`
	Everybody bool     `json:"everybody,omitempty" doc:"Instead of hosts: open the volume to all hosts, or close it"`
	Force     bool     `json:"force,omitempty" doc:"Fence other hosts that use a volume which is open to all"`
	Exclusive bool     `json:"exclusive,omitempty" doc:"Reject an attach if another host is attached"`
	Shared    bool     `json:"shared,omitempty" doc:"Allow several hosts to use the volume at the same time"`
	NVMe      bool     `json:"nvme,omitempty" doc:"Attach over NVMe/TCP. Implied for hosts without MACs"`
	By        string   `json:"by,omitempty" doc:"Reject a detach unless this host is attached"`

	// DecidedAt is the key "applied" of /v1/sync or /v1/status. The change fails with CodeChanged
	// if it could undo one that was made after that response.
	DecidedAt uint64 `json:"seen,omitempty" doc:"From /v1/sync. Reject the request if it could undo a later change"`
}

// ListOptions are the query parameters for listing volumes. The list is sorted by address.
type ListOptions struct {
	Name  string   `query:"name" doc:"Only the volume of this name. * and ? are wildcards"`
	Label []string `query:"label,explode" doc:"Only volumes with all these labels, each KEY=VALUE or KEY"`
	Limit int      `query:"limit" minimum:"1" doc:"At most this many. A shorter page is the last one"`
	After string   `query:"after" doc:"Only volumes after this address, the last one of the previous page"`
	Trash bool     `query:"trash" doc:"List the volumes in the trash, which are otherwise left out"`
}
