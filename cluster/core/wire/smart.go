package wire

// Smart is what smartctl last said about a disk's drive.
type Smart struct {
	Failing     bool   `json:",omitempty"` // the drive predicts its own failure
	WearPercent *int   `json:",omitempty"` // of an SSD's rated endurance; nil: not reported
	Err         string `json:",omitempty"` // why the last query failed
	Lost        bool   `json:",omitempty"` // earlier queries have succeeded
	TooHot      bool   `json:",omitempty"`

	// Defects has the counters of damaged media that are not 0, such as pending_sectors.
	Defects    map[string]uint64 `json:",omitempty"`
	NewDefects uint64            `json:",omitempty"` // by how much they have grown recently
}

// SmartFailing is the Health of a drive that predicts its failure.
const SmartFailing = "failing"

// Health returns passed, failing or unknown.
func (s *Smart) Health() string {
	switch {
	case s.Failing:
		return SmartFailing
	case s.Err != "":
		return "unknown"
	}
	return "passed"
}
