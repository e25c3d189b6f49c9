package core

import (
	"maps"
	"slices"

	"clade/membership"
	"clade/raid"
)

// The activation of a cutover precedes the first on-disk in-sync list that records it. A cluster
// that is recovered in between continues with the source shards. So disks delete those only when
// the metadata backups contain the cutover.

// keptSources are the source shards that wait for those backups.
type keptSources struct {
	// The Raft index at which the node saw the last cutover. A node that starts cannot tell how old
	// a cutover is, and waits too.
	index   uint64
	volumes map[raid.VolumeID]bool // whose shards the disks have to be told again
}

// keepsSources reports whether disks must not delete shards of a volume yet. If so, deleteSources
// will return to the volume.
func (t *localDisks) keepsSources(v *membership.Volume) bool {
	k := &t.sources
	if v.Data.Moved == 0 || t.copies.Know(k.index, v.Data.Layout.M) {
		return false
	}
	if k.volumes == nil {
		k.volumes = map[raid.VolumeID]bool{}
	}
	k.volumes[v.ID()] = true
	return true
}

// deleteSources deletes the source shards whose cutover is backed up by now.
func (t *localDisks) deleteSources(s *membership.State) {
	if len(t.sources.volumes) == 0 {
		return
	}
	waited := slices.Sorted(maps.Keys(t.sources.volumes))
	clear(t.sources.volumes)
	for _, vol := range waited {
		if v := s.Volume(vol); v != nil && !t.keepsSources(v) {
			for _, d := range t.open {
				t.sendShards(s, v, d)
			}
		}
	}
	if len(t.sources.volumes) < len(waited) {
		t.settle(s)
	}
}
