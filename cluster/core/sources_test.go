package core

import (
	"testing"

	"clade/membership"
	"clade/raid"
)

// A cluster that is recovered from an older backup continues with the source shards.
func TestSourceShardsStayUntilTheCutoverIsBackedUp(t *testing.T) {
	migrated := func(v *membership.Volume) {
		v.Data.Extents = []raid.Extent{{Regions: v.Data.Extents[0].Regions,
			Shards: []raid.Placement{{Disk: 4, Gen: 9}, {Disk: 2}, {Disk: 3}}}}
		v.Data.Member(1).Disk = 4
		v.Data.Members = append(v.Data.Members[1:], v.Data.Members[0])
		v.Data.Moved = 9
	}
	backUp := func(r *rig) {
		applied := r.n.Group().Applied()
		r.n.Copied(r.now, []uint64{applied, applied})
		r.settle()
	}
	for name, cutOver := range map[string]func(*rig){
		"the node runs": func(r *rig) {
			backUp(r)
			r.edit(1, migrated)
			r.expect("backups are requested", r.n.copies.wanted, r.n.Group().Applied())
		},
		"the node starts": func(r *rig) {
			r.close(1)
			r.close(4)
			r.edit(1, migrated)
			r.n.Copied(r.now, []uint64{})
			r.open(1, raid.Holding{Vol: 1, Start: 1})
			r.open(4, raid.Holding{Vol: 1, Gen: 9, Start: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := twoDisks(t)
			cutOver(r)
			r.expectOrders("keep all of 4/1")
			r.edit(1, func(v *membership.Volume) { // it needs the space of the source shard
				v.Planned = &membership.Migration{Gen: 99,
					Shards: []raid.DestShard{{Position: 1, Placement: raid.Placement{Disk: 1, Gen: 99}}}}
			})
			r.pass(second)
			r.expectOrders()
			r.edit(1, func(v *membership.Volume) { v.Planned = nil })
			r.forget()
			backUp(r)
			r.expectOrders("keep 4/1", "clear 1/1", "clear 1/1")
		})
	}
}
