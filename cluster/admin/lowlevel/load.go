package lowlevel

// The routes of the history, besides PathLoad. PathTop takes a period as "since_ms" and "until_ms".
const (
	PathTop    = "/v1/load/top"
	PathTrends = "/v1/load/trends"
)

// Top is the response of PathTop. Its rates are means over the recorded time.
type Top struct {
	SinceMs         int64       `json:"since_ms"`
	UntilMs         int64       `json:"until_ms"`
	RecordedSeconds float64     `json:"recorded_seconds"`
	Gaps            []Gap       `json:"gaps"`
	Volumes         []TopVolume `json:"volumes"` // those with I/O, the busiest first
	Disks           []TopDisk   `json:"disks"`   // those with I/O, the slowest first
}

// Gap is a time of which the node has no records.
type Gap struct {
	SinceMs int64 `json:"since_ms"`
	UntilMs int64 `json:"until_ms"`
}

// TopVolume is the I/O of a volume in a period.
type TopVolume struct {
	ID      uint32 `json:"id"`
	Address string `json:"address"`
	Name    string `json:"name"`
	Deleted bool   `json:"deleted,omitempty"`

	ReadIOPS            float64 `json:"read_iops"`
	WriteIOPS           float64 `json:"write_iops"`
	ReadBytesPerSecond  float64 `json:"read_bytes_per_second"`
	WriteBytesPerSecond float64 `json:"write_bytes_per_second"`
	ReadLatencyNs       int64   `json:"read_latency_ns"`
	WriteLatencyNs      int64   `json:"write_latency_ns"`

	PeakIOPS float64 `json:"peak_iops"` // of the busiest minute, hour or day
	PeakMs   int64   `json:"peak_ms"`   // when that began
}

// TopDisk is the I/O of a disk in a period, including background work.
type TopDisk struct {
	ID             uint32  `json:"id"`
	Node           string  `json:"node_name"` // empty: the disk has been removed
	Path           string  `json:"path"`
	IOPS           float64 `json:"iops"`
	BytesPerSecond float64 `json:"bytes_per_second"`
	ReadLatencyNs  int64   `json:"read_latency_ns"`  // of reads that waited for the device
	WriteLatencyNs int64   `json:"write_latency_ns"` // of durable writes
	PeakLatencyNs  int64   `json:"peak_latency_ns"`  // of the slowest minute, hour or day
	PeakMs         int64   `json:"peak_ms"`          // when that began
}

// Trend is the growth of the allocated space. PathTrends returns one for each class, or one for the
// cluster if it has only one class.
type Trend struct {
	Class       string   `json:"class,omitempty"`
	Days        int      `json:"days"`                    // of the last seven that were recorded
	BytesPerDay *float64 `json:"bytes_per_day,omitempty"` // their median; missing: fewer than three days
	FullInDays  *float64 `json:"full_in_days,omitempty"`  // missing: not within a month
}
