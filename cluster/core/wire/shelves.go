package wire

// ShelvesReport is what a node has heard on the SAN about the cluster's further shelves.
type ShelvesReport struct {
	Rivals   []RivalReport  `json:",omitempty"`
	Searches []SearchReport `json:",omitempty"`
}

// RivalReport is another cluster that uses one of this cluster's shelves.
type RivalReport struct {
	Shelf uint16
	Age   int64 // ns since it was heard
}

// SearchReport is a node's progress in a membership.ShelfSearch.
type SearchReport struct {
	ID       uint64
	QuietNs  int64  // for how long its discoveries have had no answer
	Conflict string `json:",omitempty"` // who else uses the number
}
