package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// SmartStatus is what smartctl last said about a disk's drive.
type SmartStatus struct {
	Health      string `json:"health"`                 // passed, failing or unknown
	WearPercent *int   `json:"wear_percent,omitempty"` // of an SSD's rated endurance; may exceed 100
	Error       string `json:"error,omitempty"`        // why the last query failed
	Lost        bool   `json:"-"`                      // as in wire.Smart
	TooHot      bool   `json:"too_hot,omitempty"`

	Defects    map[string]uint64 `json:"defects,omitempty"` // see wire.Smart
	NewDefects uint64            `json:"new_defects,omitempty"`
}

// DefectsText lists the counters of damaged media, as in "8 pending sectors".
func (s *SmartStatus) DefectsText() string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(s.Defects)) {
		parts = append(parts, count(s.Defects[kind], strings.TrimSuffix(strings.ReplaceAll(kind, "_", " "), "s")))
	}
	return strings.Join(parts, ", ")
}

// describeDrive fills in the physical drive. note is nil if the disk's node is silent.
func (d *DiskStatus) describeDrive(row *membership.Disk, note *wire.DiskNote) {
	hardware := &row.Hardware
	if note != nil {
		hardware = cmp.Or(note.Hardware, hardware)
		d.WriteLatencyUs, d.Stalls = cmp.Or(note.NowUs, note.UsualUs), note.Stalls
		if s := note.Smart; s != nil {
			d.Smart = &SmartStatus{Health: s.Health(), WearPercent: s.WearPercent, Error: s.Err, Lost: s.Lost,
				TooHot: s.TooHot, Defects: s.Defects, NewDefects: s.NewDefects}
		}
	}
	d.Model, d.Serial, d.StablePath = hardware.Model, hardware.Serial, hardware.StablePath
}

// PredictsFailure reports whether the drive has failed its own SMART health check.
func (d *DiskStatus) PredictsFailure() bool {
	return d.Smart != nil && d.Smart.Health == wire.SmartFailing
}

// wornPercent is the wear from which an SSD is worth a notice.
const wornPercent = 90

// smartProblem reports a drive that still works, but is likely to fail.
func (d *DiskStatus) smartProblem(s *Status) {
	if d.Smart == nil || d.State != "ok" {
		return
	}
	do := s.replaceText(d)
	switch {
	case d.UsedMiB == 0:
		do = fmt.Sprintf("it holds no data, so remove it: clade disk remove %d", d.ID)
	case !d.Emptying:
		do = fmt.Sprintf("migrate its data while it still works: clade disk evacuate %d; if the other disks cannot "+
			"take the data, on node %s: clade disk replace %[1]d PATH", d.ID, d.NodeName)
	}
	if d.Smart.TooHot {
		s.add(DiskKey(d.ID)+"-hot", "check the fans and the airflow of its machine",
			"disk %d (%s) is too hot, and may throttle", d.ID, d.location())
	}
	if d.PredictsFailure() {
		s.add(DiskKey(d.ID)+"-smart", do, "disk %d (%s) predicts its own failure in its SMART health check",
			d.ID, d.location())
	} else if d.Smart.Lost { // many drives never answer, so only a change is a sign of failure
		s.notice(DiskKey(d.ID)+"-unmonitored", "check the disk and its cable: smartctl -a, journalctl -k",
			"disk %d (%s) no longer answers SMART queries: %s", d.ID, d.location(), d.Smart.Error).after(RebootNs)
	} else if n := d.Smart.NewDefects; n > 0 {
		s.notice(DiskKey(d.ID)+"-defects", do, "disk %d (%s) has %s in its SMART data, and now counts %s",
			d.ID, d.location(), count(n, "new defect"), cmp.Or(d.Smart.DefectsText(), "none"))
	} else if wear := d.Smart.WearPercent; wear != nil && *wear >= wornPercent {
		s.notice(DiskKey(d.ID)+"-worn", do, "disk %d (%s) has used %d%% of its rated write endurance",
			d.ID, d.location(), *wear)
	}
}

// serialText follows a disk's path in problems, so that an operator can find the drive.
func (d *DiskStatus) serialText() string {
	if d.Serial == "" {
		return ""
	}
	return ", serial number " + d.Serial
}

// MissingDisks returns the disks that running nodes do not have open, for DiskAttach.Missing.
func (s *Status) MissingDisks() (missing raid.DiskSet) {
	for i := range s.Disks {
		d := &s.Disks[i]
		if ((d.State == "missing" && !d.Opening) || d.State == "failed") && membership.CapDiskSwap.At(s.FeatureLevel) {
			missing = missing.With(d.ID)
		}
	}
	return missing
}
