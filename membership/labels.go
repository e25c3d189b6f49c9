package membership

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"clade/raid"
)

// The limits of a volume's labels. A value can hold the name of any Kubernetes object.
const (
	MaxLabels          = 8
	MaxLabelValueBytes = 253
)

// LabelSnapshotView marks a temporary clone through which a host reads a snapshot. Backup schedules
// skip it. The cluster interprets no other label.
const LabelSnapshotView = "clade-snapshot-view"

// Labels are what a program records about a volume, such as its Kubernetes claim.
// A command replaces the map and never modifies it.
type Labels map[string]string

// Valid returns an error if there are too many labels, or one is malformed.
func (l Labels) Valid() error {
	if len(l) > MaxLabels {
		return fmt.Errorf("%d labels, at most %d: %w", len(l), MaxLabels, ErrInvalid)
	}
	for _, key := range slices.Sorted(maps.Keys(l)) {
		if !validName(key) {
			return fmt.Errorf("label %.80q: a key has up to %d letters, digits, '-', '_' and '.': %w",
				key, MaxNameBytes, ErrInvalid)
		}
		value := l[key]
		if value == "" || len(value) > MaxLabelValueBytes || !utf8.ValidString(value) ||
			strings.ContainsFunc(value, unicode.IsControl) {
			return fmt.Errorf("label %s: a value has 1 to %d bytes of text: %w", key, MaxLabelValueBytes, ErrInvalid)
		}
	}
	return nil
}

// String lists the labels by key.
func (l Labels) String() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(l)) {
		pairs = append(pairs, fmt.Sprintf("%s=%q", key, l[key]))
	}
	return strings.Join(pairs, " ")
}

// SetLabels sets some labels of a volume and keeps the others. An empty value removes a label.
type SetLabels struct {
	Vol    raid.VolumeID `json:"vol"`
	Labels Labels        `json:"labels"`
}

// CommandType returns the tag on the wire.
func (*SetLabels) CommandType() string { return "labels" }

func (*SetLabels) needs() Capability { return capLabels }

// Text names the volume and the labels.
func (c *SetLabels) Text(s *State) string {
	return "labels of volume " + s.VolumeName(c.Vol) + ": " + c.Labels.String()
}

func (c *SetLabels) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	v := s.Volume(c.Vol)
	if v == nil {
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	w := *v
	w.Labels = Labels{}
	maps.Copy(w.Labels, v.Labels)
	maps.Copy(w.Labels, c.Labels)
	maps.DeleteFunc(w.Labels, func(_, value string) bool { return value == "" })
	if err := w.Labels.Valid(); err != nil {
		return Result{Err: err}
	}
	if len(w.Labels) == 0 {
		w.Labels = nil // as after decoding a snapshot
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}
