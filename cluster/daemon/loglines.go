package daemon

import (
	"context"
	"log/slog"

	"clade/cluster/core"
	"clade/membership"
	"clade/raid"
)

var eventMessages = map[core.EventKind]string{
	core.EventBooted:    "lease term started",
	core.EventTermEnded: "lease term revoked by the other nodes",
	core.EventLease:     "lease state changed",
	core.EventLeader:    "leader elected",
	core.EventTakeover:  "taking over volume",
	core.EventVolume:    "volume event",
	core.EventRaft:      "Raft event",
	core.EventDecision:  "leader decision",
	core.EventDropped:   "invalid input dropped",
	core.EventDisk:      "disk state changed",
	core.EventRefused:   "node refused by the cluster",
	core.EventRival:     "shelf conflict on the SAN",
	core.EventOperator:  "operator command",
	core.EventHost:      "NVMe host event",
	core.EventYielded:   "Raft log replaced",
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
	raid.EventLostWrites: "disk lost acknowledged writes",
	raid.EventFenced:     "disk fenced by a later epoch",
}

// logEvent writes an event of the core to the log, with the project's fixed keys.
func logEvent(log *slog.Logger, e *core.Event, at membership.Addresses) {
	args := make([]any, 0, 14)
	if e.Volume != 0 {
		args = append(args, "volume", uint64(e.Volume), "address", at.Text(e.Slot), "slot", e.Slot)
	}
	if e.Epoch != 0 {
		args = append(args, "epoch", uint64(e.Epoch))
	}
	if e.Disk != 0 {
		args = append(args, "disk", uint32(e.Disk))
	}
	if e.Node != 0 {
		args = append(args, "peer", uint64(e.Node))
	}
	if e.Text != "" {
		args = append(args, "detail", e.Text)
	}
	level, text := eventMessage(e)
	log.Log(context.Background(), level, text, args...)
}

// eventMessage returns the level and the message of an event's log line. The message contains no
// variable part, so that operators can filter and count by it.
func eventMessage(e *core.Event) (slog.Level, string) {
	message := eventMessages[e.Kind]
	if m, ok := volumeMessages[e.Owner]; ok {
		message = m
	} else if message == "" {
		message = "cluster event"
	}
	switch {
	case e.Kind == core.EventLeader && e.Node == 0:
		return slog.LevelWarn, "cluster has no leader"
	case e.Kind == core.EventRefused, e.Kind == core.EventRival:
		return slog.LevelError, message
	case e.Kind == core.EventTermEnded, e.Bad:
		return slog.LevelWarn, message
	case e.Kind == core.EventRaft, e.Kind == core.EventDropped:
		return slog.LevelDebug, message
	}
	return slog.LevelInfo, message
}
