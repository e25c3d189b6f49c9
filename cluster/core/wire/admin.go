package wire

import (
	"errors"

	"clade/aoe"
	"clade/cluster/core/groups"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// KindGroup is the kind of an AdminRequest that takes a set, or rolls a group back.
const KindGroup = "group"

// KindPlanRewind is the kind of an AdminRequest that asks the disks of Vol whether their old data
// is consistent. It changes no data.
const KindPlanRewind = "plan_rewind"

// RewindPlan is the answer to a KindPlanRewind.
type RewindPlan struct {
	Ver   uint64       `json:"ver"`             // of the volume
	Disks raid.DiskSet `json:"disks,omitempty"` // for membership.Force.Rewind
	Why   string       `json:"why,omitempty"`   // why there are none

	Salvage raid.DiskSet `json:"salvage,omitempty"` // for membership.KeepSide, instead of Disks

	Restored raid.DiskSet `json:"restored,omitempty"` // stale disks that hold an older image

	Sides   raid.Sides   `json:"sides,omitzero"`    // of a fork
	Unheard raid.DiskSet `json:"unheard,omitempty"` // after a fork: disks that have not answered
}

// KindLagCheck succeeds only if the node has applied all that was committed before the request.
// Another node answers it with the end of its Raft log, in AdminReply.Applied.
const KindLagCheck = "lag_check"

// AdminRequest is an operator's request. Any node takes it, and passes it on if only the leader or
// the volume's owner can execute it. Kinds: "propose" proposes the membership command Type, with
// Body as its JSON; "delete" deletes Vol; "control" changes the config string, mask or reservation
// of Vol, as its owner does for an initiator; "scrub" checks and repairs all of Vol; "snapshot" is
// about its snapshots.
type AdminRequest struct {
	ID   uint64        `json:"id"` // chosen by the driver, comes back in the reply
	From raid.NodeID   `json:"from,omitempty"`
	Kind string        `json:"kind"`
	Type string        `json:"type,omitempty"`
	Body []byte        `json:"body,omitempty"`
	Vol  raid.VolumeID `json:"vol,omitempty"`

	Control *aoe.ControlRequest `json:"control,omitempty"` // the node fills in Src, Tag and Digest

	Snapshot *SnapshotRequest `json:"snapshot,omitempty"`
	Group    *groups.Request  `json:"group,omitempty"`

	// DryRun runs the checks of a deletion or of a request about snapshots, and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// AfterClones makes the dry run of a deletion assume that the volume's clones are gone.
	AfterClones bool `json:"after_clones,omitempty"`
	// DeleteMode says how a deletion treats the trash. It needs membership.CapTrash.
	DeleteMode membership.DeleteMode `json:"delete_mode,omitempty"`

	// Index is where in Raft's log an attach or detach has applied. Only nodes set it, and only
	// they send the kind "fence", which waits for that.
	Index uint64 `json:"index,omitempty"`

	// Patient lets the request outlast its timeout while a saturated cluster makes progress.
	Patient bool `json:"-"`

	Call    uint64          `json:"-"` // the driver's ID; between nodes, ID is unique among all processes
	Command membership.Body `json:"-"` // what Type and Body say, once Parse was called; only these two travel
}

// Parse sets Command. It does nothing if that is set, or for other kinds of requests.
func (r *AdminRequest) Parse() (err error) {
	if r.Kind == "propose" && r.Command == nil {
		r.Command, err = membership.ParseCommand(r.Type, r.Body)
	}
	return err
}

// AdminReply ends an AdminRequest. Err is written for an operator, and empty on success.
type AdminReply struct {
	ID     uint64        `json:"id"`
	Err    string        `json:"err,omitempty"`
	Code   refusal.Code  `json:"code,omitempty"` // of Err; older nodes leave it out
	Node   raid.NodeID   `json:"node,omitempty"`
	Disk   raid.DiskID   `json:"disk,omitempty"`
	Gen    uint64        `json:"gen,omitempty"`
	Volume raid.VolumeID `json:"volume,omitempty"`
	// By how many bytes this request makes the volume grow; 0: the same was requested before. Older
	// nodes leave it out.
	Grows *uint64 `json:"grows,omitempty"`

	Snapshots *SnapshotReply `json:"snapshots,omitempty"`
	Rewind    *RewindPlan    `json:"rewind,omitempty"`

	// Set is the new set of a KindGroup request, or the undo set of its rollback.
	Set *membership.Set `json:"set,omitempty"`
	// Applied is a Raft index. The node that the operator has asked passes the reply on only when
	// it has applied that much, so that the operator's next request sees the outcome.
	Applied uint64 `json:"applied,omitempty"`
}

// Failed returns the reply to a request that has ended with an error.
func Failed(err error) AdminReply { return AdminReply{Err: err.Error(), Code: refusal.CodeOf(err)} }

// Failure returns the error of a reply with its code, or nil on success.
func (r *AdminReply) Failure() error {
	if r.Err == "" {
		return nil
	}
	return refusal.WithCode(r.Code, errors.New(r.Err))
}
