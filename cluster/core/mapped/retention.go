package mapped

import (
	"fmt"
	"slices"

	"clade/raid/blockmap"
)

// deleteSurplus deletes a snapshot that a retention rule no longer keeps, and reports that when it
// is done. remove is the Keeper's method for the kind of snapshot, and what names that kind.
func (v *Volume) deleteSurplus(gen uint32, what string, remove func(*blockmap.Keeper, uint64, uint32)) {
	list := v.Map.upkeep.have.Snapshots
	name := list[slices.IndexFunc(list, func(s blockmap.Snapshot) bool { return s.Gen == gen })].Name
	v.Map.runJob(func(k *blockmap.Keeper, token uint64) { remove(k, token, gen) }, func(err error) {
		if err == nil {
			text := fmt.Sprintf("deleted %s %q, which is past its retention", what, name)
			v.node.Wants.Notices = append(v.node.Wants.Notices, Notice{Volume: v.Conf, Text: text})
		}
	})
}
