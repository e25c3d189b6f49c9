package api

// Smart is what smartctl last said about a disk's drive.
type Smart struct {
	Health      string `json:"health" enum:"passed,failing,unknown" doc:"failing: the drive predicts its own failure"`
	WearPercent *int   `json:"wear_percent,omitempty" doc:"Of an SSD's rated endurance. It may exceed 100"`
	Error       string `json:"error,omitempty" doc:"Why the last query failed"`
	TooHot      bool   `json:"too_hot,omitempty"`

	Defects    Defects `json:"defects,omitzero"`
	NewDefects uint64  `json:"new_defects,omitempty" doc:"By how much the defects have grown recently"`
}

// Defects has a drive's counters of damaged media. Each kind of drive reports only some of them.
type Defects struct {
	ReallocatedSectors   uint64 `json:"reallocated_sectors,omitempty"`
	PendingSectors       uint64 `json:"pending_sectors,omitempty"`
	UncorrectableSectors uint64 `json:"uncorrectable_sectors,omitempty"`
	MediaErrors          uint64 `json:"media_errors,omitempty"`
	GrownDefects         uint64 `json:"grown_defects,omitempty"`
}

// DiskCandidates lists the devices that could be added as disks.
type DiskCandidates struct {
	Devices []DiskCandidate `json:"devices"`
	Unknown []UnscannedNode `json:"unknown" doc:"The nodes of which some or all devices could not be examined"`
}

// DiskCandidate is a blank device that nothing uses.
type DiskCandidate struct {
	Node      string `json:"node"`
	Path      string `json:"path" doc:"In /dev/disk/by-id, if the device has such a name"`
	Device    string `json:"device" doc:"The kernel's present name, such as /dev/sdb"`
	SizeBytes uint64 `json:"size_bytes"`
	Model     string `json:"model,omitempty"`
	Serial    string `json:"serial,omitempty"`
}

// UnscannedNode says why a node's devices are missing from DiskCandidates.
type UnscannedNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}
