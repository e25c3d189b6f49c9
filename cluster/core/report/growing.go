package report

import (
	"fmt"

	"clade/cluster/core/wire"
	"clade/membership"
)

// growing says what a growing volume waits for, and whether an operator has to act (held). r is the
// owner's report, nil if there is none.
func (w *View) growing(v *membership.Volume, r *wire.VolumeReport) (text string, held bool) {
	for i := range w.Heard {
		h := &w.Heard[i]
		if h.Said == nil || w.NowNs-h.AtNs >= NodeDownNs {
			continue
		}
		for _, r := range h.Said.NoSpace {
			if r.Vol == v.Data.ID {
				return r.Why, true
			}
		}
	}
	missing := v.Waits()
	why := "must allocate space first"
	needed := missing
	if len(missing) == 0 && !v.GrowsOn(w.Reach.And(w.State.Working())) {
		needed, why = v.Growth.Disks, "the new part needs it"
	}
	for _, d := range needed {
		if row := w.State.Disk(d); row != nil {
			if state := w.DiskState(row); state != "ok" {
				return fmt.Sprintf("disk %d is %s, and %s", d, state, why), true
			}
		}
	}
	switch {
	case len(missing) > 0:
		return missing.Text() + " must allocate space first", false
	case r != nil && r.Suspended != "":
		return "waits until the volume is no longer suspended", true
	case r != nil && len(r.Resync) > 0:
		return fmt.Sprintf("waits until disk %d is resynced", r.Resync[0].Disk), false
	}
	return "waits for the volume's owner", false
}
