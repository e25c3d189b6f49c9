package report

import (
	"github.com/dustin/go-humanize"

	"clade/membership"
	"clade/raid"
)

// restoreSpaceNotice warns if the volumes that are backed up might not fit this cluster's disks
// after a restore, which makes each clone a full copy. The estimate is an upper bound: written
// space includes snapshots, and a clone may have overwritten blocks of its parent.
func (s *Status) restoreSpaceNotice() {
	dataBytes := map[raid.VolumeID]uint64{}
	var need uint64
	var clones []string
	for i := range s.Volumes { // a parent has a lower id than its clones
		v := &s.Volumes[i]
		var inherited uint64
		if v.Origin != nil && v.Origin.State != OriginIndependent {
			inherited = min(dataBytes[v.Origin.ParentID], v.Origin.SizeBytes)
		}
		data := min(v.WrittenBytes+inherited, v.SizeBytes)
		if len(v.Clones) > 0 {
			dataBytes[v.ID] = data
		}
		if len(v.Backups) == 0 {
			continue
		}
		need += data
		if inherited > 0 {
			clones = append(clones, v.Name)
		}
	}
	// Thin volumes also need space for their block maps, and allocate ahead.
	need += need / 10
	if len(clones) > 0 && s.Capacity != nil && need > s.Capacity.UsableBytes {
		s.choice("backup-restore-space", "plan for more disks at the recovery site, or back up fewer clones",
			"a restore of this site may not fit its disks: it needs up to %s, and %s is usable, because "+
				"clones are restored as full copies (%s)",
			humanize.IBytes(need), humanize.IBytes(s.Capacity.UsableBytes), membership.ShortList(clones))
	}
}
