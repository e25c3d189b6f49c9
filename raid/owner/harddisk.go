package owner

import (
	"clade/raid"
	"clade/raid/health"
)

// A healthy hard disk under load answers a write after most of a second, and queues reads for much
// longer. So its timeouts are multiples of those of other disks.
const (
	hardDiskPatience = health.HardDiskFactor
	// congestedPatience applies to reads while a hard disk answers them after their timeout.
	// Rebuilding their blocks from k other disks would multiply the load that has caused the delay.
	congestedPatience = 100
	// seekCost is rangeCost for hard disks.
	seekCost = raid.BlocksPerRegion / 2
)

// drive is what an owner has learnt about the hardware of a disk.
type drive struct {
	hard      bool
	paced     bool // see raid.TraitPaced
	congested bool
	writes    writeLatency
	// Since when the disk has owed credit without an acknowledgement; 0: it does not. One that
	// works repeats its acknowledgement while it withholds credit.
	creditDueNs int64

	queue       *diskQueue
	newestRead  uint64 // id of the latest Read that the device has answered
	abandonedNs int64  // when the last Read that has timed out was sent
}

// hear takes any reply of the disk.
func (d *drive) hear(r *raid.DiskReply, classes *ClassActivity) {
	if r.Kind == raid.RepAck || r.Kind == raid.RepStarted || r.Kind == raid.RepReport {
		d.hard = r.First&raid.TraitHardDisk != 0
		d.paced = r.First&raid.TraitPaced != 0
		d.creditDueNs = 0
		if d.hard && !classes.hardDisks.Has(r.Disk) {
			classes.hardDisks = classes.hardDisks.With(r.Disk)
		}
	}
}

// patience returns the factor for the disk's timeouts.
func (d *drive) patience() int64 {
	if d.hard {
		return hardDiskPatience
	}
	return 1
}

// readPatience returns the factor for the timeout of a host's read.
func (d *drive) readPatience() int64 {
	if d.hard && d.congested {
		return congestedPatience
	}
	return d.patience()
}

// readAnswered takes the Read that the disk has answered; nil if the owner had abandoned it. One
// that was sent after recentNs shows that the disk's queue is short.
func (d *drive) readAnswered(out *readOut, recentNs int64) {
	d.congested = out == nil || (d.congested && out.sentNs < recentNs)
}

// withholdsCredit reports whether writes may be waiting for the disk to release committed
// records. No record is outstanding then, whose timeout would reveal that the disk hangs.
func (x *disk) withholdsCredit() bool {
	return (x.drive.hard || x.drive.paced) && x.takesPart() && x.credit.low() &&
		x.credit.owed[0].seq <= x.chain.commitSent
}

// watchCredit starts or stops the time for which the disk has owed credit.
func (x *disk) watchCredit(nowNs int64) {
	switch {
	case !x.withholdsCredit():
		x.drive.creditDueNs = 0
	case x.drive.creditDueNs == 0:
		x.drive.creditDueNs = nowNs
	}
}
