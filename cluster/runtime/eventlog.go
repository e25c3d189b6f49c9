package runtime

import (
	"log/slog"

	"clade/cluster"
	"clade/raid"
)

var eventMessages = map[cluster.EventKind]string{
	cluster.EventBooted:    "lease term started",
	cluster.EventTermEnded: "lease term revoked by the other nodes",
	cluster.EventLease:     "lease state changed",
	cluster.EventLeader:    "leader elected",
	cluster.EventTakeover:  "taking over volume",
	cluster.EventVolume:    "volume event",
	cluster.EventRaft:      "Raft event",
	cluster.EventDecision:  "leader decision",
	cluster.EventDropped:   "invalid input dropped",
	cluster.EventDisk:      "disk state changed",
	cluster.EventRefused:   "node refused by the cluster",
	cluster.EventRival:     "shelf conflict on the SAN",
	cluster.EventOperator:  "operator command",
}

var volumeMessages = map[raid.OwnerEventKind]string{
	raid.EventActive:     "volume active",
	raid.EventDead:       "volume inactive on this node",
	raid.EventDropped:    "volume degraded",
	raid.EventRejoin:     "resync started",
	raid.EventInSync:     "resync finished",
	raid.EventSuspended:  "volume suspended",
	raid.EventResumed:    "volume resumed",
	raid.EventRepaired:   "blocks repaired",
	raid.EventUnreadable: "unrecoverable read error",
	raid.EventReleased:   "volume released for handoff",
	raid.EventOdd:        "parity mismatch corrected",
	raid.EventScrubbed:   "scrub finished",
	raid.EventBehind:     "disks lack committed writes",
	raid.EventFenced:     "disk fenced by a later epoch",
}

// eventMessage returns the level and the message of an event's log line. The message contains no
// variable part, so that operators can filter and count by it.
func eventMessage(e *cluster.Event) (slog.Level, string) {
	message := eventMessages[e.Kind]
	if m, ok := volumeMessages[e.Owner]; ok {
		message = m
	} else if message == "" {
		message = "cluster event"
	}
	switch {
	case e.Kind == cluster.EventLeader && e.Node == 0:
		return slog.LevelWarn, "cluster has no leader"
	case e.Kind == cluster.EventRefused, e.Kind == cluster.EventRival:
		return slog.LevelError, message
	case e.Kind == cluster.EventTermEnded, e.Bad:
		return slog.LevelWarn, message
	case e.Kind == cluster.EventRaft, e.Kind == cluster.EventDropped:
		return slog.LevelDebug, message
	}
	return slog.LevelInfo, message
}
