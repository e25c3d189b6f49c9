package owner

import "clade/raid"

// All shards of a mirror (k = 1) hold the same data, so a read can use the nearest one. While that
// disk is slow or saturated, reads go to the shard with the data role instead. That role rotates by
// region, which spreads the reads evenly over the disks.

// Distance says how far a disk is from the owner's node.
type Distance uint8

// The distances, nearest first.
const (
	SameNode Distance = iota
	SameMachine
	SameRack
	Remote
)

const (
	// A disk whose reads take this long on average gains more from sharing its load than the
	// network costs. Random reads of a hard disk always do.
	slowReadNs = 5 * ms
	slowForNs  = second // then the disk is tried again, even if it has had no read since
)

// readLatency is the moving average of a disk's reads.
type readLatency struct {
	averageNs   int64
	slowUntilNs int64
}

func (l *readLatency) add(nowNs, tookNs int64) {
	l.averageNs += (tookNs - l.averageNs) / 16
	l.slowUntilNs = 0
	if l.averageNs >= slowReadNs {
		l.slowUntilNs = nowNs + slowForNs
	}
}

// dataRole is the set with only the data role of a mirror.
const dataRole raid.Roles = 1

// nearestCopy returns the role from which to read a block of a mirror whose data role is usable.
func (l *reader) nearestCopy(key raid.RowKey, bad raid.Roles) (nearest int) {
	distance := l.shards.disk(key, 0).distance
	for role := 1; role < l.shards.geo.Layout.Width(); role++ {
		x := l.shards.disk(key, role)
		if x.distance < distance && l.now >= x.latency.slowUntilNs && !bad.Has(role) && l.answers(x) {
			nearest, distance = role, x.distance
		}
	}
	return nearest
}
