package mapped

import (
	"slices"
	"strconv"

	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// pins tells a volume's map which snapshots must not be deleted: those that the replicated state
// names, and those that a command in flight may yet make it name.
type pins struct {
	node *Node
	v    *Volume

	clones    membership.Clones
	proposals []proposal
	sources   []cloneSource
}

// proposal is an ExportSnapshot or Clone that can apply until the epoch or the next volume id
// changes. No time limit is safe, because Raft may commit a command after any delay.
type proposal struct {
	snapshot [16]byte
	id       raid.VolumeID
	command  membership.Body
	sentNs   int64
}

// cloneSource is a temporary snapshot that a call is about to clone.
type cloneSource struct {
	snapshot [16]byte
	call     *snapshotCall
}

// proposalPatienceNs is when a proposal that has not applied is taken to be lost or refused.
const proposalPatienceNs = second

// UpdatePins is called when the volume's exports have changed.
func (m *Map) UpdatePins() { m.pins.update() }

// update passes the current pins to the map.
func (p *pins) update() {
	k := p.node.Known
	p.proposals = slices.DeleteFunc(p.proposals, func(x proposal) bool { return x.id < k.NextVolume })
	p.sources = slices.DeleteFunc(p.sources, func(x cloneSource) bool { return x.call.over })
	p.clones = membership.ClonesOf(p.node.clones.of(k.State, p.v.ID), p.v.ID)
	var ids [][16]byte
	for i := range p.v.Conf.Exports {
		ids = append(ids, p.v.Conf.Exports[i].Snapshot)
	}
	for _, c := range p.clones {
		ids = append(ids, c.Origin.Snapshot)
	}
	for _, x := range p.proposals {
		ids = append(ids, x.snapshot)
	}
	for _, x := range p.sources {
		ids = append(ids, x.snapshot)
	}
	p.v.Map.Blocks.Snapshots.Hold(ids)
}

// propose pins a snapshot, proposes a command that names the next volume id, and resumes the call
// when that id is used up. Only one such command can apply, so further calls just wait their turn.
func (p *pins) propose(c *snapshotCall, snapshot [16]byte, command membership.Body, then func()) {
	id := p.node.Known.NextVolume
	if !slices.ContainsFunc(p.proposals, func(x proposal) bool { return x.id == id }) {
		p.proposals = append(p.proposals, proposal{snapshot, id, command, p.node.now})
		p.update()
		p.node.Wants.Commands = append(p.node.Wants.Commands, command)
	}
	c.when(func() bool { return p.node.Known.NextVolume != id }, then)
}

// step updates the pins, and uses up the id of a proposal that has not applied.
func (p *pins) step() {
	p.update()
	for i := range p.proposals {
		x := &p.proposals[i]
		if p.node.now-x.sentNs < proposalPatienceNs {
			continue
		}
		command := &membership.SkipVolumeID{ID: x.id}
		x.sentNs, p.node.Wants.Commands = p.node.now, append(p.node.Wants.Commands, command)
	}
}

// refusal returns why a set or clones keep an operator from deleting a snapshot, or nil.
func (p *pins) refusal(s *blockmap.Snapshot) error {
	if err := p.v.Map.Member.refusal(s, "deleted", "delete-snapshot"); err != nil {
		return err
	}
	p.update()
	if err := p.clones.Of(s.ID).Refusal("snapshot " + strconv.Quote(s.Name)); err != nil {
		return err
	}
	undecided := func(x proposal) bool {
		_, export := x.command.(*membership.ExportSnapshot)
		return x.snapshot == s.ID && !export
	}
	if slices.ContainsFunc(p.proposals, undecided) {
		return blockmap.ErrBusy
	}
	return nil
}

// cloneIndex finds the clones of a volume without a scan of all volumes. It is rebuilt when volumes
// were created or deleted, which changes their number or the next id.
type cloneIndex struct {
	volumes  int
	next     raid.VolumeID
	byParent map[raid.VolumeID][]raid.VolumeID
}

// of returns the volumes that were cloned from a parent, flattened ones included.
func (x *cloneIndex) of(s *membership.State, parent raid.VolumeID) (out []*membership.Volume) {
	if x.volumes != len(s.Volumes) || x.next != s.NextVolume {
		*x = cloneIndex{len(s.Volumes), s.NextVolume, map[raid.VolumeID][]raid.VolumeID{}}
		for _, v := range s.Volumes {
			if v.Origin != nil {
				x.byParent[v.Origin.Parent] = append(x.byParent[v.Origin.Parent], v.ID())
			}
		}
	}
	for _, id := range x.byParent[parent] {
		out = append(out, s.Volume(id))
	}
	return out
}
