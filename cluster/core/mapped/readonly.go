package mapped

import (
	"errors"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/rule"
)

// Stops are the violated invariants that have stopped a volume on this node. While there are any,
// its next owners here are read-only, and its block map does no background work.
type Stops struct {
	Violations []*rule.Violation
	LastNs     int64
}

var errReadOnly = errors.New("it is read-only after an internal error, but its data and its snapshots " +
	"can still be copied; see clade status")

// ReadOnly reports whether the current owner has started after such a stop.
func (v *Volume) ReadOnly() bool { return len(v.Owner.Guard().Earlier) > 0 }

// refuseWrite lets a host wait, because a restart may resume the volume. But it fails the write
// before Linux would abandon the device, and with it the reads.
func (v *Volume) refuseWrite(token uint64) {
	kind := raid.DoneDropped
	if v.node.now-v.Stops.LastNs > fullWaitNs {
		kind = raid.DoneUnreadable
	}
	v.front.Finish(raid.Completion{Token: token, Kind: kind})
}

// onlyReads reports whether a request leaves the volume's blocks unchanged.
func onlyReads(q *wire.SnapshotRequest) bool {
	switch q.Op {
	case wire.SnapshotList, wire.SnapshotShow, wire.SnapshotHide:
		return true
	case wire.SnapshotClone:
		return q.Called() != ""
	case wire.SnapshotTransfer:
		return q.Transfer.Step == wire.StepChanges || q.Transfer.Step == wire.StepRead
	}
	return false
}
