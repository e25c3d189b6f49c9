package report

import (
	"fmt"

	"clade/raid"
)

// badPlacesMax is the number of places with bad blocks at which a disk has to be replaced. A large
// disk may lose a few sectors a year and still be healthy.
const badPlacesMax = 8

// badBlocks reports a disk that loses blocks. They were rebuilt from other disks, which works only
// while these are there.
func (s *Status) badBlocks(d *DiskStatus) {
	if d.BadBlocks == 0 || d.State == "detached" {
		return
	}
	key := fmt.Sprintf("disk-%d-rots", d.ID)
	exchange := fmt.Sprintf("%s. To keep using it: clade disk dismiss %d", s.replaceText(d), d.ID)
	what := fmt.Sprintf("disk %d (%s) has had %s in %s. %s rebuilt from other disks", d.ID, d.location(),
		count(d.BadBlocks, "bad block"),
		count(d.BadPlaces, "place"), map[bool]string{true: "It was", false: "They were"}[d.BadBlocks == 1])
	if d.BadPlaces < badPlacesMax {
		s.notice(key, "watch it (smartctl -a shows its errors). To replace it: "+exchange, "%s", what)
		return
	}
	s.add(key, "replace it before another disk fails: "+exchange, "%s", what)
}

// awaitedProblem reports blocks that hosts cannot read until a disk is back.
func (s *Status) awaitedProblem(v *VolumeStatus) {
	if v.Awaited == nil {
		return
	}
	which := v.Awaited.Disks.Text() + " is back"
	lost := fmt.Sprintf("clade disk replace %d PATH", v.Awaited.Disks[0])
	if len(v.Awaited.Disks) > 1 {
		which, lost = v.Awaited.Disks.Text()+" are back", "clade disk replace DISK PATH"
	}
	s.add(fmt.Sprintf("volume-%d-awaited", v.ID), "bring it back, or its node. If it is lost permanently, replace "+
		"it; then reading these blocks fails until they are written again: "+lost,
		"%s: %s cannot be read until %s; hosts that need them wait for two minutes, then get an error", v.Title(),
		count(uint64(v.Awaited.Blocks), "block"), which).urgent()
}

func count(n uint64, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// behind returns the disks that were too old for the last node that tried to serve a volume.
func (w *View) behind(vol raid.VolumeID) (out raid.DiskSet) {
	for i := range w.Heard {
		r := w.Heard[i].Said.Volume(vol)
		if r != nil && w.alive(w.Heard[i].Node) {
			out = out.Union(r.Behind)
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out.And(w.Working()) // a disk that was removed since counts as lost
}

// differentTimes reports a volume whose disks do not fit together, below the feature level at which
// it could be rewound. Machines were restored from copies that were taken one after the other.
func (s *Status) differentTimes(key string, v *VolumeStatus) {
	s.add(key, "restore all machines once more, from copies that were taken at the same moment. "+
		"If there are none: "+v.DeleteCommand()+
		", create it again, and restore its data from a backup",
		"volume %s (%s) is not served: %s older than its other disks, "+
			"as after a power cut in which disks lost their cache, or a restore of images from different times",
		v.Address, v.Name, areText(v.Behind)).urgent()
}
