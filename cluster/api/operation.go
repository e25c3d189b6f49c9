package api

// Values of Operation.Kind.
const (
	KindCopy      = "copy"      // a snapshot is copied or received into a volume
	KindGrow      = "grow"      // a volume grows
	KindMigrate   = "migrate"   // a volume moves to other disks or to another layout
	KindDrain     = "drain"     // a node hands its volumes off
	KindRetire    = "retire"    // a node's data moves away, and then the node is removed
	KindEvacuate  = "evacuate"  // a disk's data moves to the other disks
	KindReplace   = "replace"   // a disk's data moves to its replacement
	KindRebuild   = "rebuild"   // a disk's shards are reconstructed from the other disks
	KindRebalance = "rebalance" // data moves to even out the disks
)

// Values of Operation.State. The last three are final.
const (
	StateRunning   = "running"
	StateBlocked   = "blocked" // it needs an operator
	StateDone      = "done"
	StateFailed    = "failed"
	StateCancelled = "cancelled"
)

// Operation is work that continues in the background, independently of its caller.
type Operation struct {
	ID               string `json:"id"`
	Kind             string `json:"kind" doc:"Such as copy, grow, drain, evacuate, replace or rebuild"`
	State            string `json:"state" doc:"running, blocked, done, failed or cancelled"`
	Volume           string `json:"volume,omitempty"`
	Node             string `json:"node,omitempty"`
	Disk             uint32 `json:"disk,omitempty"`
	Description      string `json:"description"`
	DoneBytes        uint64 `json:"done_bytes"`
	TotalBytes       uint64 `json:"total_bytes" doc:"0 if progress is not measured in bytes"`
	RemainingSeconds int64  `json:"remaining_seconds,omitempty" doc:"An estimate"`
	Message          string `json:"message,omitempty" doc:"What it is waiting for, or why it failed"`
	Code             string `json:"code,omitempty" doc:"The error code of a failure, if it is known"`
}

// Ended reports whether the operation's state is final.
func (o *Operation) Ended() bool {
	return o.State == StateDone || o.State == StateFailed || o.State == StateCancelled
}

// Result describes what an action has done or, in a dry run, what it would do.
type Result struct {
	DryRun       bool       `json:"dry_run"`
	Effects      []string   `json:"effects" doc:"Sentences for people"`
	Warnings     []string   `json:"warnings" doc:"Sentences for people"`
	Operation    *Operation `json:"operation,omitempty" doc:"The background work that the action started"`
	UndoSnapshot string     `json:"undo_snapshot,omitempty" doc:"The snapshot with the state before a rollback"`
	Disk         *Disk      `json:"disk,omitempty" doc:"The replacement disk"`

	Replication    *Replication `json:"replication,omitempty" doc:"The volume's replication after the action"`
	DataAgeSeconds *float64     `json:"data_age_seconds,omitempty" doc:"Age of the data of a forced promotion"`

	// Loss is set in the dry run of a change that is usually harmless, if this time it is not.
	Loss string `json:"loss,omitempty" doc:"What cannot be undone, if anything. Have it confirmed before the change"`

	// Blockers are the warnings that would stop the usual next step: a promotion after a demotion,
	// or deleting the backups after the removal of a schedule.
	Blockers []string `json:"blockers,omitzero" doc:"The warnings that would stop the next step, such as a promotion"`
}

// ActionOptions are the query parameters of an action that has a dry run.
type ActionOptions struct {
	DryRun bool `query:"dry_run" doc:"Only check the request and describe its effects"`
}

// Synced says how far a node has followed the cluster's log of changes.
type Synced struct {
	Applied uint64 `json:"applied" doc:"Index of the last change that the node has applied"`
}

// DrainOptions are the query parameters of a drain.
type DrainOptions struct {
	DryRun bool `query:"dry_run" doc:"Only check the request and describe its effects"`
	Force  bool `query:"force" doc:"Drain even if volumes could not do without this and the other drained nodes"`
}
