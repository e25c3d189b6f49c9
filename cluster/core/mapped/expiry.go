package mapped

import (
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/raid/rule"
)

const (
	// callLifeNs is how long a call may wait: it must not take effect long after its operator has
	// given up.
	callLifeNs = 2 * second

	// diskWaitNs is added for a step of a transfer or of replication that only waits for the disks.
	// Ending it would undo nothing, and each repetition would take as long again.
	diskWaitNs = 8 * second
)

// expired reports whether the call has to end without an answer.
func (c *snapshotCall) expired() bool {
	lateNs := c.node.now - c.untilNs
	awaitsDisks := c.next == nil && !c.closes && !c.m.Blocks.Snapshots.Queued(c.token)
	if awaitsDisks && isCopyStep(c.q) && !rule.Off("SLOW_STEP") {
		return lateNs > diskWaitNs
	}
	return lateNs > 0
}

func isCopyStep(q *wire.SnapshotRequest) bool {
	if q.Op == wire.SnapshotReplicate { // these take a point, and name it in a second commit
		return q.Replication.Op == replication.OpObserve || q.Replication.Op == replication.OpSync
	}
	return q.Op == wire.SnapshotTransfer
}
