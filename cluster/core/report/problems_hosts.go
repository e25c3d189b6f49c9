package report

import (
	"fmt"
	"strings"

	"clade/aoe"
)

// hostProblems reports hosts whose ports lose large frames, those that have a deleted volume open,
// those that a mask excludes, and those that would lose data at the next long stall.
func (w *View) hostProblems(out *Status) {
	for i := range w.Volumes {
		slot, title := w.State.Volumes[i].Slot, out.Volumes[i].Title
		if v := &out.Volumes[i]; len(v.NVMe) > 0 && v.ExcludesNVMe() != "" {
			out.notice(fmt.Sprintf("volume-%d-excludes-nvme", v.ID),
				excludedNVMeAdvice(v),
				"%s cannot use %s: %s", strings.Join(v.NVMeHosts(), ", "), title(), v.ExcludesNVMe())
		}
		for _, c := range w.Volumes[i].Narrow {
			out.notice(fmt.Sprintf("client-%s-%d", c.MAC, c.Path),
				fmt.Sprintf("on that host and its switch port, set the MTU to at least %d",
					aoe.MTUFor(out.SectorCount)),
				"host %s seems to receive no large frames on SAN path %d: "+
					"it reads the same data of %s again and again", c.MAC, c.Path, title())
		}
		for _, mac := range w.Volumes[i].Former {
			if w.State.Volumes[i].Rollbacks() > 0 {
				out.notice(fmt.Sprintf("client-%s-former-%d", mac, slot),
					"unmount it there, or stop the program that serves it; then mount it again",
					"host %s has had %s open since before it was rolled back, so it gets no answers", mac, title())
				continue
			}
			out.notice(fmt.Sprintf("client-%s-former-%d", mac, slot),
				"unmount the deleted volume there, or stop the program that serves it (clade initiator nbd); "+
					"the host then finds the new volume",
				"host %s still has a deleted volume open, "+
					"so it gets no answers from the new volume at the same address, %s", mac, title())
		}
	}
	for _, mac := range w.SAN.Plan9 {
		out.notice(fmt.Sprintf("plan9-%s", mac),
			"on that host, set the MTU of the SAN interface to 1500, and restart the host",
			"host %s runs Plan 9's driver with large frames: "+
				"after a stall of a second it reads and writes the wrong sectors", mac)
	}
}
