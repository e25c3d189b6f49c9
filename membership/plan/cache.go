package plan

import (
	"hash/crc32"
	"slices"

	"clade/membership"
)

// Cache keeps a Schedule until something changes that it depends on. Planning takes tens of
// milliseconds in a large cluster. The zero value is ready to use.
type Cache struct {
	key  []uint64
	plan *Schedule
}

// Plan is like Migrations, but cached. The result must not be modified.
func (m *Cache) Plan(s *membership.State, opt Options) *Schedule {
	if key := opt.key(s); m.plan == nil || !slices.Equal(key, m.key) {
		m.key, m.plan = key, Migrations(s, opt)
	}
	return m.plan
}

// key lists everything that a Schedule depends on. Extents change only in number, or by migrations,
// which have generations.
func (opt Options) key(s *membership.State) []uint64 {
	key := []uint64{uint64(s.FeatureLevel), flags(opt.Rebalance, opt.Rebalancing),
		uint64(opt.Limit), uint64(len(s.Nodes)), uint64(len(s.Disks))}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		key = append(key, uint64(n.ID), uint64(membership.Machines(s.Nodes).Of(n.ID)),
			uint64(membership.Racks(s.Nodes).Of(n.ID)),
			flags(n.Rack != "", n.Held, n.Draining, n.Leaving, n.Retires, n.NeedsRack))
	}
	classes := membership.Classes(s.Disks).Names()
	for _, name := range classes { // the reasons of blocked migrations contain them
		key = append(key, uint64(crc32.ChecksumIEEE([]byte(name))))
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		key = append(key, uint64(d.ID), d.AttachGen, d.OrphanedMiB, uint64(d.Replacement),
			flags(d.State == membership.DiskOK, d.Evacuating, opt.Lost.Has(d.ID),
				opt.Avoid.Has(d.ID)), uint64(slices.Index(classes, d.Class)))
	}
	for _, v := range s.Volumes {
		d := v.Data
		key = append(key, uint64(d.ID), uint64(len(d.Extents)), uint64(d.Pooled), d.Moved, v.MigrationGen(),
			flags(d.Swapped, v.Dropped, v.Frozen(), v.Resting(), v.Choice.Moves, v.Separating,
				v.Domain == membership.DomainNode, v.Domain == membership.DomainDisk,
				v.Domain == membership.DomainRack))
		key = append(key, uint64(v.Choice.PerRack)<<16|uint64(v.Choice.Layout.K)<<8|uint64(v.Choice.Layout.M))
		class := v.Choice.Class
		key = append(key, uint64(slices.Index(classes, class.Name)),
			flags(class.Name.Specific(), class.Named, v.Choice.ToClass), uint64(len(v.Choice.Borrowed)))
		for _, g := range v.PendingShards() {
			key = append(key, g.Gen)
		}
		for _, disk := range v.Choice.Disks {
			key = append(key, 1<<32|uint64(disk))
		}
		for _, disk := range v.Choice.For {
			key = append(key, uint64(4+v.Choice.Parity)<<32|uint64(disk))
		}
		for _, m := range d.Members {
			if !m.InSync {
				key = append(key, 2<<32|uint64(m.Disk))
			}
		}
		key = append(key, 3<<32)
	}
	return key
}

func flags(all ...bool) (out uint64) {
	for i, set := range all {
		if set {
			out |= 1 << i
		}
	}
	return out
}
