package core

import (
	"fmt"

	"clade/raid"
)

// ownerEventText describes an owner's event for an operator.
func ownerEventText(e raid.OwnerEvent) string {
	switch e.Kind {
	case raid.EventActive:
		return "served here; in sync: " + e.Disks.Text()
	case raid.EventDead:
		return "no longer served here: " + e.Text
	case raid.EventDropped:
		return fmt.Sprintf("continues without disk %d: %s", e.Disk, e.Text)
	case raid.EventRejoin:
		return fmt.Sprintf("disk %d is back: its resync begins", e.Disk)
	case raid.EventInSync:
		return fmt.Sprintf("disk %d is in sync again", e.Disk)
	case raid.EventSuspended:
		return "suspended: " + e.Text
	case raid.EventResumed:
		return "resumed"
	case raid.EventRepaired:
		return fmt.Sprintf("disk %d: rebuilt %s", e.Disk, e.Text)
	case raid.EventUnreadable:
		return "unreadable: " + e.Text
	case raid.EventOdd:
		return "parity was corrected: " + e.Text
	case raid.EventScrubbed:
		return "scrubbed: " + e.Text
	case raid.EventReleased:
		return "released"
	case raid.EventLostWrites:
		return fmt.Sprintf("disk %d has lost acknowledged writes, as in a power cut if it ignores flushes: %s",
			e.Disk, e.Text)
	case raid.EventFenced:
		return fmt.Sprintf("disk %d is fenced for epoch %d", e.Disk, e.Fence)
	}
	return e.Text
}
