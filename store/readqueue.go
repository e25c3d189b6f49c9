package store

import (
	"clade/raid"
	"clade/store/device"
)

// A device serves requests in order of arrival, so journal writes and the reads of quiet volumes
// would wait behind a deep queue of reads. The device therefore gets only as many reads as keep it
// busy. The others wait here, where volumes take turns.

const (
	readDepthMin   = 8
	readDepthStart = 32
	// readSlotBytes is the length above which a read counts as several.
	readSlotBytes = 128 << 10
	// readDelayNs is how long reads may wait in the device's own queue.
	readDelayNs = 20_000_000
	// queuedReadsMax bounds the memory of the queue. Owners read elsewhere what a disk refuses.
	queuedReadsMax = 1 << 16
)

// readDepth adapts the number of reads that the device gets simultaneously.
type readDepth struct {
	limit  int
	bytes  int   // in flight
	baseNs int64 // the device's latency without a queue
}

// ended takes the latency of a read, and reports whether that shows a queue in the device. alone
// says that no other read was ahead of it, and wanted that others wait for a larger depth.
func (d *readDepth) ended(tookNs int64, alone, wanted bool) (congested bool) {
	if alone || tookNs < d.baseNs {
		d.baseNs = tookNs
	}
	congested = tookNs > readDelayNs+d.baseNs*3/2
	if congested {
		d.limit = max(d.limit-2, readDepthMin)
	} else if wanted {
		d.limit = min(d.limit+1, device.AsyncReadsMax)
	}
	return congested
}

// readQueue holds the Reads that the device has not got yet.
type readQueue struct {
	depth readDepth

	resumed  []*raid.ReqRead // have had their turn, but needed checksums first
	byVolume map[raid.VolumeID][]*raid.ReqRead
	turns    []raid.VolumeID // the keys of byVolume, the next one first
	taken    int             // Reads in the current turn
	waiting  int             // Reads in byVolume
}

func (q *readQueue) len() int { return q.waiting + len(q.resumed) }

func (q *readQueue) push(r *raid.ReqRead) {
	if q.byVolume == nil {
		q.byVolume = map[raid.VolumeID][]*raid.ReqRead{}
	}
	list := q.byVolume[r.Vol]
	if len(list) == 0 {
		q.turns = append(q.turns, r.Vol)
	}
	q.byVolume[r.Vol] = append(list, r)
	q.waiting++
}

// pop removes the next waiting Read. A volume's turn lasts for perTurn of them.
func (q *readQueue) pop(perTurn int) *raid.ReqRead {
	vol := q.turns[0]
	list := q.byVolume[vol]
	r := list[0]
	list[0] = nil
	q.byVolume[vol] = list[1:]
	q.waiting--
	q.taken++
	switch {
	case len(list) == 1:
		delete(q.byVolume, vol)
	case q.taken < perTurn:
		return r
	default:
		q.turns = append(q.turns, vol)
	}
	q.turns = q.turns[1:]
	q.taken = 0
	return r
}

// resumeReads executes queued Reads while the device can take more.
func (d *Disk) resumeReads(out []raid.DiskReply) []raid.DiskReply {
	a, q := &d.reads, &d.reads.queue
	perTurn := 1
	if d.vols.hardDisk { // a stream would otherwise need a seek for each Read
		perTurn = hardDiskDepth
	}
	resumed := q.resumed
	q.resumed = nil
	for len(resumed)+q.waiting > 0 && !a.atDepth() {
		var r *raid.ReqRead
		if len(resumed) > 0 {
			r, resumed = resumed[0], resumed[1:]
		} else {
			r = q.pop(perTurn)
		}
		out = d.step(out, r)
		if d.left.waits {
			d.left.waits = false
			a.again = append(a.again, r)
		}
	}
	q.resumed = append(q.resumed, resumed...)
	return out
}
