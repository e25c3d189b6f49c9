package api

// Values of Event.Severity, from the lowest to the highest.
const (
	SeverityInfo    = "info"
	SeverityWarning = "warning" // redundancy is reduced, a command has failed, or data was deleted for space
	SeverityError   = "error"   // volumes are stopped, or data is in danger
)

// Values of Event.Kind.
const (
	EventCommand       = "command"        // an operator or a program ran a command
	EventFailover      = "failover"       // Node took a volume over, because FromNode had failed
	EventHandoff       = "handoff"        // FromNode passed a volume on to Node
	EventServing       = "serving"        // the new owner of a volume began to serve it
	EventNodeJoined    = "node_joined"    // a node became a member
	EventNodeRemoved   = "node_removed"   // a node left the cluster
	EventNodeDown      = "node_down"      // a node lost its lease
	EventNodeUp        = "node_up"        // a node started, or got its lease back
	EventLeader        = "leader"         // a node was elected leader
	EventVolumeCreated = "volume_created" // also a clone
	EventVolumeDeleted = "volume_deleted" // with its snapshots
	EventDegraded      = "degraded"       // a volume continues without Disks
	EventInSync        = "in_sync"        // Disks hold all of a volume's data again
	EventMigration     = "migration"      // shards of a volume move to Disks
	EventDeletion      = "deletion"       // Clade automatically deleted snapshots or an unfinished copy
	EventProblem       = "problem"        // a problem of clade status began or ended
	EventVolume        = "volume"         // anything else about a volume, such as a scrub or a repair
	EventDisk          = "disk"           // a disk was added, removed or replaced, or changed its state
	EventShelf         = "shelf"          // a shelf was added, or its number is taken
	EventBackup        = "backup"         // backups began to fail, or continue in a new series
	EventNode          = "node"           // anything else about a node
)

// Values of Event.Outcome.
const (
	OutcomeDone      = "done"
	OutcomeFailed    = "failed"
	OutcomeStarted   = "started"
	OutcomeEnded     = "ended" // a problem no longer exists
	OutcomeCancelled = "cancelled"
)

// Values of Event.By, unless the event is a command, which names its caller.
const (
	ByClade    = "clade"    // the cluster acted automatically, or observed the event
	ByOperator = "operator" // the event is the result of a command, which has an event of its own
)

// Event is an entry in the cluster's history. Names are those that the objects had at the time.
type Event struct {
	ID       string `json:"id" doc:"The same on every node"`
	TimeMs   int64  `json:"time_ms"`
	Severity string `json:"severity" enum:"info,warning,error"`
	Kind     string `json:"kind" doc:"Such as command, failover, handoff, problem, migration or deletion"`
	EventObjects
	By       string `json:"by" doc:"Who caused it: the caller of a command, operator for its results, or clade"`
	Outcome  string `json:"outcome" enum:"done,failed,started,ended,cancelled"`
	Message  string `json:"message" doc:"One line for people"`
	Reporter string `json:"reporter,omitempty" doc:"The node that observed it, unless all nodes did"`
}

// EventObjects says what an event is about. Fields that do not apply are empty.
type EventObjects struct {
	Volume    string   `json:"volume,omitempty" doc:"The volume's name"`
	VolumeID  uint64   `json:"volume_id,omitempty"`
	Address   string   `json:"address,omitempty" doc:"The volume's address, such as e7.1"`
	Epoch     uint64   `json:"epoch,omitempty" doc:"Of the volume. It increases with every failover and handoff"`
	Node      string   `json:"node,omitempty"`
	FromNode  string   `json:"from_node,omitempty" doc:"The volume's previous owner"`
	Addresses []string `json:"addresses,omitempty" doc:"The volumes that a node owned when it went down"`
	Disks     []uint32 `json:"disks,omitempty"`
	Problem   string   `json:"problem,omitempty" doc:"The problem's key, with @local if only the reporter saw it"`
}

// EventsMax is the highest limit of an EventQuery. A node keeps fewer events than that.
const EventsMax = 200_000

// EventQuery selects events. Empty fields select all.
type EventQuery struct {
	Since    string `query:"since" doc:"An age such as 90m or 7d, an RFC 3339 time, or Unix milliseconds"`
	Volume   string `query:"volume" doc:"A name, an address such as e7.1, or an id as in id:5"`
	Node     string `query:"node"`
	Severity string `query:"severity" enum:"info,warning,error" doc:"The lowest severity"`
	Kind     string `query:"kind" doc:"One kind, or several separated by commas"`

	Limit int    `query:"limit" minimum:"0" maximum:"200000" doc:"How many of the newest events. Default: 1000"`
	After string `query:"after" doc:"The cursor of an earlier response: return the events that have arrived since"`
	Wait  int    `query:"wait" minimum:"0" maximum:"60" doc:"With after: wait up to this many seconds for an event"`
}

// EventList is the response to an EventQuery.
type EventList struct {
	Events []Event `json:"events" doc:"The oldest first"`
	More   bool    `json:"more" doc:"The limit has left out events: older ones, or with after, newer ones"`
	Cursor string  `json:"cursor" doc:"For after. Other nodes accept it too, but may then repeat events"`
}
