package replication

import (
	"clade/raid/blockmap"
	"clade/raid/clustertime"
)

// Surplus returns a received point that the retention no longer keeps, for blockmap.Keeper.Prune.
//
// A replica's points are pushed out by newer ones, and by nothing else, not even a lack of space
// (R5). A promoted volume receives no newer ones, so its points expire by the clock (R25). That
// time counts from the promotion, because a replica may hold much older points, and an operator who
// recovers from one of them may need the others. If that time is unknown, the points stay.
func Surplus(has *blockmap.Result, clock clustertime.Clock) (gen uint32, ok bool) {
	keep := has.Link.Keep
	switch {
	case has.Link.Role == Replica && grouped(&has.Link):
		return surplusOfMember(has, clock)
	case has.Link.Role == Replica:
		return keep.SurplusPoint(clock, has.Snapshots)
	case has.Link.Role == Standalone && keep.Off(): // earlier releases forgot the retention
		return 0, false
	}
	expired := has.Link.PromotedMs != 0 && clock.Passed(has.Link.PromotedMs, keep.LongestMs())
	if s := Leftover(has); s != nil && (expired || has.Link.Names(s.ID)) {
		return s.Gen, true // one that the link names has been released for space
	}
	return 0, false
}

// Leftover returns the oldest point that a volume received before its promotion, and may delete.
func Leftover(has *blockmap.Result) *blockmap.Snapshot {
	for i := range has.Snapshots {
		if s := &has.Snapshots[i]; leftover(has, s) {
			return s
		}
	}
	return nil
}

func leftover(has *blockmap.Result, s *blockmap.Snapshot) bool {
	return has.Link.Role != Replica && s.Flags&(blockmap.Received|blockmap.Pinned) == blockmap.Received
}
