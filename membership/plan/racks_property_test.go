package plan

import (
	"fmt"
	"reflect"
	"slices"

	. "clade/membership"
	"clade/raid"
)

// The operations and rules of TestPlacementProperties that concern racks.

// nameRacks puts the nodes into two to four racks, in two of three clusters. Some get none.
func (p *placementRun) nameRacks() {
	racks := []string{"a", "b", "c", "d"}[:2+p.r.IntN(3)]
	if p.r.IntN(3) == 0 {
		return
	}
	for _, n := range p.State.Nodes {
		if p.r.IntN(8) > 0 {
			p.Must(1, &SetRack{Node: n.ID, Rack: pick(p.r, racks...)})
		}
	}
}

func (p *placementRun) setRack() error {
	return p.request(&SetRack{Node: pick(p.r, p.State.Nodes...).ID, Rack: pick(p.r, "a", "b", "c", "")})
}

func (p *placementRun) setDomain() error {
	return p.request(&SetDomain{Vol: p.anyVolume().ID(), Domain: pick(p.r, DomainRack, DomainMachine)})
}

// keepsRacksApart checks the guarantee of DomainRack.
func (p *placementRun) keepsRacksApart(_ string, _, v *Volume) error {
	if most := mostInRack(p.State, v.Data.Extents); v.Domain == DomainRack && !v.Separating && most > 1 {
		return fmt.Errorf("a rack has %d shards of an extent", most)
	}
	return nil
}

// reservedMiB returns the space on a disk for requested migrations that wait for a resync.
// They have priority.
func (p *placementRun) reservedMiB(disk raid.DiskID) (mib int64) {
	for _, m := range awaitingResync(p.State) {
		if m.To == disk {
			mib += int64(m.MiB)
		}
	}
	return mib
}

// isSpreadOverRacks checks that a rack has more shards of an extent than the volume's limit only if
// none of them could migrate to a better rack, and that a new volume has the lowest limit possible.
func (p *placementRun) isSpreadOverRacks(_ string, was, v *Volume) error {
	racks, lasting := Racks(p.State.Nodes), p.State.Space().Lasting(p.State, v)
	if !racks.Named() || v.Choice.Busy() || (was != nil && v.Choice.PerRack == 0) {
		return nil
	}
	limit := lasting.Only(p.State.Working()).LeastPerRack(v.Domain, v.Data.Layout.Width())
	if was != nil {
		limit = max(limit, v.Choice.PerRack)
	}
	for no, x := range v.Data.Extents {
		inRackOf := func(d Disk) (n int) {
			for _, shard := range x.Shards {
				n += boolRank(p.State.Node(p.State.Disk(shard.Disk).Node).InRackOf(p.State.Node(d.Node)))
			}
			return n
		}
		for _, shard := range x.Shards {
			now := inRackOf(*p.State.Disk(shard.Disk))
			for i := 0; now > limit && i < len(lasting); i++ {
				move := ShardMove{Extent: uint32(no), From: shard.Disk, To: lasting[i].ID}
				if _, err := move.Check(p.State, v); err == nil && inRackOf(*p.State.Disk(move.To))+1 < now &&
					lasting[i].FreeMiB-p.reservedMiB(move.To) >= int64(x.Regions) {
					return fmt.Errorf("a rack has %d shards, and %+v is left undone", now, move)
				}
			}
		}
	}
	return nil
}

// staysWhenRacksChange checks that naming a rack moves only shards that were waiting to move, and
// that rebalancing crowds no rack.
func (p *placementRun) staysWhenRacksChange(operation string, was, v *Volume) error {
	returning := func(v *Volume) bool { return len(v.Choice.Borrowed) > 0 }
	switch {
	case was == nil || (operation != "name rack" && operation != "rebalance"):
	case p.wasWaiting() || slices.ContainsFunc(p.before.Volumes, returning):
	case operation == "name rack" && len(Migrations(p.before, CurrentOptions(p.before)).Moves) > 0: // rebalancing
	case operation == "name rack" && !reflect.DeepEqual(was.Data.Extents, v.Data.Extents):
		return fmt.Errorf("it has moved from %v to %v", was.Data.Disks(), v.Data.Disks())
	case operation == "rebalance" && mostInRack(p.State, v.Data.Extents) > mostInRack(p.State, was.Data.Extents):
		return fmt.Errorf("a rack now has %d shards of an extent", mostInRack(p.State, v.Data.Extents))
	}
	return nil
}
