package report

import (
	"clade/cluster/core/wire"
	"clade/membership"
)

// LimitStatus is a volume's QoS limit, and how much it throttles. The counts are those of the
// present owner, since its process began.
type LimitStatus struct {
	IOPS      uint32  `json:"iops"`       // 0: no limit
	MBps      float64 `json:"mbps"`       // 1,000,000 bytes a second; 0: no limit
	Throttled bool    `json:"throttled"`  // requests have waited for the limit in the last second
	Waiting   int     `json:"waiting"`    // frames that wait now
	Delayed   uint64  `json:"delayed"`    // frames that have waited
	DelayedNs uint64  `json:"delayed_ns"` // their total wait
}

// limitStatus returns the status of a volume's limit, nil if it has none. r is the last report of
// its owner, or nil.
func limitStatus(l membership.Limit, r *wire.VolumeReport) *LimitStatus {
	if l == (membership.Limit{}) {
		return nil
	}
	out := &LimitStatus{IOPS: l.IOPS, MBps: l.MBps}
	if r != nil {
		t := r.Throttle
		out.Throttled, out.Waiting, out.Delayed, out.DelayedNs = t.Lately, t.Waiting, t.Delayed, t.DelayedNs
	}
	return out
}
