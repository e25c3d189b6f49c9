package report

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// addReplication fills in the peers, and each volume's side of its link.
func (w *View) addReplication(out *Status) {
	r := &w.State.Replication
	news := w.News.Decode(w.News).decoded
	current := news.valid && w.NowNs-w.News.AtNs < newsLastNs
	for i := range r.Peers {
		out.Peers = append(out.Peers, peerStatus(&r.Peers[i], &news.ReplicationNews, current))
	}
	rows := map[raid.VolumeID]*membership.Link{}
	for i := range r.Links {
		rows[r.Links[i].Vol] = &r.Links[i]
	}
	for i := range out.Volumes {
		v := &out.Volumes[i]
		l := linkFacts{volume: v, row: rows[v.ID], off: w.State.Volumes[i].Resting()}
		if said := w.ownerReport(i); said != nil && said.Pool != nil {
			l.owner = said.Pool.Replication
		}
		if l.row == nil && l.owner == nil {
			continue
		}
		if g := w.State.Groups.Of(v.ID); g != nil && l.grouped() {
			l.group = g.Name
		}
		if l.row != nil {
			if k := slices.IndexFunc(r.Peers, func(p membership.Peer) bool { return p.ID == l.row.Peer }); k >= 0 {
				l.peer = &out.Peers[k]
			}
			n, known := news.byLink[l.row.ID]
			if known {
				l.news = n
				l.news.LagMs += (w.NowNs - w.News.AtNs) / 1e6
			}
		}
		v.Replication = l.status(w.WallMs)
		if v.IsReplica() && v.HasLostData() && !v.HasLostAllData() {
			replicaScrubProblem(out, v, !v.Replication.Damaged && l.news.CheckedLost == v.LostRows())
		}
		if l.peer == nil {
			continue
		}
		if l.owner != nil && l.owner.RunsOut(l.row.IntervalSeconds*1000) {
			out.notice(fmt.Sprintf("replication-lifetime-%d", v.ID),
				"take points less often with clade replication set --every, or copy the data to a new volume",
				"volume %s has snapshot numbers for only %d more recovery points, which last less than a year",
				v.Address, l.owner.PointsLeft)
		}
		l.peer.Volumes = append(l.peer.Volumes, v.Name)
		if l.row.Replica && v.Replication.Role == api.RoleReplica && v.Space != nil {
			l.peer.UsedBytes += v.Space.UsedBytes
		}
	}
	addGroupReplication(out, rows)
}

func peerStatus(p *membership.Peer, news *ReplicationNews, current bool) api.Peer {
	out := api.Peer{Name: p.Name, State: api.PeerConnected, Addresses: append([]string{}, p.Addresses...),
		CapacityBytes: p.CapacityBytes, MBps: float64(p.BytesPerSecond) / 1e6, Volumes: []string{}}
	if p.Slots > 0 {
		out.Slots = &api.SlotRange{First: int(p.FirstSlot), Last: int(p.FirstSlot) + int(p.Slots) - 1}
	}
	said := PeerNews{Connected: true} // a new peer has just been in contact
	if i := slices.IndexFunc(news.Peers, func(n PeerNews) bool { return n.ID == p.ID }); i >= 0 {
		said = news.Peers[i]
	}
	out.Message = said.Message
	out.Revoked = current && said.Revoked
	switch {
	case p.Suspended:
		out.State, out.Message = api.PeerSuspended, "this cluster was recovered from a metadata backup"
	case p.Pairing():
		out.State = api.PeerPairing
	case !current:
		out.State, out.Message = api.PeerUnreachable, "this cluster's leader, which talks to peers, is not reporting"
	case !said.Connected:
		out.State, out.Message = api.PeerUnreachable, cmp.Or(said.Message, "it does not answer")
	}
	return out
}

// linkFacts is what is known about a volume's side of a link. Any pointer but volume may be nil.
type linkFacts struct {
	volume *VolumeStatus
	row    *membership.Link
	owner  *replication.Report
	peer   *api.Peer
	news   LinkNews

	group string // the name of its replicated group

	off bool // the volume is switched off
}

func (l *linkFacts) grouped() bool {
	return (l.row != nil && l.row.Group.Members != 0) || (l.owner != nil && l.owner.Grouped)
}

func (l *linkFacts) status(nowMs int64) *api.Replication {
	out := &api.Replication{Volume: l.volume.Name, Address: l.volume.Address, PeerLayout: l.news.PeerLayout,
		Points: l.news.PeerPoints, LagSeconds: float64(l.news.LagMs) / 1000, Group: l.group}
	replica := l.news.Role == replication.Replica
	if row := l.row; row != nil {
		out.PeerVolume, out.Retention = cmp.Or(row.PeerVolume, l.news.PeerVolume), api.Retention(row.Retention)
		out.Link, out.IntervalSeconds, out.PeerName = hex.EncodeToString(row.ID[:]), row.IntervalSeconds, row.PeerName
		out.PeerGroup = row.Group.PeerName
		out.AlertSeconds = cmp.Or(row.AlertSeconds, replication.DefaultAlertMs(row.IntervalSeconds*1000)/1000)
		replica = replica || (l.news.Role == replication.Standalone && row.Replica)
	}
	if l.peer != nil {
		out.Peer = l.peer.Name
	}
	if o := l.owner; o != nil {
		out.LagSeconds, out.Retention = float64(nowMs-o.SyncedMs)/1000, api.Retention(o.Keep)
		out.Empty, out.Damaged = !o.Complete, o.Damaged || o.State == replication.ReplicaDamaged
		replica = o.Role == replication.Replica
		if replica {
			out.Points, out.CurrentPoint, out.Own = o.Points, o.Current, o.Resync
		}
	}
	out.Role, out.RoleUnconfirmed = api.RolePrimary, l.owner == nil
	if replica {
		out.Role = api.RoleReplica
	}
	out.State, out.Message, out.Next = l.state(out)
	out.Empty = out.Empty || (l.owner == nil && out.State == api.ReplicationStarting)
	out.PointsUnknown = l.pointsUnknown(out)
	addedInRow := l.row != nil && l.row.Group.Added
	addedByOwner := l.owner != nil && l.owner.Added
	out.Added = l.group != "" && (addedInRow || addedByOwner)
	if out.Added && out.Empty {
		out.Membership = api.MemberJoining
	}
	if o := l.owner; o != nil && (o.Sending || o.Receiving) && out.PeerVolume != "" {
		out.Transfer = &api.Transfer{Full: o.Full, DoneBytes: min(max(o.DoneBytes, l.news.DoneBytes), o.SizeBytes),
			TotalBytes: o.SizeBytes, BytesPerSecond: l.news.BytesPerSecond}
	}
	return out
}

// pointsUnknown reports whether there is no current report from a replica that should exist.
func (l *linkFacts) pointsUnknown(r *api.Replication) bool {
	switch {
	case r.PeerVolume == "":
		return false
	case r.Role == api.RoleReplica:
		return l.owner == nil && !r.Empty
	}
	return l.news.Unconfirmed || l.peer == nil || l.peer.State != api.PeerConnected
}

// linkStates are the states in a volume's head that have a name of their own in the API.
var linkStates = map[replication.State]string{
	replication.NoPrimary:      api.ReplicationDemoted,
	replication.SplitBrain:     api.ReplicationSplitBrain,
	replication.NeedsResync:    api.ReplicationNeedsResync,
	replication.ReplicaDamaged: api.ReplicationNeedsResync,
	replication.PeerGone:       api.ReplicationStopped,
}

// state says how the link is doing, why it does not proceed, and what an operator can do.
func (l *linkFacts) state(r *api.Replication) (state, message, next string) {
	o, row := l.owner, l.row
	switch {
	case row != nil && l.volume.HasLostAllData(): // its role is lost too, so the advice must suit both
		if state = api.ReplicationStalled; row.Stopped {
			state = api.ReplicationStopped
		}
		return state, "the volume's block map is lost, so none of its data can be read",
			"check that peer " + r.Peer + " has the data, and promote its volume by force if that is the replica; " +
				"then: " + replication.DiscardLine(r.Address, r.Group)
	case row != nil && (!row.Started || row.Stopped) && l.news.Message != "":
		return api.ReplicationStalled, l.news.Message, l.news.Next
	case o != nil && o.Stopped, row != nil && row.Stopped:
		return api.ReplicationStopped, "", ""
	case l.off:
		return api.ReplicationStalled, "the site is off, until clade site on is run", ""
	case o == nil && l.news.Next != "":
		return api.ReplicationStalled, l.news.Message, l.news.Next
	case row != nil && !row.Started, o == nil && l.volume.Active && r.PeerVolume == "":
		return api.ReplicationStarting, "", ""
	case o == nil:
		return api.ReplicationStalled, "the volume's owner has sent no replication status", ""
	case row == nil || l.peer == nil || replication.ID(row.ID) != o.Link:
		return api.ReplicationStalled, "the volume belongs to a link that the cluster metadata does not contain",
			LinkCommand(r, "stop")
	case l.peer.Revoked:
		orphan := replication.Report{Role: replication.Replica, State: replication.PeerGone}
		_, next = orphan.Explain(r.Address, r.Group, r.Peer)
		if r.Role == api.RolePrimary {
			next = refusal.Command("peer", "remove", r.Peer)
		}
		return api.ReplicationStopped, "peer " + r.Peer + " has removed this cluster from its peers", next
	case o.State != replication.NoPrimary && linkStates[o.State] != "": // these outlast an outage
	case l.peer.State != api.PeerConnected || l.news.OneWay:
		return api.ReplicationUnreachable, "peer " + r.Peer + ": " + cmp.Or(l.peer.Message, l.peer.State), ""
	case o.State == replication.Running,
		o.State == replication.NoPrimary && (o.Sending || o.Receiving || l.news.Message != ""):
		return l.progress(r)
	}
	message, next = o.Explain(r.Address, r.Group, r.Peer)
	return cmp.Or(linkStates[o.State], api.ReplicationStalled), message, next
}

// progress is state for a link in which the owner sees no obstacle.
func (l *linkFacts) progress(r *api.Replication) (state, message, next string) {
	switch {
	case l.news.Message != "":
		return api.ReplicationStalled, l.news.Message, l.news.Next
	case r.PeerVolume == "":
		return api.ReplicationStarting, "", ""
	case l.owner.Receiving:
		return api.ReplicationReceiving, "", ""
	case l.owner.Sending:
		return api.ReplicationSending, "", ""
	case !l.owner.Complete, l.owner.Resync:
		return api.ReplicationStarting, "", ""
	}
	return api.ReplicationIdle, "", ""
}
