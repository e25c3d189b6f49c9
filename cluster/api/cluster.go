package api

// Node is a member of the cluster.
type Node struct {
	ID          uint64   `json:"id"`
	Name        string   `json:"name"`
	Address     string   `json:"address" doc:"Where other nodes connect to it"`
	State       string   `json:"state" doc:"up, down or booting"`
	Machine     string   `json:"machine,omitempty"`
	Rack        string   `json:"rack,omitempty"`
	Release     string   `json:"release,omitempty"`
	Witness     bool     `json:"witness"`
	Leader      bool     `json:"leader"`
	Draining    bool     `json:"draining"`
	Retiring    bool     `json:"retiring"`
	Volumes     []string `json:"volumes" doc:"Names of the volumes that it serves"`
	Disks       []uint32 `json:"disks"`
	MayStop     bool     `json:"may_stop" doc:"Stopping it now would interrupt no volume"`
	StopWarning string   `json:"stop_warning,omitempty" doc:"Why it must not be stopped now"`

	NVMe []string `json:"nvme,omitempty" doc:"Where hosts connect to it over NVMe/TCP, each IP:PORT"`
}

// Disk is a block device or file that stores shards.
type Disk struct {
	ID             uint32   `json:"id"`
	UUID           string   `json:"uuid"`
	Node           string   `json:"node"`
	Path           string   `json:"path"`
	State          string   `json:"state" doc:"ok, or why the disk is not in use"`
	CapacityBytes  uint64   `json:"capacity_bytes"`
	AllocatedBytes uint64   `json:"allocated_bytes"`
	FreeBytes      uint64   `json:"free_bytes"`
	WrittenBytes   *uint64  `json:"written_bytes,omitempty" doc:"Omitted if unknown"`
	Evacuating     bool     `json:"evacuating"`
	NeededBy       []string `json:"needed_by" doc:"Names of the volumes that would stop without it"`
	Destroyed      string   `json:"destroyed,omitempty" doc:"Only after formatting: what the device held before"`
	Warning        string   `json:"warning,omitempty" doc:"Only after formatting: why the device may be unfit"`

	Class         string `json:"class,omitempty" doc:"Omitted until the upgrade to release 0.11 is finished"`
	DetectedClass string `json:"detected_class,omitempty" doc:"ssd or hdd. It is the default for the class"`
	ClassGuessed  bool   `json:"class_guessed,omitempty" doc:"The detected class is a guess, as for a virtual disk"`
	UnlikeClass   string `json:"unlike_class,omitempty" doc:"Of a replacement that seems not to be of its class"`

	Model               string  `json:"model,omitempty" doc:"Of the drive. It is remembered while the disk is missing"`
	Serial              string  `json:"serial,omitempty" doc:"The drive's serial number, remembered likewise"`
	StablePath          string  `json:"stable_path,omitempty" doc:"The drive in /dev/disk/by-id, remembered likewise"`
	WriteLatencySeconds float64 `json:"write_latency_seconds,omitempty" doc:"Of a durable write. Omitted if unknown"`
	Smart               *Smart  `json:"smart,omitempty" doc:"Omitted without smartctl, or if the disk is down"`
}

// DiskSpec describes a device to format.
type DiskSpec struct {
	Path      string   `json:"path" maxLength:"4096" doc:"Absolute path of a block device or file"`
	Node      string   `json:"node,omitempty" doc:"The node that has the device. Default: the one that is asked"`
	SizeBytes uint64   `json:"size_bytes,omitempty" doc:"If the path does not exist, create a file of this size"`
	Force     bool     `json:"force,omitempty" doc:"Overwrite a device that is not blank"`
	Destroy   []string `json:"destroy,omitempty" maxItems:"1024" doc:"Cluster data to overwrite, as the error lists it"`
	Exclusive bool     `json:"exclusive,omitempty" doc:"Reject the request if the device is a disk already"`
	Class     string   `json:"class,omitempty" maxLength:"64" doc:"Default: detected. Not for a replacement"`

	DryRun bool `json:"dry_run,omitempty" doc:"Only check the request. A new disk in the reply has id 0"`
}

// ReplacementSpec describes the replacement for a disk.
type ReplacementSpec struct {
	DiskSpec
	GiveUp []string `json:"give_up,omitempty" maxItems:"255" doc:"Volumes that are lost with the old disk"`
}

// Host is a machine that uses volumes.
type Host struct {
	Name    string   `json:"name"`
	MACs    []string `json:"macs" doc:"Addresses of its SAN interfaces"`
	Volumes []string `json:"volumes" doc:"Names of the volumes that it is attached to"`

	NQN  string `json:"nqn,omitempty" doc:"Omitted if it cannot use NVMe/TCP"`
	Auth string `json:"auth,omitempty" doc:"How it authenticates over NVMe/TCP: dhchap or none"`
	From string `json:"from,omitempty" doc:"Its NQN is admitted only from this prefix"`
	Key  string `json:"key,omitempty" doc:"Only in the response to a registration without key and no_auth"`

	OldKeys int      `json:"old_keys,omitempty" doc:"How many replaced keys are still valid"`
	Sources []string `json:"sources,omitempty" doc:"IP addresses that it is connected from over NVMe/TCP"`
	Refused []string `json:"refused,omitempty" doc:"IP addresses of other machines that lately used its NQN"`
}

// HostSpec describes a host to register. It needs MACs, an NVMe login or both.
type HostSpec struct {
	Name string     `json:"name"`
	MACs []string   `json:"macs,omitempty" maxItems:"16" doc:"Addresses of its SAN interfaces"`
	NVMe *HostLogin `json:"nvme,omitempty"`
}

// HostUpdate replaces a host's addresses, its NVMe login or both. What is omitted is kept.
type HostUpdate struct {
	MACs []string   `json:"macs,omitempty" maxItems:"16" doc:"Addresses of its SAN interfaces"`
	NVMe *HostLogin `json:"nvme,omitempty"`
}

// Token describes an access token without its secret.
type Token struct {
	Name      string `json:"name"`
	Role      string `json:"role" doc:"metrics, read, fence or admin"`
	CreatedMs int64  `json:"created_ms"`
	ExpiresMs int64  `json:"expires_ms,omitempty" doc:"Omitted if the token never expires"`

	Scope *TokenScope `json:"scope,omitempty" doc:"Of the role fence"`
}

// TokenScope limits a token with the role fence.
type TokenScope struct {
	Volumes []string `json:"volumes" maxItems:"256" doc:"The volumes whose hosts it may detach, and attach again"`
}

// TokenSpec describes a token to create.
type TokenSpec struct {
	Name      string `json:"name"`
	Role      string `json:"role" enum:"metrics,read,fence,admin"`
	ExpiresMs int64  `json:"expires_ms,omitempty" doc:"Default: the token never expires"`

	Scope *TokenScope `json:"scope,omitempty" doc:"Required for the role fence"`
}

// NewToken is a token that has just been created. The cluster stores only a hash of the secret.
type NewToken struct {
	Token
	Secret string `json:"token" doc:"The secret. It cannot be retrieved again"`
}

// Capacity is the space of the whole cluster. Raw space is the sum of usable, parity and unusable
// space, and usable space is the sum of allocated and free space.
type Capacity struct {
	RawBytes         uint64  `json:"raw_bytes" doc:"Space of all disks"`
	UsableBytes      uint64  `json:"usable_bytes" doc:"What volumes can hold, without parity"`
	ParityBytes      uint64  `json:"parity_bytes"`
	UnusableBytes    uint64  `json:"unusable_bytes" doc:"Raw space that no volume of this layout can get"`
	AllocatedBytes   uint64  `json:"allocated_bytes" doc:"Reserved for volumes and snapshots"`
	FreeBytes        uint64  `json:"free_bytes"`
	WrittenBytes     uint64  `json:"written_bytes" doc:"The part of the allocated space that holds data"`
	ProvisionedBytes uint64  `json:"provisioned_bytes" doc:"The sum of all volume sizes"`
	Overcommit       float64 `json:"overcommit" doc:"Provisioned divided by usable space"`
	Layout           string  `json:"layout" doc:"The layout that free_bytes assumes"`
	CanRebuild       bool    `json:"can_rebuild" doc:"A failed disk could be rebuilt on the other disks"`
	TrashBytes       uint64  `json:"trash_bytes,omitempty" doc:"The part of the allocated space that is in the trash"`

	NewVolume *VolumeOffer `json:"new_volume,omitempty" doc:"What a volume that is created now would get"`
}

// CapacityOptions describes the new volume that a question about capacity concerns.
type CapacityOptions struct {
	Layout string `query:"layout" doc:"Such as 2+1. Default: the one that a new volume would get"`
	Class  string `query:"class" doc:"Count only the disks of this class"`
	Domain string `query:"domain" doc:"The failure domain: rack, machine, node or disk"`
}

// VolumeOffer is what a new volume would get. Unlike the rest of Capacity, it falls while too many
// disks have failed or too many nodes are drained.
type VolumeOffer struct {
	Layout        string `json:"layout,omitempty"`
	FailureDomain string `json:"failure_domain,omitempty"`
	FreeBytes     uint64 `json:"free_bytes" doc:"What such volumes can still allocate"`
	LargestBytes  uint64 `json:"largest_bytes" doc:"A thick volume of up to this size fits"`
	Refusal       string `json:"refusal,omitempty" doc:"Why no volume can get the default layout now"`
}
