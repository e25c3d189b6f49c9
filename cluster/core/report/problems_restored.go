package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid"
	"clade/raid/blockmap"
)

// WentBack describes a volume that is not served because some of its disks went back in time.
type WentBack struct {
	Disks   raid.DiskSet `json:"disks"`             // hold the older data
	Awaited raid.DiskSet `json:"awaited,omitempty"` // are in sync, but unavailable
	// Fork is set if the volume has already been served from the older data.
	Fork raid.Fork `json:"fork,omitzero"`
	// AtMs is a Unix time, or 0. After a fork, the older data is from about then. Otherwise the
	// disks lack writes that were acknowledged before then.
	AtMs       int64      `json:"at_ms,omitempty"`
	LastActive raid.Epoch `json:"last_active"`
	// RestoredMs is about the Unix time of the last write to a fork's older data, or 0.
	RestoredMs int64 `json:"restored_ms,omitempty"`
}

// Forked reports whether the volume's disks hold two histories.
func (b *WentBack) Forked() bool { return b.Fork != raid.Fork{} }

// wentBack returns nil unless a volume has a fork, or disks that are behind. r is the report of its
// owner, or nil.
func (w *View) wentBack(d *raid.Volume, behind raid.DiskSet, r *wire.VolumeReport) *WentBack {
	fork := d.Fork
	if r != nil {
		fork = cmp.Or(fork, r.Fork)
	}
	if fork.Disk == 0 && len(behind) == 0 {
		return nil
	}
	out := &WentBack{Fork: fork, LastActive: d.LastActive}
	if !out.Forked() {
		out.Disks = behind
		out.Awaited = d.InSync().Minus(behind).Minus(w.Working())
		out.AtMs = w.State.Floor(d.ID).AtMs
		return out
	}
	out.Disks = d.InSync().Without(fork.Disk)
	if m := d.Member(fork.Disk); m != nil {
		out.AtMs = m.FloorMs
	}
	shared, _ := raid.EndOf(d.Hist, fork.Epoch)
	if floor := w.State.Floor(d.ID); floor.Epoch > fork.Epoch && floor.Seq > shared {
		out.RestoredMs = floor.AtMs
	}
	return out
}

// Located names disks with their nodes: "disks 2 and 3 (n2, n3)".
func (s *Status) Located(disks raid.DiskSet) string {
	var nodes []string
	for i := range s.Disks {
		if d := &s.Disks[i]; disks.Has(d.ID) && d.NodeName != "" && !slices.Contains(nodes, d.NodeName) {
			nodes = append(nodes, d.NodeName)
		}
	}
	if len(nodes) == 0 {
		return disks.Text()
	}
	return fmt.Sprintf("%s (%s)", disks.Text(), strings.Join(nodes, ", "))
}

// WentBackText says which disks and machines went back, and to about when.
func (s *Status) WentBackText(b *WentBack) string {
	state := "an older state"
	switch {
	case b.AtMs != 0 && b.Forked():
		state = "the data of about " + blockmap.TimeText(b.AtMs)
	case b.AtMs != 0:
		state = "an older state than that of about " + blockmap.TimeText(b.AtMs)
	}
	text := fmt.Sprintf("%s went back to %s, %s", s.Located(b.Disks), state, wentBackCauses)
	if b.Forked() {
		text += fmt.Sprintf("; %s has newer writes, but hosts may also have written to the older data since",
			s.Located(raid.DiskSet{b.Fork.Disk}))
	}
	return text
}

// wentBackProblems groups the volumes whose disks are in the same situation, under the time that is
// closest to that of the images.
func (s *Status) wentBackProblems(volumes []*VolumeStatus) {
	situation := func(b *WentBack) string { return fmt.Sprint(b.Disks, b.Awaited, b.Fork.Disk) }
	closest := map[string]*WentBack{}
	for _, v := range volumes {
		if key := situation(v.WentBack); v.WentBack.datesBetterThan(closest[key]) {
			closest[key] = v.WentBack
		}
	}
	needsOldData := func(v *VolumeStatus) bool { return !v.WentBack.Forked() && len(v.WentBack.Awaited) == 0 }
	first := slices.IndexFunc(volumes, needsOldData)
	several := slices.ContainsFunc(volumes[first+1:], needsOldData)
	for _, v := range volumes {
		kind := "volumes are not served (" + s.WentBackText(closest[situation(v.WentBack)]) + ")"
		if several && needsOldData(v) {
			s.wentBackProblemFor(v, true).among(kind, v.Address)
		} else {
			s.wentBackProblem(v).among(kind, v.Address)
		}
	}
}

// datesBetterThan compares volumes in the same situation. After a fork, AtMs precedes the image.
func (b *WentBack) datesBetterThan(other *WentBack) bool {
	switch {
	case other == nil || other.AtMs == 0:
		return true
	case b.Forked():
		return b.AtMs > other.AtMs
	}
	return b.AtMs != 0 && b.AtMs < other.AtMs
}

const undoRestore = "put the current disks back, or restore all machines from images of the same moment"

func (s *Status) wentBackProblem(v *VolumeStatus) *Problem { return s.wentBackProblemFor(v, false) }

// wentBackProblemFor advises one command for all such volumes if withOthers is set.
func (s *Status) wentBackProblemFor(v *VolumeStatus, withOthers bool) *Problem {
	b := v.WentBack
	force := func(flag string) string {
		if withOthers {
			return refusal.Command("volume", "force", "--all", flag)
		}
		return refusal.Command("volume", "force", v.Address, flag)
	}
	do := undoRestore
	fallback := "the newer data is lost permanently, as after a power cut, to continue with the older data: " +
		force("--old-data")
	switch {
	case v.Forcing != nil && v.Forcing.Rewinding:
		do, fallback = "nothing, if its disks are available: the volume is being rewound", ""
	case b.Forked():
		do, fallback = "compare the two histories, and keep one: "+force("--dry-run"), ""
	case len(b.Awaited) > 0:
		do = fmt.Sprintf("bring back %s: the volume waits for the current data", s.Located(b.Awaited))
	}
	return s.add(volumeKey(v.ID), do, "volume %s is not served: %s", v.Title(), s.WentBackText(b)).
		OrIf(fallback).urgent()
}
