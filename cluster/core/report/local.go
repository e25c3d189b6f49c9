package report

import (
	"clade/membership"
	"clade/raid"
)

// LocalStatus is Status with additions that only this node's process knows.
type LocalStatus struct {
	*Status
	NowMs      int64       `json:"now_ms"` // CLOCK_REALTIME
	Dir        string      `json:"dir"`
	Pid        int         `json:"pid"`
	StartedMs  int64       `json:"started_ms"`
	LocalDisks []LocalDisk `json:"local_disks"`
	// AttachGens are the disks' attach generations, which commands about a disk must name.
	AttachGens map[raid.DiskID]uint64 `json:"attach_gens"`
	SAN        []LocalPath            `json:"san"`
	SinceMs    map[string]int64       `json:"since_ms"` // Problem.Key -> since when this node has seen it
	Events     []HistoryEvent         `json:"events"`
	Past       []Story                `json:"past"`           // the same for people, from the whole cluster
	Findings   []Finding              `json:"findings"`       // the problems, summed up for people: one for each cause
	Filling    []Filling              `json:"filling"`        // disks that are being resynced
	Page       string                 `json:"page,omitempty"` // URL of the web UI for a browser on this machine

	// SummaryAgeMs is set if only the listed volumes were judged for this request. The problems,
	// nodes, disks and capacity are then that old, although the cluster metadata has not changed.
	SummaryAgeMs int64 `json:"summary_age_ms,omitempty"`

	// Voters are the nodes of which a majority must be up. While they change, so must a majority of
	// FormerVoters.
	Voters       []raid.NodeID `json:"voters"`
	FormerVoters []raid.NodeID `json:"former_voters,omitempty"`
}

// LocalDisk is one of the disk paths that a node knows.
type LocalDisk struct {
	Path   string      `json:"path"`
	Disk   raid.DiskID `json:"disk,omitempty"`
	UUID   string      `json:"uuid,omitempty"`
	State  string      `json:"state"`
	Queued int         `json:"queued"`
	Err    string      `json:"err,omitempty"`
	Do     string      `json:"do,omitempty"`
}

// LocalPath describes one of a node's SAN interfaces.
type LocalPath struct {
	Path      int    `json:"path"`
	Interface string `json:"interface"`        // as configured
	Device    string `json:"device,omitempty"` // the interface that it currently refers to
	MTU       int    `json:"mtu"`
	Err       string `json:"err,omitempty"`
	OwnHost   bool   `json:"own_host"` // the host of the node can use volumes there while the node serves them
	// OwnHostErr says why it cannot.
	OwnHostErr string `json:"own_host_err,omitempty"`
}

// HistoryEvent is an event in the format that status has always had. api.Event says more.
type HistoryEvent struct {
	TimeMs int64           `json:"time_ms"` // CLOCK_REALTIME
	Kind   string          `json:"kind"`
	Volume uint64          `json:"volume,omitempty"`
	Slot   membership.Slot `json:"slot,omitempty"`
	Epoch  uint64          `json:"epoch,omitempty"`
	Disk   uint32          `json:"disk,omitempty"`
	Peer   uint64          `json:"peer,omitempty"`
	Text   string          `json:"text,omitempty"`
}
