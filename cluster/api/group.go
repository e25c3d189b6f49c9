package api

// GroupByID returns a reference to a group that can be used in place of its name. Unlike a name, it
// never refers to another group later.
func GroupByID(id uint64) string { return VolumeByID(id) }

// Group is a named list of volumes that are snapshotted, rolled back and cloned together.
type Group struct {
	ID      uint64   `json:"id" doc:"Never reused, unlike the name"`
	Name    string   `json:"name"`
	Volumes []string `json:"volumes" doc:"Names of the members"`
	Health  string   `json:"health" doc:"That of its least healthy member, or closed"`

	Condition string `json:"condition,omitempty" doc:"Of a member: damaged, full, unreachable or stopped"`

	Schedule Schedule `json:"schedule"`
	Ruled    Schedule `json:"schedule_by_rules,omitzero" required:"false" doc:"From schedules for labels or all"`
	Closed   string   `json:"closed,omitempty" doc:"Why no host can use the members now"`

	VolumeIDs []uint64 `json:"volume_ids" doc:"In the order of volumes"`

	Replication *Replication `json:"replication,omitempty" doc:"Present if the group is replicated"`
	Warnings    []string     `json:"warnings,omitempty" doc:"Sentences for people, about a failover of the group"`

	SnapshotCount    int   `json:"snapshot_count"`
	IncompleteCount  int   `json:"incomplete_count" doc:"Group snapshots that have lost a member"`
	ScheduleOverdue  bool  `json:"schedule_overdue" doc:"A scheduled group snapshot is more than five minutes late"`
	NewestPauseUs    int64 `json:"newest_pause_us,omitempty" doc:"How long the newest group snapshot paused writes"`
	NewestSnapshotMs int64 `json:"newest_snapshot_ms,omitempty" doc:"When the newest group snapshot was taken"`
}

// IsReplica reports whether the group is the replica of a group in another cluster.
func (g *Group) IsReplica() bool { return g.Replication != nil && g.Replication.Role == RoleReplica }

// GroupSpec describes a group to create.
type GroupSpec struct {
	Name      string   `json:"name" doc:"Letters, digits, dashes, dots and underscores"`
	Volumes   []string `json:"volumes" maxItems:"1024" doc:"1 to 32 volumes that are in no other group"`
	Exclusive bool     `json:"exclusive,omitempty" doc:"Reject the request if the group exists"`
}

// GroupUpdate adds or removes members, in one atomic step.
type GroupUpdate struct {
	Add    []string `json:"add,omitempty" maxItems:"1024"`
	Remove []string `json:"remove,omitempty" maxItems:"1024" doc:"Instead of add. The volumes are not deleted"`
	Force  bool     `json:"force,omitempty" doc:"Remove a member even if its rollback has not finished"`

	DryRun bool `json:"dry_run,omitempty" doc:"With remove: only check the request"`
}

// Values of GroupSnapshot.Kind.
const (
	GroupSnapshotManual    = "manual"
	GroupSnapshotScheduled = "scheduled" // the schedule deletes it
	GroupSnapshotUndo      = "undo"      // the contents before a rollback; it stays like a manual one
	GroupSnapshotPoint     = "point"     // a recovery point, which replication deletes
)

// GroupSnapshot is one snapshot of each of several volumes, taken with write-order consistency.
type GroupSnapshot struct {
	ID        string `json:"id"`
	Name      string `json:"name"`
	Group     string `json:"group,omitempty" doc:"Omitted if it was taken of a plain list of volumes"`
	CreatedMs int64  `json:"created_ms"`
	Kind      string `json:"kind" doc:"manual, scheduled, undo or point"`
	PauseUs   int64  `json:"pause_us" doc:"The longest time for which a member paused writes, in microseconds"`
	Complete  bool   `json:"complete" doc:"False if a member has been deleted or lost"`
	Suspect   bool   `json:"suspect,omitempty" doc:"A member's volume is damaged, and this snapshot may be too"`

	Members []GroupMember `json:"members"`
}

// GroupMember is one volume's part of a GroupSnapshot. It can be exported, sent and cloned like
// any other snapshot.
type GroupMember struct {
	Volume     string `json:"volume" doc:"The volume's name; empty once it has been deleted"`
	VolumeID   uint64 `json:"volume_id"`
	SnapshotID string `json:"snapshot_id"`
	SizeBytes  uint64 `json:"size_bytes" doc:"Size of the volume at that time"`
	Lost       bool   `json:"lost,omitempty" doc:"The snapshot no longer exists"`
}

// GroupSnapshotSpec describes a group snapshot to create, of either Group or Volumes.
type GroupSnapshotSpec struct {
	Name      string   `json:"name" doc:"Any text without @, / or control characters"`
	Group     string   `json:"group,omitempty"`
	Volumes   []string `json:"volumes,omitempty" maxItems:"1024" doc:"Instead of group: any 1 to 32 volumes"`
	Exclusive bool     `json:"exclusive,omitempty" doc:"Reject the request if the group snapshot exists"`
}

// GroupSnapshotQuery selects group snapshots. Empty fields select all.
type GroupSnapshotQuery struct {
	Group string `query:"group" doc:"Only those of this group"`
	Name  string `query:"name" doc:"Only those of this name"`
}

// GroupCloneSpec describes the group of instant clones to create from a group snapshot. If a
// member's name begins with the name of its group, the clone's name begins with Name instead.
// Otherwise it is Name, a dash, and the member's name.
type GroupCloneSpec struct {
	Name      string   `json:"name" doc:"Of the new group. The names of the clones begin with it"`
	Flatten   bool     `json:"flatten,omitempty" doc:"Make the clones independent in the background"`
	Class     string   `json:"class,omitempty" doc:"Disk class of the clones. Default: that of each parent"`
	Access    string   `json:"access,omitempty" enum:"open,nobody" doc:"Default: see the settings"`
	Hosts     []string `json:"hosts,omitempty" maxItems:"256" doc:"Instead of access: attach these hosts"`
	NVMe      bool     `json:"nvme,omitempty" doc:"Attach them over NVMe/TCP. Implied for hosts without MACs"`
	Exclusive bool     `json:"exclusive,omitempty" doc:"Reject the request if the group exists"`
}
