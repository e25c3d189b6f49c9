package plan

import (
	"slices"

	"clade/membership"
	"clade/raid"
)

// suits says how well a disk suits a volume. An operator's replacement always does.
func (x *diskState) suits(v *membership.Volume, replacement raid.DiskID) membership.Suitability {
	if x.ID == replacement {
		return membership.Suitable
	}
	return v.Choice.Suits(x.row)
}

// mayMigrate reports whether the volume's class lets a shard go from one disk to another. A plan
// may assume the loss of a disk that still works.
func (p *scheduler) mayMigrate(v *membership.Volume, from raid.DiskID, to *diskState) bool {
	return p.lost.Has(from) || v.Choice.MayMigrate(p.s, p.s.Disk(from), to.row)
}

// sameClass is 1 if a shard would stay in the class that it is in, and otherwise 0. That decides
// for volumes that may use all disks.
func (p *scheduler) sameClass(from raid.DiskID, to *diskState) int {
	was := p.disk(from)
	return boolRank(was != nil && was.row.Class == to.row.Class)
}

// severalClasses reports whether the disks that may receive shards are of different classes.
func (p *scheduler) severalClasses() bool {
	return slices.ContainsFunc(p.groups, func(g *machineState) bool { return g.class != p.groups[0].class })
}

// detecting reports whether only some disks have a class, as for a moment after an upgrade. The
// classes are incomplete then, and must not be rebalanced.
func (p *scheduler) detecting() bool {
	return p.severalClasses() && slices.ContainsFunc(p.groups, func(g *machineState) bool { return g.class == "" })
}

// poolReservePercent is the share of a class that returning shards leave free if thin volumes or
// snapshots are bound to it. Otherwise the space of every snapshot that is deleted for them would
// be taken again.
const poolReservePercent = 10

// returnBorrowed schedules the return of shards that their class could not take (P5). A volume
// returns only if the class has space for all of them. Shards without a destination do not count as
// blocked, because nobody has asked for this migration.
func (p *scheduler) returnBorrowed() {
	var reserved map[membership.DiskClass]bool
	for _, v := range p.s.Volumes {
		if len(v.Choice.Borrowed) == 0 || v.Choice.Busy() || p.converting[v] {
			continue
		}
		borrowed := v.Choice.Outside(p.s, v).And(v.Choice.Borrowed).And(p.working)
		if len(borrowed) == 0 || p.whyImmobile(v).exists() {
			continue
		}
		if reserved == nil {
			reserved = boundPools(p.s)
		}
		spareMiB := int64(0)
		for _, g := range p.groups {
			if g.class == v.Choice.Class.Name {
				spareMiB += g.free - int64(boolRank(reserved[g.class]))*g.size*poolReservePercent/100
			}
		}
		if shards, mib := p.shardsOn(v, borrowed); mib <= spareMiB {
			p.returnShards(shards)
		}
	}
}

// boundPools returns the classes to which a volume with a pool is bound.
func boundPools(s *membership.State) map[membership.DiskClass]bool {
	classes := map[membership.DiskClass]bool{}
	for _, v := range s.Volumes {
		if v.Pool != nil && v.Choice.Class.Binds() {
			classes[v.Choice.Class.Name] = true
		}
	}
	return classes
}

type shardKey struct {
	extentKey
	disk raid.DiskID
}

// shardsOn returns the shards that a volume has on some disks at this point of the plan.
func (p *scheduler) shardsOn(v *membership.Volume, disks raid.DiskSet) (shards []shardKey, mib int64) {
	for no := range v.Data.Extents {
		k := extentKey{v, no}
		for _, d := range p.at(k) {
			if disks.Has(d) {
				shards, mib = append(shards, shardKey{k, d}), mib+p.mib(k)
			}
		}
	}
	return shards, mib
}

// returnShards schedules shards into their class, unless that would weaken their extent.
func (p *scheduler) returnShards(shards []shardKey) {
	for _, x := range shards {
		if p.enough() || p.steps > searchMax {
			return
		}
		to := p.best(x.extentKey, x.disk, 0)
		if to == nil || to.suits(x.vol, 0) < membership.Suitable {
			p.steps += len(p.list)
			continue
		}
		at := p.at(x.extentKey)
		// A class that is missing from some racks cannot spread evenly. PerRack allows for that.
		crowds := p.crowdsRack(at, x.disk, to) && p.shardsInRack(at, x.disk, to) > x.vol.Choice.PerRack
		if worse, _ := p.concentrates(x.vol, at, x.disk, to); !worse && !crowds {
			p.move(x.extentKey, x.disk, to.ID, membership.MoveReturn)
		}
	}
}

// foreign reports whether a spare is known to be of another class than a lost disk.
func foreign(spare, lost *membership.Disk) bool {
	return lost.Class != "" && spare.Class != lost.Class
}

// rebuildsInClass reports whether the other disks of its class can take all shards of a lost disk.
func rebuildsInClass(s *membership.State, lost raid.DiskID) bool {
	plan := Migrations(s, Options{Lost: CurrentOptions(s).Lost.With(lost)})
	return !slices.ContainsFunc(plan.Blocked, func(x Blocked) bool { return x.Disk == lost }) &&
		!slices.ContainsFunc(plan.Moves, func(m Step) bool {
			return m.From == lost && s.Disk(m.To).Class != s.Disk(lost).Class
		})
}
