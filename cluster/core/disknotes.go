package core

import (
	"maps"
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/health"
)

// DiskNotes takes the notes on the local disks, and adds their speed and LeftOut. It proposes
// to record the hardware that they name.
func (n *Node) DiskNotes(notes []wire.DiskNote) {
	for i := range notes {
		if j := n.disks.judges[notes[i].Disk]; j != nil {
			j.describe(n, &notes[i])
		}
		s := n.group.State()
		hardware := notes[i].Hardware
		if d := s.Disk(notes[i].Disk); hardware != nil && d != nil {
			c := &membership.DiskIdentify{Disk: d.ID, Gen: d.AttachGen, Hardware: *hardware}
			_, _ = n.ready.propose(c) // if it is lost, the next notes name the hardware again
		}
	}
	n.disks.notes = notes
}

// diskJudge follows the health of a local disk.
type diskJudge struct {
	health.Judge
	neededNs int64 // when the disk was last working, or needed by a volume
}

// unneededNs is how long no volume must have needed a slow disk before its node withdraws it.
const unneededNs = 25 * second

// describe fills in a disk's speed. A persistently slow disk that no volume needs is withdrawn, so
// that new volumes avoid it, and so do owners of older releases.
func (j *diskJudge) describe(n *Node, note *wire.DiskNote) {
	micros := func(ns int64) uint32 { return uint32(min((ns+999)/1000, 1<<31)) }
	note.NowUs = micros(j.AverageNs)
	if j.Verdict == raid.DiskHung { // the average lacks the write in flight
		note.NowUs = micros(j.WriteNs)
	}
	note.UsualUs = micros(j.BestNs)
	note.Stalls, note.Stalled = j.Stalls(), j.Probation
	if !j.Suspect() || !dispensable(n.viewOfNodes(n.now), note.Disk) {
		j.neededNs = n.now
	}
	if j.Persistent {
		note.OthersUs = micros(j.PeersNs)
		note.LeftOut = n.now-j.neededNs >= unneededNs
	}
}

// JudgeDisks takes a sample of each local disk that is in use, several times a second. It returns
// the disks that should make an empty journal write, to show their speed.
func (n *Node) JudgeDisks(nowNs int64, samples map[raid.DiskID]health.Sample) (probe raid.DiskSet) {
	state, previous := n.group.State(), n.disks.judges
	known := n.knownVerdicts(nowNs)
	references := map[membership.DiskClass]raid.DiskSpeed{}
	n.disks.judges = map[raid.DiskID]*diskJudge{}
	n.disks.verdicts = nil // heartbeats that are being sent still use the old slice
	for _, id := range slices.Sorted(maps.Keys(samples)) {
		d, j := state.Disk(id), previous[id]
		if d == nil {
			continue
		}
		if j == nil {
			j = &diskJudge{}
			j.Disk = id
		}
		n.disks.judges[id] = j
		peers, shared := references[d.Class]
		if !shared {
			peers, shared = referenceFor(state, d, known)
		}
		if shared {
			references[d.Class] = peers
		}
		if j.Step(nowNs, samples[id], peers) {
			probe = append(probe, id)
		}
		n.disks.verdicts = append(n.disks.verdicts, j.DiskHealth)
	}
	return probe
}

// knownVerdicts returns the verdicts in the recent heartbeats of all nodes.
func (n *Node) knownVerdicts(nowNs int64) (known []raid.DiskHealth) {
	for i := range n.book.rows {
		if r := &n.book.rows[i]; r.hb != nil && r.hb.Sync.Activity != nil && nowNs-r.heard < report.NodeDownNs {
			known = append(known, r.hb.Sync.Activity.Disks...)
		}
	}
	return known
}

// referenceFor returns the speed to expect of a disk. A hard disk is not slow because SSDs are
// faster (P8). Disks on one controller fail together, so those of its own node count only if there
// are no others. shared says that the result holds for all of the node's disks of that class.
func referenceFor(s *membership.State, d *membership.Disk, known []raid.DiskHealth) (_ raid.DiskSpeed, shared bool) {
	var local, remote []raid.DiskSpeed
	for _, h := range known {
		switch peer := s.Disk(h.Disk); {
		case peer == nil || peer.ID == d.ID || h.WriteNs == 0 || h.Persistent:
		case peer.Class != d.Class:
		case peer.Node == d.Node:
			local = append(local, h.DiskSpeed)
		default:
			remote = append(remote, h.DiskSpeed)
		}
	}
	if len(remote) == 0 {
		return health.Reference(local), false
	}
	return health.Reference(remote), true
}

// dispensable reports whether all volumes could lose another disk if they did without this one.
func dispensable(w *report.View, d raid.DiskID) bool {
	ok := w.Working().Without(d)
	for _, v := range w.State.Volumes {
		if v.Data.Member(d) == nil {
			continue
		}
		if in := v.Whole().And(ok); !v.Data.EveryExtentKeeps(in) || len(report.Needed(v.Data, in)) > 0 {
			return false
		}
	}
	return true
}
