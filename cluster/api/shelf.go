package api

// The states of a Shelf. Only an active shelf gets new volumes.
const (
	ShelfClaiming = "claiming" // the nodes search the SAN for other users of the number
	ShelfRejected = "rejected" // they found one
	ShelfActive   = "active"
	ShelfConflict = "conflict" // another target or cluster has begun to use the number
	ShelfRetired  = "retired"
)

// Shelf is an AoE shelf of the cluster, which has addresses for 255 volumes.
type Shelf struct {
	Number  int        `json:"shelf" doc:"The AoE major address"`
	Slots   *SlotRange `json:"slots,omitempty" doc:"Omitted until the cluster has claimed the shelf"`
	Used    int        `json:"used" doc:"Volumes and exported snapshots"`
	State   string     `json:"state" enum:"claiming,rejected,active,conflict,retired"`
	Message string     `json:"message,omitempty" doc:"Who else uses the number"`
}

// ShelfSpec asks for a further shelf.
type ShelfSpec struct {
	Number *int `json:"shelf,omitempty" doc:"0 to 65534, except 4095. Default: a random number from 16384 up"`
	NoWait bool `json:"no_wait,omitempty" doc:"Respond as soon as the search has begun"`
}
