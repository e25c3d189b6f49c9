package groups

import (
	"fmt"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// Op is what a Request asks for.
type Op string

// The operations. Everything else about groups is a plain Raft command.
const (
	Take     Op = "take"
	Rollback Op = "rollback"
)

// Request is an operator's request. Nodes repeat it until it is answered, also with the next
// leader, and it takes effect only once.
type Request struct {
	Op Op `json:"op"`

	// These are for Take, which needs either Group or Volumes.
	Group   membership.GroupID `json:"group,omitempty"`
	Volumes []raid.VolumeID    `json:"volumes,omitempty"`
	Name    string             `json:"name,omitempty"`
	Kind    membership.SetKind `json:"kind,omitempty"` // empty: manual

	// These are for Rollback.
	Set   membership.SetID `json:"set,omitzero"`
	Force bool             `json:"force,omitempty"` // although hosts have members open
}

// Check returns what is wrong with the request itself. q may be nil.
func (q *Request) Check(dryRun bool) error {
	switch {
	case q == nil || (q.Op != Take && q.Op != Rollback):
		return fmt.Errorf(`a request about a group needs the "op" take or rollback: %w`, membership.ErrInvalid)
	case q.Op == Rollback:
		return nil
	case dryRun:
		return fmt.Errorf("a group snapshot has no dry run: %w", membership.ErrInvalid)
	case q.Group != 0 && len(q.Volumes) > 0:
		return fmt.Errorf("a group snapshot is of a group or of a list of volumes, not both: %w", membership.ErrInvalid)
	}
	return refusal.WithCode(refusal.Invalid, blockmap.CheckName(q.Name))
}

// Step is what the coordinator asks of a member's owner. The values are part of the format.
type Step uint8

// The steps. An owner that cannot take a step yet does not answer, and is asked again.
const (
	Prepare Step = iota + 1 // report when a cut would need no disk or Raft write
	Cut                     // take the snapshot in memory, hold further writes, and report immediately
	Release                 // end the hold, and report when the snapshot is sealed
	Check                   // report whether the volume can be rolled back to the set
)

// Order is a message from the coordinator to the owner of one member.
type Order struct {
	Step    Step
	Set     membership.SetID
	Attempt membership.Nonce
	Vol     raid.VolumeID
	Epoch   raid.Epoch // an owner of another epoch ignores the order
	Force   bool       // Check: although hosts have the volume open
}

// Report answers an Order.
type Report struct {
	Order Order
	Err   string
	Code  refusal.Code // of Err

	// These answer Release.
	SizeBytes uint64
	PauseNs   int64
}

// Answer returns the report on an order that has ended with err, which may be nil.
func (o Order) Answer(err error) Report {
	if err == nil {
		return Report{Order: o}
	}
	return Report{Order: o, Err: err.Error(), Code: refusal.CodeOf(err)}
}
