package core

import (
	"cmp"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/raid"
)

const (
	// loadEveryNs is the time between heartbeats that carry the load.
	loadEveryNs = 2 * second
	// With more volumes than wholeLoadVolumes, which needs feature level 11, a load has only the
	// shares that have changed. One in wholeLoadEvery is whole, for peers that have missed some.
	wholeLoadVolumes = 256
	wholeLoadEvery   = 15
)

// sentLoads is what a node remembers of the loads that it has sent.
type sentLoads struct {
	firstNs, lastNs int64
	count           int
	volumes         []wire.VolumeLoad // all shares as of the last load
}

// shorten leaves out the unchanged shares of a large load.
func (s *sentLoads) shorten(l *wire.Load) {
	previous, all := &wire.Load{Volumes: s.volumes}, l.Volumes
	s.volumes = all
	s.count++
	if len(all) <= wholeLoadVolumes || len(previous.Volumes) == 0 || s.count%wholeLoadEvery == 0 {
		return
	}
	l.Partial = true
	l.Volumes = slices.DeleteFunc(slices.Clone(all), func(v wire.VolumeLoad) bool {
		return v == previous.Volume(v.Vol)
	})
}

// completeLoad returns a node's load with all shares, given its previous one. It returns nil if
// there is no load, or if the previous one is from another process.
func completeLoad(previous, l *wire.Load) *wire.Load {
	if l == nil || !l.Partial {
		return l
	}
	if previous == nil || previous.StartedNs != l.StartedNs {
		return nil
	}
	whole := *l
	whole.Partial, whole.Volumes = false, previous.Volumes
	if len(l.Volumes) > 0 {
		byID := func(a, b wire.VolumeLoad) int { return cmp.Compare(a.Vol, b.Vol) }
		replaced := func(v wire.VolumeLoad) bool { return l.Volume(v.Vol).Vol != 0 }
		whole.Volumes = append(slices.DeleteFunc(slices.Clone(previous.Volumes), replaced), l.Volumes...)
		slices.SortFunc(whole.Volumes, byID)
	}
	return &whole
}

// load returns the load of this node if it is time to send it with the next heartbeat, otherwise
// nil.
func (b *peerBook) load(nowNs int64, self raid.NodeID, fr *front.Front, vols volumes,
	notes []wire.DiskNote) *wire.Load {
	if b.sent.lastNs != 0 && nowNs-b.sent.lastNs < loadEveryNs {
		return nil
	}
	b.sent.lastNs, b.sent.firstNs = nowNs, cmp.Or(b.sent.firstNs, nowNs)
	l := &wire.Load{Node: self, AtNs: nowNs, ReadBytes: fr.Stats.ReadBytes, WriteBytes: fr.Stats.WriteBytes}
	l.StartedNs, l.Expired, l.Saturation = b.sent.firstNs, fr.Latencies.Expired, b.machine.Saturation
	l.Disks = b.machine.DiskLoads
	for i := range l.Requests {
		l.Requests[i] = fr.Latencies.Read.Counts[i] + fr.Latencies.Write.Counts[i] + fr.Latencies.Flush.Counts[i]
	}
	for _, v := range vols {
		share := wire.VolumeLoad{Vol: v.ID, IO: v.IO}
		for i := range notes {
			if space := notes[i].Space; space != nil {
				share.ShardsMiB += space.ByVolume[v.ID].MiB
				share.WrittenMiB += space.ByVolume[v.ID].WrittenMiB
			}
		}
		if share != (wire.VolumeLoad{Vol: v.ID}) {
			l.Volumes = append(l.Volumes, share)
		}
	}
	b.sent.shorten(l)
	return l
}

// Loads returns the latest load of each node, this one included.
func (n *Node) Loads() []wire.Load {
	return n.book.loads()
}
