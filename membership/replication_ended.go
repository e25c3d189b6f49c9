package membership

import (
	"slices"

	"clade/raid"
)

// EndedLink remembers where a volume was replicated after its link has ended. A site failover needs
// that to tell the replicas that were current when their peer was removed from those that had been
// abandoned before. It needs capEndedLinks.
type EndedLink struct {
	Vol      raid.VolumeID `json:"vol"`
	Peer     string        `json:"peer"`                // the peer's name
	PeerName string        `json:"peer_name,omitempty"` // see Link
	// WithPeer says that the link was running until the peer was removed, and that no other peer
	// has had that name since.
	WithPeer bool `json:"with_peer,omitempty"`
}

// endedLinks returns Replication.Ended for the tables that are about to replace those of s. An
// entry stays until its volume is deleted or replicated again.
func (s *State) endedLinks(after *Replication) (ended []EndedLink) {
	if !s.Has(capEndedLinks) {
		return nil
	}
	links := after.Index().ByVolume
	listed := map[raid.VolumeID]bool{}
	note := func(e EndedLink) {
		running := links[e.Vol] != nil && !links[e.Vol].Stopped
		if running || listed[e.Vol] || s.Volume(e.Vol) == nil {
			return
		}
		e.WithPeer = e.WithPeer && after.PeerNamed(e.Peer) == nil
		listed[e.Vol] = true
		ended = append(ended, e)
	}
	for _, e := range s.Replication.Ended {
		note(e)
	}
	for _, l := range s.Replication.Links {
		if peer := s.Replication.Peer(l.Peer); peer != nil {
			note(EndedLink{Vol: l.Vol, Peer: peer.Name, PeerName: l.PeerName, WithPeer: !l.Stopped})
		}
	}
	return ended
}

// VolumesOf returns the volumes that are or were replicated with the peer of a name.
func (r *Replication) VolumesOf(peer string) (volumes []raid.VolumeID) {
	p := r.PeerNamed(peer)
	for _, l := range r.Links {
		if p != nil && l.Peer == p.ID && l.Vol != 0 {
			volumes = append(volumes, l.Vol)
		}
	}
	for _, e := range r.Ended {
		if e.Peer == peer {
			volumes = append(volumes, e.Vol)
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}
