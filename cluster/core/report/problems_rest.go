package report

import (
	"fmt"
	"strings"

	"clade/raid"
)

// SiteOffKey is the key of the problem that says that the whole site is switched off.
const SiteOffKey = "site-off"

// RestKey is the key of the problem that says that a volume is switched off, and others are not.
func RestKey(id raid.VolumeID) string { return fmt.Sprintf("volume-%d-off", id) }

// restProblems reports what is switched off. If that is the whole site, everything else follows
// from it: nodes may be missing, and no volume is served.
func (w *View) restProblems(out *Status) (site bool) {
	if !w.State.SiteOff() {
		for _, v := range w.State.Volumes {
			if v.Resting() {
				at := w.State.Address(v.Slot)
				out.add(RestKey(v.Data.ID), "to switch all volumes on: clade site on", "volume %s (%s) is switched off",
					at, v.Name).among("volumes are switched off", at)
			}
		}
		return false
	}
	var missing []string
	for i := range out.Nodes {
		if x := &out.Nodes[i]; x.State != "up" {
			missing = append(missing, x.Name)
		}
	}
	do, what := "to let hosts use the volumes again: clade site on", "the site is switched off, so no volume is served"
	if len(missing) > 0 {
		what += "; nodes that are not up: " + strings.Join(missing, ", ")
		do = "switch these machines on, then: clade site on"
	}
	out.add(SiteOffKey, do, "%s", what).urgent().after(RebootNs)
	out.Health = "down"
	return true
}

func (w *View) copyProblems(out *Status) {
	if w.Log.BackupsLate {
		out.add("copies", "the nodes' logs name the disks that refuse them; until that is fixed, keep a backup "+
			"elsewhere: clade state export FILE",
			"too few disks accept metadata backups, so clade recover may miss the latest settings")
	}
}
