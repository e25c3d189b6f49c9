package replication

import (
	"fmt"
	"slices"
	"strings"

	"clade/cluster/refusal"
	"clade/raid/blockmap"
)

// State is the outcome of the last exchange of views. It is stored in the head, so every node can
// report it whatever happens to the node that drives the link. The values are part of the format.
type State uint8

// The states. In all but the first, replication does not proceed normally.
const (
	Running        State = iota
	NoPrimary            // both sides are replicas
	SplitBrain           // both are primaries
	NeedsResync          // the primary does not descend from the replica's current point
	PeerGone             // the other side has ended the link, or deleted its volume
	PeerStalled          // the other side is in one of the states from NoSpace on
	PrimarySmaller       // this side has to grow to the replica's size
	ReplicaLarger        // the same, seen from the replica
	NoSpace              // the disks are full
	OverCapacity         // the peer's replicas use all the space that they may
	TableFull            // the volume has too many snapshots
	Exhausted            // it has used up its generations
	LocalReceive         // the primary is in the middle of clade snapshot receive

	PointUnreadable      // the offered point has lost blocks
	ReplicaDamaged       // the replica has lost blocks, or differs from the primary
	ResyncWithoutPrimary // this side was the only primary when it was told to resync
)

// stalls reports whether a side has stopped for a reason that the other cannot see for itself.
func (s State) stalls() bool { return s >= NoSpace && s != ReplicaDamaged }

var causes = map[State]string{
	NoPrimary:      "both sides are replicas",
	SplitBrain:     "both sides are primaries, and their data is diverging",
	NeedsResync:    "the primary does not know the replica's current recovery point",
	PeerGone:       "the other side has stopped replication or deleted its volume",
	PeerStalled:    "the other side cannot continue",
	PrimarySmaller: "the replica is larger than the primary",
	ReplicaLarger:  "the replica is larger than the primary",
	NoSpace:        "there is not enough free space for recovery points",
	OverCapacity:   "the peer's replicas have reached their capacity",
	TableFull:      "the volume has too many snapshots",
	Exhausted:      "the volume has used up its snapshot numbers",
	LocalReceive:   "the volume holds an unfinished snapshot receive",

	PointUnreadable:      "the volume has lost blocks, so its recovery point cannot be sent",
	ReplicaDamaged:       "the replica is damaged: it has lost blocks, or differs from the primary",
	ResyncWithoutPrimary: "a resync has made this volume a replica, although it has the newest data",
}

// Cause says why replication does not proceed. It is empty for Running.
func (s State) Cause() string { return causes[s] }

// Report is what a volume's owner tells the other nodes of its cluster, for status and metrics.
type Report struct {
	Link    ID
	Role    Role
	State   State     `json:",omitempty"`
	Stopped bool      `json:",omitempty"`
	Resync  bool      `json:",omitempty"`
	Damaged bool      `json:",omitempty"`
	Grouped bool      `json:",omitempty"` // it is replicated as the member of a group
	Added   bool      `json:",omitempty"` // to that group, after its replication was started
	Keep    Retention `json:",omitzero"`

	// SyncedMs is when the primary had the contents that the replica has, or when the link started.
	// The lag is the time since then, and so it grows even if everything else stands still.
	SyncedMs   int64
	Complete   bool   `json:",omitempty"` // a point has arrived
	Points     int    `json:",omitempty"` // received ones on this side
	Current    string `json:",omitempty"` // the name of a replica's current point
	Diverged   string `json:",omitempty"` // a snapshot with data that a resync has kept
	PointsLeft uint32 // that the volume can still take or receive in its lifetime

	Sending   bool   `json:",omitempty"` // a point is offered and has not arrived
	Receiving bool   `json:",omitempty"`
	Full      bool   `json:",omitempty"` // the transfer is of the whole volume
	DoneBytes uint64 `json:",omitempty"` // Receiving: the offset that is known to be reached
	SizeBytes uint64 `json:",omitempty"` // of the point in transit; PrimarySmaller: of the replica

	Expendable bool `json:",omitempty"` // a primary has points that it can discard to free space
}

// ReportOf returns nil for a volume that is neither a primary nor a replica.
func ReportOf(has *blockmap.Result) *Report {
	l := &has.Link
	if l.Role == Standalone {
		return nil
	}
	const limit = blockmap.GenerationMax - reservedGenerations
	r := &Report{Link: l.ID, Role: l.Role, State: State(l.State), Stopped: l.Stopped, Resync: l.Resync,
		Keep: Retention{l.Keep.Hourly, l.Keep.Daily, l.Keep.Weekly}, SyncedMs: l.SyncedMs,
		Complete: l.Base != none || l.Current != none, Points: received(has), PointsLeft: limit - min(has.Gen, limit),
		Damaged: l.Damaged, Expendable: len(Expendable(has)) > 0}
	if r.Grouped = grouped(l); r.Grouped {
		r.Complete, r.Added = l.Group.Complete != none, l.Group.Added
	}
	if s := find(has, l.Current); s != nil {
		r.Current = s.Name
	}
	if i := slices.IndexFunc(has.Snapshots, HoldsDivergedData); i >= 0 {
		r.Diverged = has.Snapshots[i].Name
	}
	switch offered := find(has, l.Offered); {
	case r.State == PrimarySmaller:
		r.SizeBytes = l.SizeBytes
	case incoming(has) != none:
		r.Receiving, r.Full, r.DoneBytes, r.SizeBytes = true, l.Full, has.Copying.Done, l.SizeBytes
	case offered != nil && !l.Resync && r.State != PointUnreadable:
		base := find(has, l.Base)
		r.Sending, r.SizeBytes = true, offered.Size
		r.Full = base == nil || base.Salvaged() || l.Base == l.Hints.Unreadable
	}
	return r
}

// DefaultAlertMs returns the lag above which a link with an interval is a problem (R20).
func DefaultAlertMs(intervalMs int64) int64 { return 2*intervalMs + 60_000 }

// RunsOut reports whether the volume's snapshot numbers last less than a year at an interval.
func (r *Report) RunsOut(intervalMs int64) bool {
	const yearMs = 365 * 24 * 3600_000
	return int64(r.PointsLeft)*intervalMs < yearMs
}

// CommandLine returns a clade replication command for a volume, or for its group if that is given.
func CommandLine(verb, volume, group string, flags ...any) string {
	words := []any{"replication", verb, volume}
	if group != "" {
		words = []any{"replication", verb, "--group", group}
	}
	return refusal.Command(append(words, flags...)...)
}

// KeepsSets reports whether the volume is a running replica in a group, whose recovery points only
// the retention deletes: see CheckDeletion. r may be nil.
func (r *Report) KeepsSets() bool { return r != nil && r.Role == Replica && r.Grouped && !r.Stopped }

// NeedsAllPoints reports whether the volume is a running replica that no retention makes smaller:
// it keeps its last recovery point until the next one is complete. r may be nil.
func (r *Report) NeedsAllPoints() bool {
	return r != nil && r.Role == Replica && !r.Stopped && r.Points <= 1 && r.Current != ""
}

// HoldsDivergedData reports whether a resync has kept the snapshot, and hosts have written to it.
func HoldsDivergedData(s blockmap.Snapshot) bool {
	return strings.HasPrefix(s.Name, DivergedPrefix) && s.Blocks > 0
}

// DeleteDivergedLine returns the command that deletes the snapshot that a resync has kept.
func DeleteDivergedLine(volume, group, snapshot string) string {
	if group != "" {
		return refusal.Command("group", "delete-snapshot", group+"@"+snapshot)
	}
	return refusal.Command("snapshot", "delete", volume+"@"+snapshot)
}

// spaceAdvice says how to give replication more space.
func (r *Report) spaceAdvice(volume, group, peer string) string {
	next := "add disks, or delete snapshots or volumes"
	switch {
	case r.NeedsAllPoints():
		next = "add disks, or delete other volumes: a replica needs space for its last recovery point and the " +
			"next one. Or replace it with a new replica: " + DiscardLine(volume, group)
		if group != "" {
			next += " and the other members"
		}
		next += ", then run clade replication start on " + peer
	case r.KeepsSets():
		next = "add disks, delete volumes, or " + FewerPointsLine(volume, group)
	}
	if r.Diverged == "" {
		return next
	}
	return "recover what you need from the contents before the resync, and delete them: " +
		DeleteDivergedLine(volume, group, r.Diverged) + ". Otherwise " + next
}

// FewerPointsLine says how to make a replica delete recovery points.
func FewerPointsLine(volume, group string) string {
	return "lower the retention (" + CommandLine("set", volume, group, "--hourly", "N", "--daily", "N") + ")"
}

// DiscardLine returns the commands that delete a replica.
func DiscardLine(volume, group string) string {
	line := refusal.Command("volume", "delete", volume)
	if group != "" {
		return CommandLine("stop", volume, group) + ", then " + line
	}
	return line
}

// Explain returns why replication does not proceed, and what an operator can do. Both are empty in
// the state Running. volume is the local volume's address, group the name of its replicated group
// or empty, and peer the other cluster's name.
func (r *Report) Explain(volume, group, peer string) (cause, next string) {
	command := func(verb string, flags ...any) string { return CommandLine(verb, volume, group, flags...) }
	resync := command("resync")
	switch r.State {
	case NoPrimary:
		next = "run clade replication promote on the side that is to serve hosts"
	case SplitBrain:
		next = fmt.Sprintf("run clade replication resync on the side whose writes you give up (here: %s); "+
			"its contents are kept as a snapshot", resync)
	case NeedsResync:
		next = resync + " (its contents are kept as a snapshot)"
		if r.Role == Primary {
			next = "run clade replication resync for the replica on " + peer
		}
	case PeerGone:
		next = "for a new replica: " + command("start", "--to", peer) + "; otherwise: " + command("stop")
		if r.Role == Replica {
			next = "to use it: " + command("promote", "--force") + "; otherwise: " + DiscardLine(volume, group)
		}
	case PointUnreadable:
		next = "rewrite or restore that data, and replication continues automatically; to find it: " +
			refusal.Command("volume", "scrub", volume)
	case ReplicaDamaged:
		next = resync
		if r.Role == Primary {
			next = "run clade replication resync for the replica on " + peer
		}
	case ResyncWithoutPrimary:
		next = "to make it primary again, with that data: " + command("promote", "--force")
	case PeerStalled, ReplicaLarger:
		next = "see clade replication status on " + peer
	case PrimarySmaller:
		next = refusal.Command("volume", "grow", volume, "--size", r.SizeBytes)
	case NoSpace:
		next = r.spaceAdvice(volume, group, peer)
	case OverCapacity:
		next = FewerPointsLine(volume, group) + "; or raise the limit: " +
			refusal.Command("peer", "set", peer, "--capacity", "SIZE")
		if !r.Complete {
			return "volume " + volume + " does not fit into the capacity that is left for the peer's replicas",
				"raise the limit: " + refusal.Command("peer", "set", peer, "--capacity", "SIZE") +
					"; or give up this replica: " + DiscardLine(volume, group)
		}
	case TableFull:
		next = "delete some; see " + refusal.Command("snapshot", "list", volume)
		if r.KeepsSets() {
			next = FewerPointsLine(volume, group)
		}
	case Exhausted:
		next = "copy it to a new volume, and replicate that"
	case LocalReceive:
		next = "finish it, or run " + refusal.Command("snapshot", "receive", volume, "--abort")
	}
	return causes[r.State], next
}
