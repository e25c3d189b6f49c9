package owner

import (
	"slices"
	"sort"

	"clade/raid"
	"clade/raid/health"
)

// A request that is late may be lost, or may be waiting in the queue of a busy disk or link. In the
// second case a timeout does harm: the disk executes the request anyway, and a reconstruction or a
// resync adds to the load. So requests time out only if the queue ahead of them does not move. All
// owners of a node share what they see of each disk's queue.

const (
	// Replies that have taken less than queuedNs show that a disk has capacity to spare.
	queuedNs = 100 * ms
	// queueGrainNs is the precision with which queues are followed.
	queueGrainNs = 10 * ms
	// overtakenNs is how long a Read may remain after the device has answered a later one.
	overtakenNs = second
)

// diskQueue is what a node's owners have seen of one disk's replies.
type diskQueue struct {
	// The recent replies that had been queued. Both times ascend, because a reply says nothing new
	// once an earlier request has been answered after it.
	late []lateReply

	deviceNs int64       // the last reply to a Read that came from the device
	gaps     health.Peak // the pauses before such replies

	writes      health.Peak
	lateUntilNs int64

	health        raid.DiskHealth
	healthUntilNs int64
}

type lateReply struct{ sentNs, answeredNs int64 }

// diskQueues has the queues of all disks that a node's owners use.
type diskQueues map[raid.DiskID]*diskQueue

func (l *diskQueues) of(id raid.DiskID) *diskQueue {
	if *l == nil {
		*l = diskQueues{}
	}
	if (*l)[id] == nil {
		(*l)[id] = &diskQueue{}
	}
	return (*l)[id]
}

// after returns the index of the first late reply whose request was sent after sentNs.
func (q *diskQueue) after(sentNs int64) int {
	return sort.Search(len(q.late), func(i int) bool { return q.late[i].sentNs > sentNs })
}

// answered takes the successful reply to any request.
func (q *diskQueue) answered(sentNs, nowNs int64) {
	if nowNs-sentNs < queuedNs {
		return
	}
	q.late = q.late[:q.after(sentNs-1)]
	for len(q.late) > 0 && nowNs-q.late[0].answeredNs > slackMaxNs {
		q.late = q.late[1:]
	}
	if len(q.late) == 0 || nowNs-q.late[len(q.late)-1].answeredNs >= queueGrainNs {
		q.late = append(q.late, lateReply{sentNs, nowNs})
	}
}

// movedNs returns when the disk last answered a request that was ahead of one sent at sentNs, or
// sentNs if that is later. Only finitely many were ahead, so no request waits forever.
func (q *diskQueue) movedNs(sentNs int64) int64 {
	if q == nil {
		return sentNs
	}
	if i := q.after(sentNs); i > 0 {
		return max(sentNs, q.late[i-1].answeredNs)
	}
	return sentNs
}

// delayed reports whether a request that was answered after sinceNs had to wait for at least ns.
func (q *diskQueue) delayed(ns, sinceNs int64) bool {
	for _, r := range slices.Backward(q.late) {
		if r.answeredNs < sinceNs || r.answeredNs-r.sentNs >= ns {
			return r.answeredNs >= sinceNs
		}
	}
	return false
}

// busy reports whether requests have recently had to wait for the disk.
func (q *diskQueue) busy(nowNs int64) bool {
	return len(q.late) > 0 && nowNs-q.late[len(q.late)-1].answeredNs < second
}

// acknowledged takes the acknowledgement of a record.
func (q *diskQueue) acknowledged(sentNs int64, t *clock) {
	q.answered(sentNs, t.now)
	q.writes.Add(t.now-max(sentNs, t.wokeNs), t.now)
}

// recentWriteNs returns how long the disk has recently taken for a write. On a saturated disk that
// varies widely, with the size of the group that a record happens to wait for.
func (q *diskQueue) recentWriteNs(nowNs int64) int64 {
	if q == nil {
		return 0
	}
	return q.writes.At(nowNs)
}

// lateForAnyVolume reports whether some owner has just found a write to the disk overdue.
func (q *diskQueue) lateForAnyVolume(nowNs int64) bool { return q != nil && nowNs < q.lateUntilNs }

// deviceAnswered takes a reply to a Read that came from the device.
func (q *diskQueue) deviceAnswered(sentNs, nowNs int64) {
	q.gaps.Add(nowNs-max(sentNs, q.deviceNs), nowNs)
	q.deviceNs = nowNs
}

// noteRead takes the reply to a Read. out is nil if the Read was abandoned.
func (d *drive) noteRead(out *readOut, r *raid.DiskReply, nowNs int64) {
	sentNs := nowNs - queuedNs
	if out != nil {
		sentNs = out.sentNs
	} else if d.abandonedNs > nowNs-slackMaxNs {
		sentNs = d.abandonedNs
	}
	if r.Err == "" {
		d.queue.answered(sentNs, nowNs)
	}
	if r.Seq == raid.ReadFromDevice {
		d.queue.deviceAnswered(sentNs, nowNs)
		d.newestRead = max(d.newestRead, r.ID)
	}
}

// advances reports whether a late Read waits in a queue that moves. Volumes take turns on a disk,
// so later Reads of other volumes count too. A busy disk answers in bursts, between its writes.
func (o *Owner) advances(out *readOut) bool {
	d := &out.x.drive
	if out.overtakenNs == 0 && out.id < d.newestRead {
		out.overtakenNs = o.now
	}
	silenceNs := min(max(slackFactor*d.queue.gaps.At(o.now), o.cfg.ReadTimeoutNs), o.cfg.AckTimeoutNs)
	if out.overtakenNs != 0 && o.now-out.overtakenNs >= max(overtakenNs, silenceNs) {
		return false
	}
	movedNs := d.queue.movedNs(out.sentNs)
	return o.now-max(movedNs, d.queue.deviceNs) < silenceNs && o.now-movedNs < slackMaxNs
}

// othersHaveCapacity reports whether the other disks can take over the new reads of x.
func (o *Owner) othersHaveCapacity(x *disk) bool {
	occupied := func(y *disk) bool {
		return y != x && (!o.reads.answers(y) || y.drive.queue.busy(o.now))
	}
	return o.v.Layout.M > 0 && !slices.ContainsFunc(o.disks, occupied)
}

// delaysRead reports whether a Read should leave its queue even if that moves. Small writes depend
// on Reads, so a disk that fails only on those would otherwise delay writes without limit.
func (o *Owner) delaysRead(out *readOut) bool {
	excessNs := o.now - out.sentNs - slowWaitNs*out.x.drive.patience()
	asSlow := func(y *disk) bool { // equal disks' queues may differ by a factor of two
		return y != out.x && y.drive.queue.delayed(excessNs/2, out.sentNs)
	}
	return excessNs > 0 && !slices.ContainsFunc(o.disks, asSlow) && o.reads.otherSources(out)
}

// advances reports whether the disk's oldest unanswered write waits in a queue that moves.
func (x *disk) advances(t *clock, hangNs int64) bool {
	overdueNs := x.overdueNs(t)
	sentNs := t.now - overdueNs
	movedNs := x.drive.queue.movedNs(sentNs)
	return movedNs > sentNs && t.now-movedNs < hangNs && overdueNs < slackMaxNs
}
