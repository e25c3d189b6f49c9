package core

import (
	"cmp"

	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/raid"
)

// loadEveryNs is the time between heartbeats that carry the load.
const loadEveryNs = 2 * second

// load returns the load of this node if it is time to send it with the next heartbeat, otherwise
// nil.
func (b *peerBook) load(nowNs int64, self raid.NodeID, fr *front.Front, vols volumes,
	notes []wire.DiskNote) *wire.Load {
	if b.loadSentNs != 0 && nowNs-b.loadSentNs < loadEveryNs {
		return nil
	}
	b.loadSentNs, b.firstNs = nowNs, cmp.Or(b.firstNs, nowNs)
	l := &wire.Load{Node: self, AtNs: nowNs, ReadBytes: fr.Stats.ReadBytes, WriteBytes: fr.Stats.WriteBytes}
	l.StartedNs = b.firstNs
	for i := range l.Requests {
		l.Requests[i] = fr.Latencies.Read.Counts[i] + fr.Latencies.Write.Counts[i] + fr.Latencies.Flush.Counts[i]
	}
	for _, v := range vols {
		share := wire.VolumeLoad{Vol: v.ID, IO: v.IO}
		for i := range notes {
			if room := notes[i].Room; room != nil {
				share.ShardsMiB += room.ByVolume[v.ID].MiB
				share.WrittenMiB += room.ByVolume[v.ID].WrittenMiB
			}
		}
		if share != (wire.VolumeLoad{Vol: v.ID}) {
			l.Volumes = append(l.Volumes, share)
		}
	}
	return l
}

// Loads returns the latest load of each node, this one included.
func (n *Node) Loads() []wire.Load {
	return n.book.loads()
}
