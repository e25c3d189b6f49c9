package mapped

import (
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap"
)

// rowRepair restores the lost rows that scrubbing finds in a volume's free space.
type rowRepair struct {
	list blockmap.LostRows
	busy bool // the map is working on the list

	recount uint64 // the number of the scrub that the last repair has requested
}

// damaged reports whether the volume may have lost blocks, including those of its map.
func (v *Volume) damaged() bool { return v.Conf.Data.Holes || v.Conf.Data.LostRows > 0 }

// SpaceReport returns the report for status, or nil. A map without its head or its snapshot table
// does not update Space, but status must still count what is unreadable.
func (v *Volume) SpaceReport() *wire.PoolReport {
	if v.Map == nil || v.Map.upkeep.known || !v.damaged() {
		return v.Space
	}
	r := v.Map.Blocks.Space()
	if !r.Headless || r.Unreadable == 0 { // a table that is still being read may list snapshots
		return v.Space
	}
	return &wire.PoolReport{Bytes: r.Pool * raid.BlockBytes, FreeBytes: r.Free * raid.BlockBytes,
		Parts: len(v.Conf.Pool.Parts), LostBytes: r.Unreadable * raid.BlockBytes, Headless: true}
}

// Scrub starts a pass for an operator. That also acknowledges the loss of snapshots, which no pass
// can find.
func (v *Volume) Scrub() {
	v.Owner.Scrub(v.node.now)
	if v.Map != nil && v.Map.Blocks.Space().LostSnapshots {
		v.Map.Ask((*blockmap.Keeper).AcknowledgeLoss, func(blockmap.Result) {}) // a failure leaves the problem
	}
}

func (r *rowRepair) idle() bool { return len(r.list.Rows) == 0 && !r.list.Zeroed }

// step passes the owner's findings to the map, and then has the remaining lost rows counted.
func (r *rowRepair) step(v *Volume) {
	if r.busy {
		return
	}
	if len(r.list.Rows) == 0 {
		r.list.Rows = v.Owner.TakeLostRows()
	}
	if len(r.list.Rows) > 0 {
		r.busy = true
		v.Map.Ask(func(k *blockmap.Keeper, token uint64) { k.ZeroUnused(token, &r.list) }, func(out blockmap.Result) {
			r.busy = false
			if out.Err != nil { // the next scrub finds these rows again
				r.list.Rows = nil
			}
		})
		return
	}
	if !r.list.Zeroed {
		return
	}
	scrub := v.Owner.Status().Scrub
	if scrub.Left > 0 {
		return
	}
	r.list.Zeroed = false
	if r.recount == 0 || r.recount != scrub.Asked { // or disks that lose every write would be scrubbed forever
		r.recount = scrub.Asked + 1
		v.Owner.Scrub(v.node.now)
	}
}
