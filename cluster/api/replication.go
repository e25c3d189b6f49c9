package api

// Values of Peer.State.
const (
	PeerPairing     = "pairing"     // the invitation has not been redeemed yet
	PeerConnected   = "connected"   // the clusters have been in contact recently
	PeerUnreachable = "unreachable" // they have not
	PeerSuspended   = "suspended"   // this cluster was recovered, and the peer has not been resumed
)

// Peer is another cluster with which this one replicates volumes.
type Peer struct {
	Name          string     `json:"name"`
	State         string     `json:"state" doc:"pairing, connected, unreachable or suspended"`
	Message       string     `json:"message,omitempty" doc:"Why the peer is not connected"`
	Addresses     []string   `json:"addresses" doc:"Where this cluster connects to the peer"`
	CapacityBytes uint64     `json:"capacity_bytes" doc:"Space that the peer's replicas may use in this cluster"`
	UsedBytes     uint64     `json:"used_bytes" doc:"Space that they use, including their recovery points"`
	Slots         *SlotRange `json:"slots,omitempty" doc:"Slots for the peer's replicas. Omitted: it may create none"`
	MBps          float64    `json:"mbps" doc:"Bandwidth limit in 1,000,000 bytes per second; 0 is unlimited"`
	Volumes       []string   `json:"volumes" doc:"Names of the volumes that are replicated to or from the peer"`
	Revoked       bool       `json:"revoked,omitempty" doc:"The peer has removed this cluster from its peers"`
}

// SlotRange is a range of slots, including both ends.
type SlotRange struct {
	First int `json:"first" minimum:"0"`
	Last  int `json:"last" minimum:"0"`
}

// InvitationSpec describes an invitation to create.
type InvitationSpec struct {
	Name          string     `json:"name,omitempty" doc:"Name for the invited peer. Default: its cluster's name"`
	Addresses     []string   `json:"addresses,omitempty" maxItems:"32" doc:"Default: the nodes' own addresses"`
	CapacityBytes uint64     `json:"capacity_bytes,omitempty" doc:"Capacity to suggest in the command"`
	Slots         *SlotRange `json:"slots,omitempty" doc:"Slots to suggest in the command"`
}

// Invitation lets one other cluster become a peer of this one, or one machine become a node.
type Invitation struct {
	ID        string `json:"id" doc:"For revoking it"`
	Token     string `json:"token" doc:"A single-use secret. It cannot be retrieved again"`
	Command   string `json:"command" doc:"The command to run in the other cluster, or on the machine"`
	ExpiresMs int64  `json:"expires_ms"`
}

// PeerSpec redeems an invitation, and says what the inviting cluster may use in this one.
type PeerSpec struct {
	Token         string     `json:"token" maxLength:"8192" doc:"From the other cluster's invitation"`
	Name          string     `json:"name,omitempty" doc:"Default: the name of the other cluster"`
	CapacityBytes uint64     `json:"capacity_bytes,omitempty" doc:"Space for its replicas. Default: none"`
	Slots         *SlotRange `json:"slots,omitempty" doc:"Slots for its replicas. Default: none"`
	MBps          float64    `json:"mbps,omitempty" minimum:"0" doc:"Bandwidth limit. Default: unlimited"`
}

// PeerUpdate lists changes to a peer. Omitted properties keep their values.
type PeerUpdate struct {
	CapacityBytes *uint64    `json:"capacity_bytes,omitempty"`
	Slots         *SlotRange `json:"slots,omitempty"`
	MBps          *float64   `json:"mbps,omitempty" minimum:"0" doc:"0 removes the limit"`
	Addresses     []string   `json:"addresses,omitempty" maxItems:"32"`
}

// Values of Replication.Role.
const (
	RolePrimary = "primary" // hosts use the volume, and the peer pulls its recovery points
	RoleReplica = "replica" // the volume receives recovery points, and admits no host
)

// Values of Replication.State. The last five need an operator.
const (
	ReplicationStarting    = "starting"     // the replica is being created
	ReplicationIdle        = "idle"         // the newest point has arrived
	ReplicationSending     = "sending"      // a point is in transit from this volume
	ReplicationReceiving   = "receiving"    // a point is in transit to this volume
	ReplicationUnreachable = "unreachable"  // there is no contact with the peer
	ReplicationDemoted     = "demoted"      // both sides are replicas, and one has to be promoted
	ReplicationStalled     = "stalled"      // see Replication.Message
	ReplicationStopped     = "stopped"      // the link has ended, here or at the peer
	ReplicationNeedsResync = "needs_resync" // the replica is damaged, or has no usable common point
	ReplicationSplitBrain  = "split_brain"  // both sides are primaries
)

// Values of Replication.Membership, for a volume that was added to a replicated group.
const (
	MemberJoining = "joining" // no complete recovery point contains it yet
	MemberLeft    = "left"    // it is no longer a member on the other side
)

// Replication is a volume's side of a replication link, or the sum of these for a group. That has
// Group, and no Volume, Address or Link.
type Replication struct {
	Volume     string `json:"volume" doc:"The volume's name"`
	Address    string `json:"address" doc:"Its AoE address, such as e7.1"`
	Link       string `json:"link,omitempty" doc:"Identifies the link. It is the same in both clusters"`
	Role       string `json:"role" doc:"primary or replica"`
	Peer       string `json:"peer" doc:"Empty if the peer has been removed"`
	PeerVolume string `json:"peer_volume,omitempty" doc:"AoE address of the other side, once it is known"`
	PeerName   string `json:"peer_name,omitempty" doc:"On a replica: the name of its primary, once it is known"`
	PeerLayout string `json:"peer_layout,omitempty" doc:"Layout of the other side, once it is known"`
	Group      string `json:"group,omitempty" doc:"The group with which the volume is replicated, as a whole"`
	PeerGroup  string `json:"peer_group,omitempty" doc:"That group's name on the other side, once it is known"`
	Membership string `json:"membership,omitempty" doc:"joining or left, if the group's new recovery points lack it"`
	Added      bool   `json:"added,omitempty" doc:"It was added to a replicated group, so older points lack it"`
	State      string `json:"state" doc:"Such as idle, sending, receiving, unreachable, stalled or split_brain"`
	Message    string `json:"message,omitempty" doc:"Why replication does not proceed"`
	Next       string `json:"next,omitempty" doc:"What to do about it"`

	// LagSeconds is negative if a clock was set back. Until the first point has arrived, it is the
	// time since the start of replication.
	LagSeconds      float64   `json:"lag_seconds" doc:"Age of the newest data that the replica holds"`
	Empty           bool      `json:"empty,omitempty" doc:"No point has arrived yet: a failover would lose all data"`
	Damaged         bool      `json:"damaged,omitempty" doc:"The replica has lost blocks, or differs from the primary"`
	Own             bool      `json:"own,omitempty" doc:"A replica still has its own data from before a resync"`
	AlertSeconds    int64     `json:"alert_seconds" doc:"A greater lag is reported as a problem"`
	IntervalSeconds int64     `json:"interval_seconds" doc:"Time between recovery points"`
	Points          int       `json:"points" doc:"Recovery points on the replica"`
	PointsUnknown   bool      `json:"points_unknown,omitempty" doc:"No replica reports, so points may be wrong"`
	CurrentPoint    string    `json:"current_point,omitempty" doc:"On a replica: the snapshot that it equals"`
	Retention       Retention `json:"retention" doc:"What this side keeps while it is the replica"`
	Transfer        *Transfer `json:"transfer,omitempty" doc:"Present while a point is in transit"`

	// RoleUnconfirmed matters because only the block map records a promotion.
	RoleUnconfirmed bool `json:"role_unconfirmed,omitempty" doc:"The owner does not report, so role may be outdated"`

	Loss string `json:"loss,omitempty" doc:"After a dry run of new settings: the recovery points that they delete"`
}

// Diverged reports whether each side may hold writes that the other lacks.
func (r *Replication) Diverged() bool {
	return r.State == ReplicationSplitBrain || (r.State == ReplicationNeedsResync && !r.Damaged)
}

// Retention says how many recovery points a replica keeps besides the newest one.
type Retention struct {
	Hourly uint16 `json:"hourly" required:"false"`
	Daily  uint16 `json:"daily" required:"false"`
	Weekly uint16 `json:"weekly" required:"false"`
}

// Transfer is the progress of a recovery point that is in transit.
type Transfer struct {
	Full           bool    `json:"full" doc:"It contains the whole volume, not only the changes"`
	DoneBytes      uint64  `json:"done_bytes" doc:"Offset in the volume that it has reached"`
	TotalBytes     uint64  `json:"total_bytes" doc:"Size of the volume"`
	BytesPerSecond float64 `json:"bytes_per_second"`
}

// ReplicationSpec describes the replication of a volume to start.
type ReplicationSpec struct {
	Peer            string     `json:"peer"`
	IntervalSeconds int64      `json:"interval_seconds,omitempty" doc:"10 to 86400. Default: 60"`
	AlertSeconds    int64      `json:"alert_seconds,omitempty" doc:"Default: two intervals plus a minute"`
	Retention       *Retention `json:"retention,omitempty" doc:"For the replica. Default: 24 hourly, 7 daily"`
	Class           string     `json:"class,omitempty" doc:"The replica's disk class. Default: the primary's"`
}

// ReplicationUpdate lists changes to this side of a link. Omitted properties keep their values.
type ReplicationUpdate struct {
	IntervalSeconds *int64  `json:"interval_seconds,omitempty" doc:"10 to 86400"`
	AlertSeconds    *int64  `json:"alert_seconds,omitempty" doc:"0 restores the default"`
	Hourly          *uint16 `json:"hourly,omitempty"`
	Daily           *uint16 `json:"daily,omitempty"`
	Weekly          *uint16 `json:"weekly,omitempty"`

	DryRun bool `json:"dry_run,omitempty" doc:"Only check the request"`
}

// DemoteOptions are the query parameters for a demotion or a resync.
type DemoteOptions struct {
	DryRun bool `query:"dry_run" doc:"Only check the request and describe its effects"`
	Force  bool `query:"force" doc:"Proceed even if a host has the volume open"`
}

// PromoteOptions are the query parameters for a promotion.
type PromoteOptions struct {
	DryRun bool   `query:"dry_run" doc:"Only check the request and describe its effects"`
	Force  bool   `query:"force" doc:"Do not ask the peer. Writes that have not arrived are missing"`
	At     string `query:"at" doc:"With force: the snapshot to promote, instead of the newest point"`

	Before   string `query:"before" doc:"With force: promote the newest point that had arrived by this time or age"`
	Schedule bool   `query:"schedule" doc:"Also schedule snapshots with the replica's retention, if none are"`
}

// SiteSyncOptions are the query parameters for the sync of a site.
type SiteSyncOptions struct {
	TimeoutMs int64 `query:"timeout_ms" minimum:"0" maximum:"31536000000" doc:"Default: wait without a limit"`
}

// SiteResult is the result of a command for everything that is replicated with a peer. Such a
// command continues after a refusal, so the caller has to look at each outcome.
type SiteResult struct {
	DryRun   bool          `json:"dry_run"`
	Outcomes []SiteOutcome `json:"outcomes"`
	Notes    []string      `json:"notes" doc:"Sentences for people about the whole site, and what to do next"`
}

// SiteOutcome is what a command for a site has done with one volume or group. It has either Result,
// Skipped or Error.
type SiteOutcome struct {
	Volume  string  `json:"volume"`
	Address string  `json:"address"`
	Group   string  `json:"group,omitempty" doc:"Instead of volume and address"`
	Result  *Result `json:"result,omitempty"`
	Summary string  `json:"summary,omitempty" doc:"The result in one line, without what the notes say"`
	Skipped string  `json:"skipped,omitempty" doc:"Why the command does not apply"`
	Error   string  `json:"error,omitempty" doc:"Why the command has failed"`
}
