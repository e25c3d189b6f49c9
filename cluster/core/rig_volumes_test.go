package core

import (
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// servedBy returns a follower whose cluster has the 2+1 volume 1, which a node serves.
func servedBy(t *testing.T, owner raid.NodeID) *rig {
	t.Helper()
	r := following(t)
	r.serveAt(r.create(), owner)
	r.forget()
	return r
}

// create adds a 2+1 volume of 8 MiB without an owner. Its slot is its id.
func (r *rig) create(options ...func(*membership.Create)) raid.VolumeID {
	r.t.Helper()
	vol := r.n.State().NextVolume
	c := statetest.Create(membership.Slot(vol), 2, 1, 8)
	for _, change := range options {
		change(c)
	}
	r.must(c)
	return vol
}

func thinly(c *membership.Create) { c.Thin = true }

func (r *rig) volume(vol raid.VolumeID) *membership.Volume { return r.n.State().Volume(vol) }

func (r *rig) takeover(vol raid.VolumeID, owner raid.NodeID) *membership.Takeover {
	epoch := r.volume(vol).Data.Epoch
	return &membership.Takeover{Vol: vol, Epoch: epoch, Next: epoch + 1, Node: owner,
		Term: r.n.State().Node(owner).Term}
}

// serveAt gives a volume without an owner to a node, which activates it.
func (r *rig) serveAt(vol raid.VolumeID, owner raid.NodeID) {
	r.t.Helper()
	r.must(r.takeover(vol, owner))
	if owner == r.n.opt.ID {
		r.pass(50 * ms)
	} else {
		r.asOwner(vol, raid.VolumeCommand{Kind: raid.CmdActivate, F: r.volume(vol).Data.InSync()})
		r.startDisks(r.volume(vol).Data)
	}
	if !r.volume(vol).Data.Active {
		r.t.Fatalf("node %d has not activated volume %d", owner, vol)
	}
}

// startDisks does what another node's owner would, so that the next owner finds the disks intact.
func (r *rig) startDisks(v *raid.Volume) {
	for _, d := range v.InSync() {
		e := raid.Envelope{Vol: v.ID, Disk: d, Epoch: v.Epoch}
		r.serve(&raid.ReqFence{Envelope: e, Shards: v.ShardsOn(d)})
		e.Stream = 1
		r.serve(&raid.ReqStart{Envelope: e, Since: v.Epoch, Shards: v.ShardsOn(d), Hist: v.Hist})
	}
}

// asOwner commits a command of a volume's owner.
func (r *rig) asOwner(vol raid.VolumeID, c raid.VolumeCommand) {
	d := r.volume(vol).Data
	c.Vol, c.Epoch, c.Ver = vol, d.Epoch, d.Ver
	r.commit(d.Owner, &membership.VolumeCommand{VolumeCommand: c})
}

func (r *rig) release(vol raid.VolumeID) { r.asOwner(vol, raid.VolumeCommand{Kind: raid.CmdRelease}) }

func (r *rig) switchOff(vol raid.VolumeID) {
	r.t.Helper()
	r.must(&membership.Handoff{Vol: vol, Epoch: r.volume(vol).Data.Epoch, Rest: true})
}

// endTerms commits the death of peers.
func (r *rig) endTerms(peers ...raid.NodeID) {
	for _, id := range peers {
		r.silence(id)
		r.commit(2, &membership.NodeDead{Node: id, Term: r.n.State().Node(id).Term})
	}
}

// edit replaces a volume's row, as some long sequence of commands would.
func (r *rig) edit(vol raid.VolumeID, change func(*membership.Volume)) {
	s := r.n.State()
	i := slices.Index(s.Volumes, r.volume(vol))
	s.Volumes[i] = edited(s.Volumes[i], change)
	r.commit(2, &membership.NodeDead{Node: 2}) // it has no effect, but the node follows the state
}

func edited(v *membership.Volume, change func(*membership.Volume)) *membership.Volume {
	next := *v
	next.Data = v.Data.Clone()
	if v.Pool != nil {
		next.Pool = new(*v.Pool)
	}
	change(&next)
	return &next
}

func cloneOf(parent raid.VolumeID) func(*membership.Volume) {
	return func(v *membership.Volume) { v.Origin = &membership.Origin{Parent: parent, State: membership.Linked} }
}

// loseData makes a volume one whose disks were all given up.
func loseData(v *membership.Volume) { v.GivenUp = v.Data.Disks() }

// reporting returns heartbeats with reports on volumes.
func reporting(reports ...wire.VolumeReport) func(*wire.Heartbeat) {
	return func(hb *wire.Heartbeat) { hb.Volumes = reports }
}

// missedChange makes a heartbeat one whose predecessor with changed reports was lost.
func missedChange(hb *wire.Heartbeat) { hb.Sync.Changes = &wire.ReportChanges{From: 99} }

// openedBy returns heartbeats that report a host's use of slot 1.
func openedBy(use wire.ClientUse) func(*wire.Heartbeat) {
	return func(hb *wire.Heartbeat) {
		hb.Clients = []wire.ClientReport{{Slot: 1, MAC: alienMAC, Use: use, Heard: 1}}
	}
}

func aboutSnapshots(vol raid.VolumeID, op string) wire.AdminRequest {
	return wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: &wire.SnapshotRequest{Op: op, Name: "s"}}
}

// nodes abbreviates the expected receivers of messages.
type nodes = []raid.NodeID
