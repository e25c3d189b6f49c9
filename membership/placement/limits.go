package placement

import (
	"slices"

	"clade/raid"
)

// limits bounds the shards of an extent on one machine and in one rack; 0 is no limit.
type limits struct{ machine, rack int }

// admit reports whether a disk may get a shard of an extent whose other shards are on siblings.
func (l limits) admit(siblings []*Disk, d *Disk) bool {
	return (l.machine == 0 || OnMachine(siblings, d.Machine) < l.machine) &&
		(l.rack == 0 || InRack(siblings, d.Rack) < l.rack)
}

// attempt is one way to place the extents of a request: which domains are ranked by their free
// space, and which limits apply.
type attempt struct {
	domain Domain
	limits limits
}

// attempts lists the placements with limits that the request asks for, the best first.
func (r Request) attempts(disks []Disk) (out []attempt) {
	least := 0
	if len(r.PerRack) > 0 {
		least = LeastPerRack(disks, r.Domain, r.Width)
	}
	for _, perRack := range append(slices.Clone(r.PerRack), 0) {
		switch {
		case perRack == 1 && least == 1:
			// Ranking machines fills them as rebalancing would. Ranking whole racks finds a
			// placement whenever there is one.
			out = append(out, attempt{ByMachine, limits{rack: 1}}, attempt{ByRack, limits{rack: 1}})
		case perRack == 0 || perRack >= least:
			for _, perMachine := range r.PerMachine {
				if perMachine == 1 { // ranking whole machines finds a placement whenever there is one
					out = append(out, attempt{ByMachine, limits{1, perRack}})
				} else if perRack == 0 || perMachine < perRack {
					out = append(out, attempt{r.Domain, limits{perMachine, perRack}})
				}
			}
			if perRack != 0 {
				out = append(out, attempt{r.Domain, limits{rack: perRack}})
			}
		}
	}
	return out
}

// OnMachine returns how many of the disks are in a machine.
func OnMachine(disks []*Disk, machine raid.NodeID) (n int) {
	for _, d := range disks {
		if d.Machine == machine {
			n++
		}
	}
	return n
}

// InRack returns how many of the disks are in a rack.
func InRack(disks []*Disk, rack raid.NodeID) (n int) {
	for _, d := range disks {
		if d.Rack == rack {
			n++
		}
	}
	return n
}

// LeastPerRack returns the lowest limit on the shards per rack with which an extent of width shards
// could be placed on the disks if they were empty. It returns width if there is none.
func LeastPerRack(disks []Disk, d Domain, width int) int {
	seen, domains := map[uint64]bool{}, map[raid.NodeID]int{}
	for i := range disks {
		if id := d.of(&disks[i]); !seen[id] {
			seen[id] = true
			domains[disks[i].Rack]++
		}
	}
	for limit := 1; limit < width; limit++ {
		shards := 0
		for _, n := range domains {
			shards += min(n, limit)
		}
		if shards >= width {
			return limit
		}
	}
	return width
}
