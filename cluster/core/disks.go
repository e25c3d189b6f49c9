package core

import (
	"maps"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// localDisks are this node's disks, and what they have to do by the applied state: make, keep and
// delete shards.
type localDisks struct {
	node raid.NodeID
	out  *outlet

	copies  *front.Copies // how far the metadata backups reach
	sources keptSources

	open    raid.DiskSet
	odd     []strayShards
	gone    []*raid.DiskReply // refusals for disks that are not open, for owners on this node
	streams map[raid.VolumeID][]remoteStream
	notes   []wire.DiskNote // what heartbeats say about them
	keepsNs int64           // when the cluster was last told what they keep
	repairs repairs

	judges   map[raid.DiskID]*diskJudge
	verdicts []raid.DiskHealth // for heartbeats
}

// remoteStream is the newest stream to a local disk of one volume whose owner is another node.
type remoteStream struct {
	disk   raid.DiskID
	vol    raid.VolumeID
	epoch  raid.Epoch
	stream raid.Stream
	owner  raid.NodeID
}

// opened notes the stream that a remote owner has opened.
func (t *localDisks) opened(r *raid.ReqStart) {
	s := remoteStream{r.Disk, r.Vol, r.Epoch, r.Stream, r.From}
	for i := range t.streams[s.vol] {
		if x := &t.streams[s.vol][i]; x.disk == s.disk {
			if x.epoch <= s.epoch { // a previous owner that wakes up is ignored
				*x = s
			}
			return
		}
	}
	if t.streams == nil {
		t.streams = map[raid.VolumeID][]remoteStream{}
	}
	t.streams[s.vol] = append(t.streams[s.vol], s)
}

// sendAll tells a local disk which shards it has of all volumes.
func (t *localDisks) sendAll(s *membership.State, d raid.DiskID) {
	for _, v := range s.Volumes {
		t.sendShards(s, v, d)
	}
}

// lost returns what to tell the owners on other nodes when a local disk is gone. They would wait
// for its answers otherwise, since their connection to this node stays up.
func (t *localDisks) lost(d raid.DiskID) (out []*raid.DiskReply) {
	for _, vol := range slices.Sorted(maps.Keys(t.streams)) {
		i := slices.IndexFunc(t.streams[vol], func(s remoteStream) bool { return s.disk == d })
		if i < 0 {
			continue
		}
		s := t.streams[vol][i]
		t.streams[vol] = slices.Delete(t.streams[vol], i, i+1)
		out = append(out, &raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackGone, Vol: vol, Disk: d, Epoch: s.epoch,
			Stream: s.stream, To: s.owner, Err: "the disk is not open on this node any more"})
	}
	return out
}

// deleteOn tells a local disk to delete all that it holds of a volume.
func (t *localDisks) deleteOn(d raid.DiskID, vol raid.VolumeID) {
	t.out.Disk = append(t.out.Disk, &raid.ReqDelete{Envelope: t.own(vol, d, 0)})
}

// own returns the envelope of a request that this node sends to its own disk.
func (t *localDisks) own(vol raid.VolumeID, d raid.DiskID, epoch raid.Epoch) raid.Envelope {
	return raid.Envelope{Vol: vol, Disk: d, Epoch: epoch, ID: t.out.ids.next(), From: t.node}
}

// sendShards tells a local disk which shards of a volume it has, from applied state (A.3 Shards).
func (t *localDisks) sendShards(s *membership.State, v *membership.Volume, d raid.DiskID) {
	m := v.Data.Member(d)
	if m == nil || !t.open.Has(d) || t.keeps(s, d, v.Data.ID) || v.Data.Swapped { // then another cutover may follow
		return
	}
	shards, keep := v.Data.ShardsOn(d), t.keepsSources(v)
	if keep && len(shards) == 0 {
		return
	}
	gen := v.Data.Ver
	for _, g := range v.PendingShards() {
		if !g.Late {
			gen = min(gen, g.Gen-1) // shards that are being made do not count yet
		}
	}
	t.out.Disk = append(t.out.Disk, &raid.ReqShards{Envelope: t.own(v.Data.ID, d, v.Data.Epoch), Since: m.Since,
		Shards: shards, Gen: gen, KeepUnlisted: keep,
		Active: max(v.Data.LastActive, 1), Protection: v.Data.Protection(d)})
}

// sendKept tells local disks their shards again once the state has caught up with a disk that has
// kept some.
func (t *localDisks) sendKept(s *membership.State, v *volume) {
	if v.keptTo == 0 || v.Conf.Data.LastActive < v.keptTo {
		return
	}
	v.keptTo = 0
	for _, d := range t.open {
		t.sendShards(s, v.Conf, d)
	}
}
