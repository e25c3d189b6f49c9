package core

// A request fails after adminTimeoutNs. On a saturated cluster its repetition would fail in the
// same way, so it continues while slow disks or logs make progress and its caller still waits.

// adminPatienceNs ends a request that is stuck while the cluster is saturated by other work.
const adminPatienceNs = 120 * second

// AdminImpatient clears AdminRequest.Patient of the request that the driver has given this ID.
func (n *Node) AdminImpatient(id uint64) {
	for i := range n.admin.open {
		if r := &n.admin.open[i].req; r.From == n.opt.ID && r.Call == id {
			r.Patient = false
		}
	}
}

// expired reports whether a request has to end without an answer.
func (a *adminOpen) expired(n *Node) bool {
	ageNs := n.now - a.atNs
	if ageNs <= adminTimeoutNs {
		return false
	}
	awaited := a.req.Patient
	if a.req.From != n.opt.ID {
		awaited = n.now-a.repeatedNs < 2*adminRetryNs
	}
	lead, _ := n.group.Leader()
	return !awaited || !progressesSlowly(n) || lead == 0 || ageNs > adminPatienceNs
}

// progressesSlowly reports whether disks or the Raft log are working through a queue.
func progressesSlowly(n *Node) bool {
	return n.front.Scheduler().Queueing(n.now) || n.lease.Log.SlowWriteEnded(n.now-adminTimeoutNs/2)
}
