package wire

import (
	"cmp"
	"encoding/hex"

	"clade/cluster/core/groups"
	"clade/cluster/core/replication"
	"clade/membership"
	"clade/raid"
)

// What a SnapshotRequest can ask for.
const (
	SnapshotCreate   = "create"
	SnapshotList     = "list"
	SnapshotDelete   = "delete"
	SnapshotRollback = "rollback"
	SnapshotSchedule = "schedule"
	SnapshotShow     = "show"
	SnapshotHide     = "hide"     // no error if it is not exported
	SnapshotTransfer = "transfer" // only nodes send it
	SnapshotKeep     = "keep"     // a scheduled snapshot becomes a manual one
	SnapshotAbort    = "abort"    // discards the unfinished copy, or only the one with ID; no error if there is none
	SnapshotClone    = "clone"    // creates a clone of a snapshot, or without Name and ID of the live volume
	SnapshotFlatten  = "flatten"  // starts to make a clone independent of its parent, or cancels that

	SnapshotDefragment = "defragment" // starts to defragment the volume, or cancels that
)

// SnapshotReplicate asks for SnapshotRequest.Replication. Only nodes send it.
const SnapshotReplicate = "replicate"

// UndoPrefix begins the name of the snapshot in which a rollback keeps the previous contents.
const UndoPrefix = groups.UndoPrefix

// SnapshotRequest is an AdminRequest of the kind "snapshot". The volume's owner executes it. Nodes
// repeat it until it is answered, also with the next owner, and it takes effect only once.
type SnapshotRequest struct {
	Op   string `json:"op"`
	Name string `json:"name,omitempty"`
	// delete, rollback, show, hide: instead of the name. Deleting an id that is gone is no error.
	ID       string    `json:"id,omitempty"`
	Force    bool      `json:"force,omitempty"`    // rollback: although hosts have the volume open
	Schedule *Schedule `json:"schedule,omitempty"` // schedule
	Slot     *int      `json:"slot,omitempty"`     // show
	Usage    bool      `json:"usage,omitempty"`    // list: also count Snapshot.FreesBytes, which may take a second
	// Total extends Usage to all snapshots together. That count cannot be cached while hosts write.
	Total  bool `json:"total,omitempty"`
	Cancel bool `json:"cancel,omitempty"` // flatten, defragment

	UndoPrefix string `json:"undo_prefix,omitempty"` // rollback: instead of the constant

	Clone *CloneRequest `json:"clone,omitempty"`

	Transfer *TransferRequest `json:"transfer,omitempty"`

	Replication *replication.Request `json:"replication,omitempty"`
}

// Called returns what the request calls its snapshot, for people.
func (q *SnapshotRequest) Called() string { return cmp.Or(q.Name, q.ID) }

// SnapshotReply answers a SnapshotRequest.
type SnapshotReply struct {
	// Snapshots holds all snapshots for list, the oldest first; for create, the new one; for
	// rollback, the one that keeps the previous state.
	Snapshots []Snapshot `json:"snapshots"`
	Schedule  *Schedule  `json:"schedule,omitempty"`  // list, schedule
	Receiving *Receiving `json:"receiving,omitempty"` // list
	// list: the id of the snapshot that the volume began as a whole copy of.
	ClonedFrom string `json:"cloned_from,omitempty"`
	// list with Total: what deleting all snapshots would free. It is missing if unknown.
	FreesBytes *uint64 `json:"frees_bytes,omitempty"`

	// Discarded says that a rollback or an abort has dropped an unfinished copy. Such a rollback
	// makes no snapshot: Snapshots has the last complete state.
	Discarded bool `json:"discarded,omitempty"`

	Clone raid.VolumeID `json:"clone,omitempty"` // clone: the new volume

	Defragment uint32 `json:"defragment,omitempty"` // defragment: the number of the run

	Transfer *TransferReply `json:"transfer,omitempty"`

	Replication *replication.Reply `json:"replication,omitempty"`
}

// Snapshot is a point-in-time image of a volume.
type Snapshot struct {
	Name         string `json:"name"`
	ID           string `json:"id"` // the same in all copies
	CreatedMs    int64  `json:"created_ms"`
	SizeBytes    uint64 `json:"size_bytes"`    // of the volume, then
	WrittenBytes uint64 `json:"written_bytes"` // space allocated between the snapshot before it and this one
	Scheduled    bool   `json:"scheduled"`     // the schedule has taken it, and will delete it
	Slot         *int   `json:"slot"`          // where it is exported; null: nowhere
	State        string `json:"state"`         // ready or shown

	Temporary bool `json:"temporary,omitempty"` // it is deleted as soon as nothing pins it
	Received  bool `json:"received,omitempty"`  // a replica's recovery point, subject to its retention
	History   bool `json:"history,omitempty"`   // it stems from replication, even if it is manual now

	// SalvagedID is set if the snapshot is older than the volume's last salvage. It may then differ
	// from its earlier copies, so new copies get this id instead.
	SalvagedID string `json:"salvaged_id,omitempty"`

	Set   string `json:"set,omitempty"`   // the id of the set that it is a member of
	Group string `json:"group,omitempty"` // the name of that set's group, if it has one

	// WrittenAfterBytes is the space allocated after this snapshot, until the next one or until
	// now. FreesBytes is what deleting only this snapshot would free. Both are missing if unknown.
	WrittenAfterBytes *uint64 `json:"written_after_bytes,omitempty"`
	FreesBytes        *uint64 `json:"frees_bytes,omitempty"`
	// PinnedBy says what keeps the snapshot from being deleted: "export", "clone", "group",
	// "backup", or an unfinished "receive".
	PinnedBy []string `json:"pinned_by,omitempty"`
	Clones   []string `json:"clones,omitempty"` // names of the volumes that depend on it
}

// RawID returns the snapshot's id as the block map stores it, or zeros if the id is malformed.
func (s *Snapshot) RawID() [16]byte {
	raw, err := hex.DecodeString(s.ID)
	if err != nil || len(raw) != 16 {
		return [16]byte{}
	}
	return [16]byte(raw)
}

// SetEvictions is the part of a PoolReport about group snapshots that give way to hosts' writes.
type SetEvictions struct {
	Evicting *membership.SetID  `json:",omitempty"` // a set of its group that it is deleting for lack of space
	Evicted  []membership.SetID `json:",omitempty"` // such sets of other members, whose blocks it has freed
}

// PoolReport is what the owner of a volume that is thin, or has had snapshots, knows of its space.
type PoolReport struct {
	Bytes         uint64   // of the pool, for data and the map
	FreeBytes     uint64   // of these
	DayBytes      uint64   `json:",omitempty"` // recent daily growth of the space in use
	LostBytes     uint64   `json:",omitempty"` // unreadable, because a salvage has lost a part of the map
	Snapshots     int      `json:",omitempty"`
	NewestMs      int64    `json:",omitempty"` // when the newest snapshot was taken that is not temporary
	Schedule      Schedule `json:",omitzero"`
	Deleting      bool     `json:",omitempty"` // deleted snapshots still take space
	LostSnapshots bool     `json:",omitempty"` // a salvage has lost a part of the snapshot table
	Headless      bool     `json:",omitempty"` // the map's head or snapshot table is unreadable
	Receiving     bool     `json:",omitempty"` // it holds an unfinished copy, and is closed to hosts
	Full          bool     `json:",omitempty"` // writes that need space wait, or fail

	ScheduleError string `json:",omitempty"` // why a scheduled snapshot is due, but is not taken

	Replication *replication.Report `json:",omitempty"` // nil: it is neither a primary nor a replica
	Promoted    bool                `json:",omitempty"` // it has ever been promoted

	Parts    int   `json:",omitempty"` // of the pool when this was reported
	Short    bool  `json:",omitempty"` // hosts are writing, and the pool is nearly full and cannot grow
	Relieves bool  `json:",omitempty"` // it is deleting snapshots, or has scheduled ones worth deleting
	Offer    Offer `json:",omitzero"`

	BackupExpendable bool `json:",omitempty"` // it has a snapshot for backups that is worth deleting

	SetEvictions

	Holds []Holding `json:",omitempty"` // in the order of release

	Clone *CloneReport `json:",omitempty"` // nil: the volume is not a clone
	Sweep SweepReport  `json:",omitzero"`
}

// ReclaimStep is a way in which a volume can return space to the disks. The values are part of the
// format, and lower ones are taken first.
type ReclaimStep uint8

// The steps.
const (
	ReclaimUnused   ReclaimStep = iota + 1 // return the parts of its pool that are free, or are becoming free
	ReclaimCopy                            // discard its unfinished copy, or cancel its flatten
	ReclaimSnapshot                        // delete its oldest scheduled snapshot
	ReclaimPoints                          // discard the recovery points that it holds as a primary
)

// Offer is the next step that a volume could take for another one that is short of space.
type Offer struct {
	Step     ReclaimStep // 0: none
	OldestMs int64       `json:",omitempty"` // ReclaimSnapshot: when that snapshot was taken
}
