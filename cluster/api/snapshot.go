package api

// Snapshot is a crash-consistent, point-in-time image of a volume.
type Snapshot struct {
	ID           string  `json:"id" doc:"The same in every copy of the snapshot"`
	Name         string  `json:"name"`
	Volume       string  `json:"volume"`
	CreatedMs    int64   `json:"created_ms"`
	SizeBytes    uint64  `json:"size_bytes" doc:"Size of the volume at that time"`
	WrittenBytes uint64  `json:"written_bytes" doc:"Space allocated since the previous snapshot"`
	Scheduled    bool    `json:"scheduled" doc:"The schedule created the snapshot and will delete it"`
	Export       *Export `json:"export,omitempty" doc:"Present while hosts can read the snapshot"`

	Clones []string `json:"clones" doc:"Names of the clones that depend on it"`

	Temporary  bool `json:"temporary,omitempty" doc:"Not a backup: it is deleted with its clone or its transfer"`
	BackupBase bool `json:"backup_base,omitempty" doc:"Backups keep it, as the base of their next increment"`
	Received   bool `json:"received,omitempty" doc:"A replica's recovery point, which the link's retention deletes"`

	GroupSnapshotID string `json:"group_snapshot_id,omitempty" doc:"Present if it is a member of a group snapshot"`
	Group           string `json:"group,omitempty" doc:"The group of that group snapshot, if it has one"`
}

// Export is the read-only AoE target of a snapshot.
type Export struct {
	Slot    int    `json:"slot"`
	Address string `json:"address"`
}

// SnapshotSpec describes a snapshot to create.
type SnapshotSpec struct {
	Name      string `json:"name" doc:"Any text without @, / or control characters"`
	Exclusive bool   `json:"exclusive,omitempty" doc:"Reject the request if the snapshot exists"`
}

// SnapshotRef names a snapshot.
type SnapshotRef struct {
	Volume   string `json:"volume"`
	Snapshot string `json:"snapshot" doc:"Name or id"`
}

// ExportSpec describes the export of a snapshot.
type ExportSpec struct {
	Slot *int `json:"slot,omitempty" doc:"See the shelves. Default: the next free slot"`
}

// RollbackOptions are the query parameters for a rollback.
type RollbackOptions struct {
	DryRun bool `query:"dry_run" doc:"Only check the request and describe its effects"`
	Force  bool `query:"force" doc:"Roll back even if a host has the volume open"`

	UndoPrefix string `query:"undo_prefix" doc:"Begins the name of a volume's undo snapshot. Default: before-rollback-"`
}

// Schedule says how many automatic snapshots are kept. All zeros turns the schedule off.
type Schedule struct {
	Hourly uint16 `json:"hourly" required:"false"`
	Daily  uint16 `json:"daily" required:"false"`
	Weekly uint16 `json:"weekly" required:"false"`

	Monthly uint16 `json:"monthly,omitempty"`
	Wait    bool   `json:"wait" required:"false" doc:"On full disks, writes wait. Ignored in requests"`
	Delete  bool   `json:"delete_when_full,omitempty" doc:"On full disks, delete snapshots and recovery points"`

	Timezone string `json:"timezone,omitempty" doc:"Days and weeks begin in this IANA time zone. Default: UTC"`
}

// Off reports whether the schedule takes no snapshots.
func (s Schedule) Off() bool { return s.Hourly == 0 && s.Daily == 0 && s.Weekly == 0 && s.Monthly == 0 }

// SnapshotRule schedules snapshots of the volumes with a label, or of all, including future ones.
type SnapshotRule struct {
	Label    string   `json:"label,omitempty" doc:"KEY=VALUE, or KEY"`
	All      bool     `json:"all,omitempty"`
	Schedule Schedule `json:"schedule" doc:"Without counts, a request removes the schedule"`
}
