package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// Side is one of two histories.
type Side struct {
	History string   `json:"history"` // "original" or "restored"
	Nodes   []string `json:"nodes"`   // that are known to have it
}

// Title names the side by its machines. "Original" would suggest that it is the better one.
func (s Side) Title() string { return cmp.Or(strings.Join(s.Nodes, ", "), "the other machines") }

// Machine names a machine on which a recovery would keep this side.
func (s Side) Machine() string {
	switch {
	case len(s.Nodes) == 0:
		return "a machine that has it"
	case strings.HasPrefix(s.Nodes[0], "disk-"): // only a disk has it
		return "the machine with " + s.Nodes[0]
	}
	return s.Nodes[0]
}

// sidesOf returns the kept side, and then the other one.
func sidesOf(d *membership.Divergence, keepsRestored bool) []Side {
	sides := []Side{
		{"original", append([]string{}, d.Original.Nodes...)},
		{"restored", append([]string{}, d.Restored.Nodes...)},
	}
	if keepsRestored {
		slices.Reverse(sides)
	}
	return sides
}

// VolumeSide says what one of two histories has written to a volume since they parted.
type VolumeSide struct {
	Batches     raid.Seq        `json:"batches"`                 // of writes
	Unknown     bool            `json:"unknown,omitempty"`       // it may have written more
	LastWriteMs int64           `json:"last_write_ms,omitempty"` // Unix time, within seconds; 0: unknown
	OrLater     bool            `json:"or_later,omitempty"`      // more writes followed LastWriteMs
	Loss        membership.Loss `json:"loss"`                    // if this history is kept; empty: nothing
}

func volumeSides(x membership.Outcome) []VolumeSide {
	side := func(w membership.SideWrites, loss membership.Loss) VolumeSide {
		return VolumeSide{Batches: w.Batches, Unknown: !w.Known, LastWriteMs: w.LastMs, OrLater: w.OrLater, Loss: loss}
	}
	return []VolumeSide{side(x.Kept, x.Loss), side(x.Other, x.OtherLoss)}
}

// SidesDiffer reports whether the choice of a history matters to the volume.
func (v *Volume) SidesDiffer() bool {
	return slices.ContainsFunc(v.Sides, func(s VolumeSide) bool { return s.Loss != membership.LossNone })
}

func (s VolumeSide) unwritten() bool { return s.Batches == 0 && !s.Unknown }

// SideText describes the writes of the volume's side i, and the result of keeping that side.
func (v *Volume) SideText(i int) string {
	s, other := v.Sides[i], v.Sides[1-i]
	text := fmt.Sprintf("%d batches of writes since the histories parted", s.Batches)
	switch {
	case s.Unknown && s.Batches == 0:
		text = "the amount of writes is unknown"
	case s.Unknown:
		text = "at least " + text
	case s.Batches == 0:
		text = "no writes since the histories parted"
	case s.Batches == 1:
		text = "1 batch of writes since the histories parted"
	}
	if s.LastWriteMs != 0 {
		text += ", the last at about " + blockmap.TimeText(s.LastWriteMs)
	}
	if s.LastWriteMs != 0 && s.OrLater {
		text += " or later"
	}
	result := keepingResults[s.Loss]
	switch {
	case s.Loss == membership.LossOtherWrites && other.unwritten():
		result = "loses no write that was found"
	case s.Loss == membership.LossOwnWrites && s.unwritten():
		result = keepingResults[membership.LossReplaced]
	}
	if result != "" {
		text += ". Keeping this side " + result
	}
	return text
}

var keepingResults = map[membership.Loss]string{
	membership.LossNone:        "loses nothing",
	membership.LossOtherWrites: "discards the writes of the other side",
	membership.LossOwnWrites:   "still discards its writes, because too few disks have them",
	membership.LossReplaced:    "uses the other side's data, because too few disks have its own",
	membership.LossNewer:       "may lose recent writes of either side",
	membership.LossOtherVolume: "deletes the volume",
	membership.LossData:        "loses the volume, because too few disks have its data",
}
