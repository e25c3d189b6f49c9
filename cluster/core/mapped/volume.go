package mapped

import (
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/owner"
)

// Volume is the storage behind one volume: its owner and, if it has one, the block map in front of
// that owner. Without a map, requests go straight to the owner.
type Volume struct {
	ID    raid.VolumeID
	Conf  *membership.Volume // as applied
	Owner *owner.Owner       // nil: another node owns the volume
	Epoch raid.Epoch         // of Owner, or of the last one here

	Map   *Map             // nil: the volume has no pool, or no Owner
	Space *wire.PoolReport // the map's last report, in this epoch or the previous one; may be nil
	Stops Stops

	node     *Node
	front    Frontend
	eviction Eviction // the last one; it outlasts the epoch, which ends whenever the pool is resized
}

// Frontend is what a Volume needs from the layer that serves it to hosts.
type Frontend interface {
	// Wake makes the next turns visit the volume.
	Wake()
	// NoteUse counts a read or write of this node towards the volume's share of the cache.
	NoteUse()
	// Opened reports whether the takeover has ended, so that hosts' requests are admitted.
	Opened() bool
	// HandingOff reports whether the volume is being handed off to another node.
	HandingOff() bool
	// AoEHosts names the hosts that have the volume open over AoE.
	AoEHosts() []string
	// Occupant names the volume or exported snapshot in a slot; "" means that the slot is free.
	Occupant(slot membership.Slot) string
	// Announce tells hosts that the volume is available.
	Announce()
	// Finish answers a host's request.
	Finish(c raid.Completion)
}

// Start begins an epoch in which this node owns the volume.
func (v *Volume) Start(o *owner.Owner) {
	o.Guard().Earlier = v.Stops.Violations
	if v.Conf.Data.Epoch != v.Epoch+1 || len(v.Stops.Violations) > 0 {
		v.Space = nil
		v.eviction = Eviction{}
	}
	v.leaveSweepQueue()
	v.Owner, v.Epoch = o, v.Conf.Data.Epoch
	v.Map = newMap(v)
	v.node.maps[v.ID] = v.Map
	if v.Map != nil {
		v.Map.pins.update()
		v.Map.Member.start()
	}
}

// Stop discards the owner and the map, with all requests that wait in them.
func (v *Volume) Stop() {
	v.leaveSweepQueue()
	v.Owner, v.Map = nil, nil
	delete(v.node.maps, v.ID)
}

// Serving is the serving rule (A.2) without the lease: this node owns the volume in the active
// epoch and has not released it.
func (v *Volume) Serving() bool {
	return v.Owner != nil && v.Owner.State() == raid.OwnerActive && v.Conf.Data.Active &&
		v.Conf.Data.Epoch == v.Epoch &&
		v.Conf.Data.Released < v.Epoch
}

// Admitting reports whether the volume takes a host's request now. A rollback of its group can last
// indefinitely, so that does not stop requests for a snapshot.
func (v *Volume) Admitting(read, ofSnapshot bool) bool {
	if m := v.Map; m != nil {
		fenced := m.closed > 0
		groupFenced := m.Member.rollback.closed && !ofSnapshot
		if fenced || groupFenced || m.crowded() {
			return false
		}
	}
	if read {
		return v.Owner.AdmittingReads()
	}
	return v.Owner.Admitting()
}

// Write admits a write. Its data is not needed after the call. With allocate, zeros take space in
// a thin volume as other data does.
func (v *Volume) Write(io *raid.IO, allocate bool) {
	defer v.Owner.Guard().Contain()
	if v.ReadOnly() {
		v.refuseWrite(io.Token)
		return
	}
	m := v.Map
	if m == nil {
		v.Owner.Write(v.node.now, io)
		return
	}
	m.reclaim.wroteNs = v.node.now
	if !m.admits {
		v.Pump()
	}
	if allocate {
		m.Blocks.Allocate(v.node.now, io)
	} else {
		m.Blocks.Write(v.node.now, io)
	}
	if m.Blocks.Combining() {
		m.wake()
	} else if m.Blocks.Waiting() == 0 { // otherwise the map has copied the data
		v.Pump()
	}
}

// Read admits a read.
func (v *Volume) Read(io *raid.IO) {
	defer v.Owner.Guard().Contain()
	if v.Map == nil {
		v.Owner.Read(v.node.now, io)
		return
	}
	v.Map.Blocks.Read(io, 0)
}

// Barrier ends a token when every write that was admitted before has committed, or was dropped.
func (v *Volume) Barrier(token uint64) {
	if v.Map == nil {
		v.Owner.Barrier(v.node.now, token)
		return
	}
	v.Map.Blocks.Barrier(token)
}

// WaitsWith reports whether the write with a token has this data, and will be answered.
func (v *Volume) WaitsWith(token uint64, data []byte) bool {
	if v.Map == nil {
		return v.Owner.Repeats(token, 0, data)
	}
	return v.Map.Blocks.Repeats(token, data, func(inner uint64, at int, data []byte) bool {
		return v.Owner.Repeats(inner|tokenOfMap, at, data)
	})
}

// DropQueued drops every request that is in no batch yet.
func (v *Volume) DropQueued() {
	defer v.Owner.Guard().Contain()
	if v.Map != nil {
		v.Map.Blocks.Drop()
	}
	v.Owner.DropQueued(v.node.now)
}

// Drained reports whether all requests that were admitted are in batches, or were read.
func (v *Volume) Drained() bool {
	return v.Owner.Status().Queued == 0 && (v.Map == nil || v.Map.Blocks.Drained())
}

// Completed passes on a request that the owner has ended, to the map or to the host that made it.
func (v *Volume) Completed(c raid.Completion) {
	defer v.Owner.Guard().Contain()
	if c.Token&tokenOfMap == 0 {
		v.front.Finish(c)
		return
	}
	c.Token &^= tokenOfMap
	v.Map.Blocks.Ended(&c)
}

// openHosts names the hosts that have the volume open. Every NVMe attachment counts, because a host
// without a connection may still have its mount.
func (v *Volume) openHosts() []string {
	open := v.front.AoEHosts()
	for _, h := range v.Conf.Access.Hosts {
		if h.OverNVMe() {
			open = append(open, h.Name+" (attached over NVMe/TCP)")
		}
	}
	return open
}

func (v *Volume) openOverAoE() bool { return len(v.front.AoEHosts()) > 0 }
