package membership

import (
	"fmt"
	"strconv"

	"clade/raid"
)

// The range of QoS limits. Below MinMBps, draining a full queue would exceed the hosts' timeout.
const (
	MaxIOPS = 10_000_000
	MinMBps = 0.1
	MaxMBps = 100_000
)

// Limit is the QoS limit on the combined reads and writes of a volume's hosts. 0 means unlimited.
type Limit struct {
	IOPS uint32  `json:"iops,omitempty"` // requests per second
	MBps float64 `json:"mbps,omitempty"` // 1,000,000 bytes per second
}

// Valid returns an error if a value is out of range.
func (l Limit) Valid() error {
	if l.IOPS > MaxIOPS {
		return fmt.Errorf("iops %d: give 1 to %d, or 0 for no limit: %w", l.IOPS, MaxIOPS, ErrInvalid)
	}
	if inRange := l.MBps >= MinMBps && l.MBps <= MaxMBps; !inRange && l.MBps != 0 {
		return fmt.Errorf("mbps %v: give %v to %d, or 0 for no limit: %w", l.MBps, MinMBps, MaxMBps, ErrInvalid)
	}
	return nil
}

// SetLimit changes a volume's Limit. A nil field leaves its value unchanged.
type SetLimit struct {
	Vol  raid.VolumeID `json:"vol"`
	IOPS *uint32       `json:"iops,omitempty"`
	MBps *float64      `json:"mbps,omitempty"`
}

// CommandType returns the tag on the wire.
func (*SetLimit) CommandType() string { return "limit" }

func (*SetLimit) needs() Capability { return capLimits }

// Text names the volume and the values.
func (c *SetLimit) Text(s *State) string {
	text := "volume limit " + s.VolumeName(c.Vol)
	if c.IOPS != nil {
		text += fmt.Sprintf(" --iops %d", *c.IOPS)
	}
	if c.MBps != nil {
		text += " --mbps " + strconv.FormatFloat(*c.MBps, 'g', -1, 64)
	}
	return text
}

func (c *SetLimit) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	v := s.Volume(c.Vol)
	if v == nil {
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	w := *v
	if c.IOPS != nil {
		w.Limit.IOPS = *c.IOPS
	}
	if c.MBps != nil {
		w.Limit.MBps = *c.MBps
	}
	if err := w.Limit.Valid(); err != nil {
		return Result{Err: err}
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}
