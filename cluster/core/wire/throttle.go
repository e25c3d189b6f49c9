package wire

// Throttle is what a volume's owner reports of the requests that its limit holds back.
type Throttle struct {
	Waiting   int    `json:",omitempty"` // now
	Lately    bool   `json:",omitempty"` // some have waited in the last second
	Delayed   uint64 `json:",omitempty"` // requests that have waited, since the owner's process began
	DelayedNs uint64 `json:",omitempty"` // their total wait
}
