package api

// MigrationSpec says where a volume's data should be. It needs at least one of its properties.
type MigrationSpec struct {
	Layout string   `json:"layout,omitempty" doc:"The new layout, such as 4+2"`
	Class  string   `json:"class,omitempty" doc:"Migrate to the disks of this class. With any, no data moves"`
	Disks  []uint32 `json:"disks,omitempty" maxItems:"2048" doc:"Migrate to these disks, and pin the volume to them"`
}

// Scrub is the verification of a volume's data against its parity. The counts start over when the
// volume fails over to another node, which also ends a requested pass.
type Scrub struct {
	Running          bool   `json:"running" doc:"A requested pass is in progress"`
	Percent          int    `json:"percent" doc:"Progress of that pass"`
	Passes           uint64 `json:"passes" doc:"Requested passes that have completed"`
	CorruptBlocks    uint64 `json:"corrupt_blocks" doc:"Blocks that were unreadable or wrong"`
	UnrepairedBlocks uint64 `json:"unrepaired_blocks" doc:"Those that their disks refused to rewrite"`
	LostRows         uint64 `json:"lost_rows" doc:"Rows of blocks that can be neither read nor rebuilt"`
	SkippedRegions   uint64 `json:"skipped_regions,omitempty" doc:"Not verified, because a disk did not answer"`
}

// OpenInvitation is an invitation that can still be redeemed, without its secret.
type OpenInvitation struct {
	ID        string `json:"id"`
	Kind      string `json:"kind" enum:"node,peer"`
	Name      string `json:"name,omitempty" doc:"The name that an invited peer will get"`
	ExpiresMs int64  `json:"expires_ms"`
}
