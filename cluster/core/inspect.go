package core

import (
	"fmt"
	"reflect"
	"slices"

	"clade/cluster/core/mapped"
	"clade/cluster/core/wire"
	"clade/raid"
)

// OwnerView is what an inspector may see of a volume that a node owns: for the simulator's invariants (A.4).
type OwnerView struct {
	Vol     raid.VolumeID
	Epoch   raid.Epoch
	Term    raid.Term // of the node, under which it owns the volume
	Status  raid.OwnerStatus
	Map     *mapped.Map // nil: it has none
	Space   *wire.PoolReport
	Serving bool // the serving rule of A.2 holds now: an answer would be emitted
}

// Owners returns the volumes that this node owns, in order of id. It changes nothing.
func (n *Node) Owners(nowNs int64) []OwnerView {
	var out []OwnerView
	valid := n.lease.Valid(nowNs)
	for _, v := range n.vols {
		if v.Owner != nil {
			out = append(out, OwnerView{Vol: v.ID, Epoch: v.Epoch, Term: n.lease.Term(), Status: v.Owner.Status(), Serving: valid && v.Serving(),
				Map: v.Map, Space: v.Space})
		}
	}
	return out
}

// MissedWork returns an error if a volume that turns do not visit has work, or an outdated report.
// It scans all volumes.
func (n *Node) MissedWork() error {
	own := &n.book.own
	refreshed := slices.Clone(own.stale) // by the next heartbeat
	for v := range n.front.Schedule.Ready() {
		refreshed = append(refreshed, v.ID)
	}
	for _, v := range n.vols {
		if slices.Contains(refreshed, v.ID) || own.notable.of(v.ID) != nil {
			continue
		}
		now, told := v.heartbeatReport(n.now, &n.san), own.of(v.ID)
		if now != nil {
			now.CalmNs = 0 // only the report of a volume that is in use has to have it
		}
		if !reflect.DeepEqual(now, told) {
			return fmt.Errorf("volume %d sleeps although its report has changed from %+v to %+v", v.ID, told, now)
		}
	}
	return n.front.Schedule.MissedWork()
}
